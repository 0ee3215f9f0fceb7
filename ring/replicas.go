package ring

import (
	"math"
	"slices"
)

// replicaPlacer assigns replicas once the primaries are chosen. It changes the current replicas as little as possible,
// because each new one costs a full sync. A "pair" is a primary and a node that replicates its slots.
type replicaPlacer struct {
	weights *nodeWeights
	primary []Index                // each slot's primary
	holders [][]Index              // per slot: its replicas; modified in place
	number  int                    // desired replicas per slot
	fixed   func(slot int) bool    // the slot's replicas must not move
	load    func() *memoryBalancer // creates the balancer of bytes; nil if slot sizes are unknown

	pair         []int     // replica count at [primary*nodes+holder]
	total        []int     // replica count per node
	want         []float64 // fair replica count, indexed like pair
	wantAll      []float64 // fair replica count per node
	slack        []float64 // per node: tolerated deviation from wantAll
	minPairSlack float64   // lowest tolerance per pair, in slots; less would fragment the map

	initial      []replicaSet
	all, none    []Index   // all: the nodes that may hold replicas; none: a non-nil empty list
	low          []Index   // cache of nodes with too few replicas; nil if stale
	lowByPrimary [][]Index // like low, for each primary's slots
}

const (
	// totalTolerance is the relative deviation of a node's replica count that is not worth copying data for.
	totalTolerance = 0.02

	// pairTolerance is like totalTolerance, for a node's replicas of one primary. These counts determine how evenly a
	// failed node's load is spread. It is wider, because they are many and small.
	pairTolerance = 0.18
)

// newReplicaPlacer computes the fair shares. With byWeight, each node's total is proportional to its weight. Otherwise
// each primary's replicas are divided by weight.
func newReplicaPlacer(f *nodeWeights, primary []Index, holders [][]Index, number int, byWeight bool) *replicaPlacer {
	n := len(f.replica)
	c := &replicaPlacer{
		weights: f, primary: primary, holders: holders, number: number,
		pair: make([]int, n*n), total: make([]int, n), want: make([]float64, n*n), wantAll: make([]float64, n),
		minPairSlack: Slots / float64(maxRanges(len(f.replica), number)),
	}
	slotsOf := make([]int, n)
	for _, p := range primary {
		slotsOf[p]++
	}
	c.computeShares(f, slotsOf)
	if byWeight {
		c.fitTotalsToWeights(slotsOf)
	}
	c.slack, c.lowByPrimary, c.none = make([]float64, n), make([][]Index, n), make([]Index, 0)
	for r, want := range c.wantAll {
		c.slack[r] = max(1, totalTolerance*want)
		if f.replica[r] > 0 {
			c.all = append(c.all, Index(r))
		}
	}
	return c
}

// computeShares computes each node's fair replica count, per primary and in total.
func (c *replicaPlacer) computeShares(f *nodeWeights, slotsOf []int) {
	clear(c.want)
	clear(c.wantAll)
	for p, slots := range slotsOf {
		if slots == 0 {
			continue
		}
		row := c.want[p*len(slotsOf) : (p+1)*len(slotsOf)]
		copy(row, f.replicaShares(p, float64(slots), c.number))
		for r, share := range row {
			c.wantAll[r] += share
		}
	}
}

// fitTotalsToWeights iteratively adjusts the shares until the totals match the weights, as far as zones allow. Heavy
// nodes would otherwise get too few replicas: they have the most primary slots, and cannot replicate those.
func (c *replicaPlacer) fitTotalsToWeights(slotsOf []int) {
	const (
		rounds    = 24
		enough    = 0.005 // relative error at which to stop
		maxFactor = 16.0  // limits the weight adjustment; if more is needed, zones are the obstacle
	)
	all, weight := 0.0, 0.0
	for r, want := range c.wantAll {
		all += want
		weight += c.weights.replica[r]
	}
	f := *c.weights
	f.replica = slices.Clone(c.weights.replica)
	for range rounds {
		off := 0.0
		for r, w := range c.weights.replica {
			if w == 0 || c.wantAll[r] == 0 {
				continue
			}
			by := all * w / weight / c.wantAll[r]
			off = max(off, math.Abs(by-1))
			f.replica[r] = min(max(f.replica[r]*by, w/maxFactor), w*maxFactor)
		}
		if off < enough {
			return
		}
		c.computeShares(&f, slotsOf)
	}
}

// place gives every slot its replicas and balances them across the nodes.
func (c *replicaPlacer) place() {
	for slot, list := range c.holders {
		for _, r := range list {
			c.count(slot, r, 1)
		}
	}
	c.initial = make([]replicaSet, Slots)
	for slot, list := range c.holders {
		c.initial[slot] = replicaSetOf(list)
	}
	for slot := range c.holders {
		c.trim(slot)
	}
	for slot := range c.holders {
		c.addMissing(slot)
	}
	if c.load == nil {
		c.even()
		c.arrange()
		return
	}
	// Alternate between balancing counts and bytes. The second preserves the first, so two rounds usually suffice.
	const rounds = 32
	l := c.load()
	for round := range rounds {
		c.even()
		if round == 0 {
			c.arrange()
		}
		if !l.search() {
			return
		}
	}
}

