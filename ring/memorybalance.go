package ring

import (
	"cmp"
	"math"
	"slices"
)

// memoryBalancer moves and swaps replicas to balance each node's total bytes, with the local search of balance.go. It
// respects failure domains, and never undoes the balance of replica counts that replicaPlacer.even has reached.
type memoryBalancer struct {
	*replicaPlacer
	bytes  []int64               // size of each slot
	has    []int64               // current bytes per node
	share  []float64             // fair bytes per node
	sum    float64               // total of all shares
	had    func(int, Index) bool // the node already has the slot's data
	list   [][]uint16            // per node: its replica slots, sorted by size
	ofPair [][]uint16            // like list, per pair of primary and replica node
	peers  [][]Index             // per node: the other partners of its primaries, with which it can trade replicas
	stuck  []bool                // per node: no improving step was found in this sweep
	borders
}

// replicaStep is a step that moves replicas. All slots of a run have the same nodes.
type replicaStep step

func newMemoryBalancer(c *replicaPlacer, b *balancer, had func(int, Index) bool) *memoryBalancer {
	n := len(c.total)
	l := &memoryBalancer{
		replicaPlacer: c, bytes: make([]int64, Slots), has: make([]int64, n), share: make([]float64, n), had: had,
		list: make([][]uint16, n), ofPair: make([][]uint16, n*n), peers: make([][]Index, n), stuck: make([]bool, n),
	}
	for _, list := range c.partners {
		for _, r := range list {
			l.peers[r] = append(l.peers[r], list...)
		}
	}
	for r, list := range l.peers {
		slices.Sort(list)
		l.peers[r] = slices.DeleteFunc(slices.Compact(list), func(i Index) bool { return int(i) == r })
	}
	for slot := range l.bytes {
		l.bytes[slot] = b.loads[slot][inBytes]
	}
	// Use each primary's fair share instead of its actual bytes, so that replicas compensate for uneven primaries.
	copied := 0.0
	for p, slots := range c.slotsOf {
		if slots == 0 {
			continue
		}
		per := b.share(Index(p), inBytes) / float64(slots)
		for r, want := range c.want[p*n : (p+1)*n] {
			l.share[r] += want * per
			copied += want * per
		}
	}
	all := 0.0
	for slot, list := range c.holders {
		all += float64(l.bytes[slot]) * float64(len(list))
	}
	for r := range l.share {
		if copied > 0 {
			l.share[r] *= all / copied
		}
		l.share[r] += b.share(Index(r), inBytes)
		l.sum += l.share[r]
	}
	return l
}

// search applies improving steps until none is left, and reports whether it applied any.
func (mb *memoryBalancer) search() bool {
	mb.fill()
	steps, sweep := 0, 0
	for steps < balanceSteps {
		i := mb.worst()
		if i == None {
			if sweep == 0 {
				break
			}
			clear(mb.stuck)
			sweep = 0
			continue
		}
		s, found := mb.bestStep(i)
		if !found {
			mb.stuck[i] = true
			continue
		}
		mb.apply(s)
		steps++
		sweep++
	}
	clear(mb.stuck)
	return steps > 0
}

// fill recomputes the per-node totals and sorted lists.
func (mb *memoryBalancer) fill() {
	clear(mb.has)
	mb.current = 0
	for slot := 1; slot < Slots; slot++ {
		if !mb.same(slot-1, slot) {
			mb.current++
		}
	}
	for _, lists := range [][][]uint16{mb.list, mb.ofPair} {
		for i := range lists {
			lists[i] = lists[i][:0]
		}
	}
	for slot, list := range mb.holders {
		mb.has[mb.primary[slot]] += mb.bytes[slot]
		for _, r := range list {
			mb.has[r] += mb.bytes[slot]
			mb.list[r] = append(mb.list[r], uint16(slot))
		}
	}
	for i := range mb.list {
		slices.SortFunc(mb.list[i], mb.compare)
		for _, slot := range mb.list[i] {
			at := mb.at(int(slot), Index(i))
			mb.ofPair[at] = append(mb.ofPair[at], slot)
		}
	}
}

func (mb *memoryBalancer) compare(x, y uint16) int {
	return cmp.Or(cmp.Compare(mb.bytes[x], mb.bytes[y]), cmp.Compare(x, y))
}

// penalty returns node i's contribution to the objective if it holds has bytes.
func (mb *memoryBalancer) penalty(i Index, has int64) float64 {
	share := mb.share[i]
	if share <= 0 {
		return 0
	}
	return share / mb.sum * deviationPenalty(float64(has)/share-1, targetTolerance[inBytes])
}

