package replicator

import (
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/ringcache/ringcache/replication"
	"github.com/ringcache/ringcache/ring/control"
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// A full sync begins by emptying the replica's slot. If the primary then fails, the stale copy would have been the best
// one left. So its keys stay in memory, out of sight, until the sync is complete or the memory is needed. A recovery
// can still roll the slot back to them. They are not in the journal.

// supersededCopies holds the stale copies that full syncs are replacing. A slot's entry changes only under its latch.
type supersededCopies struct {
	bytes atomic.Int64 // of all copies, none of which is empty
	mu    struct {
		sync.Mutex // leaf lock
		bySlot     map[uint16]supersededCopy
	}
}

// supersededCopy is zero if there is none.
type supersededCopy struct {
	keys *store.FlushedSlot
	at   replication.Position
}

func (s *supersededCopies) get(slot uint16) supersededCopy {
	if s.bytes.Load() == 0 {
		return supersededCopy{}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.mu.bySlot[slot]
}

func (s *supersededCopies) put(slot uint16, c supersededCopy) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mu.bySlot == nil {
		s.mu.bySlot = map[uint16]supersededCopy{}
	}
	s.mu.bySlot[slot] = c
	s.bytes.Add(c.keys.Bytes())
}

// take removes a slot's copy. The caller must restore its keys, free them, or put it back.
func (s *supersededCopies) take(slot uint16) supersededCopy {
	c := s.get(slot)
	if c.keys != nil {
		s.mu.Lock()
		defer s.mu.Unlock()
		delete(s.mu.bySlot, slot)
		s.bytes.Add(-c.keys.Bytes())
	}
	return c
}

func (s *supersededCopies) free(slot uint16) {
	if c := s.take(slot); c.keys != nil {
		c.keys.Free()
	}
}

func (s *supersededCopies) slots() []uint16 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Collect(maps.Keys(s.mu.bySlot))
}

// Clear empties a slot for a full sync. One that starts over keeps the copy from before its first attempt.
func (t *target) Clear(slot uint16) {
	rep, ks := t.rep, t.rep.host.Keyspace
	var c supersededCopy
	if at, whole := rep.stalePosition(slot); whole {
		c = rep.superseded.take(slot)
		if c.keys == nil && ks.SlotKeys(slot) > 0 && rep.backlogs.at(slot) == nil {
			c = supersededCopy{ks.FlushSlotAndKeep(slot), at}
		}
	}
	rep.discard(slot)
	if c.keys != nil {
		rep.superseded.put(slot, c)
	}
}

// stalePosition returns the position of a copy that is out of sync, and whether a recovery may use it. Such a replica
// learns of a reset before a full sync replaces its keys, so only the term of its last effect counts. The caller must
// hold the slot's latch.
func (rep *Replicator) stalePosition(slot uint16) (at replication.Position, whole bool) {
	at = rep.positions.Get(slot)
	if c := rep.superseded.get(slot); c.keys != nil {
		at = c.at
	}
	return at, !at.Partial() && at.Term >= rep.positions.ResetTerm(slot)
}

// StaleOffer is SlotOffer for a copy that is out of sync.
func (rep *Replicator) StaleOffer(slot uint16) control.SlotOffer {
	rep.host.Keyspace.LockSlot(slot)
	defer rep.host.Keyspace.UnlockSlot(slot)
	if at, whole := rep.stalePosition(slot); whole {
		return control.SlotOffer{Whole: true, Term: at.Term, Seq: at.Seq}
	}
	return control.SlotOffer{}
}

// restoreSuperseded abandons the full sync of a slot that a recovery has given to this node, in a new term.
func (rep *Replicator) restoreSuperseded(slot uint16, term uint64) {
	if rep.superseded.get(slot).keys == nil {
		return
	}
	rep.host.Keyspace.LockSlot(slot)
	defer rep.host.Keyspace.UnlockSlot(slot)
	if c := rep.superseded.take(slot); c.keys != nil {
		rep.discard(slot)
		c.keys.Restore()
		rep.positions.Adopt(slot, term)
	}
}

// trimSuperseded frees the superseded copies before they could cause an eviction or a refusal. It skips those whose
// latch is busy, because event loops call it again and again.
func (rep *Replicator) trimSuperseded() {
	if rep.superseded.bytes.Load() == 0 {
		return
	}
	ks := rep.host.Keyspace
	for _, slot := range rep.superseded.slots() {
		if !ks.TryLock(ks.SetOf(slot)) {
			continue
		}
		if c := rep.superseded.get(slot); c.keys != nil && (c.keys.CrowdsShard() || !rep.fitsSuperseded()) {
			rep.superseded.free(slot)
		}
		ks.UnlockSlot(slot)
	}
}

// fitsSuperseded leaves a tenth of the capacity for the keys that arrive while a copy is being freed.
func (rep *Replicator) fitsSuperseded() bool {
	capacity := int64(0)
	if rep.host.Capacity != nil {
		capacity = rep.host.Capacity()
	}
	overfull := capacity > 0 && rep.host.Keyspace.OverMemory(capacity-capacity/10-rep.superseded.bytes.Load())
	return !overfull && !rep.lacksMemory()
}
