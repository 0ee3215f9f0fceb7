package replicator

import "github.com/ringcache/ringcache/ring"

// The leader decides which copies are dispensable, and a node follows the map. It deletes its copy of a slot only if:
//   - the map no longer lists the node for the slot (DropUnlisted);
//   - the map restarts the slot empty on the node (prepareGainedSlots);
//   - the slot's primary in the map replaces it by a full sync (stale.go), or the journal replays a deletion;
//   - the map has admitted the node before it had loaded its journal, because others serve its slots (Unload).
//
// So an out-of-sync replica, such as a deposed primary, keeps its stale copy.

// discard is the only function that deletes a copy. The caller must hold the slot's latch, and set its position.
func (rep *Replicator) discard(slot uint16) {
	rep.host.Keyspace.FlushSlot(slot)
	rep.superseded.free(slot)
	rep.dedup.Forget(slot)
	rep.gaps.forget(slot)
	rep.backlogs.drop(slot)
}

// unlisted reports whether a slot belongs to other nodes than self, which may be ring.None.
func unlisted(e *ring.Slot, self ring.Index) bool {
	return e.Primary != ring.None && (self == ring.None || e.Primary != self && e.ReplicaAt(self) < 0)
}

// HoldsNoSlot reports whether this node is a member, and the map gives all slots to others.
func (rep *Replicator) HoldsNoSlot() bool {
	m, self := rep.Map()
	if self == ring.None || m.Epoch != rep.host.Cluster.Map().Epoch {
		return false
	}
	for slot := range m.Slots {
		if !unlisted(&m.Slots[slot], self) {
			return false
		}
	}
	return true
}

// DropUnlisted deletes a slot that m gives to other nodes, and reports whether it did. self is this node's index in m.
//
// A newer map may have given the slot back, and the event loops may have written to it. So DropUnlisted checks the
// newest map under the slot's latch, which keeps writes out until the slot is empty.
func (rep *Replicator) DropUnlisted(m *ring.Map, self ring.Index, slot uint16) bool {
	if !unlisted(&m.Slots[slot], self) || rep.Blank(slot) {
		return false
	}
	rep.host.Keyspace.LockSlot(slot)
	defer rep.host.Keyspace.UnlockSlot(slot)
	if now := rep.host.Cluster.Map(); now != m && !unlisted(&now.Slots[slot], now.IndexOf(rep.opt.Self)) {
		return false
	}
	rep.discard(slot)
	rep.positions.Clear(slot)
	return true
}

// prepareGainedSlots empties the slots that the map has just assigned to this node after their data was lost. The
// journal must then be synced, or a restart could bring back an older copy of a slot that has been served since. It
// also restores the stale copies that a recovery has chosen.
func (rep *Replicator) prepareGainedSlots(o *routes, changed *ring.SlotSet) (cleared bool) {
	for slot := range changed.All() {
		e := &o.m.Slots[slot]
		switch gained := o.self != ring.None && e.Primary == o.self && e.Epoch > rep.epoch.Load(); {
		case gained && e.Fresh:
			rep.reset(slot, e.Epoch)
			cleared = true
		case gained:
			rep.restoreSuperseded(slot, e.Epoch)
		}
	}
	return cleared
}

// Unload returns a slot to its state in a new process. The replicator must have no map yet.
func (rep *Replicator) Unload(slot uint16) { rep.reset(slot, 0) }

// reset makes a slot start empty in a term.
func (rep *Replicator) reset(slot uint16, term uint64) {
	rep.host.Keyspace.LockSlot(slot)
	defer rep.host.Keyspace.UnlockSlot(slot)
	rep.discard(slot)
	rep.positions.Clear(slot)
	rep.positions.SetResetTerm(slot, term)
}
