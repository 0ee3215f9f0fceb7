package ring

import (
	"cmp"
	"math"
	"slices"
)

// Quotas balance slot counts only. When slot costs are known, a greedy local search refines the result: while some node
// is outside its tolerance, it applies the move or swap with the highest gain per moved slot.
//
// The objective sums, over nodes and dimensions, the squared relative deviation beyond the tolerance, weighted by the
// node's share. Squaring rewards every transfer from a heavy node to a light one, even if the tolerance is out of
// reach. So a node with one very hot slot keeps little else, and the others are balanced among themselves. Balancing
// operations may skew slots and bytes only up to hardTolerance, because running out of memory is worse.
//
// Each step lowers the objective, which depends only on the assignment and on integer loads. So the search terminates
// and is idempotent. Adjusting shares during the search would break that. An exact solution is NP-hard and hardly
// better, and a smaller quota for hot nodes would not say which slots to move.

// balancer is the state of the local search over primaries.
type balancer struct {
	primary        []Index               // each slot's primary; modified in place
	initialPrimary func(slot int) Index  // the slot's primary before the search
	inSync         func(int, Index) bool // the node already has the slot's data
	loads          []load                // each slot's size and request rate
	empty          *SlotSet              // empty slots, which the search ignores
	pinned         func(slot int) bool   // the slot must not move

	nodes        []Index               // nodes that may be primaries
	weight       []float64             // per node: fraction of the total weight
	shares       [dimensions][]float64 // per node: fair load
	slack        [dimensions][]float64 // per node: relative deviation that is tolerated
	maxDeviation [dimensions][]float64 // per node: relative deviation that no step may newly exceed
	penalty      [dimensions][]float64 // per node: contribution to the objective
	total        load
	has          []load // per node: current load
	free         []int  // per node: empty slots assigned, which move for free
	stuck        []bool // per node: no improving step was found in this sweep

	// Each slot's nearest non-empty neighbours, or -1. The empty slots in between move with them.
	before, after []int
	prefix        []prefixSum // per slot: totals of the non-empty slots before it

	order  [dimensions][]uint16   // non-empty slots, sorted by load
	sorted [dimensions][][]uint16 // per node: its movable slots, sorted by load
	borders
}

type prefixSum struct {
	slots int
	total load
}

func newBalancer(costs *[Slots]Cost, fixed *SlotSet, f *nodeWeights, primary []Index) *balancer {
	n := len(f.primary)
	b := &balancer{
		primary: primary, loads: make([]load, Slots), empty: fixed,
		weight: make([]float64, n), has: make([]load, n), stuck: make([]bool, n),
	}
	for slot := range b.loads {
		b.loads[slot] = loadOf(costs[slot])
		if fixed.Has(uint16(slot)) {
			b.loads[slot] = load{inSlots: 1}
		}
		b.total.add(b.loads[slot], 1)
	}
	b.before, b.after = adjacentSlots(fixed)
	b.prefix = make([]prefixSum, Slots+1)
	for slot := range b.loads {
		next := b.prefix[slot]
		if !fixed.Has(uint16(slot)) {
			next.slots++
			next.total.add(b.loads[slot], 1)
		}
		b.prefix[slot+1] = next
	}
	all := 0
	for i, w := range f.primary {
		all += w
		if w > 0 {
			b.nodes = append(b.nodes, Index(i))
		}
	}
	for i, w := range f.primary {
		b.weight[i] = float64(w) / float64(all)
	}
	for d := range b.shares {
		b.computeShares(d)
		b.order[d] = make([]uint16, 0, Slots)
		for slot := range uint16(Slots) {
			if !fixed.Has(slot) {
				b.order[d] = append(b.order[d], slot)
			}
		}
		slices.SortFunc(b.order[d], func(x, y uint16) int { return b.compare(d, x, y) })
	}
	return b
}

// slots returns the number of non-empty slots in r.
func (b *balancer) slots(r run) int { return b.prefix[r.end].slots - b.prefix[r.start].slots }

// adjacentSlots returns each slot's nearest neighbours outside set, or -1 where there is none.
func adjacentSlots(set *SlotSet) (before, after []int) {
	before, after = make([]int, Slots), make([]int, Slots)
	last, next := -1, -1
	for slot := range Slots {
		if before[slot] = last; !set.Has(uint16(slot)) {
			last = slot
		}
		at := Slots - 1 - slot
		if after[at] = next; !set.Has(uint16(at)) {
			next = at
		}
	}
	return before, after
}

