package ring

import (
	"math"
	"slices"
)

// A node with less memory than its weight requires gets a smaller share of slots, bytes and operations, and the others
// divide the rest by weight. If the data barely fits in the cluster, all nodes are filled to the same fraction.

const (
	// maxFill is the planned fraction of a node's memory limit, which leaves headroom for imbalance.
	maxFill = 0.95
	// weightUnit scales integer weights so that they can be reduced by a fraction.
	weightUnit = 1 << 10
	// limitRounds bounds the iteration: lowering one node's weight may overload another.
	limitRounds = 64
	// overfill is the fraction of its limit up to which a plan may fill a node; see Overfull.
	overfill = 1.05
)

// applyMemoryLimits reduces weights until each node's share fits in its memory.
func (t *target) applyMemoryLimits() {
	f, capacity := t.weights, 0.0
	limits := make([]float64, len(f.replica))
	if t.goal.Limits == nil || !t.usesCosts() {
		return
	}
	primaries := 0.0
	for slot := range t.goal.Costs {
		primaries += float64(t.goal.Costs[slot].Bounded().Bytes)
	}
	copies := primaries * float64(min(t.goal.Replicas, len(t.node)-1))
	for i := range limits {
		limits[i] = math.Inf(1)
		if l := t.goal.Limits[i]; l > 0 {
			limits[i] = float64(l)
		}
		if f.replica[i] > 0 {
			capacity += limits[i]
		}
	}
	full := max(maxFill, min(1, (primaries+copies)/capacity))
	part := make([]float64, len(limits)) // fraction of each node's weight that fits
	for i := range part {
		part[i] = 1
	}
	for range limitRounds {
		weight, copyWeight := 0.0, 0.0
		for i := range part {
			weight += float64(f.primary[i]) * part[i]
			copyWeight += f.replica[i] * part[i]
		}
		fits := true
		for i := range part {
			gets := (primaries*float64(f.primary[i])/weight + copies*f.replica[i]/copyWeight) * part[i]
			if most := full * limits[i]; gets > most*(1+1e-3) {
				part[i] *= most / gets
				fits = false
			}
		}
		if fits {
			break
		}
	}
	if slices.Min(part) == 1 {
		return // everything fits
	}
	largest := slices.Max(part) // normalize, in case every node was reduced
	for i := range part {
		if f.primary[i] > 0 {
			f.primary[i] = max(1, int(math.Round(float64(f.primary[i])*part[i]/largest*weightUnit)))
		}
		f.replica[i] *= part[i] / largest
	}
}

// solveWithinLimits is like solve, but ignores machines if they take a node beyond its memory limit. The nodes of a
// small machine may have to hold a copy of every slot, which no weight can change.
func (t *target) solveWithinLimits() *Map {
	plain := *t
	apart := t.solve()
	if t.goal.Limits == nil || !t.usesCosts() || !t.domains.machinesDecide() {
		return apart
	}
	peak := t.peakFill(apart, holdings(t.cur, t.goal.Costs))
	if peak <= maxFill {
		return apart
	}
	plain.setMachines(nil)
	even := plain.solve()
	// A cache that evicts is about as full in either plan.
	if peak <= min(overfill, t.peakFill(even, make([]Holding, len(t.cur.Nodes)))+hardTolerance[inBytes]) {
		return apart
	}
	return even
}

// peakFill returns the largest fraction of its memory limit that a node uses in m, among those with more than before.
func (t *target) peakFill(m *Map, before []Holding) (peak float64) {
	for i, after := range holdings(m, t.goal.Costs) {
		if limit := t.goal.Limits[i]; limit > 0 && after.Memory > before[i].Memory {
			peak = max(peak, float64(after.Memory)/float64(limit))
		}
	}
	return peak
}

// Overfull returns the first node that the plan grows beyond its memory limit, or None. It allows 5% extra, which is
// within the balancing tolerance and is handled by eviction.
func (p *MovePlan) Overfull(limits []int64) Index {
	for i := range p.Nodes {
		before, after := p.Nodes[i].Before.Memory, p.Nodes[i].After.Memory
		if l := limits[i]; l > 0 && after > before && float64(after) > overfill*float64(l) {
			return Index(i)
		}
	}
	return None
}
