package store

import (
	"sync"
	"sync/atomic"
)

// victimScanner finds evictable keys when they are too rare for sampling, because few keys have an expiry, or an import
// protects most. It walks the slots in small steps, and each search resumes where the last one stopped. All evictors
// share one scanner. Remote eviction has its own, because it covers different slots.
//
// Callers get EvictMore until a full round has found nothing, which means that the remaining such keys are replica
// data. The scan is repeated periodically in case that changes.
type victimScanner struct {
	mu         sync.Mutex // guards the fields below; acquired after an evictor's mutex and before any latch
	slot       int
	db         int
	hash       uint64 // resume position in slot and db
	dbs        uint16 // bitmap of the databases that may hold an evictable key
	emptySlots int    // slots scanned since a key was last found
	exhausted  bool   // a full round found no key, and none has been found since

	started atomic.Bool
	newKeys atomic.Bool // an evictable key was added since the last search, perhaps in a slot already scanned
}

// fullScanSlots is the slots visited in a full scan. The first counts twice, as the scan may have begun in its middle.
const fullScanSlots = Slots + 1

// scanAheadItems is how many items a successful search scans, so that it has several candidates to choose from.
const scanAheadItems = 2048

// scanForVictims searches for evictable keys. It returns EvictDone if the pool holds one.
func (e *evictor) scanForVictims() EvictResult {
	w := e.scanner
	if !w.mu.TryLock() {
		if e.best.n > 0 {
			return EvictDone
		}
		return EvictMore
	}
	defer w.mu.Unlock()
	w.started.Store(true)
	if w.newKeys.Swap(false) {
		w.emptySlots, w.exhausted = 0, false
	}
	w.dbs = 0
	for db := range Databases {
		if !e.policy.Volatile() || e.ks.VolatileLen(db) > 0 {
			w.dbs |= 1 << db
		}
	}
	e.seen = 0
	for steps := 0; e.seen < e.samples; steps++ {
		if e.best.n > 0 && steps >= scanAheadItems/maxRun {
			break
		}
		before := e.seen
		w.step(e)
		if e.seen > before {
			w.emptySlots, w.exhausted = 0, false
		} else if w.emptySlots >= fullScanSlots {
			w.emptySlots, w.exhausted = 0, true
			break
		}
		if e.timedOut() {
			break
		}
	}
	switch {
	case e.best.n > 0:
		return EvictDone
	case w.exhausted && !w.newKeys.Load():
		return EvictNothing
	}
	return EvictMore
}

// step scans the next few keys of this node's primary slots for eviction candidates.
func (s *victimScanner) step(e *evictor) {
	if e.owned == nil || e.owned(uint16(s.slot)) {
		for ; s.db < Databases; s.db, s.hash = s.db+1, 0 {
			if s.dbs>>s.db&1 == 0 || e.ks.SlotLen(uint16(s.slot), s.db) == 0 {
				continue
			}
			e.slot, e.db = uint16(s.slot), s.db
			e.ks.LockSlot(e.slot)
			next, done := e.ks.Walk(e.slot, e.db, s.hash, maxRun, 0, e.considerFn)
			e.ks.UnlockSlot(e.slot)
			if s.hash = next; !done {
				return
			}
		}
	}
	from := s.slot
	s.slot, s.db, s.hash = e.nextSlot(from+1), 0, 0
	s.emptySlots += s.slot - from
	if s.slot == Slots {
		s.slot = e.nextSlot(0)
		s.emptySlots += s.slot
	}
	if s.slot == Slots { // no such keys are left
		s.slot, s.emptySlots = 0, fullScanSlots
	}
}

// nextSlot returns the first slot at or after from that may hold an evictable key, or Slots.
func (e *evictor) nextSlot(from int) int {
	if e.policy.Volatile() {
		return e.ks.dueSlots.next(from)
	}
	return e.ks.NextNonEmpty(from)
}
