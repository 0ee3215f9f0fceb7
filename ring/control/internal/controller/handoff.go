package controller

import (
	"errors"
	"fmt"
	"slices"

	"github.com/ringcache/ringcache/ring"
)

// A handoff moves a slot in two commits, so that two nodes never serve it at once:
//   - The leader sets Slot.Next to the target, which must be in sync unless the slot is empty.
//   - The primary holds the slot's requests, and reports the slot as released once the target has caught up. Or it
//     reports the slot as refused and keeps serving.
//   - The leader clears Slot.Next and, if the slot was released, makes the target the primary.
//
// A release counts only if the primary had seen the map that began this handoff: an earlier handoff may have been
// canceled, and the primary may have served since. Canceling is always safe. It happens if either node stops serving or
// the target loses its data.

// advanceHandoff completes or cancels a slot's handoff, or leaves it pending.
func (p *pass) advanceHandoff(i int, slot *ring.Slot, step *slotStep) {
	number := uint16(i)
	primary, next := &p.nodes[slot.Primary], &p.nodes[slot.Next]
	fresh := primary.report.Epoch >= p.HandoffSince(i)
	switch {
	case !primary.state.Serving(), !next.state.Serving(), next.restarted, next.journalFailed, step.markOutOfSync.has(slot.Next):
		step.clearNext = true
	case p.cut(slot.Primary, slot.Next), fresh && primary.report.Refused.Has(number):
		step.clearNext = true
	case !fresh || !primary.report.Released.Has(number) || step.markInSync.has(slot.Next):
		// The slot is not released yet, or the target is in sync only as of the next map.
	case p.BatchHandoffs: // wait, so that more handoffs complete in the same commit
	case slot.IsInSync(slot.Next):
		step.primary = slot.Next
		// The old primary stays an in-sync replica, even if it is leaving: the target may have just died.
		step.add.add(slot.Primary)
		step.markInSync.add(slot.Primary)
	case primary.report.NonEmpty.Has(number), p.Replicas > 0:
		step.clearNext = true // the target has fallen out of sync since the release
	case p.isPinned(i):
		step.clearNext = true // adjacent slots have received keys, and no longer move
	default:
		// The slot is empty, so its replicas are trivial to recreate.
		*step = newStep(slot)
		step.primary = slot.Next
		for _, r := range slot.Copies() {
			if r != slot.Next {
				step.drop.add(r)
			}
		}
	}
}

// beginHandoff starts to move a slot off a leaving or draining node, or an empty slot to its target. It reports whether
// it took a step.
func (p *pass) beginHandoff(i int, slot *ring.Slot, step *slotStep) bool {
	primary := &p.nodes[slot.Primary]
	// A report from before the node became primary says nothing about the slot.
	if !primary.healthy || primary.report.Epoch < slot.Epoch {
		return false
	}
	to := ring.None
	switch {
	case primary.vacating && p.successors[i] != ring.None:
		to = p.successors[i]
	case primary.leaving:
	case p.goalOf(i) == nil && p.TargetPrimary != nil && p.TargetPrimary[i] != slot.Primary && p.movable(i, primary.report):
		if to = p.TargetPrimary[i]; to == ring.None || p.nodes[to].vacating || p.nodes[to].demoted {
			return false // the placement predates that node's removal, drain or demotion
		}
		if p.cut(slot.Primary, to) {
			return false
		}
		if p.Replicas > 0 && !slot.IsInSync(to) {
			// Make the target a replica first. Otherwise new writes would briefly be unreplicated, and if the target
			// had just died, no node could serve the slot.
			return p.addTargetAsReplica(i, slot, step)
		}
	}
	if to == ring.None || !p.nodes[to].healthy || p.nodes[to].leaving || p.nodes[to].journalFailed || step.markOutOfSync.has(to) {
		return false
	}
	step.next = to
	return true
}

// addTargetAsReplica adds an empty slot's target primary as a replica, and reports whether it did.
func (p *pass) addTargetAsReplica(i int, slot *ring.Slot, step *slotStep) bool {
	to := p.TargetPrimary[i]
	if slot.ReplicaAt(to) >= 0 || !p.placeable(to) {
		return false
	}
	if int(slot.ReplicaCount)-step.drop.len() >= ring.MaxReplicas {
		least, worth := ring.None, 2
		for _, r := range slot.Copies() {
			w := 2
			switch {
			case !slot.IsInSync(r) && p.nodes[r].healthy:
				return false // wait until this replica is in sync before dropping one
			case !slot.IsInSync(r):
				w = 0
			case !p.wants(i, r):
				w = 1
			}
			if w <= worth {
				least, worth = r, w
			}
		}
		step.dropReplica(least)
	}
	step.add.add(to)
	p.addFartherReplicas(i, slot, step)
	return true
}

// addFartherReplicas also adds the target replicas that overlap less with the current primary than the target primary
// does. The slot may receive keys and stay, and the nearby replica would then satisfy the replica count.
func (p *pass) addFartherReplicas(i int, slot *ring.Slot, step *slotStep) {
	if p.TargetReplicas == nil {
		return
	}
	near := p.domains().Overlap(p.TargetPrimary[i], slot.Primary)
	farther := func(r ring.Index) bool { return r != ring.None && p.domains().Overlap(r, slot.Primary) < near }
	for _, r := range p.TargetReplicas[i][:min(p.Replicas, ring.MaxReplicas)] {
		fits := int(slot.ReplicaCount)-step.drop.len()+step.add.len() < ring.MaxReplicas
		if fits && farther(r) && slot.ReplicaAt(r) < 0 && p.placeable(r) {
			step.add.add(r)
		}
	}
}

