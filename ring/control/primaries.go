package control

import (
	"context"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/ring"
)

// A node that returns after a failover gets replicas, but no primary slots. A handoff to an in-sync replica copies no
// data, so in a quiescent cluster the leader gives a node with far too few primaries its share of the slots it holds.
//
// Only non-empty slots count, because they carry the load. Empty slots between them move along to keep ranges
// contiguous, and placement evens out the rest later. A rebalance's result is kept until nodes join or leave. A node
// demoted by Failover gets nothing until it restarts.

// spreadThreshold is the fraction of its share below which a node gets more primaries. A smaller imbalance may be the
// deliberate result of a rebalance.
const spreadThreshold = 0.5

// primaryCounts counts non-empty slots per node.
type primaryCounts struct {
	gives, takes []bool    // whether each node may give or receive slots; standbys do neither
	has, share   []float64 // each node's actual and fair number of primary slots
	ready        []float64 // at [from*nodes+to]: primary slots of from that are in sync on to
	nodes        int
}

// minSpreadSlots is the smallest deficit worth fixing, so that slots do not move for every few new keys.
const minSpreadSlots = 16

// plannedHandoff is a handoff that may begin as long as the slot is in that term.
type plannedHandoff struct {
	slot uint16
	term uint64
	to   ring.NodeID
}

// spreadPrimaries adds the next step of handoffs that even out the primaries to d, if d changes nothing else.
func (p *pass) spreadPrimaries(d *Decision) {
	if p.fullReplicas == 0 || p.Map.Rebalance.Running() {
		return
	}
	d.spreadPlan = p.spreadPlan
	if len(d.Changes) > 0 || d.unsettled || !p.Spread || !p.quiescent() {
		return
	}
	if len(d.spreadPlan) == 0 {
		d.spreadPlan = p.planSpread()
		d.spreadDone = len(d.spreadPlan) == 0
	}
	var steps stepGroups
	for budget := p.handoffBudget(); budget > 0 && len(d.spreadPlan) > 0; d.spreadPlan = d.spreadPlan[1:] {
		h := &d.spreadPlan[0]
		slot, to := &p.Map.Slots[h.slot], p.Map.IndexOf(h.to)
		if slot.Epoch != h.term || to == ring.None || !slot.IsInSync(to) || !p.takesPrimaries(to) {
			continue
		}
		step := newStep(slot)
		step.next = to
		steps.add(step, h.slot)
		budget -= p.handoffCost(h.slot)
	}
	d.Changes = p.setSlots(&steps)
	d.spreadStarted = len(d.Changes) > 0
}

func (p *pass) takesPrimaries(i ring.Index) bool {
	return p.placeable(i) && p.Map.Nodes[i].Weight > 0 && !p.nodes[i].demoted
}

// planSpread returns the handoffs that even out the primaries, in slot order. The cluster must be quiescent.
func (p *pass) planSpread() (plan []plannedHandoff) {
	e := p.countPrimaries()
	give := e.transfers(p.MinSpreadSlots)
	if give == nil {
		return nil
	}
	from, to := ring.None, ring.None // the previous slot's move, which adjacent slots follow
	for i := range p.Map.Slots {
		slot := &p.Map.Slots[i]
		keyed := slot.Primary != ring.None && p.nodes[slot.Primary].report.NonEmpty.Has(uint16(i))
		if slot.Primary != from || to == ring.None || !slot.IsInSync(to) || give[int(from)*e.nodes+int(to)] < 1 {
			from, to = slot.Primary, ring.None
			if !keyed {
				continue
			}
			for k, r := range slot.Copies() {
				if slot.InSync>>k&1 == 1 && give[int(from)*e.nodes+int(r)] >= 1 &&
					(to == ring.None || give[int(from)*e.nodes+int(r)] > give[int(from)*e.nodes+int(to)]) {
					to = r
				}
			}
			if to == ring.None {
				continue
			}
		}
		if keyed {
			give[int(from)*e.nodes+int(to)]--
		}
		plan = append(plan, plannedHandoff{uint16(i), slot.Epoch, p.Map.ID(to)})
	}
	return plan
}

// quiescent reports whether no node is joining or leaving, no handoff is open, and all replicas are in sync.
func (p *pass) quiescent() bool {
	for i := range p.nodes {
		f := &p.nodes[i]
		drained := p.Map.Nodes[i].Draining && f.healthy && !f.leaving
		if f.warming || !p.placeable(ring.Index(i)) && !f.absent && !drained {
			return false
		}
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
			if slot.InSync>>k&1 == 0 && !p.nodes[r].absent {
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
		e.takes[i] = p.takesPrimaries(ring.Index(i))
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
			if slot.InSync>>k&1 == 1 {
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

// transfers returns how many slots to hand off, indexed like ready, to nodes that lack at least fewest. It returns nil
// if there are none.
func (c *primaryCounts) transfers(fewest int) []float64 {
	var give []float64
	for to := range c.share {
		need := c.share[to] - c.has[to]
		if !c.takes[to] || need < float64(fewest) || c.has[to] > spreadThreshold*c.share[to] {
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

// markDemoted records a manual failover on the leader, and on the node, which reports it to future leaders.
func (pl *Plane) markDemoted(ctx context.Context, id ring.NodeID) {
	if l, node := pl.lead.Load(), pl.Map().Node(pl.Map().IndexOf(id)); l != nil && node != nil {
		l.mu.Lock()
		if v := l.mu.nodes[id]; v != nil {
			v.Demoted = node.Incarnation
		}
		l.mu.Unlock()
	}
	ctx, cancel := context.WithTimeout(ctx, pl.cfg.NodeTimeout) // the node may hang while the operator waits
	defer cancel()
	if _, err := Call[struct{}](ctx, pl, id, "relieved", struct{}{}); err != nil {
		pl.log.Debug("could not notify a node of its demotion", "node", id, "err", err)
	}
}

// handleDemoted records that this process should get no primary slots, except from a rebalance.
func (pl *Plane) handleDemoted(context.Context, bus.Peer, struct{}) (struct{}, error) {
	pl.demoted.Store(true)
	return struct{}{}, nil
}