// computeShares sets the fair shares and tolerances for dimension d. Slots larger than a share are left out.
func (b *balancer) computeShares(d int) {
	sizes := make([]int64, 0, Slots)
	for slot := range b.loads {
		sizes = append(sizes, b.loads[slot][d])
	}
	slices.SortFunc(sizes, func(x, y int64) int { return cmp.Compare(y, x) })
	weights := make([]float64, 0, len(b.nodes)) // heaviest first, to pair them with the largest slots
	for _, i := range b.nodes {
		weights = append(weights, b.weight[i])
	}
	slices.SortFunc(weights, func(x, y float64) int { return cmp.Compare(y, x) })
	left, weight := b.total[d], 1.0
	level := float64(left) // load per unit of weight
	for k, w := range weights[:len(weights)-1] {
		if float64(sizes[k]) <= level*w {
			break
		}
		left -= sizes[k]
		weight -= w
		if left > 0 {
			level = float64(left) / weight
		}
	}
	for _, list := range []*[]float64{&b.shares[d], &b.slack[d], &b.maxDeviation[d], &b.penalty[d]} {
		*list = make([]float64, len(b.weight))
	}
	for i, w := range b.weight {
		b.shares[d][i] = level * w
		b.slack[d][i] = b.toleranceFor(Index(i), d, targetTolerance[d])
		b.maxDeviation[d][i] = b.toleranceFor(Index(i), d, hardTolerance[d])
	}
}

func (b *balancer) share(i Index, d int) float64 { return b.shares[d][i] }

// over returns the relative deviation of the load has from node i's share.
func (b *balancer) over(i Index, d int, has int64) float64 {
	if b.total[d] == 0 {
		return 0
	}
	return float64(has)/b.shares[d][i] - 1
}

// toleranceFor widens the tolerance for slot counts to at least one slot.
func (b *balancer) toleranceFor(i Index, d int, tolerance float64) float64 {
	if d == inSlots {
		return max(tolerance, 1/b.share(i, d))
	}
	return tolerance
}

func (b *balancer) updatePenalty(i Index) {
	for d := range b.penalty {
		b.penalty[d][i] = dimensionWeight[d] * b.weight[i] * deviationPenalty(b.over(i, d, b.has[i][d]), b.slack[d][i])
	}
}

// fits reports whether moving a slot keeps both nodes within tolerance for bytes and operations. from may be None.
func (b *balancer) fits(slot int, from, to Index) bool {
	for d := inBytes; d < dimensions; d++ {
		x := b.loads[slot][d]
		if x > 0 && (b.over(to, d, b.has[to][d]+x) > targetTolerance[d] || from != None && b.over(from, d, b.has[from][d]-x) < -targetTolerance[d]) {
			return false
		}
	}
	return true
}

// give transfers a slot's load between nodes. from may be None.
func (b *balancer) give(slot int, from, to Index) {
	if from != None {
		b.has[from].add(b.loads[slot], -1)
	}
	b.has[to].add(b.loads[slot], 1)
}

// within reports whether the per-node slot counts are within hardTolerance.
func (b *balancer) within(slots []int) bool {
	for _, i := range b.nodes {
		if math.Abs(b.over(i, inSlots, int64(slots[i]))) > b.maxDeviation[inSlots][i] {
			return false
		}
	}
	return true
}

// search applies improving steps until none is left, and reports whether it applied any. free is the number of empty
// slots that each node also gets.
func (b *balancer) search(free []int) bool {
	b.free = free
	clear(b.has)
	b.sort()
	for _, i := range b.nodes {
		b.has[i][inSlots] += int64(free[i])
		b.updatePenalty(i)
	}
	steps, sweep := 0, 0
	for steps < balanceSteps {
		i := b.worst()
		if i == None {
			if sweep == 0 {
				break
			}
			clear(b.stuck)
			sweep = 0
			continue
		}
		s, found := b.bestStep(i)
		if !found {
			b.stuck[i] = true
			continue
		}
		b.apply(s)
		steps++
		sweep++
	}
	clear(b.stuck)
	return steps > 0
}

// sort recomputes each node's load and sorted slot lists, and the number of range borders.
func (b *balancer) sort() {
	b.current = 0
	for slot, p := range b.primary {
		if p == None || b.empty.Has(uint16(slot)) {
			continue
		}
		if last := b.before[slot]; last >= 0 && p != b.primary[last] {
			b.current++
		}
		b.has[p].add(b.loads[slot], 1)
	}
	for d := range b.sorted {
		if b.sorted[d] == nil {
			b.sorted[d] = make([][]uint16, len(b.has))
		}
		for i := range b.sorted[d] {
			b.sorted[d][i] = b.sorted[d][i][:0]
		}
		for _, slot := range b.order[d] {
			if p := b.primary[slot]; p != None && !b.pinned(int(slot)) {
				b.sorted[d][p] = append(b.sorted[d][p], slot)
			}
		}
	}
}

func (b *balancer) compare(d int, x, y uint16) int {
	if by := cmp.Compare(b.loads[x][d], b.loads[y][d]); by != 0 {
		return by
	}
	return cmp.Compare(x, y)
}

// worst returns the node with the highest penalty that is not stuck, or None.
func (b *balancer) worst() Index {
	best, most := None, 0.0
	for _, i := range b.nodes {
		if b.stuck[i] {
			continue
		}
		if bad := b.penalty[inSlots][i] + b.penalty[inBytes][i] + b.penalty[inOps][i]; bad > most {
			best, most = i, bad
		}
	}
	return best
}
