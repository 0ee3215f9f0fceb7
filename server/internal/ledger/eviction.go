package ledger

import (
	"slices"
	"time"
)

// Eviction of clients.
//
// Admission cannot prevent every excess: messages reach subscribers unasked, the size of a reply is only a guess, and
// the keys grow. Above the hard mark the node pauses, which lets clients that read at full speed catch up. Only clients
// that have not done so within a fifth of --hold are disconnected. Above the limit or maxmemory-clients, any client is.
// Requests alone only reach the limit if the marks have fallen since they were admitted. They stay if the keys can
// shrink.
//
// The largest client goes first. One with CLIENT NO-EVICT goes only above the limit, and only if no other is left.

// slowAfter returns how long a client may keep a byte waiting before it counts as slow: a second by default.
func (m *marks) slowAfter() time.Duration { return max(m.hold/5, minHold) }

// Stalled evicts the client if it has made no progress for --hold, and others have lately had to ask for their turn.
func (h *Holder) Stalled(d time.Duration) {
	l := h.loop.ledger
	if d < l.marks.Load().hold || !h.listed || h.queued || h.usage.Protected {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.mu.queue) > 0 || l.mu.contendedAt != 0 && h.loop.now-l.mu.contendedAt < minHold {
		l.evict(h)
	}
}

// The remaining methods of this file need l.mu.

func (l *Ledger) evict(h *Holder) {
	if !h.evicted.Swap(true) {
		l.evictions.Add(1)
		h.wake()
	}
}

func (l *Ledger) evictExcess(m *marks, now time.Duration) {
	used, clients := l.used(), l.clientBytes()
	if m.maxClients > 0 && clients > m.maxClients {
		l.free(clients-m.maxClients, unprotected)
	}
	if used <= l.lifted(m, m.Hard) || !l.clientsMatter(m) {
		return
	}
	l.free(used-l.lifted(m, m.Hard), func(h *Holder) bool { return h.isSlow(now, m.slowAfter()) })
	// Keys make way for a large request.
	limit := min(raisedMark(l.largeBytes(), m.Limit), m.reachable)
	if l.outputBytes() <= m.Soft/2 { // nothing grows unasked, so the admitted requests may finish
		limit = m.reachable
	}
	if excess := used - limit; !l.free(excess, unprotected) {
		l.free(excess, func(*Holder) bool { return true })
	}
}

func unprotected(h *Holder) bool { return !h.protected.Load() }

// clientsMatter reports whether disconnecting clients would free a useful amount.
func (l *Ledger) clientsMatter(m *marks) bool {
	return l.bytes[Requests].Load()+l.outputBytes() > m.Soft/2
}

// outputBytes returns the memory that waits for clients to read it.
func (l *Ledger) outputBytes() int64 {
	return l.bytes[Replies].Load() + l.bytes[PendingReplies].Load() + l.bytes[Shared].Load() + l.bytes[Pinned].Load()
}

// free evicts the largest eligible holders until the evicted ones hold n bytes, and reports whether they do.
func (l *Ledger) free(n int64, eligible func(*Holder) bool) bool {
	for n > 0 {
		victim, leaving := l.largest(eligible)
		if leaving >= n {
			break
		}
		if victim == nil {
			return false
		}
		l.evict(victim)
	}
	return true
}

// largest returns the largest eligible holder or nil, and the size of those that are evicted but still connected.
func (l *Ledger) largest(eligible func(*Holder) bool) (victim *Holder, leaving int64) {
	var most int64
	for h := range l.mu.holders {
		switch size := h.size.Load(); {
		case h.Evicted():
			leaving += h.charged.Load()
		case size > most && eligible(h):
			victim, most = h, size
		}
	}
	return victim, leaving
}

// endStarvation deals with the first claim that has waited in vain. Mostly it must wait on: for a large request ahead
// of it, or for memory that waits for the node, as during a failover or CLIENT PAUSE.
func (l *Ledger) endStarvation(m *marks, now time.Duration) {
	first := slices.IndexFunc(l.mu.queue, func(h *Holder) bool { return l.starves(h, m, now) })
	if first < 0 {
		return
	}
	hog, leaving := l.largest(func(h *Holder) bool { return h.size.Load() > m.Soft && h.isSlow(now, m.hold) })
	if leaving > 0 {
		return
	}
	for _, h := range l.mu.queue[first:] {
		if l.starves(h, m, now) && l.relieve(h, hog, m) {
			return
		}
	}
}

// relieve refuses a large claim that cannot fit. For any other it evicts hog, if there is a client that has long held
// more than the soft mark, unless only waiting clients are in the way. It reports whether it has done anything.
func (l *Ledger) relieve(h, hog *Holder, m *marks) bool {
	switch {
	case h.class(m) == large:
		if l.mayFitLater(h, m) {
			return false
		}
		l.evict(h)
	case l.onlyWaitersHold(h, m):
		l.dequeue(h)
		l.grant(h, l.mu.admittedAt)
	case hog != nil:
		l.evict(hog)
	default:
		return false
	}
	return true
}

// mayFitLater reports whether a large claim fits once all memory that can drain has.
func (l *Ledger) mayFitLater(h *Holder, m *marks) bool {
	return l.mu.stuck+h.bytes <= m.largest() && !m.Overfull
}

// onlyWaitersHold reports whether nothing is in the way of h but promises or, if its request has begun, the parts of
// other requests. That happens when the marks have fallen since those were granted.
func (l *Ledger) onlyWaitersHold(h *Holder, m *marks) bool {
	after := l.used() + h.bytes
	if h.need&Growing != 0 && after <= m.Spare {
		after -= l.mu.stuck
	}
	return after <= m.ordinaryCeiling()
}

// isSlow reports whether the client may be evicted for having kept a byte waiting for d.
func (h *Holder) isSlow(now, d time.Duration) bool { return unprotected(h) && h.slowFor(now) >= d }

// slowFor returns how long the client has kept a byte waiting.
func (h *Holder) slowFor(now time.Duration) time.Duration {
	if since := time.Duration(h.slowSince.Load()); since != 0 {
		return now - since
	}
	return 0
}

// starves reports whether no claim like that of h has been granted for too long.
func (l *Ledger) starves(h *Holder, m *marks, now time.Duration) bool {
	progressAt, patience := l.mu.admittedAt, m.hold
	if c := h.class(m); c != ordinary {
		progressAt = l.mu.overdrafts[c].grantedAt
	}
	if h.had > m.Soft { // it keeps the others waiting too
		patience = m.slowAfter()
	}
	return now-max(progressAt, h.since) >= patience
}
