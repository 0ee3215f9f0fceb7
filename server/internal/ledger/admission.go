package ledger

import (
	"cmp"
	"slices"
	"time"
)

// Admission.
//
// A client asks before it takes Unit bytes or more. Below the soft mark it gets them. Above it, it waits in a queue in
// arrival order. That alone would deadlock: clients hold parts of requests while they wait for the rest, and some
// requests are larger than the mark. So one client at a time gets an overdraft, until it has given that memory back.
//
// Each class of claims has an overdraft of its own, so that a long upload does not stop everybody else. Each class may
// go further than the one before, and a client keeps its place in the queue until its request is complete. So the
// oldest request always gets what it needs to finish. A slow client loses its overdraft to the next, but not the
// memory.

// class is a kind of claim.
type class uint8

const (
	ordinary class = iota // up to two thirds of the hard mark
	growing               // a request that has begun, and needs more: up to the hard mark
	large                 // a request that exceeds the soft mark alone: up to all spare memory
	classes
)

// turn is how long an overdraft is exclusive after its last grant.
const turn = 100 * time.Millisecond

// Need says what a client asks memory for.
type Need uint8

// The needs. Growing may be combined with another.
const (
	// Growing memory adds to a request or pipeline for which the client has called Acquire before.
	Growing Need = 1 << iota
	// Unread memory holds the replies of a pipeline that the client is still sending. No key is evicted for it.
	Unread
)

// claim is a holder's request for memory.
type claim struct {
	ticket  uint64 // orders the queue
	need    Need
	bytes   int64
	had     int64 // what the holder had committed when it asked, or less if that has fallen
	since   time.Duration
	asking  bool // the holder is still in Acquire, and need not be woken
	granted bool
}

// total returns what the holder has once the claim is granted.
func (c *claim) total() int64 { return c.had + c.bytes }

// overdraft is the permission to exceed the soft mark.
type overdraft struct {
	holder    *Holder       // nil if it is free
	base      int64         // it is repaid when the holder has no more than this
	grantedAt time.Duration // also kept while it is free
}

type admission struct {
	queue       []*Holder // by ticket; maxclients bounds it
	stuck       int64     // what waiting does not free: what queued and stalled protected clients hold
	tickets     uint64
	overdrafts  [classes]overdraft
	admittedAt  time.Duration // when a claim was last granted
	contendedAt time.Duration // when a claim was last queued
}

// Acquire adds n bytes to what the client is promised, or returns false. The client must then wait to be woken, and
// call Acquire again or Cancel.
func (h *Holder) Acquire(n int, need Need) bool {
	lp, l := h.loop, h.loop.ledger
	if !h.queued && h.acquireFree(n, need) {
		return true
	}
	now := l.opt.Now()
	l.mu.Lock()
	if h.queued && h.bytes < int64(n) { // it needs more by now
		l.withdraw(h)
	}
	fresh := !h.queued
	if fresh {
		l.enqueue(h, n, need, now)
		h.asking = true
		l.admit(l.marks.Load(), now)
		h.asking = false
	}
	granted := h.granted
	if h.queued = !granted; granted {
		h.overdraws = l.keepsOverdraft(h)
		h.granted = false
		h.usage.Promised += int(h.bytes) // which grant has published
		lp.promise(h.bytes)
	} else if fresh {
		l.waits.Add(1)
	}
	l.mu.Unlock()
	lp.refresh()
	return granted
}

// acquireFree is Acquire below the soft mark. It takes no lock.
func (h *Holder) acquireFree(n int, need Need) bool {
	lp, l := h.loop, h.loop.ledger
	if need&Growing == 0 {
		h.begun = true
	}
	lp.Publish()
	if l.waiting.Load() > 0 {
		return false
	}
	if l.bytes[Promised].Add(int64(n)); l.committed() > l.marks.Load().Soft {
		l.bytes[Promised].Add(-int64(n))
		return false
	}
	h.usage.Promised += n
	lp.promise(int64(n))
	lp.refresh()
	return true
}

// Queued reports whether the last call of Acquire has returned false.
func (h *Holder) Queued() bool { return h.queued }

// Cancel withdraws the client's claim, if it has one.
func (h *Holder) Cancel() {
	if l := h.loop.ledger; h.queued {
		l.mu.Lock()
		l.withdraw(h)
		l.mu.Unlock()
		h.loop.Publish()
	}
}

// The remaining methods of this file need l.mu.

func (l *Ledger) enqueue(h *Holder, n int, need Need, now time.Duration) {
	if h.begun || h.ticket == 0 {
		l.mu.tickets++
		h.ticket, h.begun = l.mu.tickets, false
		l.endOverdraft(growing, h) // they were for the previous request
		l.endOverdraft(large, h)
	}
	h.claim = claim{ticket: h.ticket, need: need, bytes: int64(n), had: h.usage.committed(), since: now}
	at, _ := slices.BinarySearchFunc(l.mu.queue, h.ticket, func(h *Holder, t uint64) int { return cmp.Compare(h.ticket, t) })
	l.mu.queue, l.mu.contendedAt = slices.Insert(l.mu.queue, at, h), now
	l.waiting.Store(int32(len(l.mu.queue)))
}

func (l *Ledger) withdraw(h *Holder) {
	if h.granted {
		l.bytes[Promised].Add(-h.bytes)
	}
	h.queued, h.granted = false, false
	h.overdraws = l.keepsOverdraft(h)
	l.dequeue(h)
}

