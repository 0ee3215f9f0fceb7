package controller

import (
	"log/slog"
	"slices"

	"github.com/ringcache/ringcache/ring"
)

// Placement caches the target placement of empty slots and replicas. ring.Target takes 30 ms for three nodes and over
// 500 ms for a hundred, so it runs in the background, where it cannot delay a failover. Its result depends on which
// slots are empty, so frequent runs would move slots back and forth. It therefore reruns only when the nodes change, or
// when slots lack replicas that the cached target cannot place.
type Placement struct {
	nodes       []placementNode // the nodes as of the last ring.Target run
	rebalanceID uint64          // ID of the latest rebalance as of the last run
	replicas    int
	epoch       uint64 // map epoch as of the last run

	target                 *ring.Map // the last result of ring.Target, or nil
	targetRebalanceID      uint64    // the rebalanceID that target was computed for
	busy                   bool      // ring.Target is running in the background
	forceRefresh           bool      // recompute even if the nodes are unchanged
	changedDuringRebalance bool      // the nodes changed while a rebalance was running
	primariesStale         bool      // spreadPrimaries has moved slots since target was computed
	queryIsFresh           bool      // spreadPrimaries has moved no slot since the last run began
	needsSpread            bool      // the nodes changed, so primaries may need evening out
	incarnationSum         uint64    // changes when any node restarts
	reply                  chan *ring.Map

	// primary and copies hold each slot's target nodes, as indexes into ids, the current map's node list.
	ids         []ring.NodeID
	primary     []ring.Index
	replicaSets []replicaSet
	movable     *ring.SlotSet // slots that target may move
	nextMovable *ring.SlotSet // slots that the running query may move
}

type placementNode struct {
	member      ring.Member
	machine     string
	drains      bool
	present     bool // alive, reporting, neither leaving nor degraded, and without a failed journal
	onProbation bool
}

// NewPlacement returns a Placement without a target.
func NewPlacement() Placement { return Placement{reply: make(chan *ring.Map, 1)} }

// placementQuery holds the arguments for ring.Target.
type placementQuery struct {
	cur       *ring.Map
	goal      ring.Goal
	unchanged bool // cur is already the target
}

// excludesAll reports whether no node may hold slots, as when the whole cluster shuts down.
func (q *placementQuery) excludesAll() bool {
	for i := range q.cur.Nodes {
		if q.goal.Exclude == nil || !q.goal.Exclude(ring.Index(i)) {
			return false
		}
	}
	return true
}

// NextQuery returns a query if the placement should be recomputed now. The caller must pass it to compute.
func (pl *Placement) NextQuery(s *State, d *Decision) (placementQuery, bool) {
	if d.spreadStarted {
		pl.primariesStale, pl.queryIsFresh, pl.forceRefresh = true, false, true
	}
	pl.trackRestarts(s.Map, d)
	// Wait for the map with these changes, or the result would move slots back.
	if pl.busy || d.unsettled || len(d.Changes) > 0 {
		return placementQuery{}, false
	}
	p := s.newFacts()
	now := p.placementNodes()
	moves, running := lastRebalanceID(s.Map), s.Map.Rebalance.Running()
	if running {
		moves = pl.rebalanceID // recompute when the rebalance has ended
	}
	same := slices.Equal(now, pl.nodes) && s.Replicas == pl.replicas
	changed := pl.forceRefresh && !s.spreading() || !same || moves != pl.rebalanceID || d.underReplicated && s.Map.Epoch != pl.epoch
	if !changed || !p.allReported() {
		return placementQuery{}, false
	}
	stays := !running && !pl.changedDuringRebalance && (pl.nodes == nil || same && moves != pl.rebalanceID) && p.unchangedSinceRebalance(now)
	pl.changedDuringRebalance = running && (pl.changedDuringRebalance || pl.nodes != nil && !same)
	if r := s.Map.Rebalance; r != nil && moves != pl.rebalanceID {
		pl.needsSpread = startedAfter(s.Map, r.Began) // keep the rebalance's result unless a node has started since
	}
	pl.needsSpread = pl.needsSpread || pl.nodes != nil && !slices.Equal(now, pl.nodes)
	pl.nodes, pl.replicas, pl.rebalanceID, pl.epoch, pl.busy, pl.queryIsFresh, pl.forceRefresh = now, s.Replicas, moves, s.Map.Epoch, true, true, false
	pl.nextMovable = new(ring.SlotSet)
	if !running { // during a rebalance primaries stay fixed, and only missing replicas are placed
		places := 0
		for i := range now {
			if now[i].present && !now[i].drains {
				places++
			}
		}
		if pl.nextMovable = p.empty(); p.holderInFlux() {
			// Non-empty slots stay for now, and so do their neighbours.
			pl.nextMovable = ring.Movable(s.Map, pl.nextMovable, max(1, places), s.Replicas)
		}
	}
	goal := ring.Goal{Free: pl.nextMovable, Pinned: true, Replicas: s.Replicas, Machines: s.machines()}
	if slices.ContainsFunc(now, func(n placementNode) bool { return !n.present }) {
		goal.Exclude = func(i ring.Index) bool { return !now[i].present }
	}
	return placementQuery{s.Map, goal, stays}, true
}

