package ring

import "github.com/ringcache/ringcache/internal/slots"

// A map records which slots changed recently, because a full scan would cost every node milliseconds per change.

// recentMaps is how many change sets (2 KB each) a map keeps for readers that skip versions.
const recentMaps = 16

// changeHistory is metadata that Apply caches in a map. It is invalid if epoch differs from the map's, which happens
// when a map is copied and modified directly.
type changeHistory struct {
	epoch   uint64
	changed [recentMaps]*SlotSet // newest first; nil if anything may have changed
	counts  []Count              // cached Map.Counts, or nil
}

func (m *Map) nextHistory() changeHistory {
	next := changeHistory{epoch: m.Epoch + 1, counts: m.Counts()}
	if m.history.epoch == m.Epoch {
		copy(next.changed[1:], m.history.changed[:])
	}
	next.changed[0] = new(SlotSet)
	return next
}

// invalidate records a change that is not limited to specific slots.
func (h *changeHistory) invalidate() { h.changed = [recentMaps]*SlotSet{} }

func (h *changeHistory) markChanged(slot uint16) {
	if h.changed[0] != nil {
		h.changed[0].Add(slot)
	}
}

func (h *changeHistory) count(s *Slot, by int) {
	if h.counts != nil {
		s.count(h.counts, by)
	}
}

// SlotSet is a set of slots.
type SlotSet = slots.Set

// everySlot and noSlot are shared and must not be modified.
var everySlot, noSlot = func() *SlotSet {
	s := new(SlotSet)
	for i := range s {
		s[i] = 1<<64 - 1
	}
	return s
}(), new(SlotSet)

// EverySlot returns the set of all slots. The caller must not modify it.
func EverySlot() *SlotSet { return everySlot }

// Since returns the slots that may have changed since an earlier epoch of the same cluster. If known is true, m.Nodes
// is unchanged. Otherwise anything may differ, and the set has all slots. The caller must not modify it.
func (m *Map) Since(epoch uint64) (slots *SlotSet, known bool) {
	switch {
	case epoch == m.Epoch:
		return noSlot, true
	case epoch > m.Epoch || m.Epoch-epoch > recentMaps || m.history.epoch != m.Epoch:
		return everySlot, false
	}
	changes := m.history.changed[:m.Epoch-epoch]
	for _, set := range changes {
		if set == nil {
			return everySlot, false
		}
	}
	if len(changes) == 1 {
		return changes[0], true
	}
	slots = new(SlotSet)
	for _, set := range changes {
		slots.AddAll(set)
	}
	return slots, true
}
