package control

import (
	"context"
	"errors"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/ring/control/internal/controller"
)

var errWaitingChanged = errors.New("the waiting slots or their copies have changed: review the recovery plan again")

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
	view := pl.View()
	positions, err := pl.collectPositions(ctx, pl.Map(), func(id ring.NodeID) bool { return view.Nodes[id].State == StateDown })
	if err != nil {
		return Recovery{}, err
	}
	l.proposing.Lock()
	defer l.proposing.Unlock()
	if err := ctx.Err(); err != nil {
		return Recovery{}, err
	}
	l.clearFloor()
	s := l.currentState()
	s.AcceptLoss = true
	r, changes, resets, err := l.prepareRecovery(&s, req.Plan, positions)
	if err != nil || req.Plan == "" {
		return r, err
	}
	if _, err := l.commit(&s, changes); err != nil {
		return Recovery{}, l.redirectIfNotLeader(err)
	}
	pl.log.Warn("an operator has ended the wait for journals", "count", r.Waiting, "lost", r.Lost, "may_lack_writes", r.Salvaged, "stale", r.Stale)
	l.changeLog.Record(pl.log, &s, changes[resets:])
	r.Done = s.Map.ClusterID
	return r, nil
}

// prepareRecovery plans a recovery of the waiting slots. If plan names it, prepareRecovery also publishes the loss and
// raises the floor, under the same lock, so that a node which has been given up gets no lease in between.
func (l *leadership) prepareRecovery(s *State, plan string, positions map[ring.NodeID]controller.SlotPositions) (r Recovery, changes []ring.Change, resets int, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	s.Now, s.Nodes = Mono(), l.liveness()
	if r, changes, resets, err = controller.ChooseRecovery(*s, plan, positions); err != nil || plan == "" {
		return r, nil, 0, err
	}
	if plan != r.Plan {
		return Recovery{}, nil, 0, errWaitingChanged
	}
	v := *l.view.Load()
	v.Number++
	controller.AddLoss(&v.Loss, changes[resets:], s.Wall)
	l.view.Store(&v)
	l.mu.floor = s.Map.Epoch + 1
	return r, changes, resets, nil
}
