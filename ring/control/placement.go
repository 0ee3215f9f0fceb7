package control

import (
	"log/slog"
	"slices"

	"github.com/ringcache/ringcache/ring"
)

// placement caches the target placement of empty slots and replicas. ring.Target takes 30 ms for three nodes and over
// 500 ms for a hundred, so it runs in the background, where it cannot delay a failover. Its result depends on which
// slots are empty, so frequent runs would move slots back and forth. It therefore reruns only when the nodes change, or
// when slots lack replicas that the cached target cannot place.
type wanted struct {
	nodes    []wantedNode // the nodes in the last query
	moves    uint64       // the latest rebalance at the last query
	replicas int
	epoch    uint64 // the map epoch of the last query

	to     *ring.Map // the last result, or nil
	after  uint64    // the rebalanceID that target was computed for
	busy   bool      // a query is running
	again  bool      // recompute even if the nodes are unchanged
	mixed  bool      // the nodes changed while a rebalance was running
	void   bool      // primaries were spread after target was computed
	newer  bool      // the running query started after the last spread
	stir   bool      // the nodes changed since the last spread or rebalance
	starts uint64    // changes when any node restarts
	reply  chan *ring.Map

	// primary and replicas hold the target as indexes into ids, the current map's node list.
	ids     []ring.NodeID
	primary []ring.Index
	copies  []copySet
	free    *ring.SlotSet // slots that target may move
	asked   *ring.SlotSet // slots that the running query may move
}

type wantedNode struct {
	member  ring.Member
	drains  bool
	present bool // alive, reporting and not leaving
	waits   bool
}

func newWanted() wanted { return wanted{reply: make(chan *ring.Map, 1)} }

// placementQuery holds the arguments for ring.Target.
type question struct {
	cur   *ring.Map
	goal  ring.Goal
	stays bool // cur is already the target
}

// nextQuery returns a query if the placement should be recomputed now. The caller must pass it to compute.
func (w *wanted) ask(s *State, d *Decision) (question, bool) {
	if d.spreads {
		w.void, w.newer, w.again = true, false, true
	}
	w.notice(s.Map, d)
	// Wait for the map with these changes, or the result would move slots back.
	if w.busy || d.unsettled || len(d.Changes) > 0 {
		return question{}, false
	}
	now := make([]wantedNode, len(s.Map.Nodes))
	p := s.newFacts()
	for i := range now {
		n := &s.Map.Nodes[i]
		now[i] = wantedNode{ring.Member{ID: n.ID, Weight: n.Weight, Zone: n.Zone}, n.Draining, p.nodes[i].present && !p.nodes[i].leaving, p.nodes[i].probation}
	}
	moves, running := lastMoves(s.Map), s.Map.Rebalance.Running()
	if running {
		moves = w.moves // recompute when the rebalance has ended
	}
	same := slices.Equal(now, w.nodes) && s.Replicas == w.replicas
	news := w.again || !same || moves != w.moves || d.lacking && s.Map.Epoch != w.epoch
	if !news || !p.allReported() {
		return question{}, false
	}
	stays := !running && !w.mixed && (w.nodes == nil || same && moves != w.moves) && p.rests(now)
	w.mixed = running && (w.mixed || w.nodes != nil && !same)
	if r := s.Map.Rebalance; r != nil && moves != w.moves {
		w.stir = startedAfter(s.Map, r.Began) // keep the rebalance's result unless a node has started since
	}
	w.stir = w.stir || w.nodes != nil && !slices.Equal(now, w.nodes)
	w.nodes, w.replicas, w.moves, w.epoch, w.busy, w.newer, w.again = now, s.Replicas, moves, s.Map.Epoch, true, true, false
	w.asked = new(ring.SlotSet)
	if !running { // during a rebalance primaries stay fixed, and only missing replicas are placed
		places := 0
		for i := range now {
			if now[i].present && !now[i].drains {
				places++
			}
		}
		if w.asked = p.empty(); p.awaits() {
			// Non-empty slots stay for now, and so do their neighbours.
			w.asked = ring.Movable(s.Map, w.asked, max(1, places), s.Replicas)
		}
	}
	goal := ring.Goal{Free: w.asked, Pinned: true, Replicas: s.Replicas}
	if slices.ContainsFunc(now, func(n wantedNode) bool { return !n.present }) {
		goal.Exclude = func(i ring.Index) bool { return !now[i].present }
	}
	return question{s.Map, goal, stays}, true
}

// holderInFlux reports whether a node that holds slots is leaving, or is down and may return soon.
func (p *pass) awaits() bool {
	for i := range p.nodes {
		if f := &p.nodes[i]; !f.absent && (!f.present || f.leaving) && p.counts[i] != (ring.Count{}) {
			return true
		}
	}
	return false
}

