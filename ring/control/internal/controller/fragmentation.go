package controller

import "github.com/ringcache/ringcache/ring"

// pinFragments keeps the shortest slot ranges from moving. If scattered slots stay on a node while those between them
// move, the map that clients read is fragmented for good. That can happen in two cases:
//   - Empty slots move to even out slot counts, but some have received keys since the placement was computed.
//   - Plane.Failover hands off a node's slots, but some have no in-sync replica.
//
// Nothing is pinned in a shutdown, drain or rebalance, where all slots move eventually: one sync may take minutes, and
// a leaving node has little time. That fragmentation is temporary, and the CLUSTER SLOTS reply stays short.

func (p *pass) pinFragments() {
	p.pinned = p.findFragments(func(i int) ring.Index { return p.emptySlotTarget(i, &p.Map.Slots[i]) })
}

// findFragments returns the slots whose moves would fragment the map, or nil. goes returns a slot's target or None.
func (p *pass) findFragments(goes func(i int) ring.Index) *ring.SlotSet {
	var now, to []ring.Index
	for i := range p.Map.Slots {
		next := goes(i)
		if next == ring.None {
			continue
		}
		if now == nil {
			now = p.expectedPrimaries()
			to = append(to, now...)
		}
		to[i] = next
	}
	if now == nil {
		return nil
	}
	return ring.Scattered(now, to, max(1, p.placeableCount), p.Replicas)
}

func (p *pass) isPinned(i int) bool { return p.pinned.Has(uint16(i)) }

// emptySlotTarget returns where a slot is moving only because it is empty, by a cancelable handoff or by the target
// placement. It returns None for all other slots.
func (p *pass) emptySlotTarget(i int, slot *ring.Slot) ring.Index {
	to := slot.Next // an open handoff takes precedence, because a new leader has no target placement yet
	if to == ring.None && p.TargetPrimary != nil {
		to = p.TargetPrimary[i]
	}
	if slot.Primary == ring.None || to == ring.None || to == slot.Primary || slot.Next != ring.None && slot.IsInSync(to) {
		return ring.None
	}
	if primary := &p.nodes[slot.Primary]; !primary.healthy || primary.vacating || p.goalOf(i) != nil || !p.movable(i, primary.report) {
		return ring.None
	}
	return to
}

// expectedPrimaries returns each slot's primary after the open handoffs to in-sync replicas complete.
func (p *pass) expectedPrimaries() []ring.Index {
	primary := make([]ring.Index, len(p.Map.Slots))
	for i := range p.Map.Slots {
		slot := &p.Map.Slots[i]
		if primary[i] = slot.Primary; slot.Next != ring.None && slot.IsInSync(slot.Next) {
			primary[i] = slot.Next
		}
	}
	return primary
}