// even balances the replica counts. Weights, zones and pairs can conflict, so passes may cycle forever. It therefore
// keeps the best state seen, and stops when several passes fail to beat it. A rerun from that state changes nothing.
func (c *replicaPlacer) even() {
	const (
		maxStalePasses = 2
		passes         = 32 // two usually suffice
	)
	best := c.unevenness()
	var kept []Index
	kept = c.save(kept)
	for stale, n := 0, 0; stale < maxStalePasses && n < passes; n++ {
		if c.pass(c.betterBoth, c.lackingAny)+c.pass(c.betterPair, c.lackingAny)+c.pass(c.betterTotal, c.lackingAny)+c.pass(c.betterSpread, c.lackingPair) == 0 {
			break
		}
		if now := c.unevenness(); now <= best-1 {
			best, stale = now, 0
			kept = c.save(kept)
		} else {
			stale++
		}
	}
	c.restore(kept)
}

// unevenness returns the total deviation beyond the slack, over all nodes and pairs.
func (c *replicaPlacer) unevenness() float64 {
	sum, n := 0.0, len(c.total)
	for r := range c.total {
		sum += max(0, math.Abs(c.over(Index(r)))-c.slack[r])
	}
	for at, got := range c.pair {
		if c.weights.replica[at%n] > 0 {
			sum += max(0, math.Abs(float64(got)-c.want[at])-c.pairSlack(c.want[at]))
		}
	}
	return sum
}

// save flattens all slots' replicas into list, for restore.
func (c *replicaPlacer) save(list []Index) []Index {
	list = list[:0]
	for _, holders := range c.holders {
		list = append(list, holders...)
	}
	return list
}

func (c *replicaPlacer) restore(list []Index) {
	for slot, holders := range c.holders {
		for k, r := range holders {
			c.count(slot, r, -1)
			holders[k] = list[k]
			c.count(slot, list[k], 1)
		}
		list = list[len(holders):]
	}
}

// at returns the index into c.pair for slot's primary and node r.
func (c *replicaPlacer) at(slot int, r Index) int { return int(c.primary[slot])*len(c.total) + int(r) }

// count adjusts the counters when node r gains or loses a replica of slot.
func (c *replicaPlacer) count(slot int, r Index, by int) {
	c.pair[c.at(slot, r)] += by
	c.total[r] += by
	c.low, c.lowByPrimary[c.primary[slot]] = nil, nil
}

// lackingAny returns the receivers that betterTotal could accept. In a large cluster, trying every node would dominate
// the running time.
func (c *replicaPlacer) lackingAny(_ int, from Index) []Index {
	if c.over(from) > c.slack[from] {
		return c.all
	}
	if c.low == nil {
		c.low = c.none
		for _, r := range c.all {
			if c.over(r) < -c.slack[r] {
				c.low = append(c.low, r)
			}
		}
	}
	return c.low
}

// lackingPair returns the receivers that betterSpread could accept.
func (c *replicaPlacer) lackingPair(slot int, from Index) []Index {
	if c.overPair(slot, from) > c.pairSlack(c.want[c.at(slot, from)]) {
		return c.all
	}
	p := c.primary[slot]
	if c.lowByPrimary[p] == nil {
		c.lowByPrimary[p] = c.none
		for _, r := range c.all {
			if c.overPair(slot, r) < -c.pairSlack(c.want[c.at(slot, r)]) {
				c.lowByPrimary[p] = append(c.lowByPrimary[p], r)
			}
		}
	}
	return c.lowByPrimary[p]
}

// over returns how many replicas r holds beyond its share.
func (c *replicaPlacer) over(r Index) float64 { return float64(c.total[r]) - c.wantAll[r] }

// overPair is like over, but counts only slots with the same primary as slot.
func (c *replicaPlacer) overPair(slot int, r Index) float64 {
	at := c.at(slot, r)
	return float64(c.pair[at]) - c.want[at]
}

// trim drops surplus replicas, fullest node first. It also drops movable ones that share a zone needlessly.
func (c *replicaPlacer) trim(slot int) {
	fixed := c.fixed(slot)
	for {
		list := c.holders[slot]
		worst, worstOver := -1, 0.0
		for k, r := range list {
			crowded := !c.zoneDiverse(slot, k)
			if len(list) <= c.number && (fixed || !crowded) {
				continue
			}
			over := c.over(r) + c.overPair(slot, r)
			if crowded {
				over += Slots // drop this one first
			}
			if worst < 0 || over > worstOver {
				worst, worstOver = k, over
			}
		}
		if worst < 0 {
			return
		}
		c.count(slot, list[worst], -1)
		c.holders[slot] = slices.Delete(list, worst, worst+1)
	}
}

