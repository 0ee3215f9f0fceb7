package controller

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"

	"github.com/ringcache/ringcache/ring"
)

// In a cluster that has a quorum, a recovery ends the wait of slots that have no good copy (restart.go). It
// gives up on silent nodes, and uses the newest damaged or outdated copy of each such slot. A slot without one restarts
// empty.

// ErrHasLeader rejects a recovery of a cluster that needs none.
var ErrHasLeader = errors.New("the cluster has a quorum and needs no recovery: use cachectl remove for nodes that are permanently lost")

var errStillLoading = errors.New("nodes are still loading their journals, or have only just fallen silent: wait, then try again")

// recoverSlots returns the plan and the changes that end all waits. The first resets changes lose nothing.
func (s State) recoverSlots() (r Recovery, changes []ring.Change, resets int, err error) {
	return s.recoverSlotsFrom(nil)
}

// recoverSlotsFrom is recoverSlots with the stale copies that it may use, or nil.
func (s State) recoverSlotsFrom(stale staleCopies) (r Recovery, changes []ring.Change, resets int, err error) {
	s.AcceptLoss = true
	p := s.newPass()
	defer p.free()
	p.restore.stale = stale
	changes, resets = p.nodeAndSlotChanges()
	switch {
	case len(p.restore.waiting) == 0:
		return r, nil, 0, ErrHasLeader
	case p.restore.blocked:
		return r, nil, 0, errStillLoading
	}
	var admit []ring.Change
	if admit, r.Stale = p.admitStale(); r.Stale > 0 && !s.appendOnly() { // otherwise the batch has that record already
		changes = append(changes, RollbackChanges(&s, r.Stale)...)
	}
	changes = slices.Insert(changes, resets, admit...)
	next, err := s.Map.Apply(changes...)
	if err != nil {
		return r, nil, 0, err
	}
	var lost, salvaged []ring.SlotRange
	for k := range p.restore.waiting {
		switch w := &p.restore.waiting[k]; w.verdict {
		case verdictLost:
			r.Lost, lost = r.Lost+1, appendSlot(lost, w.slot)
		case verdictSalvaged:
			r.Salvaged, salvaged = r.Salvaged+1, appendSlot(salvaged, w.slot)
		default:
		}
	}
	r.Waiting, r.Where, r.SalvagedWhere = len(p.restore.waiting), SlotsText(lost), SlotsText(salvaged)
	h := sha256.New()
	fmt.Fprintln(h, s.Map.ClusterID, r.Waiting, r.Where, r.SalvagedWhere, r.Stale)
	for i, count := range next.Counts() {
		n, f := &s.Map.Nodes[i], &p.nodes[i]
		r.Nodes = append(r.Nodes, RecoveryNode{ID: n.ID, Addr: n.Addr, Answers: f.present, Restoring: f.restoring, PrimarySlots: count.Primaries})
		fmt.Fprintln(h, n.ID, p.restore.silent[i])
	}
	r.Plan = hex.EncodeToString(h.Sum(nil)[:8])
	return r, changes, resets, nil
}

// AutoRecoveryDue reports whether the leader should recover without an operator: slots have no good copy, and each node
// that slots wait for has been silent for LostSlotsAfter. A recovery gives up on all of those nodes at once.
func AutoRecoveryDue(s *State) bool {
	if !s.AutoRecover {
		return false
	}
	p := s.newFacts()
	p.planRestore()
	if w := p.waiting(); w.Stranded+w.Damaged == 0 {
		return false
	}
	return !p.anyNode(func(i ring.Index) bool {
		unheard := p.nodes[i].report == noReport && p.nodes[i].state != StateDown // it may have stale copies
		return unheard || p.restore.silent[i] && !p.givenUp(i)
	})
}

// PlanAutoRecovery returns the recovery that loses the least. It uses stale copies unless positions is nil.
func PlanAutoRecovery(s State, positions map[ring.NodeID]SlotPositions) (r Recovery, changes []ring.Change, resets int, err error) {
	s.AcceptLoss = false
	switch {
	case !AutoRecoveryDue(&s):
		return r, nil, 0, errStillLoading
	case positions == nil:
		return s.recoverSlots()
	}
	return s.recoverSlotsWithStale(positions)
}
