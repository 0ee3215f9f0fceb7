package control

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/internal/rpc"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/ring/control/internal/controller"
)

// This file collects the positions of stale copies for a recovery; see controller/stale.go.

func (pl *Plane) handlePositions(context.Context, bus.Peer, struct{}) (controller.SlotPositions, error) {
	r := controller.SlotPositions{Incarnation: pl.dir.Incarnation()}
	if pl.cfg.Positions != nil {
		r.Slots = pl.cfg.Positions()
		r.Loading = r.Slots == nil
	}
	return r, nil
}

// collectPositions asks the out-of-sync replicas in m, except those that are gone. It returns nil if one runs an older
// version. One that does not answer is an error, because a recovery would discard its copies unseen.
func (pl *Plane) collectPositions(ctx context.Context, m *ring.Map, gone func(ring.NodeID) bool) (map[ring.NodeID]controller.SlotPositions, error) {
	ids := slices.DeleteFunc(controller.OutOfSyncNodes(m), gone)
	ask := func(ctx context.Context, id ring.NodeID) (controller.SlotPositions, error) {
		return Call[controller.SlotPositions](ctx, pl, id, "positions", struct{}{})
	}
	positions, older := map[ring.NodeID]controller.SlotPositions{}, false
	var bad error
	rpc.Broadcast(ctx, ids, rpc.Limits{Timeout: statusTimeout}, ask, func(i int, has controller.SlotPositions, err error) {
		switch {
		case errors.Is(err, rpc.ErrUnknownCall):
			older = true
		case err != nil:
			bad = fmt.Errorf("node %s may have stale copies, but does not answer (%w): try again, or stop it", controller.AddrIn(m, ids[i]), err)
		default:
			positions[ids[i]] = has
		}
	})
	if older {
		positions = nil
	}
	return positions, bad
}

// addStalePlan gives p, a plan for m, the alternative that uses the survivors' stale copies.
func (rm *recoveryManager) addStalePlan(ctx context.Context, p *recoveryPlan, m *ring.Map, restoring []ring.NodeID) error {
	alive := map[ring.NodeID]uint64{}
	for _, n := range p.Nodes {
		if n.Answers && !n.Empty {
			alive[n.ID] = p.survivors[n.ID]
		}
	}
	positions, err := rm.plane.collectPositions(ctx, m, func(id ring.NodeID) bool { return alive[id] == 0 })
	if err != nil || positions == nil {
		return err
	}
	changes, slots := controller.AdmitStaleSurvivors(m, p.next, controller.ReadStaleCopies(m, alive, positions))
	_, count := controller.RangesText(slots)
	if count > 0 {
		s := State{Map: m, Level: rm.plane.usableLevel(m), Wall: time.Now().UnixMilli()}
		if m, err = m.Apply(append(changes, controller.RollbackChanges(&s, count)...)...); err != nil {
			return err
		}
	}
	stale, err := newRecoveryPlan(m, p.survivors, restoring...)
	if err != nil {
		return err
	}
	stale.oldCluster, stale.Stale, stale.Salvaged, stale.SalvagedWhere = p.oldCluster, count, count, controller.SlotsText(slots)
	stale.Plan = stale.fingerprint(m)
	for i := range stale.Nodes {
		stale.Nodes[i].Since = p.Nodes[i].Since
	}
	p.withStale, p.WithStale = stale, &stale.Recovery
	return nil
}
