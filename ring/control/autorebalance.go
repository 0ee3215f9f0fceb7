package control

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/ring/control/internal/controller"
)

// autoRuns is what the goroutine of an automatic rebalance shares with the rest of the leader.
type autoRuns struct {
	busy   atomic.Bool
	plan   atomic.Pointer[controller.AutoPlan] // for AutoRebalancer.Record
	latest atomic.Uint64                       // ID of the latest rebalance
}

func (c *Config) autoMode() controller.AutoMode {
	switch {
	case c.AutoRebalance:
		return controller.AutoYes
	case c.RebalanceReturned:
		return controller.AutoReturned
	}
	return controller.AutoNo
}

// autoRebalance plans a rebalance in the background if one is due, and starts it.
func (l *leadership) autoRebalance(s *State, spawn func(func())) {
	if plan := l.autoRuns.plan.Swap(nil); plan != nil {
		l.auto.Record(plan)
	}
	if !l.auto.Due(s, l.autoRuns.busy.Load() || l.plans.busy()) {
		return
	}
	l.autoRuns.busy.Store(true)
	req := planRequest{Wait: planPoll, auto: true}
	spawn(func() {
		defer l.autoRuns.busy.Store(false)
		ctx, cancel := context.WithTimeout(l.ctx, controller.AutoRebalanceInterval)
		defer cancel()
		reply, err := l.beginRebalance(ctx, req)
		for err == nil && reply.Begun != 0 {
			req.Begun = reply.Begun
			reply, err = l.beginRebalance(ctx, req)
		}
		if err != nil && ctx.Err() == nil {
			l.plane.log.Warn("could not start an automatic rebalance", "err", err)
		} else if reply.ID != 0 {
			l.autoRuns.latest.Store(reply.ID)
		}
	})
}

// planAuto is controller.PlanRebalance for an automatic rebalance.
func (l *leadership) planAuto(s *State, costs *[ring.Slots]ring.Cost, all bool) (*ring.Map, *ring.MovePlan, error) {
	plan, err := controller.PlanAuto(s, l.plane.cfg.autoMode(), costs, all)
	if err != nil {
		return nil, nil, err
	}
	if l.autoRuns.plan.Store(plan); plan.Want != nil {
		return plan.Want, plan.Moves, nil
	}
	moves, err := ring.Plan(s.Map, s.Map, costs)
	return s.Map, moves, err
}

// yieldToOperator cancels an automatic rebalance if req is about to start a manual one. Otherwise a script that
// restarts a node and then rebalances would fail by chance.
func (l *leadership) yieldToOperator(req *planRequest) error {
	r := l.plane.Map().Rebalance
	if byOperator := !req.auto && !req.DryRun; !byOperator || !r.Running() || r.ID != l.autoRuns.latest.Load() {
		return nil
	}
	_, err := l.propose(ring.EndRebalance{ID: r.ID, Cancelled: true, At: time.Now().UnixMilli()})
	if errors.Is(err, ring.ErrRebalance) {
		return nil // it has just ended
	}
	return err
}
