package control

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/ring/control/internal/controller"
)

// To start a rebalance, the leader collects slot costs from all nodes, computes a placement with ring.Target, and
// commits the moves. The controller then carries them out (controller/rebalance.go).

// RebalanceRequest asks for a rebalance.
type RebalanceRequest struct {
	DryRun bool  `json:"dry_run"` // only return the plan
	Rate   int64 `json:"rate"`    // bytes per second that each node may send; 0 means no limit
}

// Share is one node's part of the slots and load.
type Share struct {
	Slots  int     `json:"slots"` // primary slots
	Copies int     `json:"copies"`
	Keys   int64   `json:"keys"`        // keys in primary slots
	Bytes  int64   `json:"bytes"`       // size of primary slots
	Total  int64   `json:"total_bytes"` // size of primary and replica slots
	Ops    float64 `json:"ops_per_sec"` // operations per second on primary slots
}

// PlannedNode is one node before and after a rebalance.
type PlannedNode struct {
	Node   ring.NodeID `json:"node"`
	Addr   string      `json:"addr"`
	Weight int         `json:"weight"`
	Before Share       `json:"before"`
	After  Share       `json:"after"`
	Gets   int         `json:"gets"` // slots that the node receives by full sync
	Bytes  int64       `json:"gets_bytes"`
}

// RebalancePlan is what a rebalance moves.
type RebalancePlan struct {
	ID        uint64        `json:"id"`        // ID of the started rebalance, or 0
	Slots     int           `json:"slots"`     // slots whose primary or replicas change
	Primaries int           `json:"primaries"` // slots whose primary changes
	Sent      int           `json:"sent"`      // number of full syncs, one per slot and receiver
	Bytes     int64         `json:"bytes"`     // total size of the full syncs
	Nodes     []PlannedNode `json:"nodes"`
}

// Planning errors.
var (
	errUnsettled = errors.New("some nodes have not reported their state yet; try again in a moment")
	errRate      = fmt.Errorf("the rate must be between 0 and %d bytes per second", int64(ring.MaxRate))
)

type planRequest struct {
	RebalanceRequest
	Wait  time.Duration `json:"wait,omitempty"`  // long-poll timeout, at most planPoll; 0 if the caller does not poll
	Begun time.Duration `json:"begun,omitempty"` // planReply.Begun from the previous poll

	auto bool // plan with controller.PlanAuto
}

type planReply struct {
	RebalancePlan
	Begun time.Duration `json:"begun,omitempty"` // if non-zero, identifies an unfinished plan to poll for
}

// Rebalance plans a rebalance and, unless DryRun is set or nothing needs to move, starts it. It does not wait for
// completion. It works on any node. Only one rebalance runs at a time.
func (pl *Plane) Rebalance(ctx context.Context, req RebalanceRequest) (RebalancePlan, error) {
	for asked := (planRequest{RebalanceRequest: req, Wait: planPoll}); ; {
		reply, err := callLeaderWithRetry[planReply](ctx, pl, "rebalance", asked)
		if err != nil || reply.Begun == 0 {
			return reply.RebalancePlan, err
		}
		asked.Begun = reply.Begun
	}
}

// CancelRebalance stops the running rebalance. Moves in progress are finished or rolled back. It works on any node.
func (pl *Plane) CancelRebalance(ctx context.Context) error {
	_, err := callLeaderWithRetry[struct{}](ctx, pl, "rebalance-cancel", struct{}{})
	return err
}

// handleCancel serves CancelRebalance on the leader.
func (pl *Plane) handleCancel(ctx context.Context, _ bus.Peer, _ struct{}) (struct{}, error) {
	r := pl.Map().Rebalance
	if pl.lead.Load() == nil {
		return struct{}{}, pl.notLeader()
	}
	if !r.Running() {
		// Client programs match this text.
		return struct{}{}, fmt.Errorf("%w: none is under way", ring.ErrRebalance)
	}
	_, err := pl.Propose(ctx, ring.EndRebalance{ID: r.ID, Cancelled: true, At: time.Now().UnixMilli()})
	return struct{}{}, err
}

// handleRebalance serves Rebalance on the leader.
func (pl *Plane) handleRebalance(ctx context.Context, _ bus.Peer, req planRequest) (planReply, error) {
	l := pl.lead.Load()
	if l == nil {
		return planReply{}, pl.notLeader()
	}
	if req.Rate < 0 || req.Rate > ring.MaxRate {
		return planReply{}, errRate
	}
	return l.beginRebalance(ctx, req)
}