func (p *pass) placementNodes() []placementNode {
	nodes := make([]placementNode, len(p.nodes))
	for i := range nodes {
		n, f := &p.Map.Nodes[i], &p.nodes[i]
		present := f.present && !f.leaving && !f.journalFailed && !f.degraded
		nodes[i] = placementNode{ring.Member{ID: n.ID, Weight: n.Weight, Zone: n.Zone}, p.machine(n.ID), n.Draining, present, f.probation}
	}
	return nodes
}

// Pending reports whether empty slots may still move: the target for the current nodes is not computed, or not reached.
// The map alone does not show this, because it has no handoff between two steps.
func (pl *Placement) Pending(s *State, d *Decision) bool {
	p := s.newFacts()
	return d.placing || pl.busy || s.spreading() && p.nodesQuiescent() || !slices.Equal(p.placementNodes(), pl.nodes)
}

// Settled reports whether no query is running, and d gives no reason to expect one.
func (pl *Placement) Settled(d *Decision) bool { return !pl.busy && !d.unsettled && !d.underReplicated }

// placing reports whether a handoff is open, or an empty slot is still on its way to its target primary or replicas.
// acting says whether this pass changes anything. If not, a slot that waits for neither a sync nor a report is as close
// to its target as it will get. For example, a full replica set has no capacity to relocate a replica.
func (p *pass) placing(acting bool) bool {
	for i, to := range p.TargetPrimary {
		switch slot := &p.Map.Slots[i]; {
		case slot.Next != ring.None:
			return true
		case to == ring.None, !acting && !p.awaitsPrimary(slot):
		case to != slot.Primary:
			if p.emptySlotTarget(i, slot) != ring.None && p.placeable(to) && !p.nodes[to].demoted {
				return true
			}
		case p.allHealthy && p.movable(i, p.nodes[to].report) && p.goalOf(i) == nil:
			if slices.ContainsFunc(slot.Copies(), func(r ring.Index) bool { return !p.TargetReplicas[i].has(r) }) {
				return true
			}
		}
	}
	return false
}

// awaitsPrimary reports whether the slot's primary has yet to sync a replica, or to report in its current term.
func (p *pass) awaitsPrimary(slot *ring.Slot) bool {
	if slot.Primary == ring.None {
		return false
	}
	syncing := func(r ring.Index) bool { return !slot.IsInSync(r) && p.keepsReplicas(r) }
	return p.nodes[slot.Primary].report.Epoch < slot.Epoch || slices.ContainsFunc(slot.Copies(), syncing)
}

// holderInFlux reports whether a node that holds slots is leaving, or is down and may return soon.
func (p *pass) holderInFlux() bool {
	for i := range p.nodes {
		f := &p.nodes[i]
		inFlux := !f.absent && (!f.present || f.leaving || f.journalFailed)
		if (inFlux || f.awaited) && p.counts[i] != (ring.Count{}) {
			return true
		}
	}
	return false
}

// unchangedSinceRebalance reports whether the cluster is as a completed rebalance left it. The rebalance placed empty
// slots using slot costs, which placement lacks. Recomputing would move some of them, and the next rebalance would move
// non-empty slots to compensate.
func (p *pass) unchangedSinceRebalance(nodes []placementNode) bool {
	r := p.Map.Rebalance
	if r == nil || r.State != ring.RebalanceDone || r.SlotsDone != r.Slots || startedAfter(p.Map, r.Began) || p.unevenPrimaries(p.placeable) {
		return false
	}
	places, stays := 0, make([]bool, len(nodes))
	for i := range nodes {
		if stays[i] = nodes[i].present && !nodes[i].drains; stays[i] {
			places++
		}
	}
	for i := range p.Map.Slots {
		slot := &p.Map.Slots[i]
		if slot.Primary == ring.None || !stays[slot.Primary] || slot.Next != ring.None || int(slot.ReplicaCount) != min(p.Replicas, places-1) ||
			slices.ContainsFunc(slot.Copies(), func(r ring.Index) bool { return !stays[r] }) {
			return false
		}
	}
	return true
}

