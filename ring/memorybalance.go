package ring

import (
	"cmp"
	"math"
	"slices"
)

// memoryBalancer moves and swaps replicas to balance each node's total bytes, with the local search of balance.go. It
// respects zones, and never undoes the balance of replica counts that replicaPlacer.even has reached.
type memoryBalancer struct {
	*replicaPlacer
	bytes  []int64               // size of each slot
	has    []int64               // current bytes per node
	share  []float64             // fair bytes per node
	sum    float64               // total of all shares
	had    func(int, Index) bool // the node already has the slot's data
	list   [][]uint16            // per node: its replica slots, sorted by size
	ofPair [][]uint16            // like list, per pair of primary and replica node
	stuck  []bool                // per node: no improving step was found in this sweep
	borders
}

// replicaStep is a step that moves replicas. All slots of a run have the same nodes.
type replicaStep step

func newMemoryBalancer(c *replicaPlacer, b *balancer, had func(int, Index) bool) *memoryBalancer {
	n := len(c.total)
	l := &memoryBalancer{
		replicaPlacer: c, bytes: make([]int64, Slots), has: make([]int64, n), share: make([]float64, n), had: had,
		list: make([][]uint16, n), ofPair: make([][]uint16, n*n), stuck: make([]bool, n),
	}
	slotsOf := make([]int, n)
	for slot, p := range c.primary {
		l.bytes[slot] = b.loads[slot][inBytes]
		slotsOf[p]++
	}
	// Use each primary's fair share instead of its actual bytes, so that replicas compensate for uneven primaries.
	copied := 0.0
	for p, slots := range slotsOf {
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
func (l *memoryBalancer) search() bool {
	l.fill()
	steps, sweep := 0, 0
	for steps < balanceSteps {
		i := l.worst()
		if i == None {
			if sweep == 0 {
				break
			}
			clear(l.stuck)
			sweep = 0
			continue
		}
		s, found := l.bestStep(i)
		if !found {
			l.stuck[i] = true
			continue
		}
		l.apply(s)
		steps++
		sweep++
	}
	clear(l.stuck)
	return steps > 0
}

// fill recomputes the per-node totals and sorted lists.
func (l *memoryBalancer) fill() {
	clear(l.has)
	l.current = 0
	for slot := 1; slot < Slots; slot++ {
		if !l.same(slot-1, slot) {
			l.current++
		}
	}
	for _, lists := range [][][]uint16{l.list, l.ofPair} {
		for i := range lists {
			lists[i] = lists[i][:0]
		}
	}
	for slot, list := range l.holders {
		l.has[l.primary[slot]] += l.bytes[slot]
		for _, r := range list {
			l.has[r] += l.bytes[slot]
			l.list[r] = append(l.list[r], uint16(slot))
		}
	}
	for i := range l.list {
		slices.SortFunc(l.list[i], l.compare)
		for _, slot := range l.list[i] {
			at := l.at(int(slot), Index(i))
			l.ofPair[at] = append(l.ofPair[at], slot)
		}
	}
}

func (l *memoryBalancer) compare(x, y uint16) int {
	return cmp.Or(cmp.Compare(l.bytes[x], l.bytes[y]), cmp.Compare(x, y))
}

// penalty returns node i's contribution to the objective if it holds has bytes.
func (l *memoryBalancer) penalty(i Index, has int64) float64 {
	share := l.share[i]
	if share <= 0 {
		return 0
	}
	return share / l.sum * deviationPenalty(float64(has)/share-1, targetTolerance[inBytes])
}

func (l *memoryBalancer) worst() Index {
	best, most := None, 0.0
	for k := range l.has {
		if i := Index(k); !l.stuck[i] && l.weights.replica[i] > 0 {
			if bad := l.penalty(i, l.has[i]); bad > most {
				best, most = i, bad
			}
		}
	}
	return best
}

// overBytes returns node i's relative deviation from its share.
func (l *memoryBalancer) overBytes(i Index) float64 { return float64(l.has[i])/max(1, l.share[i]) - 1 }

func (l *memoryBalancer) bestStep(i Index) (step replicaStep, found bool) {
	gives := l.overBytes(i) > 0
	var others []Index
	for k := range l.has {
		if r := Index(k); r != i && l.weights.replica[r] > 0 {
			others = append(others, r)
		}
	}
	slices.SortStableFunc(others, func(x, y Index) int {
		c := cmp.Compare(l.overBytes(x), l.overBytes(y))
		if gives {
			return c
		}
		return -c
	})
	for at, k := range others {
		if at == stepPartners && step.score > 0 || at == lastPartners {
			break
		}
		if gives {
			l.tryMoves(i, k, &step)
		} else {
			l.tryMoves(k, i, &step)
		}
	}
	return step, step.score > 0
}

// tryMoves samples moves and swaps that transfer bytes between the nodes, and keeps the best one.
func (l *memoryBalancer) tryMoves(from, to Index, best *replicaStep) {
	wf, wt := l.share[from], l.share[to]
	even := int64((float64(l.has[from])*wt - float64(l.has[to])*wf) / (wf + wt))
	if even <= 0 {
		return
	}
	sizeOf := func(slot uint16) int64 { return l.bytes[slot] }
	try := func(s uint16) {
		if !l.canMove(int(s), from, to) {
			return
		}
		l.try(replicaStep{from: from, to: to, gives: singleSlot(s)}, best)
		if r := l.runOf(int(s), even, Slots); r.slots() > 1 {
			l.try(replicaStep{from: from, to: to, gives: r}, best)
			for _, list := range [][]uint16{l.ofPair[l.at(int(s), to)], l.list[to]} {
				for _, t := range nearest(list, 0, sizeOf) {
					if l.canMove(int(t), to, from) {
						l.try(replicaStep{from: from, to: to, gives: r, back: l.runOf(int(t), even, r.slots())}, best)
					}
				}
			}
		}
		// Try swaps among one primary's slots, which keep its replica counts per node, and then with any slot.
		for _, list := range [][]uint16{l.ofPair[l.at(int(s), to)], l.list[to]} {
			for _, t := range nearest(list, l.bytes[s]-even, sizeOf) {
				if l.canMove(int(t), to, from) {
					l.try(replicaStep{from: from, to: to, gives: singleSlot(s), back: singleSlot(t)}, best)
				}
			}
		}
	}
	mine := l.list[from]
	for _, s := range nearest(mine, even, sizeOf) {
		try(s)
	}
	stride := max(1, len(mine)/stepSamples)
	for at := len(mine) - 1; at >= 0; at -= stride {
		try(mine[at])
	}
}

func (l *memoryBalancer) canMove(slot int, from, to Index) bool {
	return l.canHold(to, l.others(slot, slices.Index(l.holders[slot], from)))
}

// try replaces best with s if s scores higher and keeps the replica counts balanced.
func (l *memoryBalancer) try(s replicaStep, best *replicaStep) {
	moved, touched := l.runBytes(s.gives)-l.runBytes(s.back), float64(s.gives.slots()+s.back.slots())
	gain := l.penalty(s.from, l.has[s.from]) + l.penalty(s.to, l.has[s.to]) -
		l.penalty(s.from, l.has[s.from]-moved) - l.penalty(s.to, l.has[s.to]+moved)
	if gain < minGainPerSlot*touched || gain < oversizedGainFactor*minGainPerSlot*touched && l.overBytes(s.from) > 1 {
		return
	}
	borderDelta := l.borderDelta(s.gives, s.from, s.to) + l.borderDelta(s.back, s.to, s.from)
	if gain < minGainPerSlot*(touched+l.surcharge(borderDelta)) {
		return
	}
	price := borderPrice * float64(borderDelta)
	for slot := s.gives.start; slot < s.gives.end; slot++ {
		price += l.price(slot, s.from, s.to)
	}
	for slot := s.back.start; slot < s.back.end; slot++ {
		price += l.price(slot, s.to, s.from)
	}
	if s.score = gain / max(price, minPrice); s.score > best.score && l.keepsEven(s) {
		*best = s
	}
}

// price returns the change in the number of full syncs.
func (l *memoryBalancer) price(slot int, from, to Index) float64 {
	price := 0.0
	if !l.had(slot, to) {
		price++
	}
	if !l.had(slot, from) {
		price--
	}
	return price
}

// keepsEven reports whether s leaves the replica counts at least as balanced as before.
func (l *memoryBalancer) keepsEven(s replicaStep) bool {
	if n := float64(s.gives.slots() - s.back.slots()); n > 0 && (l.over(s.from)-n < -l.slack[s.from] || l.over(s.to)+n > l.slack[s.to]) {
		return false
	}
	at := [4]int{l.at(s.gives.start, s.from), l.at(s.gives.start, s.to), -1, -1}
	if s.back.slots() > 0 {
		at[2], at[3] = l.at(s.back.start, s.to), l.at(s.back.start, s.from)
	}
	was := l.pairsAt(at)
	l.shift(at, s.gives.slots(), s.back.slots())
	is := l.pairsAt(at)
	l.shift(at, -s.gives.slots(), -s.back.slots())
	return is <= was
}

// shift updates the per-pair replica counts: gives slots move from at[0] to at[1], and back slots from at[2] to at[3].
func (l *memoryBalancer) shift(at [4]int, gives, back int) {
	for k, by := range [4]int{-gives, gives, -back, back} {
		if at[k] >= 0 {
			l.pair[at[k]] += by
		}
	}
}

// pairsAt returns how far the replica counts of the given (primary, replica node) pairs are beyond tolerance.
func (l *memoryBalancer) pairsAt(at [4]int) float64 {
	sum := 0.0
	for k, a := range at {
		if a >= 0 && !slices.Contains(at[:k], a) {
			sum += max(0, math.Abs(float64(l.pair[a])-l.want[a])-l.pairSlack(l.want[a]))
		}
	}
	return sum
}

func (l *memoryBalancer) apply(s replicaStep) {
	l.moveRun(s.gives, s.from, s.to)
	l.moveRun(s.back, s.to, s.from)
}

func (l *memoryBalancer) moveRun(r run, from, to Index) {
	l.current += l.borderDelta(r, from, to)
	for slot := r.start; slot < r.end; slot++ {
		l.move(slot, from, to)
	}
}

// runOf returns the longest run from slot with identical nodes, limited to most slots and the given total size.
func (l *memoryBalancer) runOf(slot int, bytes int64, most int) run {
	end, sum := slot, int64(0)
	for end < Slots && end-slot < most && sum+l.bytes[end] <= bytes && l.same(slot, end) {
		sum += l.bytes[end]
		end++
	}
	return run{slot, end}
}

func (l *memoryBalancer) runBytes(r run) (sum int64) {
	for slot := r.start; slot < r.end; slot++ {
		sum += l.bytes[slot]
	}
	return sum
}

// borderDelta returns the change in the number of slot ranges if r's replicas move between the nodes.
func (l *memoryBalancer) borderDelta(r run, from, to Index) (n int) {
	if r.slots() == 0 {
		return 0
	}
	set := append(make([]Index, 0, MaxReplicas), l.holders[r.start]...)
	set[slices.Index(set, from)] = to
	then := replicaSetOf(set)
	for _, at := range [2][2]int{{r.start, r.start - 1}, {r.end - 1, r.end}} {
		if neighbour := at[1]; neighbour >= 0 && neighbour < Slots && l.primary[neighbour] == l.primary[r.start] {
			if l.same(at[0], neighbour) {
				n++
			}
			if replicaSetOf(l.holders[neighbour]) == then {
				n--
			}
		}
	}
	return n
}

func (l *memoryBalancer) move(slot int, from, to Index) {
	l.holders[slot][slices.Index(l.holders[slot], from)] = to
	l.count(slot, from, -1)
	l.count(slot, to, 1)
	l.has[from] -= l.bytes[slot]
	l.has[to] += l.bytes[slot]
	for _, list := range []*[]uint16{&l.list[from], &l.ofPair[l.at(slot, from)]} {
		at, _ := slices.BinarySearchFunc(*list, uint16(slot), l.compare)
		*list = slices.Delete(*list, at, at+1)
	}
	for _, list := range []*[]uint16{&l.list[to], &l.ofPair[l.at(slot, to)]} {
		at, _ := slices.BinarySearchFunc(*list, uint16(slot), l.compare)
		*list = slices.Insert(*list, at, uint16(slot))
	}
}
