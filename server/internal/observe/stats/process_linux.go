package stats

import (
	"os"
	"strconv"
	"strings"
	"syscall"
)

// memory returns the resident set size and the machine's RAM, in bytes.
func memory() (resident, machine int64) {
	var si syscall.Sysinfo_t
	if syscall.Sysinfo(&si) == nil {
		machine = int64(si.Totalram) * int64(si.Unit)
	}
	if text, err := os.ReadFile("/proc/self/statm"); err == nil {
		if f := strings.Fields(string(text)); len(f) > 1 {
			pages, _ := strconv.ParseInt(f[1], 10, 64)
			resident = pages * int64(os.Getpagesize())
		}
	}
	return resident, machine
}
