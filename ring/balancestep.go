package ring

import (
	"cmp"
	"iter"
	"math"
	"slices"
)

// step moves a run of slots to another node, or swaps two runs.
type step struct {
	from, to    Index
	gives, back run // back is empty unless the step is a swap
	score       float64
}

// run is the half-open slot range [start, end).
type run struct{ start, end int }

func (r run) slots() int { return r.end - r.start }

func singleSlot(slot uint16) run { return run{int(slot), int(slot) + 1} }

// slotsIn iterates over the non-empty slots of r.
func (b *balancer) slotsIn(r run) iter.Seq[int] {
	return func(yield func(int) bool) {
		for slot := r.start; slot >= 0 && slot < r.end && yield(slot); slot = b.after[slot] {
			continue
		}
	}
}

// bestStep finds the best step for node i, trying its most imbalanced dimension first.
func (b *balancer) bestStep(i Index) (step, bool) {
	order := []int{inSlots, inBytes, inOps}
	slices.SortStableFunc(order, func(x, y int) int {
		return cmp.Compare(b.penalty[y][i], b.penalty[x][i])
	})
	for _, number := range []int{stepPartners, lastPartners} {
		for _, d := range order {
			if b.penalty[d][i] == 0 {
				break
			}
			if s, found := b.bestStepInDimension(i, d, number, b.tryMoves); found {
				return s, true
			}
		}
		if len(b.nodes) <= stepPartners+1 {
			break
		}
	}
	for _, d := range order {
		if b.penalty[d][i] == 0 {
			break
		}
		if s, found := b.bestStepInDimension(i, d, lastPartners, b.tryBorderShifts); found {
			return s, true
		}
	}
	return step{}, false
}

// bestStepInDimension finds the best step that brings node i closer to its share in dimension d. It calls look for up
// to number partner nodes, starting with those that deviate most in the opposite direction.
func (b *balancer) bestStepInDimension(i Index, d, number int, look func(from, to Index, d int, best *step)) (step, bool) {
	gives := b.over(i, d, b.has[i][d]) > 0
	others := make([]Index, 0, len(b.nodes))
	for _, k := range b.nodes {
		if k != i {
			others = append(others, k)
		}
	}
	slices.SortStableFunc(others, func(x, y Index) int {
		c := cmp.Compare(b.over(x, d, b.has[x][d]), b.over(y, d, b.has[y][d]))
		if gives {
			return c
		}
		return -c
	})
	best := step{}
	for _, k := range others[:min(number, len(others))] {
		if gives {
			look(i, k, d, &best)
		} else {
			look(k, i, d, &best)
		}
	}
	return best, best.score > 0
}

// tryMoves samples moves and swaps that transfer load in dimension d, and keeps the best one.
func (b *balancer) tryMoves(from, to Index, d int, best *step) {
	even := b.excess(from, to, d)
	if even <= 0 {
		return
	}
	mine, theirs := b.sorted[d][from], b.sorted[d][to]
	sizeOf := func(slot uint16) int64 { return b.loads[slot][d] }
	try := func(s uint16) {
		b.try(step{from: from, to: to, gives: singleSlot(s)}, best)
		if r := b.runOf(int(s), d, even, Slots); b.slots(r) > 1 {
			b.try(step{from: from, to: to, gives: r}, best)
			if d != inSlots {
				for _, t := range nearest(theirs, 0, sizeOf) {
					b.try(step{from: from, to: to, gives: r, back: b.runOf(int(t), d, even, b.slots(r))}, best)
				}
			}
		}
		if size := b.loads[s][d]; size >= even || d != inSlots {
			for _, t := range nearest(theirs, size-even, sizeOf) {
				b.try(step{from: from, to: to, gives: singleSlot(s), back: singleSlot(t)}, best)
			}
		}
	}
	for _, s := range nearest(mine, even, sizeOf) {
		try(s)
	}
	stride := max(1, len(mine)/stepSamples)
	for at := len(mine) - 1; at >= 0; at -= stride { // always include the largest slot
		try(mine[at])
	}
}