// unchangedSinceRebalance reports whether the cluster is as a completed rebalance left it. The rebalance placed empty
// slots using slot costs, which placement lacks. Recomputing would move some of them, and the next rebalance would move
// non-empty slots to compensate.
func (p *pass) rests(nodes []wantedNode) bool {
	r := p.Map.Rebalance
	if r == nil || r.State != ring.RebalanceDone || r.SlotsDone != r.Slots || startedAfter(p.Map, r.Began) || p.uneven() {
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

// trackRestarts sets needsSpread if a node has started since the last spread. A new leader uses the start times.
func (w *wanted) notice(m *ring.Map, d *Decision) {
	starts := uint64(0)
	for i := range m.Nodes {
		starts += m.Nodes[i].Incarnation
	}
	w.stir = w.stir && !d.spread || starts != w.starts && (w.starts != 0 || m.Rebalance == nil || startedAfter(m, m.Rebalance.Ended))
	w.starts = starts
}

// startedAfter reports whether any node started after the Unix time ms, judging by its incarnation's timestamp.
func startedAfter(m *ring.Map, ms int64) bool {
	return slices.ContainsFunc(m.Nodes, func(n ring.Node) bool { return int64(n.Incarnation>>randomBits) > ms })
}

// compute runs a query and sends the result to the control loop.
func (w *wanted) answer(q question, log *slog.Logger) {
	if q.stays {
		w.reply <- q.cur
		return
	}
	to, err := ring.Target(q.cur, q.goal)
	if err != nil {
		log.Warn("could not compute the slot placement", "err", err)
	}
	w.reply <- to
}

// fill copies the latest target placement into s.
func (w *wanted) fill(s *State) {
	select {
	case w.to = <-w.reply:
		w.busy, w.ids, w.after, w.free = false, nil, w.moves, w.asked
		w.void = w.void && !w.newer
	default:
	}
	s.Spread = w.stir && !w.busy && !w.void && lastMoves(s.Map) == w.moves
	s.Want, s.WantCopies, s.Free, s.WantIsNew = nil, nil, w.free, !w.busy && w.epoch == s.Map.Epoch
	if w.to == nil {
		return
	}
	if !slices.EqualFunc(w.ids, s.Map.Nodes, func(id ring.NodeID, n ring.Node) bool { return id == n.ID }) {
		w.translate(s.Map)
	}
	s.Want, s.WantCopies = w.primary, w.copies
	if lastMoves(s.Map) != w.after || w.void {
		s.Want = nil // do not undo a rebalance or spread, but still add missing replicas
	}
}

func lastMoves(m *ring.Map) uint64 {
	if m.Rebalance == nil {
		return 0
	}
	return m.Rebalance.ID
}

// translate converts the target to m's node indexes. Removed nodes become ring.None.
func (w *wanted) translate(m *ring.Map) {
	w.ids = make([]ring.NodeID, len(m.Nodes))
	for i := range m.Nodes {
		w.ids[i] = m.Nodes[i].ID
	}
	place := make([]ring.Index, len(w.to.Nodes))
	for i := range w.to.Nodes {
		place[i] = m.IndexOf(w.to.Nodes[i].ID)
	}
	// Allocate new slices, because earlier States may still be in use.
	w.primary, w.copies = make([]ring.Index, ring.Slots), make([]copySet, ring.Slots)
	for i := range w.to.Slots {
		slot := &w.to.Slots[i]
		w.primary[i], w.copies[i] = ring.None, noCopies
		if slot.Primary != ring.None {
			w.primary[i] = place[slot.Primary]
		}
		for _, r := range slot.Copies() {
			w.copies[i].add(place[r])
		}
	}
}

// allReported reports whether every node that is up has sent a report since it got its last slots, and no node is in
// between: suspect, or started again and not yet in the map as such. Otherwise some empty slots would be taken for
// full, and would stay where they are until something else changes.
func (p *pass) allReported() bool {
	for i := range p.Map.Slots {
		slot := &p.Map.Slots[i]
		if slot.Primary == ring.None {
			continue
		}
		owner := &p.nodes[slot.Primary]
		if owner.present && !owner.fit || owner.state.Serving() && (owner.report == nil || owner.report.Epoch < slot.Epoch) {
			return false
		}
	}
	return true
}

// empty is the slots that their primaries report empty.
func (p *pass) empty() *ring.SlotSet {
	var free ring.SlotSet
	for i := range p.Map.Slots {
		slot := &p.Map.Slots[i]
		if slot.Primary == ring.None {
			continue
		}
		owner := &p.nodes[slot.Primary]
		if owner.fit && owner.report.Epoch >= slot.Epoch && !owner.report.NonEmpty.Has(uint16(i)) {
			free.Add(uint16(i))
		}
	}
	return &free
}
