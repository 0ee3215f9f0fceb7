package clock

import (
	"time"

	"golang.org/x/sys/unix"
)

const (
	// maxReadTime is the limit for reading both clocks. A slower attempt was preempted, and is retried.
	maxReadTime     = time.Millisecond
	maxReadAttempts = 100
)

// suspended returns the time suspended since boot: CLOCK_BOOTTIME minus CLOCK_MONOTONIC.
func suspended() (time.Duration, bool) {
	for range maxReadAttempts {
		var before, boot, after unix.Timespec
		if unix.ClockGettime(unix.CLOCK_MONOTONIC, &before) != nil || unix.ClockGettime(unix.CLOCK_BOOTTIME, &boot) != nil ||
			unix.ClockGettime(unix.CLOCK_MONOTONIC, &after) != nil {
			return 0, false
		}
		if after.Nano()-before.Nano() < int64(maxReadTime) {
			return time.Duration(boot.Nano() - before.Nano()), true
		}
	}
	return 0, false
}
