package tracking

import (
	"slices"
	"time"
)

// The order of invalidations and replies.
//
// A reply that a client is owed may have the old value of a key. So the client is told of the change behind all such replies. But a reply may take seconds, as while a slot has no
// primary, and the client must not use old values for so long. If the replies are late, it is told ahead of them as well. From then on it is told again whenever
// some of them leave, because these may bring the old value back.

// held is what a client has been told, or is to be told, behind replies that have not left.
type held struct {
	keys   []byte
	behind uint32
	unsent bool          // it is sent when these replies have left. Otherwise it waits behind them in the session
	urgent bool          // it is sent ahead of them if they are late
	since  time.Duration // monotonic: when the batch ended in which it came; 0 = that one goes on
}

const (
	// late is for how long replies may hold up an invalidation.
	late = 100 * time.Millisecond
	// maxHeld and maxHeldBytes bound what is held for one client. Beyond them it stands for all keys.
	maxHeld, maxHeldBytes = 4096, 4 << 20
	// maxPassed bounds the messages that a client is sent again and again, and maxPassedBytes each of them. Beyond these, one stands for all keys.
	maxPassed, maxPassedBytes = 64, 4 << 10
)

// tell tells a client to forget some keys, which are an array in RESP, or with none all. With again, it is told a second time behind the command that waits.
func (l *Clients) tell(c *Client, keys []byte, again bool) {
	end := c.conn.Owed(false)
	owed := !c.conn.Given(end)
	if !owed || c.Redirect == 0 {
		l.send(c, keys)
	}
	if owed {
		l.hold(c, held{keys: keys, behind: end, unsent: c.Redirect != 0, urgent: true})
	}
	if last := c.conn.Owed(true); again && last != end {
		l.hold(c, held{keys: keys, behind: last, unsent: true})
	}
}

func (l *Clients) hold(c *Client, h held) {
	if len(c.held)+len(c.passed) == 0 {
		l.holding = append(l.holding, c)
	}
	if len(c.held) < maxHeld && c.bytes+len(h.keys) <= maxHeldBytes {
		h.keys = slices.Clone(h.keys)
		c.held, c.bytes = append(c.held, h), c.bytes+len(h.keys)
		return
	}
	all := held{behind: c.conn.Owed(true), unsent: h.unsent, urgent: true}
	for _, old := range c.held {
		if all.unsent = all.unsent || old.unsent; all.since == 0 {
			all.since = old.since
		}
	}
	c.held, c.bytes = []held{all}, 0
}

// release goes on with what is held: its replies may have left, or be late.
func (l *Clients) release(now time.Duration) {
	l.holding = slices.DeleteFunc(l.holding, func(c *Client) bool {
		if c.conn == nil {
			c.held, c.passed = nil, nil
			return true
		}
		l.repeat(c)
		kept := c.held[:0]
		for _, h := range c.held {
			if l.stays(c, &h, now) {
				kept = append(kept, h)
			} else {
				c.bytes -= len(h.keys)
			}
		}
		clear(c.held[len(kept):])
		c.held = kept
		return len(kept)+len(c.passed) == 0
	})
}

// stays sends what is due, and reports whether it is still to be held.
func (l *Clients) stays(c *Client, h *held, now time.Duration) bool {
	switch {
	case c.conn.Given(h.behind):
		if h.unsent {
			l.sendAhead(c, h.keys) // later replies need not be waited for
		}
		return false
	case h.since == 0:
		h.since = now
	case h.urgent && now-h.since >= late:
		h.urgent = false
		l.pass(c, *h)
	}
	return h.unsent || h.urgent
}

// pass sends an invalidation ahead of late replies.
func (l *Clients) pass(c *Client, h held) {
	if l.sendAhead(c, h.keys); len(c.passed) == maxPassed || len(h.keys) > maxPassedBytes {
		c.passed, h.keys = nil, nil
	}
	c.passed = append(c.passed, h)
}

// repeat sends again what has passed replies, if some of these have left and others have not.
func (l *Clients) repeat(c *Client) {
	if c.next == c.conn.Next() {
		return
	}
	c.next = c.conn.Next()
	c.passed = slices.DeleteFunc(c.passed, func(h held) bool { return c.conn.Given(h.behind) })
	for _, h := range c.passed {
		l.sendAhead(c, h.keys)
	}
}

// sendAhead is send ahead of all replies that the client is owed.
func (l *Clients) sendAhead(c *Client, keys []byte) {
	if c.Redirect != 0 {
		l.redirect(c, keys)
	} else if c.conn.Proto() == 3 {
		c.conn.PushAhead(l.message(3, keys))
	}
}

// Hurries reports whether something is held that has to be sent if replies are late. Then the loop must not rest.
func (l *Clients) Hurries() bool {
	return slices.ContainsFunc(l.holding, func(c *Client) bool { return slices.ContainsFunc(c.held, func(h held) bool { return h.urgent }) })
}
