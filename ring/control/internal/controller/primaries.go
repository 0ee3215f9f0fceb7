package controller

import (
	"math"
	"slices"

	"github.com/ringcache/ringcache/ring"
)

// A node that returns after a failover gets replicas, but no primary slots. A handoff to an in-sync replica copies no
// data, so in a quiescent cluster the leader gives a node with far too few primaries its share of the slots it holds.
//
// Only non-empty slots count, because they carry the load. Empty slots between them move along to keep ranges
// contiguous, and placement evens out the rest later. A rebalance's result is kept until nodes join or leave. A node
// demoted by Failover gets nothing until it restarts, or an operator rebalances.

// spreadThreshold is the fraction of its share below which a node gets more primaries. A smaller imbalance may be the
// deliberate result of a rebalance.
const spreadThreshold = 0.5

// primaryCounts counts non-empty slots per node.
type primaryCounts struct {
	gives, takes []bool    // whether each node may give or receive slots; standbys do neither
	gaining      []bool    // NodeView.Gaining; transfers sets it for exactly the nodes that it gives slots
	has, share   []float64 // each node's actual and fair number of primary slots
	ready        []float64 // at [from*nodes+to]: primary slots of from that are in sync on to
	nodes        int
}

// MinSpreadSlots is the smallest deficit worth fixing, so that slots do not move for every few new keys.
const MinSpreadSlots = 16

// spreadPrimaries adds the next step of handoffs that even out the primaries to d, if d changes nothing else. Each step
// is planned afresh, so it may follow any failure.
func (p *pass) spreadPrimaries(d *Decision) {
	if p.fullReplicas == 0 || len(p.endRebalance()) > 0 {
		d.gaining = make([]bool, len(p.nodes))
		return
	}
	budget := p.handoffBudget()
	if len(d.Changes) > 0 || d.unsettled || !p.Spread || p.Map.Rebalance.Running() || budget == 0 || !p.quiescent() {
		return
	}
	e := p.countPrimaries()
	var more bool
	if give := e.transfers(p.MinSpreadSlots); give != nil {
		more = e.limit(give, float64(budget))
		d.Changes = p.spreadStep(give)
	}
	if d.gaining = e.gaining; !more {
		clear(d.gaining)
	}
	d.spreadStarted, d.spreadDone = len(d.Changes) > 0, len(d.Changes) == 0
}

// spreading reports whether further steps of spreadPrimaries are due.
func (s *State) spreading() bool {
	return slices.ContainsFunc(s.Map.Nodes, func(n ring.Node) bool { return s.LastView[n.ID].Gaining })
}

// markGaining sets NodeView.Gaining in the nodes of the view that follows d.
func (d *Decision) markGaining(s *State, nodes map[ring.NodeID]NodeView) {
	for i := range s.Map.Nodes {
		id := s.Map.Nodes[i].ID
		if d.gaining == nil && s.LastView[id].Gaining || d.gaining != nil && d.gaining[i] {
			v := nodes[id]
			v.Gaining = true
			nodes[id] = v
		}
	}
}

// spreadStep returns the handoffs for a result of transfers.
func (p *pass) spreadStep(give []float64) []ring.Change {
	var steps stepGroups
	n := len(p.nodes)
	from, to := ring.None, ring.None // the previous slot's move, which adjacent slots follow
	for i := range p.Map.Slots {
		slot := &p.Map.Slots[i]
		keyed := slot.Primary != ring.None && p.nodes[slot.Primary].report.NonEmpty.Has(uint16(i))
		if slot.Primary != from || to == ring.None || !slot.IsInSync(to) || give[int(from)*n+int(to)] < 1 {
			from, to = slot.Primary, ring.None
			if !keyed {
				continue
			}
			for k, r := range slot.Copies() {
				if slot.InSync>>k&1 == 1 && give[int(from)*n+int(r)] >= 1 &&
					(to == ring.None || give[int(from)*n+int(r)] > give[int(from)*n+int(to)]) {
					to = r
				}
			}
			if to == ring.None {
				continue
			}
		}
		if keyed {
			give[int(from)*n+int(to)]--
		}
		step := newStep(slot)
		step.next = to
		steps.add(step, uint16(i))
	}
	return p.setSlots(&steps)
}

// nodesQuiescent reports whether no node is joining or leaving.
func (p *pass) nodesQuiescent() bool {
	for i := range p.nodes {
		f := &p.nodes[i]
		drained := f.draining && f.healthy && !f.leaving
		if f.warming || !p.placeable(ring.Index(i)) && !f.absent && !drained {
			return false
		}
	}
	return true
}

