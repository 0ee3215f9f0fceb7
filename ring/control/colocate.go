package control

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/ring/control/internal/controller"
)

// With --auto-colocate, slots that often share transactions move to one primary through a small, ordinary rebalance.
// Usually that node already has replicas of them, so no data is copied. A large slot that would have to be copied waits
// for a manual or automatic full rebalance.

const (
	// Related slots must span primaries for colocateDelay before they move. Moves are at least colocateInterval apart.
	colocateDelay    = 2 * time.Second
	colocateInterval = 3 * time.Second
)

// colocator decides when to colocate slots. Only the control loop uses its fields, except busy.
type colocator struct {
	since time.Duration // Mono time since which related slots have different primaries, or 0
	last  time.Duration // Mono time of the last attempt, or 0
	busy  atomic.Bool
}

func (c *colocator) due(s *State) bool {
	if !controller.NeedsColocation(s) {
		c.since = 0
		return false
	}
	if c.since == 0 {
		c.since = s.Now
	}
	return s.Now-c.since >= colocateDelay && (c.last == 0 || s.Now-c.last >= colocateInterval)
}

// autoColocate starts a colocation in the background if one is due.
func (l *leadership) autoColocate(s *State, spawn func(func())) {
	if !l.plane.cfg.AutoColocate || l.colocator.busy.Load() || !l.colocator.due(s) || l.plans.busy() {
		return
	}
	l.colocator.since, l.colocator.last = 0, s.Now
	l.colocator.busy.Store(true)
	spawn(func() {
		defer l.colocator.busy.Store(false)
		ctx, cancel := context.WithTimeout(l.ctx, costsTimeout)
		defer cancel()
		if err := l.beginColocation(ctx); err != nil && ctx.Err() == nil {
			l.plane.log.Warn("could not colocate slots", "err", err)
		}
	})
}

// beginColocation proposes a rebalance that colocates slots, if any need to move.
func (l *leadership) beginColocation(ctx context.Context) error {
	s := l.currentState()
	costs, known := l.costs(ctx, &s, l.plane.log.Warn)
	want, moves, err := controller.PlanColocation(&s, costs, known)
	if want == nil {
		return err
	}
	begin := ring.NewRebalance(want, moves.Moves, func(slot uint16) int64 { return costs[slot].Bytes }, 0, time.Now().UnixMilli())
	if _, err := l.plane.Propose(ctx, ring.StartRebalance{Rebalance: begin}); err != nil {
		return err
	}
	l.plane.log.Info("colocating slots that share transactions", "slots", len(moves.Moves), "bytes", moves.LoadBytes)
	return nil
}
