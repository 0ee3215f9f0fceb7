package netloop

import "time"

// Write coalescing for fan-out.
//
// When a message goes to many connections, the writes dominate its cost. So after one such flush, the next is delayed
// briefly to let several messages share a write. Output after a quiet period is not delayed, and none is reordered.

const (
	// coalesceDelay is the minimum time between coalesced flushes. A sleeping loop may wake a millisecond late.
	coalesceDelay = time.Millisecond
	// coalesceMaxConns is how many delayed connections force an early flush. Other clients wait while all are written.
	coalesceMaxConns = 256
	// coalesceMaxBytes is the backlog at which a connection is flushed without delay; more would save little.
	coalesceMaxBytes = 8 << 10
)

// coalescer is the set of a loop's connections whose flush is delayed.
type coalescer struct {
	conns []*Conn
	until time.Duration // end of the delay, on Loop.Mono
}

// DirtySoon is Dirty for fan-out. The write may be delayed by up to two milliseconds, to coalesce it with later output.
func (c *Conn) DirtySoon() {
	switch {
	case c.dirty || c.closed || c.Backlog() >= coalesceMaxBytes:
		c.Dirty()
	case !c.coalescing:
		c.coalescing = true
		c.loop.coalescer.conns = append(c.loop.coalescer.conns, c)
	}
}

func (q *coalescer) pending() bool { return len(q.conns) > 0 }

func (q *coalescer) releaseIfDue(now time.Duration) {
	if q.pending() && (now >= q.until || len(q.conns) >= coalesceMaxConns) {
		q.until = now + coalesceDelay
		q.release()
	}
}

// release schedules the delayed output for this batch.
func (q *coalescer) release() {
	for _, c := range q.conns {
		c.coalescing = false
		c.Dirty()
	}
	clear(q.conns)
	q.conns = q.conns[:0]
}