// excess returns how much load in dimension d must move to balance the two nodes.
func (b *balancer) excess(from, to Index, d int) int64 {
	wf, wt := b.weight[from], b.weight[to]
	return int64((float64(b.has[from][d])*wt - float64(b.has[to][d])*wf) / (wf + wt))
}

// tryBorderShifts tries moving the boundary between adjacent ranges of the two nodes, which adds no range to the map.
func (b *balancer) tryBorderShifts(from, to Index, d int, best *step) {
	even := b.excess(from, to, d)
	if even <= 0 {
		return
	}
	for _, slot := range b.sorted[d][from] {
		if last := b.before[slot]; last >= 0 && b.primary[last] == to {
			if r := b.runOf(int(slot), d, even, Slots); b.slots(r) > 0 {
				b.try(step{from: from, to: to, gives: r}, best)
			}
		}
		if next := b.after[slot]; next >= 0 && b.primary[next] == to {
			if r := b.runUpTo(int(slot), d, even); b.slots(r) > 0 {
				b.try(step{from: from, to: to, gives: r}, best)
			}
		}
	}
}

// nearest returns the slots closest to size from a list sorted by size. It samples evenly among slots of equal size,
// because they differ in other dimensions.
func nearest(list []uint16, size int64, sizeOf func(slot uint16) int64) []uint16 {
	lower := func(size int64) int {
		at, _ := slices.BinarySearchFunc(list, size, func(s uint16, size int64) int { return cmp.Compare(sizeOf(s), size) })
		return at
	}
	at := lower(size)
	start := max(0, min(at-stepWindow/2, len(list)-stepWindow))
	end := min(len(list), start+stepWindow)
	if end-start < stepWindow || sizeOf(list[start]) != sizeOf(list[end-1]) {
		return list[start:end]
	}
	same := sizeOf(list[start])
	start, end = lower(same), lower(same+1)
	some := make([]uint16, 0, stepWindow)
	for k := range stepWindow {
		some = append(some, list[start+(end-start)*k/stepWindow])
	}
	return some
}

// try replaces the best step by s if s is better.
func (b *balancer) try(s step, best *step) {
	from, to := b.has[s.from], b.has[s.to]
	moved, touched := b.runLoad(s.gives), float64(b.slots(s.gives)+b.slots(s.back))
	moved.add(b.runLoad(s.back), -1)
	if b.slots(s.back) == 0 {
		moved[inSlots] -= min(moved[inSlots], int64(b.free[s.to])) // empty slots move the other way to compensate
	}
	from.add(moved, -1)
	to.add(moved, 1)
	gain := 0.0
	for d := range dimensions {
		if moved[d] == 0 {
			continue
		}
		was := b.penalty[d][s.from] + b.penalty[d][s.to]
		is, far := 0.0, false
		for _, n := range [2]struct {
			i   Index
			has int64
		}{{s.from, from[d]}, {s.to, to[d]}} {
			over := b.over(n.i, d, n.has)
			is += dimensionWeight[d] * b.weight[n.i] * deviationPenalty(over, b.slack[d][n.i])
			far = far || math.Abs(over) > b.maxDeviation[d][n.i]
		}
		if far && is >= was {
			return
		}
		gain += was - is
	}
	borderDelta := b.borderDelta(s.gives, s.from, s.to) + b.borderDelta(s.back, s.to, s.from)
	touched += b.surcharge(borderDelta)
	if gain < minGainPerSlot*touched || gain < oversizedGainFactor*minGainPerSlot*touched && b.hasOversizedSlot(s.from, &moved) {
		return
	}
	price := borderPrice * float64(borderDelta)
	for slot := range b.slotsIn(s.gives) {
		price += b.price(slot, s.from, s.to)
	}
	for slot := range b.slotsIn(s.back) {
		price += b.price(slot, s.to, s.from)
	}
	if s.score = gain / max(price, minPrice); s.score > best.score {
		*best = s
	}
}

