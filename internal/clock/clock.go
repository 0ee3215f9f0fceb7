// Package clock is the clock for leases. It also counts the time for which the process was stopped, or the machine
// suspended.
//
// Go's monotonic clock (CLOCK_MONOTONIC on Linux) stands still while a machine is suspended, and the other machines go on.
// CLOCK_BOOTTIME counts this time, but to read it costs a system call, which is too much for each batch of requests. But
// when the machine wakes up, the time of day has jumped ahead of the monotonic clock, and Go reads both together. So each
// reading compares the two, and asks the system only if they have come apart.
//
// Some systems have no such clock. There a suspension looks like a time of day that was set. So a node gives up its lease
// at each jump ahead (Jumped). This clock does not count the jump, so that no node takes over from others too soon.
//
// One gap remains: if a hypervisor stops a guest without telling it, all clocks of the guest may stand still.
package clock

import (
	"sync"
	"sync/atomic"
	"time"
)

// apart is how far the time of day and the monotonic clock may come apart before the system is asked. Two well-kept clocks
// drift by this much in 20 seconds at the earliest. No machine is suspended and awake again in less time.
const apart = 10 * time.Millisecond

var (
	start   = time.Now()
	machine = newWatch(start, suspended)
)

// Start is the zero of Mono.
func Start() time.Time {
	if Simulated() {
		return simulatedStart
	}
	return start
}

// simulatedStart is the zero of Mono in a testing/synctest bubble, whose clock starts in the year 2000. It is a little
// earlier than that, because callers take a Mono of zero for "never".
var simulatedStart = time.Date(2000, time.January, 1, 0, 0, 0, 0, time.UTC).Add(-time.Millisecond)

// Simulated reports whether the caller runs in a testing/synctest bubble. Only there, time.Now has no monotonic reading.
func Simulated() bool {
	now := time.Now()
	return now == now.Round(0) //nolint:staticcheck // Equal ignores the monotonic reading
}

// Mono is the time since the start of the process, including the time for which the machine was suspended.
func Mono() time.Duration {
	now := time.Now()
	since := now.Sub(start)
	if since < 0 { // a monotonic clock cannot go back, so this is a bubble
		return now.Sub(simulatedStart)
	}
	return since + machine.slept(now)
}

// Slept is how long the machine has been suspended since the start of the process. now must be a time that time.Now has
// just returned.
func Slept(now time.Time) time.Duration { return machine.slept(now) }

// Jumped registers fn, which is called when the machine may have been suspended for a time that Mono does not count. fn
// must be quick and must not read the clock. It is called before the caller that has noticed the jump gets the time. Call
// end to remove it.
func Jumped(fn func()) (end func()) { return machine.jumped(fn) }

// watch notices suspensions.
type watch struct {
	start time.Time
	ahead atomic.Int64 // nanoseconds by which the time of day was ahead of the monotonic clock when the system was asked last
	total atomic.Int64 // nanoseconds of all suspensions

	ask func() (time.Duration, bool) // for how long the machine has been suspended since it was switched on; false = that is not known

	exact bool // ask knows

	mu struct {
		sync.Mutex
		before time.Duration // what ask answered at the start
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

// look finds out why the clocks have come apart.
func (w *watch) look(now time.Time) {
	w.mu.Lock()
	defer w.mu.Unlock()
	ahead := now.UnixNano() - int64(now.Sub(w.start))
	jump := time.Duration(ahead - w.ahead.Load())
	if all, known := w.ask(); known {
		// What is less is how exactly the system can be asked.
		if total := all - w.mu.before; total-time.Duration(w.total.Load()) > apart/2 {
			w.total.Store(int64(total))
		}
	} else if jump > apart {
		for fn := range w.mu.told {
			(*fn)()
		}
		if w.exact {
			return // the system did not get to answer: the next look asks again
		}
	}
	w.ahead.Store(ahead) // last, so that until then all others who read the clock come here too, and wait
}
