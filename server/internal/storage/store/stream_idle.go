package store

import (
	"cmp"
	"iter"
	"slices"
)

// XREADGROUP CLAIM takes pending entries in idle order: first those released by XNACK, then the others by delivery
// time. Ties keep the order of the releases or deliveries. A group builds the index for this order on first use, so
// that other groups do not pay for it. The index is derived state, and is neither serialized nor rolled back.

// idleRecord is a pending entry in the idle index.
type idleRecord struct {
	rank StreamID // not an entry's ID, but a pair of numbers that sorts like one
	id   StreamID
}

func (p pending) idleRecord() idleRecord {
	r := idleRecord{rank: StreamID{Seq: p.serial}, id: p.id}
	if p.consumer != noConsumer {
		r.rank.Ms = uint64(max(p.time, 0)) + 1
	}
	return r
}

// HasIdleIndex reports whether ByIdleTime has been called for the group.
func (g *StreamGroup) HasIdleIndex() bool { return g.indexed }

func (g *StreamGroup) buildIdleIndex() {
	all := make([]idleRecord, 0, g.pending.n)
	for p := range g.pending.all(&g.s.allocator) {
		all = append(all, p.idleRecord())
	}
	slices.SortFunc(all, func(a, b idleRecord) int { return a.rank.Compare(b.rank) })
	for _, r := range all {
		g.idle.insert(g.s, r)
	}
	g.indexed = true
}

// ByIdleTime yields the pending entries that still exist in the stream, longest idle first. The group must not change
// meanwhile. The first call allocates, so call SyncUsage afterwards.
func (g *StreamGroup) ByIdleTime() iter.Seq[PendingEntry] {
	if !g.indexed {
		g.buildIdleIndex()
	}
	return func(yield func(PendingEntry) bool) {
		s := g.s
		for r := range g.idle.all(&s.allocator) {
			if !r.id.Less(s.first) && s.Has(r.id) && !yield(g.entry(g.pending.get(&s.allocator, r.id))) {
				return
			}
		}
	}
}

// Nack makes an entry pending without a consumer, with the given delivery count.
func (g *StreamGroup) Nack(id StreamID, count int64) {
	g.serial++
	g.setPending(pending{id: id, count: count, serial: g.serial, consumer: noConsumer})
}

// Nacked returns the number of pending entries without a consumer.
func (g *StreamGroup) Nacked() int { return g.nacked }

// NackedIDs returns the pending entries without a consumer, in the order of their release.
func (g *StreamGroup) NackedIDs() []StreamID {
	found := make([]pending, 0, g.nacked)
	for p := range g.pending.all(&g.s.allocator) {
		if len(found) == g.nacked {
			break
		}
		if p.consumer == noConsumer {
			found = append(found, p)
		}
	}
	slices.SortFunc(found, func(a, b pending) int { return cmp.Compare(a.serial, b.serial) })
	ids := make([]StreamID, len(found))
	for i, p := range found {
		ids[i] = p.id
	}
	return ids
}

// HasNacked reports whether any group has a pending entry without a consumer.
func (s *Stream) HasNacked() bool {
	return slices.ContainsFunc(s.groups, func(g *StreamGroup) bool { return g.nacked > 0 })
}