func (mb *memoryBalancer) worst() Index {
	best, most := None, 0.0
	for k := range mb.has {
		if i := Index(k); !mb.stuck[i] && mb.weights.replica[i] > 0 {
			if bad := mb.penalty(i, mb.has[i]); bad > most {
				best, most = i, bad
			}
		}
	}
	return best
}

// overBytes returns node i's relative deviation from its share.
func (mb *memoryBalancer) overBytes(i Index) float64 {
	return float64(mb.has[i])/max(1, mb.share[i]) - 1
}

func (mb *memoryBalancer) bestStep(i Index) (step replicaStep, found bool) {
	gives := mb.overBytes(i) > 0
	others := slices.Clone(mb.peers[i])
	slices.SortStableFunc(others, func(x, y Index) int {
		c := cmp.Compare(mb.overBytes(x), mb.overBytes(y))
		if gives {
			return c
		}
		return -c
	})
	for at, k := range others {
		if at == stepPartners && step.score > 0 || at >= lastPartners && (step.score > 0 || !mb.bounded()) {
			break
		}
		if gives {
			mb.tryMoves(i, k, &step)
		} else {
			mb.tryMoves(k, i, &step)
		}
	}
	return step, step.score > 0
}

// tryMoves samples moves and swaps that transfer bytes between the nodes, and keeps the best one.
func (mb *memoryBalancer) tryMoves(from, to Index, best *replicaStep) {
	wf, wt := mb.share[from], mb.share[to]
	even := int64((float64(mb.has[from])*wt - float64(mb.has[to])*wf) / (wf + wt))
	if even <= 0 {
		return
	}
	mine, theirs := mb.tradable(from, to), mb.tradable(to, from)
	sizeOf := func(slot uint16) int64 { return mb.bytes[slot] }
	try := func(s uint16) {
		if !mb.canMove(int(s), from, to) {
			return
		}
		mb.try(replicaStep{from: from, to: to, gives: singleSlot(s)}, best)
		if r := mb.runOf(int(s), even, Slots); r.slots() > 1 {
			mb.try(replicaStep{from: from, to: to, gives: r}, best)
			for _, list := range [][]uint16{mb.ofPair[mb.at(int(s), to)], theirs} {
				for _, t := range nearest(list, 0, sizeOf) {
					if mb.canMove(int(t), to, from) {
						mb.try(replicaStep{from: from, to: to, gives: r, back: mb.runOf(int(t), even, r.slots())}, best)
					}
				}
			}
		}
		// Try swaps among one primary's slots, which keep its replica counts per node, and then with any slot.
		for _, list := range [][]uint16{mb.ofPair[mb.at(int(s), to)], theirs} {
			for _, t := range nearest(list, mb.bytes[s]-even, sizeOf) {
				if mb.canMove(int(t), to, from) {
					mb.try(replicaStep{from: from, to: to, gives: singleSlot(s), back: singleSlot(t)}, best)
				}
			}
		}
	}
	for _, s := range nearest(mine, even, sizeOf) {
		try(s)
	}
	stride := max(1, len(mine)/stepSamples)
	for at := len(mine) - 1; at >= 0; at -= stride {
		try(mine[at])
	}
}

// tradable returns from's replica slots whose primary also has to as a partner, sorted by size.
func (mb *memoryBalancer) tradable(from, to Index) []uint16 {
	if !mb.bounded() {
		return mb.list[from]
	}
	return slices.DeleteFunc(slices.Clone(mb.list[from]), func(slot uint16) bool { return !mb.isPartner(int(slot), to) })
}

func (mb *memoryBalancer) canMove(slot int, from, to Index) bool {
	return mb.canHold(to, mb.others(slot, slices.Index(mb.holders[slot], from)))
}

// try replaces best with s if s scores higher and keeps the replica counts balanced.
func (mb *memoryBalancer) try(s replicaStep, best *replicaStep) {
	moved, touched := mb.runBytes(s.gives)-mb.runBytes(s.back), float64(s.gives.slots()+s.back.slots())
	gain := mb.penalty(s.from, mb.has[s.from]) + mb.penalty(s.to, mb.has[s.to]) -
		mb.penalty(s.from, mb.has[s.from]-moved) - mb.penalty(s.to, mb.has[s.to]+moved)
	if gain < minGainPerSlot*touched || gain < oversizedGainFactor*minGainPerSlot*touched && mb.overBytes(s.from) > 1 {
		return
	}
	borderDelta := mb.borderDelta(s.gives, s.from, s.to) + mb.borderDelta(s.back, s.to, s.from)
	if gain < minGainPerSlot*(touched+mb.surcharge(borderDelta)) {
		return
	}
	price := borderPrice * float64(borderDelta)
	for slot := s.gives.start; slot < s.gives.end; slot++ {
		price += mb.price(slot, s.from, s.to)
	}
	for slot := s.back.start; slot < s.back.end; slot++ {
		price += mb.price(slot, s.to, s.from)
	}
	if s.score = gain / max(price, minPrice); s.score > best.score && mb.keepsEven(s) {
		*best = s
	}
}