// toHandOver returns, by node index, how many slots of each leaving or draining node have a successor.
func (p *pass) toHandOver() []int {
	n := make([]int, len(p.nodes))
	for i := range p.Map.Slots {
		slot := &p.Map.Slots[i]
		if slot.Primary != ring.None && p.nodes[slot.Primary].vacating && (slot.Next != ring.None || p.successors[i] != ring.None) {
			n[slot.Primary]++
		}
	}
	return n
}

// ErrNotMember rejects a request that names, or comes from, a node that is not in the map.
var ErrNotMember = errors.New("the node is not a cluster member")

// errNotServing rejects a manual failover of an unhealthy node. Automatic failover replaces it once that is safe.
var errNotServing = errors.New("the node is not up; its replicas take over automatically")

// ErrRebalanceTarget rejects a manual failover that the running rebalance would undo.
var ErrRebalanceTarget = errors.New("a running rebalance would move slots back to the node; wait for it, or run cachectl rebalance cancel")

// Handover summarizes what happens to a node's primary slots.
type Handover struct {
	Slots int `json:"slots"` // slots that are being handed off
	Stuck int `json:"stuck"` // slots that stay, because they or their neighbours lack a healthy in-sync replica
}

// Failover returns the changes for Plane.Failover.
func Failover(s *State, id ring.NodeID) ([]ring.Change, Handover, error) {
	from := s.Map.IndexOf(id)
	if from == ring.None {
		return nil, Handover{}, fmt.Errorf("%w: %.60q", ErrNotMember, string(id))
	}
	p := s.newFacts()
	if !p.nodes[from].healthy {
		return nil, Handover{}, fmt.Errorf("%w: %s", errNotServing, id.Short())
	}
	if rebalancesTo(s.Map, from) {
		return nil, Handover{}, ErrRebalanceTarget
	}
	p.planVacate(from)
	steps, h := p.handovers(from, nil)
	if h.Stuck > 0 { // only a partial failover splits slot ranges
		steps, h = p.handovers(from, p.findFragments(func(i int) ring.Index {
			if slot := &p.Map.Slots[i]; slot.Primary != from || slot.Next != ring.None {
				return ring.None
			}
			return p.successors[i]
		}))
	}
	return p.setSlots(&steps), h, nil
}

// rebalancesTo reports whether a running rebalance has node i as the primary of any slot.
func rebalancesTo(m *ring.Map, i ring.Index) bool {
	if !m.Rebalance.Running() {
		return false
	}
	place := m.Rebalance.Places(m)
	return slices.ContainsFunc(m.Rebalance.Goals, func(g ring.SlotGoal) bool { return place[g.Primary] == i })
}

// demoted reports whether Plane.Failover has demoted the node's process.
func (s *State) demoted(n *ring.Node) bool {
	l := s.Nodes[n.ID]
	return l.Demoted != 0 && l.Demoted == n.Incarnation || l.Report != nil && l.Report.Demoted && s.StateOf(n) != StateDown
}

// EndsDemotion reports whether a running rebalance moves primary slots to a node. Only an operator's does that for a
// demoted one.
func EndsDemotion(m *ring.Map, id ring.NodeID) bool {
	at := m.IndexOf(id)
	if at == ring.None || !m.Rebalance.Running() {
		return false
	}
	place := m.Rebalance.Places(m)
	return slices.ContainsFunc(m.Rebalance.Goals, func(g ring.SlotGoal) bool { return place[g.Primary] == at && m.Slots[g.Slot].Primary != at })
}

// planVacate chooses successors for the slots of node from. p must come from newFacts.
func (p *pass) planVacate(from ring.Index) {
	p.nodes[from].vacating = true
	p.planMoves()
}

// handovers returns the steps that hand off the slots of node from, except those in stay.
func (p *pass) handovers(from ring.Index, stay *ring.SlotSet) (steps stepGroups, h Handover) {
	for i := range p.Map.Slots {
		slot := &p.Map.Slots[i]
		switch {
		case slot.Primary != from:
		case slot.Next != ring.None:
			h.Slots++
		case p.successors[i] != ring.None && !stay.Has(uint16(i)):
			step := newStep(slot)
			step.next = p.successors[i]
			steps.add(step, uint16(i))
			h.Slots++
		default:
			h.Stuck++
		}
	}
	return steps, h
}

// Reasons for refusing to drain a node.
var (
	errStuck       = errors.New("the node has slots without an in-sync replica")
	errNoSuccessor = errors.New("no other node could take over; add a node first")
)

// Drain returns the change for Plane.Drain. The controller starts the handoffs later.
func Drain(s *State, id ring.NodeID, on bool) ([]ring.Change, Handover, error) {
	at := s.Map.IndexOf(id)
	if at == ring.None {
		return nil, Handover{}, fmt.Errorf("%w: %.60q", ErrNotMember, string(id))
	}
	change := []ring.Change{ring.SetDraining{ID: id, Draining: on}}
	if s.Map.Nodes[at].Draining == on {
		change = nil
	}
	if !on {
		return change, Handover{}, nil
	}
	p := s.newFacts()
	others := 0
	for i := range p.nodes {
		if ring.Index(i) != at && p.placeable(ring.Index(i)) {
			others++
		}
	}
	p.planVacate(at)
	_, h := p.handovers(at, nil)
	// Without replicas, evacuate creates a temporary one of each slot. And the drain ends the wait for an absent node.
	if s.Replicas == 0 || p.anyNode(func(i ring.Index) bool { return p.nodes[i].awaited }) {
		h = Handover{Slots: h.Slots + h.Stuck}
	}
	switch {
	case change == nil:
	case others == 0:
		return nil, h, errNoSuccessor
	case h.Stuck > 0:
		return nil, h, fmt.Errorf("%w (%d); run cachectl wait, and try again", errStuck, h.Stuck)
	}
	return change, h, nil
}
