package tracking

import (
	"slices"
	"time"
)

// Ordering of invalidations and replies.
//
// A pending reply may contain a key's old value, so an invalidation must follow all pending replies. But a reply can
// take seconds, for example while a slot has no primary, and the cache must not stay stale that long. So if replies are
// late, the invalidation is also sent ahead of them. It is then repeated whenever some of those replies are sent,
// because they may put the old value back into the cache.

// heldInvalidation is an invalidation that must follow pending replies.
type heldInvalidation struct {
	keys   []byte
	behind uint32
	unsent bool          // to be sent after the pending replies; if false, the session has queued it
	urgent bool          // also to be sent ahead of the replies if they are late
	since  time.Duration // monotonic end of the batch that created it; 0 during that batch
}

const (
	// maxDelay is how long pending replies may delay an invalidation.
	maxDelay = 100 * time.Millisecond
	// Beyond these limits, a client's held invalidations collapse into one for all keys.
	maxHeld, maxHeldBytes = 4096, 4 << 20
	// Limits on the number of repeated invalidations and the size of each. Beyond them, one for all keys is used.
	maxSentAhead, maxSentAheadBytes = 64, 4 << 10
)

// invalidate sends c an invalidation for keys, a RESP array, or for all keys if it is empty. If again is set, the
// invalidation is repeated after the reply to c's blocked command.
func (cs *Clients) invalidate(c *Client, keys []byte, again bool) {
	end := c.conn.PendingEnd(false)
	pending := !c.conn.RepliedUpTo(end)
	if !pending || c.Redirect == 0 {
		cs.send(c, keys)
	}
	if pending {
		cs.hold(c, heldInvalidation{keys: keys, behind: end, unsent: c.Redirect != 0, urgent: true})
	}
	if last := c.conn.PendingEnd(true); again && last != end {
		cs.hold(c, heldInvalidation{keys: keys, behind: last, unsent: true})
	}
}

func (cs *Clients) hold(c *Client, h heldInvalidation) {
	if len(c.held)+len(c.sentAhead) == 0 {
		cs.holding = append(cs.holding, c)
	}
	if len(c.held) < maxHeld && c.bytes+len(h.keys) <= maxHeldBytes {
		h.keys = slices.Clone(h.keys)
		c.held, c.bytes = append(c.held, h), c.bytes+len(h.keys)
		return
	}
	all := heldInvalidation{behind: c.conn.PendingEnd(true), unsent: h.unsent, urgent: true}
	for _, old := range c.held {
		if all.unsent = all.unsent || old.unsent; all.since == 0 {
			all.since = old.since
		}
	}
	c.held, c.bytes = []heldInvalidation{all}, 0
}

// release sends the held invalidations whose preceding replies have been sent or are late.
func (cs *Clients) release(now time.Duration) {
	cs.holding = slices.DeleteFunc(cs.holding, func(c *Client) bool {
		if c.conn == nil {
			c.held, c.sentAhead = nil, nil
			return true
		}
		cs.repeat(c)
		kept := c.held[:0]
		for _, h := range c.held {
			if cs.sendIfDue(c, &h, now) {
				kept = append(kept, h)
			} else {
				c.bytes -= len(h.keys)
			}
		}
		clear(c.held[len(kept):])
		c.held = kept
		return len(kept)+len(c.sentAhead) == 0
	})
}

// sendIfDue sends h if it is due, and reports whether it must still be held.
func (cs *Clients) sendIfDue(c *Client, h *heldInvalidation, now time.Duration) bool {
	switch {
	case c.conn.RepliedUpTo(h.behind):
		if h.unsent {
			cs.sendAhead(c, h.keys) // no need to wait for later replies
		}
		return false
	case h.since == 0:
		h.since = now
	case h.urgent && now-h.since >= maxDelay:
		h.urgent = false
		cs.overtake(c, *h)
	}
	return h.unsent || h.urgent
}

// overtake sends an invalidation ahead of late replies, and remembers it for repeat.
func (cs *Clients) overtake(c *Client, h heldInvalidation) {
	if cs.sendAhead(c, h.keys); len(c.sentAhead) == maxSentAhead || len(h.keys) > maxSentAheadBytes {
		c.sentAhead, h.keys = nil, nil
	}
	c.sentAhead = append(c.sentAhead, h)
}

// repeat resends the invalidations that overtook replies, if some but not all of those have since been sent.
func (cs *Clients) repeat(c *Client) {
	if c.next == c.conn.PendingStart() {
		return
	}
	c.next = c.conn.PendingStart()
	c.sentAhead = slices.DeleteFunc(c.sentAhead, func(h heldInvalidation) bool { return c.conn.RepliedUpTo(h.behind) })
	for _, h := range c.sentAhead {
		cs.sendAhead(c, h.keys)
	}
}

// sendAhead is like send, but overtakes all pending replies.
func (cs *Clients) sendAhead(c *Client, keys []byte) {
	if c.Redirect != 0 {
		cs.redirect(c, keys)
	} else if c.conn.Proto() == 3 {
		c.conn.PushAhead(cs.message(3, keys))
	}
}

// HasUrgent reports whether a held invalidation is waiting for maxDelay, in which case the loop must keep ticking.
func (cs *Clients) HasUrgent() bool {
	return slices.ContainsFunc(cs.holding, func(c *Client) bool {
		return slices.ContainsFunc(c.held, func(h heldInvalidation) bool { return h.urgent })
	})
}