// runOf returns the longest movable run that starts at slot and has one primary, up to most slots, and a load of up to
// amount in dimension d.
func (b *balancer) runOf(slot, d int, amount int64, most int) run {
	r, sum, n := run{slot, slot}, int64(0), 0
	for next := slot; next >= 0 && n < most && b.primary[next] == b.primary[slot] && !b.pinned(next) && sum+b.loads[next][d] <= amount; next = b.after[next] {
		sum += b.loads[next][d]
		r.end, n = next+1, n+1
	}
	return r
}

// runUpTo is like runOf, but the run ends at slot and may have any length.
func (b *balancer) runUpTo(slot, d int, amount int64) run {
	r, sum := run{slot + 1, slot + 1}, int64(0)
	for last := slot; last >= 0 && b.primary[last] == b.primary[slot] && !b.pinned(last) && sum+b.loads[last][d] <= amount; last = b.before[last] {
		sum += b.loads[last][d]
		r.start = last
	}
	return r
}

func (b *balancer) runLoad(r run) load {
	all := b.prefix[r.end].total
	all.add(b.prefix[r.start].total, -1)
	return all
}

// borderDelta returns the change in the number of slot ranges if r moves between the nodes.
func (b *balancer) borderDelta(r run, from, to Index) (n int) {
	if b.slots(r) == 0 {
		return 0
	}
	for _, neighbour := range [2]int{b.before[r.start], b.after[r.end-1]} {
		switch {
		case neighbour < 0:
		case b.primary[neighbour] == from:
			n++
		case b.primary[neighbour] == to:
			n--
		}
	}
	return n
}

// hasOversizedSlot reports whether node i sheds load in a dimension in which a single slot exceeds its share, so that
// it can never be balanced.
func (b *balancer) hasOversizedSlot(i Index, gives *load) bool {
	for d := range dimensions {
		list := b.sorted[d][i]
		if gives[d] > 0 && len(list) > 0 && b.over(i, d, b.loads[list[len(list)-1]][d]) > targetTolerance[d] {
			return true
		}
	}
	return false
}

// A step's price is the net number of slots that it moves off their current primary, but at least minPrice.
const (
	minPrice    = 0.25
	inSyncPrice = 0.5 // price of a slot that the receiver has in sync, which needs no copying
)

func (b *balancer) price(slot int, from, to Index) float64 {
	current := b.initialPrimary(slot)
	switch {
	case current == None || from != current && to != current:
		return 0
	case to == current:
		return -1
	case b.inSync(slot, to):
		return inSyncPrice
	}
	return 1
}

func (b *balancer) apply(s step) {
	b.moveRun(s.gives, s.from, s.to)
	b.moveRun(s.back, s.to, s.from)
	if b.slots(s.back) == 0 {
		n := min(b.slots(s.gives), b.free[s.to])
		b.free[s.to] -= n
		b.free[s.from] += n
		b.has[s.to][inSlots] -= int64(n)
		b.has[s.from][inSlots] += int64(n)
	}
	b.updatePenalty(s.from)
	b.updatePenalty(s.to)
}

func (b *balancer) moveRun(r run, from, to Index) {
	b.current += b.borderDelta(r, from, to)
	for slot := range b.slotsIn(r) {
		b.move(slot, from, to)
	}
}

func (b *balancer) move(slot int, from, to Index) {
	b.give(slot, from, to)
	b.primary[slot] = to
	for d := range b.sorted {
		at := func(i Index) int {
			k, _ := slices.BinarySearchFunc(b.sorted[d][i], uint16(slot), func(x, y uint16) int { return b.compare(d, x, y) })
			return k
		}
		k := at(from)
		b.sorted[d][from] = slices.Delete(b.sorted[d][from], k, k+1)
		b.sorted[d][to] = slices.Insert(b.sorted[d][to], at(to), uint16(slot))
	}
}
