package ring

import (
	"math"
	"slices"
)

// replicaPlacer assigns replicas once the primaries are chosen. It changes the current replicas as little as possible,
// because each new one costs a full sync. A "pair" is a primary and a node that replicates its slots.
type replicaPlacer struct {
	weights         *nodeWeights
	domains         *Domains
	primary         []Index                // each slot's primary
	holders         [][]Index              // per slot: its replicas; modified in place
	replicaCount    int                    // desired replicas per slot
	fixed           func(slot int) bool    // the slot's replicas must not move
	newByteBalancer func() *memoryBalancer // creates the balancer of bytes; nil if slot sizes are unknown

	pair         []int     // replica count at [primary*nodes+holder]
	total        []int     // replica count per node
	want         []float64 // fair replica count, indexed like pair
	wantAll      []float64 // fair replica count per node
	slack        []float64 // per node: tolerated deviation from wantAll
	minPairSlack float64   // lowest tolerance per pair, in slots; less would fragment the map

	initial  []replicaSet
	slotsOf  []int     // primary slots per node
	all      []Index   // the nodes that may hold replicas
	partners [][]Index // per primary: the nodes that should hold its replicas, sorted; see partners.go
}

const (
	// totalTolerance is the relative deviation of a node's replica count that is not worth copying data for.
	totalTolerance = 0.02

	// pairTolerance is like totalTolerance, for a node's replicas of one primary. These counts determine how evenly a
	// failed node's load is spread. It is wider, because they are many and small.
	pairTolerance = 0.18
)

// newReplicaPlacer computes the fair shares. With byWeight, each node's total is proportional to its weight. Otherwise
// each primary's replicas are divided by weight. In a large cluster it also chooses the partners.
func newReplicaPlacer(f *nodeWeights, d *Domains, primary []Index, holders [][]Index, number int, byWeight bool) *replicaPlacer {
	n := len(f.replica)
	c := &replicaPlacer{
		weights: f, domains: d, primary: primary, holders: holders, replicaCount: number,
		pair: make([]int, n*n), total: make([]int, n), want: make([]float64, n*n), wantAll: make([]float64, n),
		slack: make([]float64, n), slotsOf: make([]int, n), initial: make([]replicaSet, Slots),
		minPairSlack: Slots / float64(maxRanges(len(f.replica), number)),
	}
	for slot, p := range primary {
		c.slotsOf[p]++
		c.initial[slot] = replicaSetOf(holders[slot])
		for _, r := range holders[slot] {
			c.count(slot, r, 1)
		}
	}
	for r, w := range f.replica {
		if w > 0 {
			c.all = append(c.all, Index(r))
		}
	}
	c.partners = slices.Repeat([][]Index{c.all}, n)
	c.computeShares(f.replica)
	if byWeight {
		// Heavy nodes would get too few replicas: they have the most primary slots, and cannot replicate those.
		c.fitTotals(f.replica, f.replica)
	}
	if c.bounded() {
		// The totals stay as they are. A heavy node is the partner of more primaries, so partners start out equal.
		totals, equal := slices.Clone(c.wantAll), slices.Repeat([]float64{1}, n)
		c.choosePartners()
		clear(c.want)
		c.computeShares(equal)
		c.fitTotals(equal, totals)
	}
	for r, want := range c.wantAll {
		c.slack[r] = max(1, totalTolerance*want)
	}
	return c
}

