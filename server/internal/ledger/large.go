package ledger

import "github.com/ringcache/ringcache/internal/sizing"

// Large requests.
//
// A request that alone exceeds the soft mark raises the marks while it lasts, up to the spare memory. If that is too
// little, keys are evicted for it, as they are for a client's buffers in Redis. So a full cache takes the same requests
// as a half full one, and no request needs the margin that keeps the node alive.
//
// The other nodes that take part in the request, as replicas or in a transaction, cannot refuse it. They evict keys
// too, and read slowly until that is done.

// leastKeys returns how far the keys can shrink for a large request.
func (s *Sample) leastKeys() int64 {
	switch {
	case s.MaxMemory == 0:
		return s.Keys
	case s.Evicts:
		return sizing.LeastFootprint(s.MaxMemory)
	}
	return s.MaxMemory
}

// marksFor returns the marks at which the keys take that much.
func (s *Sample) marksFor(keys int64) sizing.Marks {
	m := sizing.MarksFor(s.Memory, s.MaxMemory, keys+s.HeapWaste)
	if s.AtRest {
		m.Spare = m.SpareAtRest
	}
	return m
}

// forOthers returns what a large request must leave of the spare memory, so that small clients proceed.
func (m *marks) forOthers() int64 {
	const most = 6 << 20
	return min(m.Soft/2, most)
}

// largest returns what one request may take now.
func (m *marks) largest() int64 { return m.Spare - m.forOthers() }

// canEverTake reports whether a request of n bytes fits once keys have been evicted for it.
func (m *marks) canEverTake(n int64) bool { return n <= m.reachable-m.forOthers() }

// raisedMark returns what becomes of a mark while one request takes n bytes. The others keep a third of it.
func raisedMark(n, mark int64) int64 { return max(mark, n+mark/3) }

// raised is like raisedMark, within the spare memory.
func (m *marks) raised(n, mark int64) int64 { return min(raisedMark(n, mark), m.Spare) }

// largeBytes returns what the large request or the long commands may take.
func (l *Ledger) largeBytes() int64 { return max(l.overdrawn.Load(), l.bytes[Work].Load()) }

// lifted returns a mark, raised for those.
func (l *Ledger) lifted(m *marks, mark int64) int64 { return m.raised(l.largeBytes(), mark) }

// lack returns how many bytes of keys to evict, so that the ledger has the memory for n bytes.
func (m *marks) lack(n int64) int64 {
	// Only a prepare record needs the third copy of an incomplete write. That is no reason to evict more than half.
	certain := n - m.incomplete
	return max(min(n-m.largest(), m.reachable-m.Spare), min(certain-m.largest(), m.utmost-m.Spare))
}

// displaceKeys has keys evicted if the ledger lacks the memory for n bytes, and reports whether it does.
func (l *Ledger) displaceKeys(m *marks, n int64) bool {
	lack := m.lack(n)
	if lack > 0 {
		l.opt.Evict(lack)
	}
	return lack > 0
}

// keepMemoryFree keeps the keys from taking what was promised to large requests, or what other nodes' writes need.
// However many ordinary requests there are, they wait instead.
func (l *Ledger) keepMemoryFree(m *marks) {
	coming := l.bytes[Promised].Load() + m.arriving
	displaces := coming+l.overdrawn.Load() > m.Soft && l.displaceKeys(m, l.used()+coming) && coming > m.Soft
	if lags := m.evicts && (displaces || m.staging && m.Overfull); lags != l.lags.Load() {
		l.lags.Store(lags)
	}
}

// Lags reports whether large input arrives faster than keys are evicted for it. The connections from other nodes should
// then be read slowly.
func (l *Ledger) Lags() bool { return l.lags.Load() }

// WriteMustWait reports whether a write of n bytes must wait for eviction before it runs. The memory that it was
// promised may have gone to the writes of other nodes since, and copying is faster than eviction.
func (lp *Loop) WriteMustWait(n int) bool { return !lp.IsSmall(n) && lp.ledger.evictsFor(int64(n)) }

