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
const apart = 10 * time.Millisecond

var (
	start   = time.Now()
	machine = newWatch(start, suspended)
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
	if since < 0 { // a monotonic clock cannot go back, so this is a bubble
		return now.Sub(simulatedStart)
	}
	return since + machine.slept(now)
}

// Slept returns how long the machine has been suspended since the process started. now must be a fresh time.Now.
func Slept(now time.Time) time.Duration { return machine.slept(now) }

// OnJump registers fn to run when the machine may have been suspended for a time that Mono does not count. fn runs
// before the clock reading that detected the jump returns. It must be quick and must not read the clock.
func Jumped(fn func()) (end func()) { return machine.jumped(fn) }

type watch struct {
	start time.Time
	ahead atomic.Int64 // wall clock minus monotonic clock at the last query, in nanoseconds
	total atomic.Int64 // total time suspended, in nanoseconds

	ask func() (time.Duration, bool) // returns the time suspended since boot, or false if unknown

	exact bool // query works on this system

	mu struct {
		sync.Mutex
		before time.Duration // result of the first query
		told   map[*func()]struct{}
	}
}

func newWatch(start time.Time, ask func() (time.Duration, bool)) *watch {
	w := &watch{start: start, ask: ask}
	w.ahead.Store(start.UnixNano())
	if w.mu.before, w.exact = ask(); !w.exact {
		w.ask = func() (time.Duration, bool) { return 0, false }
	}
	w.mu.told = map[*func()]struct{}{}
	return w
}

func (w *watch) jumped(fn func()) (end func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.mu.told[&fn] = struct{}{}
	return func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		delete(w.mu.told, &fn)
	}
}

func (w *watch) slept(now time.Time) time.Duration {
	if jump := now.UnixNano() - int64(now.Sub(w.start)) - w.ahead.Load(); jump > int64(apart) || jump < -int64(apart) {
		w.look(now)
	}
	return time.Duration(w.total.Load())
}

// handleJump determines whether the clocks diverged because of a suspension.
func (w *watch) look(now time.Time) {
	w.mu.Lock()
	defer w.mu.Unlock()
	ahead := now.UnixNano() - int64(now.Sub(w.start))
	jump := time.Duration(ahead - w.ahead.Load())
	if all, known := w.ask(); known {
		// Smaller differences are measurement error.
		if total := all - w.mu.before; total-time.Duration(w.total.Load()) > apart/2 {
			w.total.Store(int64(total))
		}
	} else if jump > apart {
		for fn := range w.mu.told {
			(*fn)()
		}
		if w.exact {
			return // transient failure: the next clock reading queries again
		}
	}
	w.ahead.Store(ahead) // stored last, so that concurrent readers of the clock block on mu until now
}
