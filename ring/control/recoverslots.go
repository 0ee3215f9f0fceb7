package control

import (
	"context"
	"errors"
	"time"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/ring/control/internal/controller"
)

var errWaitingChanged = errors.New("the waiting slots or their copies have changed: review the recovery plan again")

// slotRecoveryRetry is the pause after an automatic recovery of slots has failed.
const slotRecoveryRetry = 5 * time.Second

type (
	stalePositions = map[ring.NodeID]controller.SlotPositions
	// recoveryChoice returns a plan and its changes, of which the first resets lose nothing.
	recoveryChoice func(State, stalePositions) (r Recovery, changes []ring.Change, resets int, err error)
)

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
	if req.Plan == "" {
		return l.planSlotRecovery(ctx)
	}
	return l.recoverSlots(ctx, "an operator has ended the wait for journals", func(s State, positions stalePositions) (Recovery, []ring.Change, int, error) {
		r, changes, resets, err := controller.ChooseRecovery(s, req.Plan, positions)
		if err == nil && r.Plan != req.Plan {
			err = errWaitingChanged
		}
		return r, changes, resets, err
	})
}

// autoRecoverSlots starts a recovery of the waiting slots if Config.AutoRecover makes one due.
func (l *leadership) autoRecoverSlots(s *State, spawn func(func())) {
	if l.view.Load().Waiting.Slots == 0 || l.recovering.Load() || !controller.AutoRecoveryDue(s) {
		return
	}
	l.recovering.Store(true)
	spawn(func() {
		defer l.recovering.Store(false)
		const done = "recovered waiting slots automatically: lost slots restart empty, and others may lack writes"
		if _, err := l.recoverSlots(l.ctx, done, controller.PlanAutoRecovery); err != nil {
			l.plane.log.Warn("could not recover the waiting slots automatically", "err", err)
			select {
			case <-l.ctx.Done():
			case <-time.After(slotRecoveryRetry):
			}
		}
	})
}

func (l *leadership) collectPositions(ctx context.Context) (stalePositions, error) {
	view := l.plane.View()
	return l.plane.collectPositions(ctx, l.plane.Map(), func(id ring.NodeID) bool { return view.Nodes[id].State == StateDown })
}

func (l *leadership) planSlotRecovery(ctx context.Context) (Recovery, error) {
	positions, err := l.collectPositions(ctx)
	if err != nil {
		return Recovery{}, err
	}
	l.proposing.Lock()
	defer l.proposing.Unlock()
	r, _, _, err := controller.ChooseRecovery(l.currentState(), "", positions)
	return r, err
}

// recoverSlots commits the recovery that choose returns, and logs it with the message done.
func (l *leadership) recoverSlots(ctx context.Context, done string, choose recoveryChoice) (Recovery, error) {
	positions, err := l.collectPositions(ctx)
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
	r, changes, resets, err := l.prepareRecovery(&s, positions, choose)
	if err != nil {
		return Recovery{}, err
	}
	if _, err := l.commit(&s, changes); err != nil {
		return Recovery{}, l.redirectIfNotLeader(err)
	}
	l.plane.log.Warn(done, "count", r.Waiting, "lost", r.Lost, "may_lack_writes", r.Salvaged, "stale", r.Stale)
	l.changeLog.Record(l.plane.log, &s, changes[resets:])
	r.Done = s.Map.ClusterID
	return r, nil
}

// prepareRecovery plans a recovery of the waiting slots. It publishes the loss and raises the floor under the same
// lock, so that a node which has been given up gets no lease in between.
func (l *leadership) prepareRecovery(s *State, positions stalePositions, choose recoveryChoice) (r Recovery, changes []ring.Change, resets int, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	s.Now, s.Nodes = Mono(), l.liveness()
	if r, changes, resets, err = choose(*s, positions); err != nil {
		return Recovery{}, nil, 0, err
	}
	v := *l.view.Load()
	v.Number++
	controller.AddLoss(&v.Loss, changes[resets:], s.Wall)
	l.view.Store(&v)
	l.raiseFloor(s.Map, s.Now)
	return r, changes, resets, nil
}
