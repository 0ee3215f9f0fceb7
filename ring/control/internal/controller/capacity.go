package controller

import (
	"math"
	"slices"
	"time"

	"github.com/ringcache/ringcache/ring"
)

// A node accepts replicas beyond its memory limit, and then evicts keys or refuses writes. So repair adds a replica
// only where it fits, and leaves the other slots under-replicated. There are two exceptions:
//   - A slot that would otherwise be lost, or stay behind a cut link, moves anyway; see evacuate.go.
//   - A cache that may evict any key is always full. It evicts for repair, unless a missing node may yet bring its
//     memory back.

const (
	// fillWhileMissing is the part of its memory limit up to which a node gets replicas while another is missing. The
	// rest is for the writes of the slots that it has taken over.
	fillWhileMissing = 0.9
	// evictForRepairAfter is how long a full cache waits for a missing node.
	evictForRepairAfter = 10 * time.Minute
)

// memoryBudget is a pass's account of the memory that new replicas may take. The slices are indexed by node.
type memoryBudget struct {
	free     []int64 // bytes, for nodes that have a limit; nil until first needed
	meanSize []int64 // mean size of the non-empty slots on a node
	mostFree int64   // no placeable node has capacity for a larger slot; -1 if all are full
	mayEvict bool    // repair may exceed free
}

// missingFor reports whether node i's memory is unavailable and has not been replaced, and for how long.
func (p *pass) missingFor(i ring.Index) (_ time.Duration, missing bool) {
	n, f := &p.Map.Nodes[i], &p.nodes[i]
	switch {
	case p.placeable(i), n.Draining, p.LastView[n.ID].ReplacedBy != "":
		return 0, false
	case f.degraded:
		return p.Now - p.Nodes[n.ID].DegradedSince, true
	case f.journalFailed:
		return f.report.Journal.FailedFor, true
	}
	return p.Now - f.lastSeen, true
}

// budget returns the account, which it opens at the first call.
func (p *pass) budget() *memoryBudget {
	b := &p.memory
	if b.free != nil {
		return b
	}
	b.free, b.meanSize, b.mayEvict = make([]int64, len(p.nodes)), make([]int64, len(p.nodes)), p.evictsAnyKey()
	fill := 1.0
	for i := range p.nodes {
		r := p.nodes[i].report
		b.meanSize[i] = r.MemoryBytes / int64(max(1, r.NonEmpty.Len()))
		if away, missing := p.missingFor(ring.Index(i)); missing {
			fill, b.mayEvict = fillWhileMissing, b.mayEvict && away > evictForRepairAfter
		}
	}
	b.mostFree = -1
	for i, bytes := range p.bytesInTransit() {
		r := p.nodes[i].report
		b.free[i] = int64(fill*float64(r.MemoryLimit)) - r.MemoryBytes - bytes
		switch {
		case !p.placeable(ring.Index(i)):
		case r.MemoryLimit <= 0:
			b.mostFree = math.MaxInt64
		case b.free[i] >= r.MemoryLimit/minFreeDivisor:
			b.mostFree = max(b.mostFree, b.free[i])
		}
	}
	return b
}

// bytesInTransit returns, by node, the size of the replicas that its reported memory use may not include yet. That
// covers those which are in sync by now, but were still empty when the node reported.
func (p *pass) bytesInTransit() []int64 {
	bytes := make([]int64, len(p.nodes))
	for i := range p.Map.Slots {
		slot := &p.Map.Slots[i]
		for _, r := range slot.Copies() {
			if !slot.IsInSync(r) || !p.nodes[r].report.NonEmpty.Has(uint16(i)) {
				bytes[r] += p.slotSize(i)
			}
		}
	}
	return bytes
}

// slotSize returns the measured size of slot i, or else an estimate. The budget must be open.
func (p *pass) slotSize(i int) int64 {
	primary := p.Map.Slots[i].Primary
	switch {
	case !p.nodes[primary].report.NonEmpty.Has(uint16(i)):
		return 0
	case p.Costs != nil && p.Costs[i].Bytes > 0:
		return p.Costs[i].Bytes
	}
	return p.memory.meanSize[primary]
}

// hasCapacity reports whether a new copy of slot i fits on node r. Even an empty slot needs some free memory, or a
// full node would get the scattered empty slots, which fragments the map.
func (p *pass) hasCapacity(i int, r ring.Index) bool {
	limit := p.nodes[r].report.MemoryLimit
	if limit <= 0 {
		return true
	}
	free := p.budget().free[r]
	return free >= max(p.slotSize(i), limit/minFreeDivisor)
}

// mayFitAnywhere reports whether any placeable node had capacity for slot i when the pass began.
func (p *pass) mayFitAnywhere(i int) bool {
	b := p.budget()
	return p.slotSize(i) <= b.mostFree
}

// minFreeDivisor gives the part of its limit below which a node's free memory counts as none.
const minFreeDivisor = 1024

// addCopy adds a replica of slot i on node r, and charges it to that node's budget.
func (p *pass) addCopy(i int, r ring.Index, step *slotStep) {
	step.add.add(r)
	if p.nodes[r].report.MemoryLimit > 0 {
		b := p.budget()
		b.free[r] -= p.slotSize(i)
	}
}

// needsCosts reports whether repair has needed the sizes of slots in this pass, or may need them soon.
func (p *pass) needsCosts() bool {
	if p.memory.free != nil {
		return true
	}
	if p.allHealthy || !slices.ContainsFunc(p.nodes, func(f nodeFacts) bool { return f.report.MemoryLimit > 0 }) {
		return false
	}
	for i := range p.nodes {
		if !p.placeable(ring.Index(i)) && p.counts[i] != (ring.Count{}) {
			return true
		}
	}
	return false
}
