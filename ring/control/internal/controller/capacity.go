package controller

import (
	"cmp"
	"math"
	"slices"
	"time"

	"github.com/ringcache/ringcache/ring"
)

// A node accepts replicas beyond its memory limit, and then evicts keys or refuses writes. So repair adds a replica
// only where it fits, and leaves the other slots under-replicated. There are two exceptions:
//   - A slot that would otherwise be lost, or stay behind a cut link, moves as long as the node survives it; see
//     evacuate.go.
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
	free      []int64 // bytes, for nodes that have a limit; nil until first needed
	meanSize  []int64 // mean size of the non-empty slots on a node
	meanCopy  int64   // stands in for the size of a slot about which no node has reported
	inTransit []int64 // see bytesInTransit
	reserve   []int64 // bytes that a node survives beyond free
	fill      float64 // the part of their limits that free allows
	mostFree  int64   // no placeable node has capacity for a larger slot; -1 if all are full
	mayEvict  bool    // repair may exceed free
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

// mayEvict reports whether keys may be evicted for new copies.
func (p *pass) mayEvict() bool {
	return p.evictsAnyKey() && !p.anyNode(func(i ring.Index) bool {
		away, missing := p.missingFor(i)
		return missing && away <= evictForRepairAfter
	})
}

// budget returns the account, which it opens at the first call.
func (p *pass) budget() *memoryBudget {
	b := &p.memory
	if b.free != nil {
		return b
	}
	b.free, b.meanSize, b.mayEvict = make([]int64, len(p.nodes)), make([]int64, len(p.nodes)), p.mayEvict()
	if b.fill = 1; p.anyNode(func(i ring.Index) bool { return p.nodes[i].report == noReport }) {
		b.meanCopy = int64(p.meanCopySize())
	}
	for i := range p.nodes {
		r := p.nodes[i].report
		b.meanSize[i] = r.MemoryBytes / int64(max(1, r.NonEmpty.Len()))
		if _, missing := p.missingFor(ring.Index(i)); missing {
			b.fill = fillWhileMissing
		}
	}
	b.mostFree, b.reserve = -1, make([]int64, len(p.nodes))
	b.inTransit = p.bytesInTransit()
	for i, bytes := range b.inTransit {
		r := p.nodes[i].report
		b.free[i] = int64(b.fill*float64(r.MemoryLimit)) - r.MemoryBytes - bytes
		b.reserve[i] = cmp.Or(r.MemoryCeiling, math.MaxInt64/2) - int64(b.fill*float64(r.MemoryLimit))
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
		if slot.Primary != ring.None && p.nodes[slot.Primary].lostData() {
			bytes[slot.Primary] += p.slotSize(i) // it becomes a replica
		}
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
	slot := &p.Map.Slots[i]
	holder := slot.Primary
	if f := &p.nodes[holder]; f.lostData() || f.report == noReport {
		if k := slices.IndexFunc(slot.Copies(), slot.IsInSync); k >= 0 {
			holder = slot.Copies()[k]
		}
	}
	switch {
	case p.nodes[holder].report == noReport:
		return p.memory.meanCopy
	case !p.nodes[holder].report.NonEmpty.Has(uint16(i)):
		return 0
	case p.Costs != nil && p.Costs[i].Bytes > 0:
		return p.Costs[i].Bytes
	}
	return p.memory.meanSize[holder]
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

// survives reports whether node r can hold a new copy of slot i, even beyond its memory limit.
func (p *pass) survives(i int, r ring.Index) bool {
	if p.hasCapacity(i, r) || p.evictsAnyKey() {
		return true
	}
	b := p.budget()
	return b.free[r]+b.reserve[r] >= max(p.slotSize(i), p.nodes[r].report.MemoryLimit/minFreeDivisor)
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

// returnSlackDivisor gives the part of its limit by which a node may exceed it to get back what it has lost. The sizes
// are estimates, and a node that was full must not come back with fewer replicas.
const returnSlackDivisor = 8

// shedOverflow unlists the replicas of slot i on nodes that have restarted empty, as far as they no longer fit there.
func (p *pass) shedOverflow(i int, slot *ring.Slot, step *slotStep) {
	overflows := func(r ring.Index) bool {
		f := &p.nodes[r]
		if !f.lostData() || f.report.MemoryLimit <= 0 || p.evictsAnyKey() {
			return false
		}
		b, limit := p.budget(), f.report.MemoryLimit
		beyond := min(b.reserve[r], limit+limit/returnSlackDivisor-int64(b.fill*float64(limit)))
		if b.free[r]+beyond >= 0 {
			return false
		}
		b.free[r] += p.slotSize(i)
		return true
	}
	if step.force {
		return
	}
	for _, r := range slot.Copies() {
		if r != step.primary && !step.drop.has(r) && overflows(r) {
			step.dropReplica(r)
		}
	}
	if step.add.has(slot.Primary) && overflows(slot.Primary) {
		step.add = step.add.without(slot.Primary)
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