// quiescent reports whether the nodes are quiescent, no handoff is open, and all replicas are in sync.
func (p *pass) quiescent() bool {
	if !p.nodesQuiescent() {
		return false
	}
	copies := min(p.Replicas, p.placeableCount-1)
	for i := range p.Map.Slots {
		slot := &p.Map.Slots[i]
		if slot.Primary == ring.None || slot.Next != ring.None || int(slot.ReplicaCount) < copies {
			return false
		}
		if primary := &p.nodes[slot.Primary]; !primary.healthy || primary.report.Epoch < slot.Epoch {
			return false
		}
		for k, r := range slot.Copies() {
			if slot.InSync>>k&1 == 0 && p.keepsReplicas(r) {
				return false
			}
		}
	}
	return true
}

// countPrimaries counts each node's non-empty primary slots and its fair share. The cluster must be quiescent.
func (p *pass) countPrimaries() *primaryCounts {
	n := len(p.nodes)
	e := &primaryCounts{gives: make([]bool, n), takes: make([]bool, n), has: make([]float64, n), share: make([]float64, n), ready: make([]float64, n*n), nodes: n}
	weight, all, held := 0.0, 0.0, make([]float64, n)
	for i := range p.nodes {
		if e.gives[i] = p.placeable(ring.Index(i)) && p.Map.Nodes[i].Weight > 0; e.gives[i] {
			weight += float64(p.Map.Nodes[i].Weight)
		}
		e.takes[i] = e.gives[i] && !p.nodes[i].demoted
		e.gaining = append(e.gaining, p.LastView[p.Map.Nodes[i].ID].Gaining)
	}
	for i := range p.Map.Slots {
		slot := &p.Map.Slots[i]
		if !p.nodes[slot.Primary].report.NonEmpty.Has(uint16(i)) {
			continue
		}
		if e.gives[slot.Primary] {
			all++
		}
		e.has[slot.Primary]++
		held[slot.Primary]++
		for k, r := range slot.Copies() {
			if slot.InSync>>k&1 == 1 && !p.cut(slot.Primary, r) {
				held[r]++
				e.ready[int(slot.Primary)*n+int(r)]++
			}
		}
	}
	for i := range e.share {
		if e.gives[i] {
			// A node that holds few slots in any role may be short of memory, so cap its share.
			e.share[i] = min(all*float64(p.Map.Nodes[i].Weight)/weight, held[i]/float64(1+min(p.Replicas, p.placeableCount-1)))
		}
	}
	return e
}

// transfers returns how many slots to hand off, indexed like ready, to nodes that are gaining or lack at least fewest.
// It returns nil if there are none.
func (c *primaryCounts) transfers(fewest int) []float64 {
	var give []float64
	for to := range c.share {
		need := c.share[to] - c.has[to]
		due := c.gaining[to] && need >= 1 || need >= float64(fewest) && c.has[to] <= spreadThreshold*c.share[to]
		if c.gaining[to] = false; !c.takes[to] || !due {
			continue
		}
		// Each node gives in proportion to its surplus, limited to the slots that the receiver has in sync.
		surplus := 0.0
		spare := func(from int) float64 {
			if !c.gives[from] || from == to {
				return 0
			}
			return min(max(0, c.has[from]-c.share[from]), c.ready[from*c.nodes+to])
		}
		for from := range c.share {
			surplus += spare(from)
		}
		if surplus < 1 {
			continue
		}
		if give == nil {
			give = make([]float64, len(c.ready))
		}
		c.gaining[to] = true
		part := min(1, need/surplus)
		for from := range c.share {
			n := float64(int(spare(from)*part + 0.5))
			give[from*c.nodes+to] = n
			c.has[from] -= n
			c.has[to] += n
		}
	}
	return give
}

// limit cuts a result of transfers down to budget slots, and reports whether it had more. All givers keep their
// proportions. Receivers are served one after the other, because taking turns would fragment the map.
func (c *primaryCounts) limit(give []float64, budget float64) (more bool) {
	for to := range c.nodes {
		all := 0.0
		for i := to; i < len(give); i += c.nodes {
			all += give[i]
		}
		left := min(all, budget)
		more, budget = more || left < all, budget-left
		for i := to; all > 0; i += c.nodes {
			part := math.Round(give[i] * left / all)
			give[i], all, left = part, all-give[i], left-part
		}
	}
	return more
}
