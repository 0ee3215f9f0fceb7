package store

import (
	"sync"
	"sync/atomic"
)

// volatileScanner finds keys with an expiry when they are too rare for sampling. It walks the slots that have such keys
// in small steps, and each search resumes where the last one stopped. All evictors share one scanner. Remote eviction
// has its own, because it covers different slots.
//
// Callers get EvictMore until a full round has found nothing, which means that the remaining volatile keys are replica
// data. The scan is repeated periodically in case that changes.
type walker struct {
	mu     sync.Mutex // guards the fields below; acquired after an evictor's mutex and before any latch
	slot   int
	db     int
	hash   uint64 // resume position in slot and db
	wanted uint16 // bitmap of the databases that hold a key with an expiry
	barren int    // slots scanned since a key was last found
	dry    bool   // a full round found no key, and none has been found since

	walked atomic.Bool
	news   atomic.Bool // an evictable key was added since the last search, perhaps in a slot already scanned
}

// fullScanSlots is one full round. The first slot counts twice, because the round may have started in its middle.
const barrenRound = Slots + 1

// scanAheadItems is how many items a successful search scans, so that it has several candidates to choose from.
const enough = 2048

// scanVolatile searches for evictable keys. It returns EvictDone if the pool holds one.
func (e *evictor) walk() EvictResult {
	w := e.walker
	if !w.mu.TryLock() {
		if e.best.n > 0 {
			return EvictDone
		}
		return EvictMore
	}
	defer w.mu.Unlock()
	w.walked.Store(true)
	if w.news.Swap(false) {
		w.barren, w.dry = 0, false
	}
	w.wanted = 0
	for db := range Databases {
		if e.ks.VolatileLen(db) > 0 {
			w.wanted |= 1 << db
		}
	}
	e.seen = 0
	for steps := 0; e.seen < e.samples; steps++ {
		if e.best.n > 0 && steps >= enough/maxRun {
			break
		}
		before := e.seen
		w.step(e)
		if e.seen > before {
			w.barren, w.dry = 0, false
		} else if w.barren >= barrenRound {
			w.barren, w.dry = 0, true
			break
		}
		if e.spent() {
			break
		}
	}
	switch {
	case e.best.n > 0:
		return EvictDone
	case w.dry && !w.news.Load():
		return EvictNothing
	}
	return EvictMore
}

// step looks at the next few items of the slots that are owned.
func (w *walker) step(e *evictor) {
	if e.owned == nil || e.owned(uint16(w.slot)) {
		for ; w.db < Databases; w.db, w.hash = w.db+1, 0 {
			if w.wanted>>w.db&1 == 0 || e.ks.SlotLen(uint16(w.slot), w.db) == 0 {
				continue
			}
			e.slot, e.db = uint16(w.slot), w.db
			e.ks.LockSlot(e.slot)
			next, done := e.ks.Walk(e.slot, e.db, w.hash, maxRun, 0, e.lookFn)
			e.ks.UnlockSlot(e.slot)
			if w.hash = next; !done {
				return
			}
		}
	}
	from := w.slot
	w.slot, w.db, w.hash = e.ks.dueSlots.next(from+1), 0, 0
	w.barren += w.slot - from
	if w.slot == Slots {
		w.slot = e.ks.dueSlots.next(0)
		w.barren += w.slot
	}
	if w.slot == Slots { // no volatile keys are left
		w.slot, w.barren = 0, barrenRound
	}
}