// computeShares divides each primary's replicas among its partners by weight, and sums them up per node.
func (rp *replicaPlacer) computeShares(weight []float64) {
	clear(rp.wantAll)
	var group struct { // a primary, and then its partners
		nodes   []Index
		weight  []float64
		domains Domains
	}
	levels := []*partition{&group.domains.zones}
	if rp.domains.machinesDecide() {
		levels = append(levels, &group.domains.machines)
	}
	for p, slots := range rp.slotsOf {
		if slots == 0 {
			continue
		}
		group.nodes, group.weight = append(append(group.nodes[:0], Index(p)), rp.partners[p]...), group.weight[:0]
		group.domains.selectFrom(rp.domains, group.nodes)
		for _, r := range group.nodes {
			w := weight[r]
			if int(r) == p {
				w = 0
			}
			group.weight = append(group.weight, w)
		}
		for k, share := range replicaShares(group.weight, levels, float64(slots), rp.replicaCount)[1:] {
			r := int(rp.partners[p][k])
			rp.want[p*len(rp.total)+r] = share
			rp.wantAll[r] += share
		}
	}
}

// fitTotals iteratively adjusts the shares, which were computed from weight, until the nodes' totals are proportional
// to goal, as far as failure domains and partners allow.
func (rp *replicaPlacer) fitTotals(weight, goal []float64) {
	const (
		rounds    = 24
		enough    = 0.005 // relative error at which to stop
		maxFactor = 16.0  // limits the weight adjustment; if more is needed, failure domains are the obstacle
	)
	all, goals := 0.0, 0.0
	for r, want := range rp.wantAll {
		all += want
		goals += goal[r]
	}
	adjusted := slices.Clone(weight)
	for range rounds {
		off := 0.0
		for r, w := range weight {
			if rp.wantAll[r] == 0 {
				continue
			}
			by := all * goal[r] / goals / rp.wantAll[r]
			off = max(off, math.Abs(by-1))
			adjusted[r] = min(max(adjusted[r]*by, w/maxFactor), w*maxFactor)
		}
		if off < enough {
			return
		}
		rp.computeShares(adjusted)
	}
}

// place gives every slot its replicas and balances them across the nodes.
func (rp *replicaPlacer) place() {
	for slot := range rp.holders {
		rp.trim(slot)
	}
	for slot := range rp.holders {
		if !rp.bounded() || !rp.fixed(slot) {
			rp.addMissing(slot)
		}
	}
	if rp.bounded() {
		rp.repair()
	}
	if rp.newByteBalancer == nil {
		rp.even()
		rp.arrange()
		return
	}
	// Alternate between balancing counts and bytes. The second preserves the first, so two rounds usually suffice.
	const rounds = 32
	l := rp.newByteBalancer()
	for round := range rounds {
		rp.even()
		if round == 0 {
			rp.arrange()
		}
		if !l.search() {
			return
		}
	}
}

// even balances the replica counts. Weights, domains and pairs can conflict, so passes may cycle forever. It therefore
// keeps the best state seen, and stops when several passes fail to beat it. A rerun from that state changes nothing.
func (rp *replicaPlacer) even() {
	const (
		maxStalePasses = 2
		passes         = 32 // two usually suffice
	)
	best := rp.unevenness()
	if best == 0 {
		return
	}
	kept := rp.save(nil)
	for stale, n := 0, 0; stale < maxStalePasses && n < passes; n++ {
		if rp.pass(rp.betterBoth)+rp.pass(rp.betterPair)+rp.pass(rp.betterTotal)+rp.pass(rp.betterSpread) == 0 {
			break
		}
		if now := rp.unevenness(); now <= best-1 {
			best, stale = now, 0
			kept = rp.save(kept)
		} else {
			stale++
		}
	}
	rp.restore(kept)
}

// unevenness returns the total deviation beyond the slack, over all nodes and pairs.
func (rp *replicaPlacer) unevenness() float64 {
	sum, n := 0.0, len(rp.total)
	for r := range rp.total {
		sum += max(0, math.Abs(rp.over(Index(r)))-rp.slack[r])
	}
	for p, list := range rp.partners {
		for _, r := range list {
			at := p*n + int(r)
			sum += max(0, math.Abs(float64(rp.pair[at])-rp.want[at])-rp.pairSlack(rp.want[at]))
		}
	}
	return sum
}