func (l *Ledger) dequeue(h *Holder) {
	l.mu.queue = slices.DeleteFunc(l.mu.queue, func(other *Holder) bool { return other == h })
	l.waiting.Store(int32(len(l.mu.queue)))
}

// keepsOverdraft ends the overdrafts that h has repaid, and reports whether it still has one. Only the loop of h may
// call it.
func (l *Ledger) keepsOverdraft(h *Holder) (keeps bool) {
	for c := range classes {
		switch o := &l.mu.overdrafts[c]; {
		case o.holder != h:
		case h.granted, h.usage.committed() > o.base:
			keeps = true
		default:
			l.endOverdraft(c, h)
		}
	}
	return keeps
}

// endOverdraft frees the overdraft of a class, if h has it.
func (l *Ledger) endOverdraft(c class, h *Holder) {
	if l.mu.overdrafts[c].holder != h {
		return
	}
	if l.mu.overdrafts[c].holder = nil; c == large { // the request has probably used all it was granted
		l.mu.peak = max(l.mu.peak, l.overdrawn.Swap(0))
	}
}

// admit grants the claims that the rules allow, in the order of the queue.
func (l *Ledger) admit(m *marks, now time.Duration) {
	if len(l.mu.queue) == 0 {
		return
	}
	committed := l.committed()
	l.mu.stuck = l.stuckBytes(m, now)
	draining := false // for a large claim further ahead
	l.mu.queue = slices.DeleteFunc(l.mu.queue, func(h *Holder) bool {
		if h.Evicted() || draining && committed+h.bytes > m.Soft/2 {
			return h.Evicted()
		}
		if committed+h.bytes > m.Soft && !l.overdraw(h, m, committed, now) {
			draining = l.drainsFor(h, m, now)
			return h.Evicted()
		}
		committed, l.mu.stuck = committed+h.bytes, l.mu.stuck-h.had
		l.grant(h, now)
		return true
	})
	l.waiting.Store(int32(len(l.mu.queue)))
	l.endStarvation(m, now)
}

// drainsFor reports whether later claims must leave the memory that they free to h. Otherwise steady traffic would
// starve a large claim. That ends when it has not helped for a while, and is tried again once per --hold.
func (l *Ledger) drainsFor(h *Holder, m *marks, now time.Duration) bool {
	current := l.mu.overdrafts[large].holder
	isNext := h.class(m) == large && !h.Evicted() && (current == nil || current == h)
	return isNext && l.mayFitLater(h, m) && (now-h.since)%max(m.hold, 2*m.slowAfter()) < m.slowAfter()
}

func (l *Ledger) stuckBytes(m *marks, now time.Duration) (n int64) {
	anyLarge := false
	for _, h := range l.mu.queue {
		n, anyLarge = n+h.had, anyLarge || h.class(m) == large
	}
	if !anyLarge { // only those need to know
		return n
	}
	for h := range l.mu.holders {
		if !unprotected(h) && h.slowFor(now) >= m.slowAfter() && !slices.Contains(l.mu.queue, h) {
			n += h.charged.Load()
		}
	}
	return n
}

func (l *Ledger) grant(h *Holder, now time.Duration) {
	l.bytes[Promised].Add(h.bytes)
	h.granted, l.mu.admittedAt = true, now
	if !h.asking {
		h.wake()
	}
}

func (c *claim) class(m *marks) class {
	switch {
	case c.total() > m.Soft:
		return large
	case c.need&Growing != 0:
		return growing
	}
	return ordinary
}

// overdraw reports whether h may exceed the soft mark, and if so gives it an overdraft. It evicts h if that can never
// be.
func (l *Ledger) overdraw(h *Holder, m *marks, committed int64, now time.Duration) bool {
	if !m.canEverTake(h.total()) || h.need&Unread != 0 && h.total() > m.largest() {
		l.evict(h)
		return false
	}
	c := h.class(m)
	o := &l.mu.overdrafts[c]
	continues := o.holder == h && c != ordinary
	taken := o.holder != nil && !continues && now-o.grantedAt < turn
	if taken || l.mu.overflows || !l.fits(h, m, committed+h.bytes) {
		return false
	}
	if !continues {
		o.holder, o.base = h, h.had
	}
	if o.grantedAt = now; c == large {
		l.endOverdraft(growing, h)
		l.overdrawn.Store(l.mu.stuck + h.bytes)
	}
	return true
}

// fits reports whether the claim of h may take the ledger to that many committed bytes.
func (l *Ledger) fits(h *Holder, m *marks, after int64) bool {
	c := h.class(m)
	// Unless it is the oldest, it must leave an older request its memory, also one that has grown into a higher class.
	oldest := !slices.ContainsFunc(l.mu.overdrafts[c:], func(o overdraft) bool { return o.holder != nil && o.holder.ticket < h.ticket })
	switch {
	case c == large && oldest: // it cannot wait for the memory of those that wait for it
		return l.fitsLarge(m, l.mu.stuck+h.bytes, after) && l.heapTakes(m, h.bytes)
	case c == large:
		return l.fitsLarge(m, 0, after)
	case c == growing && oldest:
		return after <= l.lifted(m, m.Hard)
	}
	return after <= l.lifted(m, m.ordinaryCeiling())
}

func (m *marks) ordinaryCeiling() int64 { return m.Hard - m.Hard/3 }
