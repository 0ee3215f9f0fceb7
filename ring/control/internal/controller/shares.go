package controller

import (
	"math"
	"slices"

	"github.com/ringcache/ringcache/ring"
)

// The shares in this file follow the weights alone. They are cheap, and say when a plan is worth computing. Only
// ring.Target knows what zones, memory limits and the sizes of slots allow.

const (
	// A node is imbalanced if it deviates from its share by both this fraction and this many slots.
	minImbalanceRatio = 0.08
	minImbalanceSlots = 16
	// Keys hash to slots at random, so non-empty slots must also be off by this many standard deviations.
	minImbalanceSigmas = 4
)

// holdings counts the non-empty slots of each node. Empty ones move by themselves, so a node may have its share of the
// slots, but no keys.
type holdings struct {
	primaries []float64
	copies    []float64 // as primary or replica
}

// holdingsIn returns what each node holds in m, which is the current map or a plan for it.
func (p *pass) holdingsIn(m *ring.Map) holdings {
	h := holdings{make([]float64, len(p.nodes)), make([]float64, len(p.nodes))}
	for i := range m.Slots {
		if now := p.Map.Slots[i].Primary; now == ring.None || !p.nodes[now].report.NonEmpty.Has(uint16(i)) {
			continue
		}
		slot := &m.Slots[i]
		h.primaries[slot.Primary]++
		h.copies[slot.Primary]++
		for _, r := range slot.Copies() {
			h.copies[r]++
		}
	}
	return h
}

// weights returns each node's weight for primaries and for copies, or -1 for the nodes that do not match among. As in
// ring.Target, a standby replicates like the smallest node.
func (p *pass) weights(among func(ring.Index) bool) (primaries, copies []float64) {
	primaries, copies = slices.Repeat([]float64{-1}, len(p.nodes)), slices.Repeat([]float64{-1}, len(p.nodes))
	for i := range p.nodes {
		if !among(ring.Index(i)) {
			continue
		}
		weight := float64(p.Map.Nodes[i].Weight)
		if copies[i] = weight + max(weight, 1)*float64(p.Replicas); !p.nodes[i].demoted {
			primaries[i] = weight
		}
	}
	return primaries, copies
}

// sharesOf divides the sum of has by weight. A node with a negative weight keeps what it has.
func sharesOf(has, weights []float64) []float64 {
	all, total, shares := 0.0, 0.0, slices.Clone(has)
	for i, w := range weights {
		if w >= 0 {
			all, total = all+has[i], total+w
		}
	}
	for i, w := range weights {
		if w >= 0 && total > 0 {
			shares[i] = all * w / total
		}
	}
	return shares
}

// differ reports whether a node has more or less than it should, beyond the tolerance for that number.
func differ(has, should []float64, tolerance func(should float64) float64) bool {
	for i := range has {
		if math.Abs(has[i]-should[i]) > tolerance(should[i]) {
			return true
		}
	}
	return false
}

func slotTolerance(share float64) float64 { return max(minImbalanceSlots, minImbalanceRatio*share) }

// tolerance returns the tolerance for shares of the non-empty slots. Chance matters less if few are empty.
func (h holdings) tolerance() func(share float64) float64 {
	empty := 1.0
	for _, n := range h.primaries {
		empty -= n / ring.Slots
	}
	return func(share float64) float64 {
		return max(slotTolerance(share), minImbalanceSigmas*math.Sqrt(share*max(0, empty)))
	}
}

// unevenPrimaries reports whether one of these nodes is far from its share of all primary slots, or of the non-empty
// ones.
func (p *pass) unevenPrimaries(among func(ring.Index) bool) bool {
	weights, _ := p.weights(among)
	all, nonEmpty := make([]float64, len(p.nodes)), p.holdingsIn(p.Map)
	for i := range all {
		all[i] = float64(p.counts[i].Primaries)
	}
	return differ(all, sharesOf(all, weights), slotTolerance) ||
		differ(nonEmpty.primaries, sharesOf(nonEmpty.primaries, weights), nonEmpty.tolerance())
}

// unevenCopies reports whether one of these nodes is far from its share of the copies of non-empty slots.
func (p *pass) unevenCopies(among func(ring.Index) bool) bool {
	_, weights := p.weights(among)
	has := p.holdingsIn(p.Map)
	return differ(has.copies, sharesOf(has.copies, weights), has.tolerance())
}

// lackKeys reports for each node whether it holds less than half its share of the non-empty slots. None does in an
// empty cluster.
func (p *pass) lackKeys() []bool {
	_, weights := p.weights(p.placeable)
	has, lacks := p.holdingsIn(p.Map).copies, make([]bool, len(p.nodes))
	for i, share := range sharesOf(has, weights) {
		lacks[i] = has[i] < share/2
	}
	return lacks
}

// underloaded reports for each node whether it has so few primary slots that a rebalance is due. A rebalance may give
// a node with a lower memory limit fewer slots, so its share shrinks in proportion.
func (p *pass) underloaded() []bool {
	nodes, weights, largest := p.balanceInputs(), 0, int64(0)
	for _, n := range nodes {
		if n.placeable {
			weights, largest = weights+n.member.Weight, max(largest, n.memoryLimit)
		}
	}
	under := make([]bool, len(nodes))
	for i, n := range nodes {
		share := float64(ring.Slots*n.member.Weight) / float64(max(1, weights))
		if n.placeable && n.memoryLimit > 0 {
			share *= float64(n.memoryLimit) / float64(largest)
		}
		under[i] = n.placeable && float64(p.counts[i].Primaries+1) < spreadThreshold*share
	}
	return under
}
