package control

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/ring/control/internal/controller"
)

// shareReturns is a leader's record of its rebalances for returned nodes; see controller/owed.go.
type shareReturns struct {
	latest  atomic.Uint64 // ID of the latest one
	settled atomic.Bool   // the next State.OwedSettled
}

// autoRebalance starts a rebalance in the background if one is due.
func (l *leadership) autoRebalance(s *State, spawn func(func())) {
	enabled := l.plane.cfg.AutoRebalance || s.RebalanceReturned && !l.plans.busy()
	if !enabled || l.autoBusy.Load() || !l.auto.Due(s) {
		return
	}
	l.autoBusy.Store(true)
	req := planRequest{Wait: planPoll, returned: s.RebalanceReturned}
	spawn(func() {
		defer l.autoBusy.Store(false)
		ctx, cancel := context.WithTimeout(l.ctx, controller.AutoRebalanceInterval)
		defer cancel()
		reply, err := l.beginRebalance(ctx, req)
		for err == nil && reply.Begun != 0 {
			req.Begun = reply.Begun
			reply, err = l.beginRebalance(ctx, req)
		}
		switch {
		case err != nil && ctx.Err() == nil:
			l.plane.log.Warn("could not start an automatic rebalance", "err", err)
		case err != nil, !req.returned:
		case reply.ID == 0:
			l.returns.settled.Store(true)
		default:
			l.returns.latest.Store(reply.ID)
		}
	})
}

// yieldToOperator cancels a rebalance for returned nodes if req is about to start a full one. Otherwise a script that
// restarts a node and then rebalances would fail by chance.
func (l *leadership) yieldToOperator(req *planRequest) error {
	r := l.plane.Map().Rebalance
	if byOperator := !req.returned && !req.DryRun; !byOperator || !r.Running() || r.ID != l.returns.latest.Load() {
		return nil
	}
	_, err := l.propose(ring.EndRebalance{ID: r.ID, Cancelled: true, At: time.Now().UnixMilli()})
	if errors.Is(err, ring.ErrRebalance) {
		return nil // it has just ended
	}
	return err
}
