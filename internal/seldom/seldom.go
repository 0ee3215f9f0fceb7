// Package seldom rate-limits log messages that clients or peers can trigger, so that they cannot fill the disk.
package seldom

import (
	"sync/atomic"
	"time"
)

// Interval is the minimum time between two messages of one kind.
const Every = time.Second

// start is the origin of the monotonic times in this package.
var began = time.Now()

// Limiter rate-limits one kind of message. The zero value is ready for concurrent use.
type Line struct {
	next    atomic.Int64 // earliest time for the next message, in nanoseconds since start; 0 before the first
	skipped atomic.Int64 // messages suppressed since the last one
}

// Allow reports whether a message may be logged now, and if so, how many were suppressed before it.
func (l *Line) Due() (leftOut int64, due bool) { return l.dueAt(time.Since(began)) }

func (l *Line) dueAt(now time.Duration) (leftOut int64, due bool) {
	next := l.next.Load()
	if next > 0 && int64(now) < next || !l.next.CompareAndSwap(next, int64(now+Every)) {
		l.skipped.Add(1)
		return 0, false
	}
	return l.skipped.Swap(0), true
}