// trackRestarts sets needsSpread if a node has started since primaries were evened out. A new leader uses start times.
func (pl *Placement) trackRestarts(m *ring.Map, d *Decision) {
	starts := uint64(0)
	for i := range m.Nodes {
		starts += m.Nodes[i].Incarnation
	}
	pl.needsSpread = pl.needsSpread && !d.spreadDone || starts != pl.incarnationSum && (pl.incarnationSum != 0 || m.Rebalance == nil || startedAfter(m, m.Rebalance.Ended))
	pl.incarnationSum = starts
}

// startedAfter reports whether any node started after the Unix time ms, judging by its incarnation's timestamp.
func startedAfter(m *ring.Map, ms int64) bool {
	return slices.ContainsFunc(m.Nodes, func(n ring.Node) bool { return StartTime(&n).UnixMilli() > ms })
}

// Compute runs a query and sends the result to the control loop.
func (pl *Placement) Compute(q placementQuery, log *slog.Logger) {
	if q.unchanged {
		pl.reply <- q.cur
		return
	}
	to, err := ring.Target(q.cur, q.goal)
	if err != nil && !q.excludesAll() {
		log.Warn("could not compute the slot placement", "err", err)
	}
	pl.reply <- to
}

// Fill copies the latest target placement into s.
func (pl *Placement) Fill(s *State) {
	select {
	case pl.target = <-pl.reply:
		pl.busy, pl.ids, pl.targetRebalanceID, pl.movable = false, nil, pl.rebalanceID, pl.nextMovable
		pl.primariesStale = pl.primariesStale && !pl.queryIsFresh
	default:
	}
	s.Spread = (s.spreading() || pl.needsSpread && !pl.primariesStale) && !pl.busy && lastRebalanceID(s.Map) == pl.rebalanceID
	s.TargetPrimary, s.TargetReplicas, s.Movable, s.TargetIsCurrent = nil, nil, pl.movable, !pl.busy && pl.epoch == s.Map.Epoch
	if pl.target == nil {
		return
	}
	if !slices.EqualFunc(pl.ids, s.Map.Nodes, func(id ring.NodeID, n ring.Node) bool { return id == n.ID }) {
		pl.translate(s.Map)
	}
	s.TargetPrimary, s.TargetReplicas = pl.primary, pl.replicaSets
	if lastRebalanceID(s.Map) != pl.targetRebalanceID || pl.primariesStale {
		s.TargetPrimary = nil // keep the primaries that have moved since, but still add missing replicas
	}
}

func lastRebalanceID(m *ring.Map) uint64 {
	if m.Rebalance == nil {
		return 0
	}
	return m.Rebalance.ID
}

// translate converts the target to m's node indexes. Removed nodes become ring.None.
func (pl *Placement) translate(m *ring.Map) {
	pl.ids = make([]ring.NodeID, len(m.Nodes))
	for i := range m.Nodes {
		pl.ids[i] = m.Nodes[i].ID
	}
	place := make([]ring.Index, len(pl.target.Nodes))
	for i := range pl.target.Nodes {
		place[i] = m.IndexOf(pl.target.Nodes[i].ID)
	}
	// Allocate new slices, because earlier States may still be in use.
	pl.primary, pl.replicaSets = make([]ring.Index, ring.Slots), make([]replicaSet, ring.Slots)
	for i := range pl.target.Slots {
		slot := &pl.target.Slots[i]
		pl.primary[i], pl.replicaSets[i] = ring.None, noReplicas
		if slot.Primary != ring.None {
			pl.primary[i] = place[slot.Primary]
		}
		for _, r := range slot.Copies() {
			pl.replicaSets[i].add(place[r])
		}
	}
}

// allReported reports whether every live primary is healthy and has reported since it got its last slots. Otherwise
// some empty slots would count as non-empty, and stay where they are until the next change.
func (p *pass) allReported() bool {
	for i := range p.Map.Slots {
		slot := &p.Map.Slots[i]
		if slot.Primary == ring.None {
			continue
		}
		primary := &p.nodes[slot.Primary]
		if primary.present && !primary.healthy || primary.state.Serving() && primary.report.Epoch < slot.Epoch {
			return false
		}
	}
	return true
}

// empty returns the slots that their primaries report as empty.
func (p *pass) empty() *ring.SlotSet {
	var free ring.SlotSet
	for i := range p.Map.Slots {
		slot := &p.Map.Slots[i]
		if slot.Primary == ring.None {
			continue
		}
		primary := &p.nodes[slot.Primary]
		if primary.healthy && primary.report.Epoch >= slot.Epoch && !primary.report.NonEmpty.Has(uint16(i)) {
			free.Add(uint16(i))
		}
	}
	return &free
}
