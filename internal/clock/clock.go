// Package clock provides the lease clock, a cheap clock for timing commands, and timers that rarely wake an idle node.
//
// The lease clock must count time during which the machine was suspended, which Go's monotonic clock does not.
// CLOCK_BOOTTIME does, but a system call for each batch of requests is too expensive. After a resume, however, the wall
// clock has jumped ahead of the monotonic clock, and time.Now reads both. So each reading compares the two, and queries
// CLOCK_BOOTTIME only if they have diverged.
//
// Without CLOCK_BOOTTIME, a suspension looks like a wall clock step. A node then drops its lease on every forward jump
// (see [OnJump]). The lease clock does not count the jump, so that no node starts a failover too early.
//
// One gap remains: if a hypervisor pauses a guest without notifying it, all clocks of the guest may stop.
package clock

import (
	"sync"
	"sync/atomic"
	"time"
)

// maxDrift is how far the wall clock and the monotonic clock may diverge before the kernel is queried. Healthy clocks
// take at least 20 seconds to drift this far, and no suspension is shorter.
const maxDrift = 10 * time.Millisecond

var (
	start    = time.Now()
	detector = newSuspendDetector(start, suspended)
)

// Start returns the time at which Mono was zero.
func Start() time.Time {
	if Simulated() {
		return simulatedStart
	}
	return start
}

// simulatedStart is the zero of Mono in a testing/synctest bubble, whose clock starts in the year 2000. It is a little
// earlier than that, because callers take a Mono of zero for "never".
var simulatedStart = time.Date(2000, time.January, 1, 0, 0, 0, 0, time.UTC).Add(-time.Millisecond)

// Simulated reports whether the caller runs in a testing/synctest bubble, where time.Now has no monotonic reading.
func Simulated() bool {
	now := time.Now()
	return now == now.Round(0) //nolint:staticcheck // Equal ignores the monotonic reading
}

// Mono returns the time since the process started, including time during which the machine was suspended.
func Mono() time.Duration {
	now := time.Now()
	since := now.Sub(start)
	if since < 0 { // only the virtual clock of testing/synctest can be earlier than start
		return now.Sub(simulatedStart)
	}
	return since + detector.slept(now)
}

// Slept returns how long the machine has been suspended since the process started. now must be a fresh time.Now.
func Slept(now time.Time) time.Duration { return detector.slept(now) }

// OnJump registers fn to run when the machine may have been suspended for a time that Mono does not count. fn runs
// before the clock reading that detected the jump returns. It must be quick and must not read the clock.
func OnJump(fn func()) (unregister func()) { return detector.onJump(fn) }

type suspendDetector struct {
	start      time.Time
	wallOffset atomic.Int64 // wall clock minus monotonic clock at the last query, in nanoseconds
	total      atomic.Int64 // total time suspended, in nanoseconds

	query func() (time.Duration, bool) // returns the time suspended since boot, or false if unknown

	supported bool // query works on this system

	mu struct {
		sync.Mutex
		baseline  time.Duration // result of the first query
		callbacks map[*func()]struct{}
	}
}

func newSuspendDetector(start time.Time, query func() (time.Duration, bool)) *suspendDetector {
	w := &suspendDetector{start: start, query: query}
	w.wallOffset.Store(start.UnixNano())
	if w.mu.baseline, w.supported = query(); !w.supported {
		w.query = func() (time.Duration, bool) { return 0, false }
	}
	w.mu.callbacks = map[*func()]struct{}{}
	return w
}

func (d *suspendDetector) onJump(fn func()) (unregister func()) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.mu.callbacks[&fn] = struct{}{}
	return func() {
		d.mu.Lock()
		defer d.mu.Unlock()
		delete(d.mu.callbacks, &fn)
	}
}

func (d *suspendDetector) slept(now time.Time) time.Duration {
	if jump := now.UnixNano() - int64(now.Sub(d.start)) - d.wallOffset.Load(); jump > int64(maxDrift) || jump < -int64(maxDrift) {
		d.handleJump(now)
	}
	return time.Duration(d.total.Load())
}

// handleJump runs when the wall and monotonic clocks diverge. It updates total with the suspended time that the OS
// reports. If the OS cannot tell, a forward jump runs the callbacks.
func (d *suspendDetector) handleJump(now time.Time) {
	d.mu.Lock()
	defer d.mu.Unlock()
	wallOffset := now.UnixNano() - int64(now.Sub(d.start))
	jump := time.Duration(wallOffset - d.wallOffset.Load())
	if all, known := d.query(); known {
		// Smaller differences are measurement error.
		if total := all - d.mu.baseline; total-time.Duration(d.total.Load()) > maxDrift/2 {
			d.total.Store(int64(total))
		}
	} else if jump > maxDrift {
		for fn := range d.mu.callbacks {
			(*fn)()
		}
		if d.supported {
			return // transient failure: the next clock reading queries again
		}
	}
	d.wallOffset.Store(wallOffset) // stored last, so that concurrent readers of the clock block on mu until now
}
