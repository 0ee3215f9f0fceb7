package ledger

import "time"

// Eviction of clients.
//
// Admission cannot prevent every excess: messages reach subscribers unasked, the size of a reply is only a guess, and
// the keys grow. Above the hard mark the node pauses, which lets clients that read at full speed catch up. Only clients
// that have not done so within a fifth of --hold are disconnected. Above the limit or maxmemory-clients, any client is.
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
	if excess := used - l.lifted(m, m.Limit); !l.free(excess, unprotected) {
		l.free(excess, func(*Holder) bool { return true })
	}
}

func unprotected(h *Holder) bool { return !h.protected.Load() }

// clientsMatter reports whether disconnecting clients would free a useful amount.
func (l *Ledger) clientsMatter(m *marks) bool {
	return l.clientBytes()+l.bytes[Shared].Load()+l.bytes[Pinned].Load() > m.Soft/2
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
	for _, h := range l.mu.queue {
		if l.starves(h, m, now) && l.relieve(h, m, now) {
			return
		}
	}
}

// relieve refuses a large claim that cannot fit. For any other it evicts a client that has long held more than the soft
// mark, unless only waiting clients are in the way. It reports whether it has done anything.
func (l *Ledger) relieve(h *Holder, m *marks, now time.Duration) bool {
	hog, leaving := l.largest(func(h *Holder) bool { return h.size.Load() > m.Soft && h.isSlow(now, m.hold) })
	switch {
	case leaving > 0:
	case h.class(m) == large:
		if l.mu.queued+h.bytes <= m.Spare && !m.Overfull {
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

// onlyWaitersHold reports whether nothing is in the way of h but promises or, if its request has begun, the parts of
// other requests. That happens when the marks have fallen since those were granted.
func (l *Ledger) onlyWaitersHold(h *Holder, m *marks) bool {
	after := l.used() + h.bytes
	if h.need&Growing != 0 && after <= m.Spare {
		after -= l.mu.queued
	}
	return after <= m.ordinaryCeiling()
}

// isSlow reports whether the client may be evicted for having kept a byte waiting for d.
func (h *Holder) isSlow(now, d time.Duration) bool {
	since := time.Duration(h.slowSince.Load())
	return unprotected(h) && since != 0 && now-since >= d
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