// price returns the change in the number of full syncs.
func (mb *memoryBalancer) price(slot int, from, to Index) float64 {
	price := 0.0
	if !mb.had(slot, to) {
		price++
	}
	if !mb.had(slot, from) {
		price--
	}
	return price
}

// keepsEven reports whether s leaves the replica counts at least as balanced as before.
func (mb *memoryBalancer) keepsEven(s replicaStep) bool {
	if n := float64(s.gives.slots() - s.back.slots()); n > 0 && (mb.over(s.from)-n < -mb.slack[s.from] || mb.over(s.to)+n > mb.slack[s.to]) {
		return false
	}
	at := [4]int{mb.at(s.gives.start, s.from), mb.at(s.gives.start, s.to), -1, -1}
	if s.back.slots() > 0 {
		at[2], at[3] = mb.at(s.back.start, s.to), mb.at(s.back.start, s.from)
	}
	was := mb.pairsAt(at)
	mb.shift(at, s.gives.slots(), s.back.slots())
	is := mb.pairsAt(at)
	mb.shift(at, -s.gives.slots(), -s.back.slots())
	return is <= was
}

// shift updates the per-pair replica counts: gives slots move from at[0] to at[1], and back slots from at[2] to at[3].
func (mb *memoryBalancer) shift(at [4]int, gives, back int) {
	for k, by := range [4]int{-gives, gives, -back, back} {
		if at[k] >= 0 {
			mb.pair[at[k]] += by
		}
	}
}

// pairsAt returns how far the replica counts of the given (primary, replica node) pairs are beyond tolerance.
func (mb *memoryBalancer) pairsAt(at [4]int) float64 {
	sum := 0.0
	for k, a := range at {
		if a >= 0 && !slices.Contains(at[:k], a) {
			sum += max(0, math.Abs(float64(mb.pair[a])-mb.want[a])-mb.pairSlack(mb.want[a]))
		}
	}
	return sum
}

func (mb *memoryBalancer) apply(s replicaStep) {
	mb.moveRun(s.gives, s.from, s.to)
	mb.moveRun(s.back, s.to, s.from)
}

func (mb *memoryBalancer) moveRun(r run, from, to Index) {
	mb.current += mb.borderDelta(r, from, to)
	for slot := r.start; slot < r.end; slot++ {
		mb.move(slot, from, to)
	}
}

// runOf returns the longest run from slot with identical nodes, limited to most slots and the given total size.
func (mb *memoryBalancer) runOf(slot int, bytes int64, most int) run {
	end, sum := slot, int64(0)
	for end < Slots && end-slot < most && sum+mb.bytes[end] <= bytes && mb.same(slot, end) {
		sum += mb.bytes[end]
		end++
	}
	return run{slot, end}
}

func (mb *memoryBalancer) runBytes(r run) (sum int64) {
	for slot := r.start; slot < r.end; slot++ {
		sum += mb.bytes[slot]
	}
	return sum
}

// borderDelta returns the change in the number of slot ranges if r's replicas move between the nodes.
func (mb *memoryBalancer) borderDelta(r run, from, to Index) (n int) {
	if r.slots() == 0 {
		return 0
	}
	set := append(make([]Index, 0, MaxReplicas), mb.holders[r.start]...)
	set[slices.Index(set, from)] = to
	then := replicaSetOf(set)
	for _, at := range [2][2]int{{r.start, r.start - 1}, {r.end - 1, r.end}} {
		if neighbour := at[1]; neighbour >= 0 && neighbour < Slots && mb.primary[neighbour] == mb.primary[r.start] {
			if mb.same(at[0], neighbour) {
				n++
			}
			if replicaSetOf(mb.holders[neighbour]) == then {
				n--
			}
		}
	}
	return n
}

func (mb *memoryBalancer) move(slot int, from, to Index) {
	mb.holders[slot][slices.Index(mb.holders[slot], from)] = to
	mb.count(slot, from, -1)
	mb.count(slot, to, 1)
	mb.has[from] -= mb.bytes[slot]
	mb.has[to] += mb.bytes[slot]
	for _, list := range []*[]uint16{&mb.list[from], &mb.ofPair[mb.at(slot, from)]} {
		at, _ := slices.BinarySearchFunc(*list, uint16(slot), mb.compare)
		*list = slices.Delete(*list, at, at+1)
	}
	for _, list := range []*[]uint16{&mb.list[to], &mb.ofPair[mb.at(slot, to)]} {
		at, _ := slices.BinarySearchFunc(*list, uint16(slot), mb.compare)
		*list = slices.Insert(*list, at, uint16(slot))
	}
}
