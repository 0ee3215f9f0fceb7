package netloop

import (
	"slices"
	"time"
)

const (
	// MaxCork is how long Conn.Cork delays output. The write follows within corkCheckInterval, or a millisecond more if
	// the loop sleeps.
	MaxCork           = 4 * time.Millisecond
	corkCheckInterval = time.Millisecond
)

// corkState is a connection's part of corking.
type corkState struct {
	until  time.Duration // on Loop.Mono: when the delayed output is due; 0 = there is none
	on     bool
	listed bool // in Loop.corked
}

// Cork delays short output for up to MaxCork, like TCP_CORK, because more is about to follow. Unlike Hold, it is only
// a hint. Cork(false) ends the delay.
func (c *Conn) Cork(on bool) {
	if c.cork.on = on; !on && c.cork.until != 0 {
		c.cork.until = 0
		c.Dirty()
	}
}

// corkedConns holds the connections of a loop whose flush was skipped.
type corkedConns struct {
	conns   []*Conn
	checkAt time.Duration // on Loop.Mono
}

func (q *corkedConns) pending() bool { return len(q.conns) > 0 }

// delays reports whether c must not be flushed yet, and remembers it if so.
func (q *corkedConns) delays(c *Conn) bool {
	if !c.cork.on || c.loop.stopping || c.closing || c.eof || c.closed || c.Backlog() >= coalesceMaxBytes {
		return false
	}
	if c.cork.until == 0 {
		c.cork.until = c.loop.mono + MaxCork
	}
	if !q.pending() {
		q.checkAt = c.loop.mono + corkCheckInterval
	}
	if !c.cork.listed {
		c.cork.listed, q.conns = true, append(q.conns, c)
	}
	return true
}

func hasCorkedOutput(c *Conn) bool { return c.cork.until != 0 }

// release schedules the output that is due. It empties the list once nothing waits, which saves a wake-up.
func (q *corkedConns) release(now time.Duration) {
	if !q.pending() || now < q.checkAt && slices.ContainsFunc(q.conns, hasCorkedOutput) {
		return
	}
	q.conns = slices.DeleteFunc(q.conns, func(c *Conn) bool {
		if now < c.cork.until {
			q.checkAt = now + corkCheckInterval
			return false
		}
		if hasCorkedOutput(c) {
			c.Cork(false)
		}
		c.cork.listed = false
		return true
	})
}
