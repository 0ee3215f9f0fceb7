package controller

import (
	"errors"
	"fmt"

	"github.com/ringcache/ringcache/ring"
)

// Reasons for refusing to remove a node.
var (
	errHoldsSlots     = errors.New("the node still holds slots: drain it first")
	ErrTooFewReplicas = errors.New("the node's slots have too few replicas on other nodes: wait for them to sync, and first remove any nodes that are permanently down")
	ErrPrimary        = errors.New("no other node can take over this node's slots: restart the nodes that are down, or give up their keys with cachectl recover")
	ErrFailingOver    = errors.New("the node's slots are failing over: try again in a moment")
	errLastNode       = errors.New("cannot remove the last node of a cluster: stop its process instead")
	errRemovedVoter   = errors.New("a previous removal is still in progress: try again in a moment")
)

// Remove returns the changes for Plane.Remove.
func Remove(s *State, id ring.NodeID) ([]ring.Change, error) {
	at := s.Map.IndexOf(id)
	if at == ring.None {
		return nil, fmt.Errorf("%w: %.60q", ErrNotMember, string(id))
	}
	if len(s.Map.Nodes) == 1 {
		return nil, errLastNode
	}
	for voter, votes := range s.Voters {
		// Remove one voter at a time. The health of removed nodes is not tracked, and dropping a live one before a dead
		// one could lose the quorum.
		if votes && voter != s.Self && s.Map.IndexOf(voter) == ring.None {
			return nil, errRemovedVoter
		}
	}
	p := s.newPass()
	var steps stepGroups
	held, spared := 0, s.Map.Nodes[at].Draining
	for i := range s.Map.Slots {
		slot := &s.Map.Slots[i]
		switch {
		case slot.Primary == at && p.nodes[at].state == StateDown:
			return nil, p.stillNeeded(i)
		case slot.Primary == at:
			return nil, errHoldsSlots
		case slot.Next != at && slot.ReplicaAt(at) < 0:
			continue
		}
		held++
		step := newStep(slot)
		step.drop.add(at)
		step.clearNext = slot.Next == at
		spared = spared && p.canSpare(slot, &step)
		// If the primary is down or restoring, this replica may have the last of the data.
		if primary := &p.nodes[slot.Primary]; slot.IsInSync(at) && (!primary.present || primary.restoring) {
			return nil, p.stillNeeded(i)
		}
		steps.add(step, uint16(i))
	}
	if held > 0 && p.nodes[at].state != StateDown && !spared {
		if s.Map.Nodes[at].Draining {
			return nil, ErrTooFewReplicas
		}
		return nil, fmt.Errorf("%w (it has replicas of %d slots)", errHoldsSlots, held)
	}
	return append(p.setSlots(&steps), ring.RemoveNode{ID: id}), nil
}

// stillNeeded returns the error for the removal of a node that may have the last copy of slot i. It names a recovery
// only if the slot waits, because a recovery is refused otherwise.
func (p *pass) stillNeeded(i int) error {
	if p.planRestore(); p.restore.slots.Has(uint16(i)) {
		return fmt.Errorf("%w (slot %d)", ErrPrimary, i)
	}
	return ErrFailingOver
}

// canSpare reports whether a slot has as many dependable replicas as it can have after step, which drops a draining
// node. Down and restarting nodes count as possible holders, because they may return.
func (p *pass) canSpare(slot *ring.Slot, step *slotStep) bool {
	return p.nodes[slot.Primary].fresh && p.placeable(slot.Primary) && p.dependableReplicas(slot, step) >= p.possibleReplicas
}

// MayRetryRemoval reports whether the reason for which a removal was refused may pass by itself.
func MayRetryRemoval(err error) bool {
	return errors.Is(err, ErrPrimary) || errors.Is(err, ErrFailingOver) || errors.Is(err, ErrTooFewReplicas) || errors.Is(err, errRemovedVoter)
}
