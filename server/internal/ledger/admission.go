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
// There are two overdrafts, so that a long upload does not stop everybody else. One is for large requests: those that
// exceed the soft mark alone, or that have begun and need more. Such a client keeps its place in the queue, so the
// oldest one always gets what it needs to finish, up to all spare memory. The other is for all further claims, and ends
// well below the hard mark. A slow client loses its overdraft to the next, though not the memory.

// turn is how long an overdraft is exclusive after its last grant.
const turn = 100 * time.Millisecond

// Need says what a client asks memory for.
type Need uint8

// The needs. Growing and Stored may be combined.
const (
	// Growing memory adds to a request or pipeline for which the client has called Acquire before.
	Growing Need = 1 << iota
	// Stored memory becomes a key, so eviction may make it fit.
	Stored
)

// claim is a holder's request for memory.
type claim struct {
	ticket  uint64 // orders the queue
	need    Need
	bytes   int64
	had     int64 // what the holder had committed when it asked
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
	queue           []*Holder // by ticket; maxclients bounds it
	tickets         uint64
	ordinary, large overdraft
	admittedAt      time.Duration // when a claim was last granted
	contendedAt     time.Duration // when a claim was last queued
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
		h.granted, h.overdraws = false, l.mu.ordinary.holder == h || l.mu.large.holder == h
		h.usage.Promised += int(h.bytes) // which grant has published
		lp.bytes[Promised] += h.bytes
		lp.published[Promised] += h.bytes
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
	lp.publish()
	if l.waiting.Load() > 0 {
		return false
	}
	if l.bytes[Promised].Add(int64(n)); l.committed() > l.marks.Load().Soft {
		l.bytes[Promised].Add(-int64(n))
		return false
	}
	h.usage.Promised += n
	lp.bytes[Promised] += int64(n)
	lp.published[Promised] += int64(n)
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
		h.loop.publish()
	}
}

// Verdict is the answer of [Ledger.Check].
type Verdict uint8

// The verdicts.
const (
	Fits       Verdict = iota
	FitsLater          // once other buffers have drained, or garbage is collected
	DoesNotFit         // not beside the keys
)

// Check is for a frame from another node, which cannot wait in the queue without stopping its link. A frame that is
// small compared with the marks always fits, because its sender has admitted it.
func (lp *Loop) Check(n int) Verdict {
	const smallDivisor = 2
	l := lp.ledger
	m := l.marks.Load()
	if int64(n) <= m.Soft/smallDivisor {
		return Fits
	}
	lp.publish()
	l.mu.Lock()
	defer l.mu.Unlock()
	switch rest := l.Free() - int64(n); {
	case int64(n) > m.Spare:
		return DoesNotFit
	case rest < 0 || !l.garbageLeaves(rest):
		return FitsLater
	}
	return Fits
}

// The remaining methods of this file need l.mu.

func (l *Ledger) enqueue(h *Holder, n int, need Need, now time.Duration) {
	if h.begun || h.ticket == 0 {
		l.mu.tickets++
		h.ticket, h.begun = l.mu.tickets, false
		if l.mu.large.holder == h { // it was for the previous request
			l.mu.large.holder = nil
			l.overdrawn.Store(0)
		}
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
	for _, o := range []*overdraft{&l.mu.ordinary, &l.mu.large} {
		switch {
		case o.holder != h:
		case h.granted, h.usage.committed() > o.base:
			keeps = true
		default:
			o.holder = nil
		}
	}
	if l.mu.large.holder == nil {
		l.overdrawn.Store(0)
	}
	return keeps
}

// admit grants the claims that the rules allow, in the order of the queue.
func (l *Ledger) admit(m *marks, now time.Duration) {
	if len(l.mu.queue) == 0 {
		return
	}
	committed := l.committed()
	l.mu.queue = slices.DeleteFunc(l.mu.queue, func(h *Holder) bool {
		if h.Evicted() || committed+h.bytes > m.Soft && !l.overdraw(h, m, committed, now) {
			return h.Evicted()
		}
		committed += h.bytes
		l.grant(h, now)
		return true
	})
	l.waiting.Store(int32(len(l.mu.queue)))
	l.endStarvation(m, now)
}

func (l *Ledger) grant(h *Holder, now time.Duration) {
	l.bytes[Promised].Add(h.bytes)
	h.granted, l.mu.admittedAt = true, now
	if !h.asking {
		h.wake()
	}
}

func (c *claim) isLarge(m *marks) bool { return c.need&Growing != 0 || c.total() > m.Soft }

// overdraw reports whether h may exceed the soft mark, and if so gives it an overdraft. It evicts h if that can never
// be.
func (l *Ledger) overdraw(h *Holder, m *marks, committed int64, now time.Duration) bool {
	if h.total() > m.Spare && h.need&Stored == 0 {
		l.evict(h)
		return false
	}
	o := &l.mu.ordinary
	if h.isLarge(m) {
		o = &l.mu.large
	}
	continues := o.holder == h && o == &l.mu.large
	if o.holder != nil && !continues && now-o.grantedAt < turn || !l.fits(h, m, committed+h.bytes) {
		return false
	}
	if !continues {
		o.holder, o.base = h, h.had
	}
	if o.grantedAt = now; o == &l.mu.large {
		l.overdrawn.Store(h.total())
	}
	return true
}

// fits reports whether the claim of h may take the ledger to that many committed bytes.
func (l *Ledger) fits(h *Holder, m *marks, after int64) bool {
	switch current := l.mu.large.holder; {
	case after > m.Spare:
		return false
	case !h.isLarge(m):
		return after-l.overdrawn.Load() <= m.Hard-m.Hard/3
	case current != nil && h.ticket > current.ticket && after > m.Hard: // the older request must be able to finish
		return false
	}
	return h.total() <= m.Soft || l.garbageLeaves(m.Spare-after)
}