// save flattens all slots' replicas into list, for restore.
func (rp *replicaPlacer) save(list []Index) []Index {
	list = list[:0]
	for _, holders := range rp.holders {
		list = append(list, holders...)
	}
	return list
}

func (rp *replicaPlacer) restore(list []Index) {
	for slot, holders := range rp.holders {
		for k, r := range holders {
			rp.count(slot, r, -1)
			holders[k] = list[k]
			rp.count(slot, list[k], 1)
		}
		list = list[len(holders):]
	}
}

// at returns the index into c.pair for slot's primary and node r.
func (rp *replicaPlacer) at(slot int, r Index) int {
	return int(rp.primary[slot])*len(rp.total) + int(r)
}

// count adjusts the counters when node r gains or loses a replica of slot.
func (rp *replicaPlacer) count(slot int, r Index, by int) {
	rp.pair[rp.at(slot, r)] += by
	rp.total[r] += by
}

// isPartner reports whether r is a partner of the slot's primary.
func (rp *replicaPlacer) isPartner(slot int, r Index) bool {
	return slices.Contains(rp.partners[rp.primary[slot]], r)
}

// over returns how many replicas r holds beyond its share.
func (rp *replicaPlacer) over(r Index) float64 { return float64(rp.total[r]) - rp.wantAll[r] }

// overPair is like over, but counts only slots with the same primary as slot.
func (rp *replicaPlacer) overPair(slot int, r Index) float64 {
	at := rp.at(slot, r)
	return float64(rp.pair[at]) - rp.want[at]
}

// trim drops surplus replicas, fullest node first. It also drops movable ones that are not on a partner, or that
// share a failure domain needlessly.
func (rp *replicaPlacer) trim(slot int) {
	fixed := rp.fixed(slot)
	for {
		list := rp.holders[slot]
		worst, worstOver := -1, 0.0
		for k, r := range list {
			others := rp.others(slot, k)
			crowded := !rp.domains.farthest(r, others)
			stray := !fixed && !rp.isPartner(slot, r)
			if len(list) <= rp.replicaCount && !stray && (fixed || !crowded) {
				continue
			}
			over := rp.over(r) + rp.overPair(slot, r)
			if stray {
				over = math.Inf(1)
			} else if fixed {
				// This outweighs any load, because a fixed slot would not regain a lost domain.
				over += 4 * Slots * float64(rp.domains.Overlap(r, others...))
			} else if crowded {
				over += Slots // drop this one before a merely surplus one
			}
			if worst < 0 || over > worstOver {
				worst, worstOver = k, over
			}
		}
		if worst < 0 {
			return
		}
		rp.count(slot, list[worst], -1)
		rp.holders[slot] = slices.Delete(list, worst, worst+1)
	}
}

// others returns the slot's primary and replicas, except the k-th replica (none if k is -1).
func (rp *replicaPlacer) others(slot, k int) []Index {
	others := append(make([]Index, 0, MaxReplicas+2), rp.primary[slot])
	for i, r := range rp.holders[slot] {
		if i != k {
			others = append(others, r)
		}
	}
	return others
}

// addMissing adds a slot's missing replicas. It prefers the adjacent slots' nodes, then the node furthest below its
// share.
func (rp *replicaPlacer) addMissing(slot int) {
	for len(rp.holders[slot]) < rp.replicaCount {
		others := rp.others(slot, -1)
		best, bestScore := None, 0.0
		for _, r := range rp.neighbourReplicas(slot) {
			if rp.isPartner(slot, r) && rp.canHold(r, others) && rp.over(r) <= -1 && rp.overPair(slot, r) <= rp.minPairSlack/2-1 {
				best = r
				break
			}
		}
		if best == None {
			for _, r := range rp.partners[rp.primary[slot]] {
				if rp.canHold(r, others) {
					score := rp.overPair(slot, r)/max(1, rp.want[rp.at(slot, r)]) + rp.over(r)/max(1, rp.wantAll[r])
					if best == None || score < bestScore {
						best, bestScore = r, score
					}
				}
			}
		}
		if best == None {
			return // fewer nodes than replicas
		}
		rp.holders[slot] = append(rp.holders[slot], best)
		rp.count(slot, best, 1)
	}
}

