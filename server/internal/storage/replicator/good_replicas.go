package replicator

import (
	"slices"

	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/ring/control"
)

// GoodReplicas counts the in-sync replicas that respond. The map alone does not tell, because a replica stays in sync
// until it misses a write. It is safe for concurrent use.
type GoodReplicas struct {
	m       *ring.Map
	view    *control.View
	self    ring.Index
	streams []Replica // by node index
	down    []bool    // by node index
}

// GoodReplicas returns the counts for m and the leader's current view.
func (rep *Replicator) GoodReplicas(m *ring.Map) *GoodReplicas {
	return rep.goodReplicas(m, rep.Replicas(m))
}

// GoodReplicas is like [Replicator.GoodReplicas] for the loop's map, and cheap while the view stays the same.
func (l *Loop) GoodReplicas() *GoodReplicas {
	if l.good == nil || l.good.view != l.rep.host.Cluster.View() {
		l.good = l.rep.goodReplicas(l.m, l.Replicas)
	}
	return l.good
}

func (rep *Replicator) goodReplicas(m *ring.Map, streams []Replica) *GoodReplicas {
	g := &GoodReplicas{m: m, view: rep.host.Cluster.View(), self: m.IndexOf(rep.opt.Self), streams: streams, down: make([]bool, len(m.Nodes))}
	for i := range m.Nodes {
		g.down[i] = g.view.Nodes[m.Nodes[i].ID].State == control.StateDown
	}
	return g
}

// Of returns the count for one slot.
func (g *GoodReplicas) Of(slot uint16) (n int) {
	e := &g.m.Slots[slot]
	for k, r := range e.Copies() {
		if e.InSync>>k&1 == 1 && g.responds(e.Primary, r) {
			n++
		}
	}
	return n
}

// Least returns the lowest count of any slot in the cluster.
func (g *GoodReplicas) Least() int {
	least := g.m.MinInSync()
	if g.allRespond() {
		return least
	}
	for slot := uint16(0); slot < ring.Slots && least > 0; slot++ {
		least = min(least, g.Of(slot))
	}
	return least
}

func (g *GoodReplicas) allRespond() bool {
	return len(g.view.Stalled) == 0 && !slices.Contains(g.down, true) && !slices.ContainsFunc(g.streams, unresponsive)
}

func (g *GoodReplicas) responds(primary, replica ring.Index) bool {
	if primary == g.self {
		return !g.down[replica] && !unresponsive(g.streams[replica])
	}
	return !g.down[replica] && !slices.Contains(g.view.Stalled[g.m.ID(primary)], g.m.ID(replica))
}

func unresponsive(r Replica) bool { return r != nil && r.Unresponsive() }
