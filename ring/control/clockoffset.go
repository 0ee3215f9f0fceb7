package control

import "time"

// Each lease reply has the leader's wall time, which it read between the node's request and the reply's arrival. That
// bounds the offset of the node's clock from both sides (Cristian's algorithm). The node reports the bound that is
// nearer to zero, so latency and CPU starvation can hide skew, but never look like it.

const (
	// offsetStep is the resolution of Report.ClockOffset. Synchronized clocks thus never change a report or the view.
	offsetStep = 10 * time.Millisecond
	// offsetKeptFor is the number of renewals for which an offset stands if they neither confirm nor refute it.
	offsetKeptFor = 32
)

// clockOffset estimates how far this node's wall clock is ahead of the leader's.
type clockOffset struct {
	term  uint64 // of the leader
	ahead time.Duration
	age   int // renewals since ahead was measured
}

// record adds the reply to a request that was sent and answered at these local wall times, in Unix µs.
func (c *clockOffset) record(sent, answered int64, reply *leaseReply) {
	if reply.Term != c.term || reply.Wall == 0 {
		*c = clockOffset{term: reply.Term}
	}
	if reply.Wall == 0 || answered < sent { // an older leader, or the clock has just been set back
		return
	}
	atLeast, atMost := time.UnixMicro(sent).Sub(time.UnixMicro(reply.Wall)), time.UnixMicro(answered).Sub(time.UnixMicro(reply.Wall))
	if c.age++; c.ahead < atLeast || c.ahead > atMost || c.age > offsetKeptFor {
		c.ahead, c.age = min(max(0, atLeast), atMost), 0
	}
}

// reported returns the value of Report.ClockOffset.
func (c *clockOffset) reported() time.Duration { return c.ahead.Truncate(offsetStep) }

// wallMicros returns the wall time in Unix µs.
func (pl *Plane) wallMicros() int64 { return time.Now().Add(pl.cfg.clockShift).UnixMicro() }
