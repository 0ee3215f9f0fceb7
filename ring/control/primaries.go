package control

import (
	"context"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/ring"
)

// Primaries spread by themselves. A node that comes back gets copies, but others have taken over the slots of which it was
// primary. To hand a slot over to a node that has it in sync copies nothing. So when all is quiet, a node that is primary
// of far too little gets its part of the slots that it has.
//
// Only slots with keys count, because they make the load. The empty slots between them go along, so that neighbours stay
// together. Afterwards the ring spreads the empty slots. What a rebalance has done stays until nodes come or go. A node
// that handed over its slots by Failover gets nothing back until it starts anew.

// farTooLittle: a node gets more slots only if it is primary of less than this part of its share. Below it, the node has
// missed something. Above it, a rebalance may have had its reasons.
const farTooLittle = 0.5

// primaries counts the slots with keys.
type primaries struct {
	gives, takes []bool    // by node: it may hand some over; it may get some. Standbys are left alone
	has, share   []float64 // by node: slots that it is primary of, and should be
	ready        []float64 // [from*nodes+to]: slots of from that to has in sync
	nodes        int
}

// fewestGiven is how many slots a node must lack at least: a few keys are no load, and slots should not move for each that comes.
const fewestGiven = 16

// spread begins the handoffs that even out who is primary, or reports that there is nothing to do.
func (p *pass) spread() (changes []ring.Change, done bool) {
	if !p.Spread || p.full == 0 || p.Map.Rebalance.Running() {
		return nil, false
	}
	if !p.quiet() {
		return nil, false
	}
	e := p.countPrimaries()
	give := e.gifts(p.FewestGiven)
	if give == nil {
		return nil, true
	}
	var steps stepGroups
	from, to := ring.None, ring.None // of the slots before: neighbours go together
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
		step := newStep(slot)
		step.next = to
		steps.add(step, uint16(i))
	}
	return p.setSlots(&steps), len(steps.steps) == 0
}

// quiet reports whether no node is about to come or go, no slot is on its way, and all copies are complete.
func (p *pass) quiet() bool {
	for i := range p.nodes {
		f := &p.nodes[i]
		drained := p.Map.Nodes[i].Draining && f.fit && !f.leaving
		if f.warming || !p.placeable(ring.Index(i)) && !f.absent && !drained {
			return false
		}
	}
	copies := min(p.Replicas, p.able-1)
	for i := range p.Map.Slots {
		slot := &p.Map.Slots[i]
		if slot.Primary == ring.None || slot.Next != ring.None || int(slot.ReplicaCount) < copies {
			return false
		}
		if owner := &p.nodes[slot.Primary]; !owner.fit || owner.report.Epoch < slot.Epoch {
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

// countPrimaries counts. All is quiet.
func (p *pass) countPrimaries() *primaries {
	n := len(p.nodes)
	e := &primaries{gives: make([]bool, n), takes: make([]bool, n), has: make([]float64, n), share: make([]float64, n), ready: make([]float64, n*n), nodes: n}
	weight, all, held := 0.0, 0.0, make([]float64, n)
	for i := range p.nodes {
		if e.gives[i] = p.placeable(ring.Index(i)) && p.Map.Nodes[i].Weight > 0; e.gives[i] {
			weight += float64(p.Map.Nodes[i].Weight)
		}
		e.takes[i] = e.gives[i] && !p.nodes[i].relieved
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
			// A node that has few slots at all may have little memory.
			e.share[i] = min(all*float64(p.Map.Nodes[i].Weight)/weight, held[i]/float64(1+min(p.Replicas, p.able-1)))
		}
	}
	return e
}

// gifts is how many slots each node should hand over to each other one, where one lacks that many at least; nil = none.
func (e *primaries) gifts(fewest int) []float64 {
	var give []float64
	for to := range e.share {
		need := e.share[to] - e.has[to]
		if !e.takes[to] || need < float64(fewest) || e.has[to] > farTooLittle*e.share[to] {
			continue
		}
		// Each gives by what it has too much, as far as the other has these slots.
		surplus := 0.0
		spare := func(from int) float64 {
			if !e.gives[from] || from == to {
				return 0
			}
			return min(max(0, e.has[from]-e.share[from]), e.ready[from*e.nodes+to])
		}
		for from := range e.share {
			surplus += spare(from)
		}
		if surplus < 1 {
			continue
		}
		if give == nil {
			give = make([]float64, len(e.ready))
		}
		part := min(1, need/surplus)
		for from := range e.share {
			n := float64(int(spare(from)*part + 0.5))
			give[from*e.nodes+to] = n
			e.has[from] -= n
			e.has[to] += n
		}
	}
	return give
}

// relieve notes on the leader that a node has handed over what it was primary of, and tells the node, so that the next leader hears of it.
func (n *Plane) relieve(ctx context.Context, id ring.NodeID) {
	if l, node := n.lead.Load(), n.Map().Node(n.Map().IndexOf(id)); l != nil && node != nil {
		l.mu.Lock()
		if v := l.mu.nodes[id]; v != nil {
			v.Relieved = node.Incarnation
		}
		l.mu.Unlock()
	}
	ctx, cancel := context.WithTimeout(ctx, n.cfg.NodeTimeout) // it may hang, and who asked waits
	defer cancel()
	if _, err := Call[struct{}](ctx, n, id, "relieved", struct{}{}); err != nil {
		n.log.Debug("a node does not note that it is relieved", "node", id, "err", err)
	}
}

// handleRelieved notes that this node is to be primary of nothing for as long as its process lives, unless a rebalance says otherwise.
func (n *Plane) handleRelieved(context.Context, bus.Peer, struct{}) (struct{}, error) {
	n.relieved.Store(true)
	return struct{}{}, nil
}
