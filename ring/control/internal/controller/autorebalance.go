package controller

import (
	"math"
	"slices"
	"time"

	"github.com/ringcache/ringcache/ring"
)

// With --auto-rebalance, the leader starts a rebalance when all nodes have been healthy for a while and the slots are
// unevenly distributed. It ignores draining, degraded and long-absent nodes, because they may stay so forever. With
// the value returned, only the shares of owed nodes count; see owed.go.

const (
	// autoRebalanceDelay is how long the imbalance must last, because nodes are often added in groups.
	autoRebalanceDelay = 10 * time.Second
	// AutoRebalanceInterval is the minimum time between two attempts with the same nodes: a retry would do no better.
	AutoRebalanceInterval = time.Minute
	// A node is imbalanced if it deviates from its share by both this fraction and this many slots.
	minImbalanceRatio = 0.1
	minImbalanceSlots = 16
	// Keys hash to slots at random, so non-empty slots must also be off by this many standard deviations.
	minImbalanceSigmas = 4
)

// AutoRebalancer decides when a rebalance is due. Only the control loop uses it.
type AutoRebalancer struct {
	since         time.Duration  // Mono time since which the cluster is steady but uneven, or 0
	began         time.Duration  // Mono time of the last attempt, or 0
	nodes         []balanceInput // the nodes at the last attempt; nil if they have changed since
	prevRebalance uint64         // ID of the rebalance that preceded the last attempt
}

// Due reports whether a rebalance should start now.
func (a *AutoRebalancer) Due(s *State) bool {
	p := s.newFacts()
	needed := p.uneven
	if s.RebalanceReturned {
		if !p.anyNode(p.hasReturned) {
			*a = AutoRebalancer{}
			return false
		}
		needed = p.owesShare
	}
	among := p.balanceInputs()
	if !slices.Equal(among, a.nodes) {
		a.nodes = nil
	}
	if s.Map.Rebalance.Running() || a.Done(s.Map) || !p.steady() || !needed() {
		a.since = 0
		return false
	}
	if a.since == 0 {
		a.since = s.Now
	}
	if s.Now-a.since < autoRebalanceDelay || a.nodes != nil && s.Now-a.began < AutoRebalanceInterval {
		return false
	}
	a.since, a.began, a.nodes, a.prevRebalance = 0, s.Now, among, lastRebalanceID(s.Map)
	return true
}

// Done reports whether the last automatic rebalance completed and the nodes are unchanged. Memory limits may have left
// the slot counts uneven. Empty slots then move to the nodes with few slots, and further rebalances would move them
// back forever.
func (a *AutoRebalancer) Done(m *ring.Map) bool {
	r := m.Rebalance
	return a.nodes != nil && lastRebalanceID(m) != a.prevRebalance && r.State == ring.RebalanceDone && r.SlotsDone == r.Slots
}

// balanceInput holds the properties of a node that determine a rebalance.
type balanceInput struct {
	member      ring.Member
	incarnation uint64
	placeable   bool
	memoryLimit int64 // 0 means no limit
}

func (p *pass) balanceInputs() []balanceInput {
	nodes := make([]balanceInput, len(p.nodes))
	for i := range nodes {
		n := &p.Map.Nodes[i]
		nodes[i] = balanceInput{member: ring.Member{ID: n.ID, Weight: n.Weight, Zone: n.Zone}, incarnation: n.Incarnation, placeable: p.placeable(ring.Index(i))}
		nodes[i].memoryLimit = p.nodes[i].report.MemoryLimit
	}
	return nodes
}

// steady reports whether no node is joining or leaving, and every slot has a healthy primary that stays. It returns
// false while a demoted process is running, because a rebalance would give that node its slots back.
func (p *pass) steady() bool {
	if p.spreading() { // a rebalance would cancel the rest
		return false
	}
	for i := range p.nodes {
		f := &p.nodes[i]
		if f.absent || f.draining {
			continue
		}
		if f.demoted || !p.placeable(ring.Index(i)) {
			return false
		}
	}
	for i := range p.Map.Slots {
		if primary := p.Map.Slots[i].Primary; primary == ring.None || !p.placeable(primary) {
			return false
		}
	}
	return true
}

// nonEmptyTolerance returns how far a node may be from its share of the non-empty slots.
func nonEmptyTolerance(share float64) float64 {
	return max(minImbalanceSlots, minImbalanceRatio*share, minImbalanceSigmas*math.Sqrt(share))
}

// uneven reports whether any node is far from its share of all slots, or of the non-empty ones: empty slots
// move by themselves, so a new node may have its share of slots, but no keys. The cluster must be steady.
func (p *pass) uneven() bool {
	weights, nonEmpty, allNonEmpty := 0, p.countPrimaries().has, 0.0
	for i := range p.nodes {
		if p.placeable(ring.Index(i)) {
			weights += p.Map.Nodes[i].Weight
			allNonEmpty += nonEmpty[i]
		}
	}
	if weights == 0 {
		return false
	}
	for i := range p.nodes {
		if !p.placeable(ring.Index(i)) {
			continue
		}
		share := float64(ring.Slots) * float64(p.Map.Nodes[i].Weight) / float64(weights)
		if d := float64(p.counts[i].Primaries) - share; max(d, -d) > max(minImbalanceSlots, minImbalanceRatio*share) {
			return true
		}
		share *= allNonEmpty / ring.Slots
		if math.Abs(nonEmpty[i]-share) > nonEmptyTolerance(share) {
			return true
		}
	}
	return false
}