// canHold reports whether r may replicate a slot that others hold, given weights and failure domains.
func (rp *replicaPlacer) canHold(r Index, others []Index) bool {
	return rp.weights.replica[r] > 0 && !slices.Contains(others, r) && rp.domains.farthest(r, others)
}

// pass moves each replica that better accepts to its best receiver, and returns the number of moves.
func (rp *replicaPlacer) pass(better func(slot int, from, to Index) (float64, bool)) int {
	moves := 0
	settled := -1 // the last slot tried, if it had no move: then a slot with the same nodes has none either
	for slot, list := range rp.holders {
		if rp.fixed(slot) || settled >= 0 && rp.same(settled, slot) {
			continue
		}
		settled = slot
		for k, from := range list {
			if !rp.uneven(slot, from) {
				continue
			}
			best, bestGain := None, 0.0
			for _, to := range rp.partners[rp.primary[slot]] {
				if gain, ok := better(slot, from, to); ok && gain > bestGain && to != from && rp.canHold(to, rp.others(slot, k)) {
					best, bestGain = to, gain
				}
			}
			if best != None {
				rp.count(slot, from, -1)
				rp.count(slot, best, 1)
				list[k], settled = best, -1
				moves++
			}
		}
	}
	return moves
}

// uneven is a fast filter that reports whether moving the replica off r could help.
func (rp *replicaPlacer) uneven(slot int, r Index) bool {
	return rp.over(r) > -2*rp.slack[r] || rp.overPair(slot, r) > 0
}

// betterTotal accepts a move from a node with too many replicas, or to one with too few.
func (rp *replicaPlacer) betterTotal(slot int, from, to Index) (float64, bool) {
	a, b := rp.over(from), rp.over(to)
	return a - b, (a > rp.slack[from] || b < -rp.slack[to]) && a-b > 1
}

// betterBoth accepts only moves from above to below the share, both in total and for the pair. It runs first, because
// adjacent slots share replicas, and the lowest slots would otherwise use up those nodes' entire surplus.
func (rp *replicaPlacer) betterBoth(slot int, from, to Index) (float64, bool) {
	gain, ok := rp.betterTotal(slot, from, to)
	a, b := rp.overPair(slot, from), rp.overPair(slot, to)
	return gain + a - b, ok && a > 0 && b < 0 && rp.over(from) > 0 && rp.over(to) < 0
}

// betterPair is like betterTotal, but the move must also spread the replicas of the slot's primary more evenly.
func (rp *replicaPlacer) betterPair(slot int, from, to Index) (float64, bool) {
	gain, ok := rp.betterTotal(slot, from, to)
	pairs := rp.overPair(slot, from) - rp.overPair(slot, to)
	return gain + pairs, ok && pairs > 1
}

// betterSpread accepts a move from a pair with too many replicas, or to one with too few. Totals may exceed their slack
// by half, so that two nodes at their limits do not block each other. The next pass corrects the totals.
func (rp *replicaPlacer) betterSpread(slot int, from, to Index) (float64, bool) {
	const overdraw = 1.5
	if rp.over(from)-1 < -overdraw*rp.slack[from] || rp.over(to)+1 > overdraw*rp.slack[to] {
		return 0, false
	}
	a, b := rp.overPair(slot, from), rp.overPair(slot, to)
	full, empty := a > rp.pairSlack(rp.want[rp.at(slot, from)]), b < -rp.pairSlack(rp.want[rp.at(slot, to)])
	return a - b, (full || empty) && a-b > 1
}

// pairSlack returns how far a node's replica count for one primary may deviate from its fair value want.
func (rp *replicaPlacer) pairSlack(want float64) float64 {
	return max(1, pairTolerance*want, rp.minPairSlack)
}
