package control

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/ring"
)

// In a cluster that has a quorum, a recovery ends the wait of slots that have no good copy (restart.go). It gives up on
// silent nodes, and uses the newest damaged or outdated copy of each such slot. A slot without one restarts empty.

// errHasLeader rejects a recovery of a cluster that needs none.
var errHasLeader = errors.New("the cluster has a quorum and needs no recovery: use cachectl remove for nodes that are permanently lost")

var errStillLoading = errors.New("nodes are still loading their journals, or have only just fallen silent: wait, then try again")

var errWaitingChanged = errors.New("the waiting slots or their copies have changed: review the recovery plan again")

// recoverSlots returns the plan and the changes that end all waits. The first resets changes lose nothing.
func (s State) recoverSlots() (r Recovery, changes []ring.Change, resets int, err error) {
	s.AcceptLoss = true
	p := s.newPass()
	defer p.free()
	changes, resets = p.nodeAndSlotChanges()
	switch {
	case len(p.restore.waiting) == 0:
		return r, nil, 0, errHasLeader
	case p.restore.blocked:
		return r, nil, 0, errStillLoading
	}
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
	r.Waiting, r.Where, r.SalvagedWhere = len(p.restore.waiting), slotsText(lost), slotsText(salvaged)
	h := sha256.New()
	fmt.Fprintln(h, s.Map.ClusterID, r.Waiting, r.Where, r.SalvagedWhere)
	for i, count := range next.Counts() {
		n, f := &s.Map.Nodes[i], &p.nodes[i]
		r.Nodes = append(r.Nodes, RecoveryNode{ID: n.ID, Addr: n.Addr, Answers: f.present, Restoring: f.restoring, PrimarySlots: count.Primaries})
		fmt.Fprintln(h, n.ID, p.restore.silent[i])
	}
	r.Plan = hex.EncodeToString(h.Sum(nil)[:8])
	return r, changes, resets, nil
}

// slotsWait reports whether this node knows of a leader at which slots wait.
func (pl *Plane) slotsWait() bool {
	v := pl.View()
	return v.NoQuorumSince == 0 && v.Waiting.Slots > 0
}

type recoverSlotsRequest struct {
	Plan string `json:"plan,omitempty"` // the plan to execute, or "" for a dry run
}

// handleRecoverSlots serves PlanRecovery and Recover on the leader.
func (pl *Plane) handleRecoverSlots(ctx context.Context, _ bus.Peer, req recoverSlotsRequest) (Recovery, error) {
	l := pl.lead.Load()
	if l == nil {
		return Recovery{}, pl.notLeader()
	}
	l.proposing.Lock()
	defer l.proposing.Unlock()
	if err := ctx.Err(); err != nil {
		return Recovery{}, err
	}
	l.clearFloor()
	s := l.currentState()
	s.AcceptLoss = true
	r, changes, resets, err := l.prepareRecovery(&s, req.Plan)
	if err != nil || req.Plan == "" {
		return r, err
	}
	if _, err := l.commit(changes); err != nil {
		return Recovery{}, l.redirectIfNotLeader(err)
	}
	pl.log.Warn("an operator has ended the wait for journals", "count", r.Waiting, "lost", r.Lost, "may_lack_writes", r.Salvaged)
	l.changeLog.record(pl.log, &s, changes[resets:])
	r.Done = s.Map.ClusterID
	return r, nil
}

// prepareRecovery plans a recovery of the waiting slots. If plan names it, prepareRecovery also publishes the loss and
// raises the floor, under the same lock, so that a node which has been given up gets no lease in between.
func (l *leadership) prepareRecovery(s *State, plan string) (r Recovery, changes []ring.Change, resets int, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	s.Now, s.Nodes = Mono(), l.liveness()
	if r, changes, resets, err = s.recoverSlots(); err != nil || plan == "" {
		return r, nil, 0, err
	}
	if plan != r.Plan {
		return Recovery{}, nil, 0, errWaitingChanged
	}
	v := *l.view.Load()
	v.Number++
	v.Loss.add(changes[resets:], s.Wall)
	l.view.Store(&v)
	l.mu.floor = s.Map.Epoch + 1
	return r, changes, resets, nil
}