func (l *Ledger) evictsFor(write int64) bool {
	m, promised := l.marks.Load(), l.bytes[Promised].Load()
	// Size classes add up to a quarter to each of its two copies. Admission leaves that out, and so refuses less.
	rounding := min(2*write, promised) / 4
	need := l.used() + promised + rounding + m.arriving
	// If it can, eviction frees more than need, so that the wait ends also while other clients refill the cache.
	lack := m.lack(need)
	mayWait, evictionHelps := m.evicts && m.holdsWrites, need > m.Spare && lack > 0
	return mayWait && evictionHelps && l.opt.Evict(lack)
}

// fitsLarge reports whether a request of n bytes may take the ledger to after bytes. If not, it starts to free what is
// in the way. It needs l.mu.
func (l *Ledger) fitsLarge(m *marks, n, after int64) bool {
	if n > m.largest() || after > m.raised(n, m.Hard) || m.Overfull {
		l.displaceKeys(m, n+m.Soft/2) // a node in use never drains fully
		return false
	}
	return l.garbageLeaves(m.Spare - after)
}

// Verdict is the answer of [Loop.Check] and [Loop.Claim].
type Verdict uint8

// The verdicts.
const (
	Fits       Verdict = iota
	FitsLater          // once other buffers have drained, garbage is collected, or keys are evicted
	DoesNotFit         // the keys leave too little
)

// IsSmall reports whether a frame from another node is so small that it always fits: its sender has admitted it.
func (lp *Loop) IsSmall(n int) bool { return int64(n) <= lp.ledger.marks.Load().Soft/2 }

// Check is for a request from another node, which cannot wait in the queue without stopping its link.
func (lp *Loop) Check(n int) Verdict {
	if lp.IsSmall(n) {
		return Fits
	}
	lp.Publish()
	lp.ledger.mu.Lock()
	defer lp.ledger.mu.Unlock()
	return lp.ledger.check(lp.ledger.marks.Load(), n)
}

// Claim is like Check, and adds a large request that fits to promised, a charge to [Promised]. That is one step,
// because all event loops are woken for the same memory. A request that is overdue may exceed the hard mark.
func (lp *Loop) Claim(promised *Charge, n int, overdue bool) Verdict {
	if lp.IsSmall(n) {
		return Fits
	}
	l := lp.ledger
	lp.Publish()
	l.mu.Lock()
	defer l.mu.Unlock()
	m := l.marks.Load()
	verdict := l.check(m, n)
	if verdict == FitsLater && overdue && l.mayExceed(m, int64(n)) {
		verdict = Fits
	}
	if verdict == Fits {
		promised.bytes += n
		lp.promise(int64(n))
		l.bytes[Promised].Add(int64(n))
	}
	return verdict
}

// mayExceed reports whether n bytes that cannot wait any longer may exceed the hard mark. Unless they are large, they
// may also take memory that is only promised to others.
func (l *Ledger) mayExceed(m *marks, n int64) bool {
	taken := l.used()
	if n > m.Soft {
		taken = l.committed()
	}
	return !m.Overfull && taken+n <= m.raised(n, m.Limit)
}

// check needs l.mu.
func (l *Ledger) check(m *marks, n int) Verdict {
	// The request must not wait for this node's own, which may be waiting for the sender's memory in turn.
	waiting := l.bytes[Forwarded].Load()
	if len(l.mu.queue) > 0 {
		waiting += l.mu.stuck
	}
	switch {
	case !m.canEverTake(int64(n)):
		return DoesNotFit
	case !l.fitsLarge(m, waiting+int64(n), l.committed()+int64(n)):
		return FitsLater
	}
	return Fits
}

// CanEverTake reports whether n bytes fit once keys have been evicted for them.
func (lp *Loop) CanEverTake(n int) bool { return lp.ledger.marks.Load().canEverTake(int64(n)) }

// TakesReply reports whether a reply of n bytes that another node is sending may fit, and whether keys must be evicted
// for it. That happens only for a reply that alone exceeds the spare memory: a value that was stored can be read.
func (lp *Loop) TakesReply(n int) (fits, displaces bool) {
	m := lp.ledger.marks.Load()
	if int64(n) <= m.largest() {
		return true, false
	}
	lp.Publish()
	fits = m.canEverTake(lp.ledger.committed() + int64(n))
	return fits, fits
}