// beginRebalance plans a rebalance and starts it, unless req is a dry run.
func (l *leadership) beginRebalance(ctx context.Context, req planRequest) (planReply, error) {
	n := l.plane
	if err := l.yieldToOperator(&req); err != nil {
		return planReply{}, err
	}
	if n.Map().Rebalance.Running() && !req.DryRun {
		return planReply{}, fmt.Errorf("%w: one is already running", ring.ErrRebalance)
	}
	d, err := l.awaitPlan(ctx, &req)
	switch {
	case errors.Is(err, errPlanning) && req.Wait > 0:
		return planReply{Begun: d.began}, nil
	case err != nil:
		return planReply{}, err
	}
	defer l.plans.forget(d)
	if d.err != nil {
		return planReply{}, d.err
	}
	plan := describe(d.from, d.moves)
	if req.DryRun || len(d.moves.Moves) == 0 {
		return planReply{RebalancePlan: plan}, nil
	}
	if err := l.yieldToOperator(&req); err != nil { // one may have started during the planning
		return planReply{}, err
	}
	begin := ring.NewRebalance(d.want, d.moves.Moves, func(slot uint16) int64 { return d.costs[slot].Bytes }, req.Rate, time.Now().UnixMilli())
	m, err := n.Propose(ctx, ring.StartRebalance{Rebalance: begin})
	if err != nil {
		return planReply{}, err
	}
	plan.ID = m.Rebalance.ID
	n.log.Info("rebalance started", "id", plan.ID, "slots", plan.Slots, "primaries", plan.Primaries, "bytes", plan.Bytes)
	return planReply{RebalancePlan: plan}, nil
}

const (
	reportWaitTimeout = 10 * time.Second
	pollInterval      = 20 * time.Millisecond
)

// awaitReports returns the cluster state once all live primaries have sent a current report.
func (l *leadership) awaitReports(ctx context.Context) (State, error) {
	ctx, cancel := context.WithTimeout(ctx, reportWaitTimeout)
	defer cancel()
	for {
		s := l.currentState()
		if controller.ReportsAreCurrent(&s) {
			return s, nil
		}
		select {
		case <-ctx.Done():
			return s, errUnsettled
		case <-time.After(pollInterval):
		}
	}
}

// describe summarizes moves for the operator.
func describe(m *ring.Map, moves *ring.MovePlan) RebalancePlan {
	plan := RebalancePlan{
		Slots: len(moves.Moves), Primaries: moves.Primaries, Sent: moves.Loads, Bytes: moves.LoadBytes,
		Nodes: make([]PlannedNode, len(m.Nodes)),
	}
	for i := range plan.Nodes {
		n, p := &m.Nodes[i], &moves.Nodes[i]
		plan.Nodes[i] = PlannedNode{
			Node: n.ID, Addr: n.Addr, Weight: n.Weight, Before: share(&p.Before), After: share(&p.After), Gets: p.Load, Bytes: p.LoadBytes,
		}
	}
	return plan
}

func share(h *ring.Holding) Share {
	return Share{Slots: h.Primaries, Copies: h.Replicas, Keys: h.Keys, Bytes: h.Bytes, Total: h.Memory, Ops: h.Ops}
}

const costsTimeout = 10 * time.Second

// slotCosts lists the costs of a node's primary slots in parallel slices.
type slotCosts struct {
	Slots []uint16  `json:"slots"`
	Keys  []int64   `json:"keys"`
	Bytes []int64   `json:"bytes"`
	Ops   []float64 `json:"ops"`
}

// costs collects slot costs from all healthy nodes, and reports whether every live primary replied. It logs the others.
func (l *leadership) costs(ctx context.Context, s *State, log func(string, ...any)) (all *[ring.Slots]ring.Cost, known bool) {
	ctx, cancel := context.WithTimeout(ctx, costsTimeout)
	defer cancel()
	all = new([ring.Slots]ring.Cost)
	present, healthy := controller.LiveNodes(s)
	reported := make([]bool, len(healthy))
	var mu sync.Mutex // guards all and reported
	var asked sync.WaitGroup
	for i := range healthy {
		if !healthy[i] {
			continue
		}
		at, id := ring.Index(i), s.Map.Nodes[i].ID
		asked.Go(func() {
			c, err := Call[slotCosts](ctx, l.plane, id, "costs", struct{}{})
			if err != nil || len(c.Keys) != len(c.Slots) || len(c.Bytes) != len(c.Slots) || len(c.Ops) != len(c.Slots) {
				log("could not get a node's slot costs", "node", id, "err", err)
				return
			}
			mu.Lock()
			defer mu.Unlock()
			reported[at] = true
			for k, slot := range c.Slots {
				if slot < ring.Slots && s.Map.Slots[slot].Primary == at {
					all[slot] = ring.Cost{Keys: c.Keys[k], Bytes: c.Bytes[k], Ops: c.Ops[k]}.Bounded()
				}
			}
		})
	}
	asked.Wait()
	for i := range s.Map.Slots {
		if primary := s.Map.Slots[i].Primary; primary != ring.None && present[primary] && !reported[primary] {
			return all, false
		}
	}
	return all, true
}

func (pl *Plane) handleCosts(context.Context, bus.Peer, struct{}) (c slotCosts, err error) {
	if pl.cfg.Costs == nil {
		return c, nil
	}
	m := pl.Map()
	self := m.IndexOf(pl.Self())
	costs := pl.cfg.Costs()
	for i := range m.Slots {
		if m.Slots[i].Primary != self || self == ring.None || costs[i] == (ring.Cost{}) {
			continue
		}
		c.Slots = append(c.Slots, uint16(i))
		c.Keys, c.Bytes, c.Ops = append(c.Keys, costs[i].Keys), append(c.Bytes, costs[i].Bytes), append(c.Ops, costs[i].Ops)
	}
	return c, nil
}
