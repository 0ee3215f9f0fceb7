// Package loglimit rate-limits log messages that clients or peers can trigger, so that they cannot fill the disk.
package loglimit

import (
	"sync/atomic"
	"time"
)

// Interval is the minimum time between two messages of one kind.
const Interval = time.Second

// start is the origin of the monotonic times in this package.
var start = time.Now()

// Limiter rate-limits one kind of message. The zero value is ready for concurrent use.
type Limiter struct {
	next    atomic.Int64 // earliest time for the next message, in nanoseconds since start; 0 before the first
	skipped atomic.Int64 // messages suppressed since the last one
}

// Allow reports whether a message may be logged now, and if so, how many were suppressed before it.
func (l *Limiter) Allow() (suppressed int64, ok bool) { return l.allowAt(time.Since(start)) }

func (l *Limiter) allowAt(now time.Duration) (suppressed int64, ok bool) {
	next := l.next.Load()
	if next > 0 && int64(now) < next || !l.next.CompareAndSwap(next, int64(now+Interval)) {
		l.skipped.Add(1)
		return 0, false
	}
	return l.skipped.Swap(0), true
}
