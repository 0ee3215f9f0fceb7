package netloop

import "time"

// Write coalescing for fan-out.
//
// When a message goes to many connections, the writes dominate its cost. So after one such flush, the next is delayed
// briefly to let several messages share a write. Output after a quiet period is not delayed, and none is reordered.

const (
	// coalesceDelay is the minimum time between coalesced flushes. A sleeping loop may wake a millisecond late.
	crowdPause = time.Millisecond
	// coalesceMaxConns waiting connections end the delay early, because other clients wait while all are written.
	crowdConns = 256
	// coalesceMaxBytes is the backlog at which a connection is flushed without delay; more would save little.
	crowdBytes = 8 << 10
)

// coalescer is the set of a loop's connections whose flush is delayed.
type crowd struct {
	conns []*Conn
	until time.Duration // end of the delay, on Loop.Mono
}

// DirtySoon is Dirty for fan-out. The write may be delayed by up to two milliseconds, to coalesce it with later output.
func (c *Conn) DirtySoon() {
	switch {
	case c.dirty || c.closed || c.Backlog() >= crowdBytes:
		c.Dirty()
	case !c.inCrowd:
		c.inCrowd = true
		c.loop.crowd.conns = append(c.loop.crowd.conns, c)
	}
}

func (q *crowd) waits() bool { return len(q.conns) > 0 }

func (q *crowd) releaseIfDue(now time.Duration) {
	if q.waits() && (now >= q.until || len(q.conns) >= crowdConns) {
		q.until = now + crowdPause
		q.release()
	}
}

// release schedules the delayed output for this batch.
func (q *crowd) release() {
	for _, c := range q.conns {
		c.inCrowd = false
		c.Dirty()
	}
	clear(q.conns)
	q.conns = q.conns[:0]
}
