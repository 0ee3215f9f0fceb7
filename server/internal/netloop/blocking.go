package netloop

import (
	"sync"
	"time"
)

// A loop may make one call per batch that usually returns at once, but can block, such as a write to a file. If it does
// block, another goroutine becomes the loop, and continues the batch. The first one ends when its call returns.
//
// Rejected: always making the call on another thread. The two wake-ups cost more than a short write.

// blockedAfter is how often a blocking call is checked. So it holds up its loop for at most twice as long.
const blockedAfter = 50 * time.Millisecond

// watchdog watches a loop's blocking calls. Its timer stops when it finds none, so an idle loop causes no wake-ups.
type watchdog struct {
	sync.Mutex // leaf lock
	timer      *time.Timer
	armed      bool
	calls      uint64 // so far
	current    uint64 // number of the call in progress, or 0
	seen       uint64 // current at the last check
}

// callBlocking calls fn, and reports whether this goroutine is still the loop.
func (l *Loop) callBlocking(fn func()) bool {
	w := &l.watchdog
	w.Lock()
	w.calls++
	call := w.calls
	if w.current = call; !w.armed {
		w.armed = true
		w.timer.Reset(blockedAfter)
	}
	w.Unlock()

	fn()

	w.Lock()
	replaced := w.current != call
	if !replaced {
		w.current = 0
	}
	w.Unlock()
	if replaced {
		l.postAlways(func() {}) // the loop may be waiting for the result of fn
	}
	return !replaced
}

// replaceIfBlocked runs on the timer's goroutine, which becomes the loop if the last check found the same call.
func (l *Loop) replaceIfBlocked() {
	w := &l.watchdog
	w.Lock()
	blocked := w.current != 0 && w.current == w.seen
	if blocked {
		w.current = 0
	}
	if w.seen, w.armed = w.current, w.current != 0; w.armed {
		w.timer.Reset(blockedAfter)
	}
	w.Unlock()
	if blocked {
		l.run(l.endBatch)
	}
}