// zoneDiverse reports whether the slot's k-th replica is alone in its zone, or no unused zone is left.
func (c *replicaPlacer) zoneDiverse(slot, k int) bool {
	others := c.others(slot, k)
	return c.weights.inUnusedZone(int(c.holders[slot][k]), others) || !c.weights.zoneLeft(others)
}

// others returns the slot's primary and replicas, except the k-th replica (none if k is -1).
func (c *replicaPlacer) others(slot, k int) []Index {
	others := append(make([]Index, 0, MaxReplicas+2), c.primary[slot])
	for i, r := range c.holders[slot] {
		if i != k {
			others = append(others, r)
		}
	}
	return others
}

// addMissing adds a slot's missing replicas. It prefers the adjacent slots' nodes, then the node furthest below its
// share.
func (c *replicaPlacer) addMissing(slot int) {
	for len(c.holders[slot]) < c.number {
		others := c.others(slot, -1)
		best, bestScore := None, 0.0
		for _, r := range c.neighbourReplicas(slot) {
			if c.canHold(r, others) && c.over(r) <= -1 && c.overPair(slot, r) <= c.minPairSlack/2-1 {
				best = r
				break
			}
		}
		if best == None {
			for i := range c.total {
				if r := Index(i); c.canHold(r, others) {
					score := c.overPair(slot, r)/max(1, c.want[c.at(slot, r)]) + c.over(r)/max(1, c.wantAll[r])
					if best == None || score < bestScore {
						best, bestScore = r, score
					}
				}
			}
		}
		if best == None {
			return // fewer nodes than replicas
		}
		c.holders[slot] = append(c.holders[slot], best)
		c.count(slot, best, 1)
	}
}

// canHold reports whether r may replicate a slot that others hold, given weights and zones.
func (c *replicaPlacer) canHold(r Index, others []Index) bool {
	return c.weights.replica[r] > 0 && !slices.Contains(others, r) &&
		(c.weights.inUnusedZone(int(r), others) || !c.weights.zoneLeft(others))
}

// pass moves each replica that better accepts to its best receiver, and returns the number of moves.
func (c *replicaPlacer) pass(better func(slot int, from, to Index) (float64, bool), receivers func(slot int, from Index) []Index) int {
	moves := 0
	for slot, list := range c.holders {
		if c.fixed(slot) {
			continue
		}
		for k, from := range list {
			if !c.uneven(slot, from) {
				continue
			}
			best, bestGain := None, 0.0
			for _, to := range receivers(slot, from) {
				if gain, ok := better(slot, from, to); ok && gain > bestGain && to != from && c.canHold(to, c.others(slot, k)) {
					best, bestGain = to, gain
				}
			}
			if best != None {
				c.count(slot, from, -1)
				c.count(slot, best, 1)
				list[k] = best
				moves++
			}
		}
	}
	return moves
}

// uneven is a fast filter that reports whether moving the replica off r could help.
func (c *replicaPlacer) uneven(slot int, r Index) bool {
	return c.over(r) > -2*c.slack[r] || c.overPair(slot, r) > 0
}

// betterTotal accepts a move from a node with too many replicas, or to one with too few.
func (c *replicaPlacer) betterTotal(slot int, from, to Index) (float64, bool) {
	a, b := c.over(from), c.over(to)
	return a - b, (a > c.slack[from] || b < -c.slack[to]) && a-b > 1
}

// betterBoth accepts only moves from above to below the share, both in total and for the pair. It runs first, because
// adjacent slots share replicas, and the lowest slots would otherwise use up those nodes' entire surplus.
func (c *replicaPlacer) betterBoth(slot int, from, to Index) (float64, bool) {
	gain, ok := c.betterTotal(slot, from, to)
	a, b := c.overPair(slot, from), c.overPair(slot, to)
	return gain + a - b, ok && a > 0 && b < 0 && c.over(from) > 0 && c.over(to) < 0
}

// betterPair is like betterTotal, but the move must also spread the replicas of the slot's primary more evenly.
func (c *replicaPlacer) betterPair(slot int, from, to Index) (float64, bool) {
	gain, ok := c.betterTotal(slot, from, to)
	pairs := c.overPair(slot, from) - c.overPair(slot, to)
	return gain + pairs, ok && pairs > 1
}

// betterSpread accepts a move from a pair with too many replicas, or to one with too few. Totals may exceed their slack
// by half, so that two nodes at their limits do not block each other. The next pass corrects the totals.
func (c *replicaPlacer) betterSpread(slot int, from, to Index) (float64, bool) {
	const overdraw = 1.5
	if c.over(from)-1 < -overdraw*c.slack[from] || c.over(to)+1 > overdraw*c.slack[to] {
		return 0, false
	}
	a, b := c.overPair(slot, from), c.overPair(slot, to)
	full, empty := a > c.pairSlack(c.want[c.at(slot, from)]), b < -c.pairSlack(c.want[c.at(slot, to)])
	return a - b, (full || empty) && a-b > 1
}

// pairSlack returns how far a node's replica count for one primary may deviate from its fair value want.
func (c *replicaPlacer) pairSlack(want float64) float64 {
	return max(1, pairTolerance*want, c.minPairSlack)
}
