package controller

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/ringcache/ringcache/internal/feature"
	"github.com/ringcache/ringcache/ring"
)

// Nodes delete the slots that the map does not give them, so every Drop and Force destroys data. A copy is discarded
// only if it is superseded, or with consent:
//   - A replica is superseded if the slot is empty, or keeps its primary and enough dependable replicas. A full replica
//     set may also exchange one replica for another.
//   - A stale copy that keeps a disk full is superseded by the primary's journal; see full_disk.go.
//   - An operator consents with recover or remove, and through the settings in silence.go.
//
// The controller withholds the drops that this file refuses, and the leader checks every batch before it proposes it.
// ring.Map.Apply cannot do that, because all versions must replay one log with the same result.

// ErrDiscard rejects a batch that would destroy data.
var ErrDiscard = errors.New("the change would discard a copy that is still needed")

// Discards reports whether c makes a node delete data.
func Discards(c ring.Change) bool {
	set, ok := c.(ring.SetSlots)
	return ok && (set.Force || len(set.Drop) > 0)
}

// MayDiscard returns an error if a batch discards a copy that is not superseded, without consent.
func MayDiscard(s *State, changes []ring.Change) error {
	if !slices.ContainsFunc(changes, Discards) {
		return nil
	}
	return s.newFacts().checkDiscards(changes)
}

// checkDiscards is MayDiscard for the facts in p.
func (p *pass) checkDiscards(changes []ring.Change) error {
	removed := map[ring.NodeID]bool{}
	for _, c := range changes {
		if c, ok := c.(ring.RemoveNode); ok {
			removed[c.ID] = true
		}
	}
	for _, c := range changes {
		if !Discards(c) {
			continue
		}
		set := c.(ring.SetSlots)
		step := slotStep{
			force: set.Force, drop: p.indexes(set.Drop, removed), add: p.indexes(set.Add, nil), markOutOfSync: p.indexes(set.OutOfSync, nil),
		}
		for _, r := range set.Slots {
			for i := int(r.Start); i <= min(int(r.End), ring.Slots-1); i++ {
				if !p.allows(i, &p.Map.Slots[i], &step) {
					return fmt.Errorf("%w (slot %d)", ErrDiscard, i)
				}
			}
		}
	}
	return nil
}

// indexes returns the members of the cluster that are in ids, but not in except.
func (p *pass) indexes(ids []ring.NodeID, except map[ring.NodeID]bool) replicaSet {
	set := noReplicas
	for _, id := range ids {
		if !except[id] {
			set.add(p.Map.IndexOf(id))
		}
	}
	return set
}

// allows reports whether step may discard what it does of slot i.
func (p *pass) allows(i int, slot *ring.Slot, step *slotStep) bool {
	if slot.Primary == ring.None {
		return true
	}
	if step.force {
		return p.mayEmpty(i, slot)
	}
	dropsData := slices.ContainsFunc(slot.Copies(), func(r ring.Index) bool {
		return step.drop.has(r) && !p.nodes[r].lostData() && !p.keepsDiskFull(slot, r)
	})
	return !dropsData || p.superseded(i, slot, step)
}

// mayEmpty reports whether the copy of each of the slot's members is lost, or has been given up.
func (p *pass) mayEmpty(i int, slot *ring.Slot) bool {
	var buf [ring.MaxReplicas + 1]ring.Index
	set := members(slot, &buf)
	for _, m := range set {
		switch f := &p.nodes[m]; {
		case f.lostData():
		case p.AcceptLoss && (f.restoring || f.state == StateDown):
		case !f.restoring && p.disposable(m):
		default:
			return p.unwrittenSinceReset(i, slot, set)
		}
	}
	return true
}

// unwrittenSinceReset reports whether the journals show that the slot has been empty since it last restarted empty.
func (p *pass) unwrittenSinceReset(i int, slot *ring.Slot, set []ring.Index) bool {
	if !slot.Fresh || !p.needsJournal(set) {
		return false
	}
	if p.restore.waiting == nil {
		p.planRestore()
	}
	k, found := slices.BinarySearchFunc(p.restore.waiting, i, func(w waitingSlot, i int) int { return int(w.slot) - i })
	return found && p.restore.waiting[k].verdict == verdictReset
}

// superseded reports whether the slot can do without the replicas that step drops.
func (p *pass) superseded(i int, slot *ring.Slot, step *slotStep) bool {
	primary := &p.nodes[slot.Primary]
	empty := primary.report.Epoch >= slot.Epoch && !primary.report.NonEmpty.Has(uint16(i))
	exchange := int(slot.ReplicaCount)-step.drop.len()+step.add.len() >= ring.MaxReplicas
	if empty || exchange {
		return primary.healthy
	}
	needed := p.possibleReplicas
	if primary.leaving {
		needed++ // one of them takes the primary's place
	}
	return primary.fresh && p.dependableReplicas(slot, step) >= needed
}

// dependableReplicas counts the replicas that step leaves, and on whose account another copy may be discarded.
func (p *pass) dependableReplicas(slot *ring.Slot, step *slotStep) (n int) {
	for _, r := range slot.Copies() {
		if !step.drop.has(r) && p.dependable(slot, r, step) {
			n++
		}
	}
	return n
}

// dependable reports whether r has all of the slot, and is expected to keep it. The map alone does not show that: a
// replica that has just exited is still in sync there.
func (p *pass) dependable(slot *ring.Slot, r ring.Index, step *slotStep) bool {
	inSync := slot.IsInSync(r) && !step.markOutOfSync.has(r)
	return inSync && p.nodes[r].fresh && p.placeable(r) && p.confirmed(slot, r)
}

// confirmed reports whether the slot's primary has vouched for replica r in the current term. Primaries of a lower
// level do not say, but they take a silent replica out of the in-sync set.
func (p *pass) confirmed(slot *ring.Slot, r ring.Index) bool {
	if p.Level < feature.PartialFailures {
		return true
	}
	report := p.nodes[slot.Primary].report
	return cmp.Or(report.CopiesEpoch, report.Epoch) >= slot.Epoch && !report.Unconfirmed[p.Map.ID(r)]
}

// keepDeposed lists the primary that step replaces as a replica that is out of sync. Its copy may be the best one left
// if the successor fails too. A node that has lost its copy gets it back in this way; see shedOverflow.
func (p *pass) keepDeposed(slot *ring.Slot, step *slotStep) {
	if p.Level >= feature.PartialFailures && step.primary != slot.Primary {
		step.add.add(slot.Primary)
	}
}
