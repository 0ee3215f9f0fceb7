package store_test

import (
	"time"

	"golang.org/x/sys/unix"
)

// threadCPU returns the calling thread's user and system CPU time, if available. It takes about 300 ns.
func threadCPU() (used time.Duration, known bool) {
	var ts unix.Timespec
	if err := unix.ClockGettime(unix.CLOCK_THREAD_CPUTIME_ID, &ts); err != nil {
		return 0, false
	}
	return time.Duration(ts.Nano()), true
}
