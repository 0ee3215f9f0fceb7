//go:build linux || darwin

package node

import (
	"math"
	"syscall"
)

// openFiles is how many files the process may have open at a time; Go has raised that to the most that the system grants. 0 = any number.
func openFiles() int64 {
	var lim syscall.Rlimit
	if syscall.Getrlimit(syscall.RLIMIT_NOFILE, &lim) != nil || lim.Cur > math.MaxInt32 {
		return 0
	}
	return int64(lim.Cur)
}
