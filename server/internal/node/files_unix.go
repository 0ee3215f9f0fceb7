//go:build linux || darwin

package node

import (
	"math"
	"syscall"
)

// openFileLimit returns RLIMIT_NOFILE, which the Go runtime has raised to the hard limit, or 0 if unlimited.
func openFileLimit() int64 {
	var lim syscall.Rlimit
	if syscall.Getrlimit(syscall.RLIMIT_NOFILE, &lim) != nil || lim.Cur > math.MaxInt32 {
		return 0
	}
	return int64(lim.Cur)
}
