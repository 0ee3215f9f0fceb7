package control

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/ring/control/internal/controller"
)

// sizesMaxAge is after how many NodeTimeouts the sizes of slots are fetched again, if the map has not changed.
const sizesMaxAge = 30

// slotSizes holds State.Costs. The leader fetches them in the background, where they cannot delay a failover.
type slotSizes struct {
	costs atomic.Pointer[[ring.Slots]ring.Cost]
	busy  atomic.Bool

	// Of the last fetch; control loop only.
	began time.Duration // Mono time
	epoch uint64
}

// refreshSizes keeps the sizes current while the controller needs them, and forgets them afterwards.
func (l *leadership) refreshSizes(s *State, d *Decision, spawn func(func())) {
	z := &l.sizes
	age := s.Now - z.began
	outdated := age > sizesMaxAge*s.NodeTimeout
	if !controller.NeedsCosts(d) {
		if outdated {
			z.costs.Store(nil)
		}
		return
	}
	due := outdated || age > s.NodeTimeout && s.Map.Epoch != z.epoch
	if !due || !z.busy.CompareAndSwap(false, true) {
		return
	}
	z.began, z.epoch = s.Now, s.Map.Epoch
	spawn(func() {
		defer z.busy.Store(false)
		ctx, cancel := context.WithTimeout(l.ctx, s.NodeTimeout)
		defer cancel()
		costs, _ := l.costs(ctx, s, l.plane.log.Debug)
		z.costs.Store(costs)
	})
}
