package netloop

import "time"

// Output for a crowd.
//
// One message may go to many connections, and then nearly all of its cost is the write to each. If messages follow each other closely, several can share that write. So after a
// loop has written to a crowd, it lets the next such output wait for a moment. Output that comes after a quiet time does not wait. The order of a connection's bytes never changes.

const (
	// crowdPause is how long such output waits after the beginning of the batch that wrote the last. A loop that sleeps meanwhile may wake a millisecond later.
	crowdPause = time.Millisecond
	// crowdConns is with how many waiting connections the pause ends. All are written in one batch, for which other clients wait.
	crowdConns = 256
	// crowdBytes is from how much output on a connection does not wait: more would hardly make its write cheaper.
	crowdBytes = 8 << 10
)

// crowd is the connections of a loop whose output may wait.
type crowd struct {
	conns []*Conn
	until time.Duration // end of the pause, on Loop.Mono
}

// DirtySoon is Dirty for output that many connections get. It may be written up to two milliseconds later, together with what follows it.
func (c *Conn) DirtySoon() {
	switch {
	case c.dirty || c.closed || c.Backlog() >= crowdBytes:
		c.Dirty()
	case !c.inCrowd:
		c.inCrowd = true
		c.loop.crowd.conns = append(c.loop.crowd.conns, c)
	}
}

// waits reports whether there is output for which the loop must wake at the end of the pause.
func (q *crowd) waits() bool { return len(q.conns) > 0 }

// releaseIfDue has the output written in this batch, unless it has to wait.
func (q *crowd) releaseIfDue(now time.Duration) {
	if q.waits() && (now >= q.until || len(q.conns) >= crowdConns) {
		q.until = now + crowdPause
		q.release()
	}
}

// release has the output written in this batch.
func (q *crowd) release() {
	for _, c := range q.conns {
		c.inCrowd = false
		c.Dirty()
	}
	clear(q.conns)
	q.conns = q.conns[:0]
}
