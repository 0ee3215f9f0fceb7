package ring

import (
	"cmp"
	"math"
	"slices"
)

// CLUSTER SLOTS has one entry per slot range, and some clients fetch it on every connection. So placement keeps
// adjacent slots on the same nodes, as far as balance allows:
//   - The hash ring assigns runs of slots (runLength), and slots move in runs.
//   - Only replica counts matter for balance, so arrange gives adjacent slots the same replicas.
//   - Skewed loads require moving single slots, but each new border has a price, and their number is limited.
//   - If a map has too many ranges anyway, defragment first merges the lightest ones into their neighbours. If only
//     empty slots may move, absorbShortRanges does.

// maxRanges returns the desired limit on slot ranges. With the 25% extra that isFragmented tolerates, CLUSTER SLOTS has
// at most 100 ranges and 20 KB per node.
func maxRanges(nodes, replicas int) int {
	return nodes * min(80, 160/(1+replicas))
}

// borders counts the places where adjacent slots have different nodes.
type borders struct{ current, limit int }

// borderPrice is the cost of one more slot range in the map, in moved slots.
const borderPrice = 4

// surcharge returns the extra gain, in moved slots, required to add borders. It grows as the limit approaches.
func (b *borders) surcharge(borderDelta int) float64 {
	switch left := b.limit - b.current - borderDelta; {
	case borderDelta <= 0:
		return 0
	case left < 0:
		return math.Inf(1)
	default:
		return borderPrice * float64(borderDelta) * float64(b.limit) / float64(left+1)
	}
}

// Movable returns the longest ranges of empty slots, which may move while non-empty slots stay. Each moved range may
// add four permanent borders, at its ends and where it is split between nodes. So the more fragmented the map, the
// fewer ranges move, down to one per node.
func Movable(m *Map, free *SlotSet, nodes, replicas int) *SlotSet {
	most, borders, last := maxRanges(nodes, replicas), 0, None
	for slot := range m.Slots {
		if free.Has(uint16(slot)) {
			continue
		}
		if p := m.Slots[slot].Primary; p != last {
			borders, last = borders+1, p
		}
	}
	return longestRanges(free, max(nodes, (most-borders)/4))
}

// Scattered returns the slots that should not move because the map would have too many ranges, or nil if all may move.
// now and to hold each slot's current and planned primary. The longest ranges get to move first.
func Scattered(now, to []Index, nodes, replicas int) *SlotSet {
	most := maxRanges(nodes, replicas) * 9 / 8
	if bordersIn(to) <= most {
		return nil
	}
	var pieces []SlotRange
	for slot := range now {
		if now[slot] == to[slot] {
			continue
		}
		if n := len(pieces); n > 0 && int(pieces[n-1].End) == slot-1 && now[slot] == now[slot-1] && to[slot] == to[slot-1] {
			pieces[n-1].End++
		} else {
			pieces = append(pieces, SlotRange{uint16(slot), uint16(slot)})
		}
	}
	slices.SortStableFunc(pieces, func(a, b SlotRange) int { return int(b.End) - int(b.Start) - int(a.End) + int(a.Start) })
	stay, primary, borders := new(SlotSet), slices.Clone(now), bordersIn(now)
	for _, r := range pieces {
		from, goal, more := now[r.Start], to[r.Start], 0
		for _, next := range [2]int{int(r.Start) - 1, int(r.End) + 1} {
			if next >= 0 && next < len(now) {
				switch primary[next] {
				case from:
					more++
				case goal:
					more--
				}
			}
		}
		goes := more <= 0 || borders+more <= most
		if goes {
			borders += more
		}
		for slot := int(r.Start); slot <= int(r.End); slot++ {
			if goes {
				primary[slot] = goal
			} else {
				stay.Add(uint16(slot))
			}
		}
	}
	return stay
}

func bordersIn(primary []Index) (n int) {
	for slot := 1; slot < len(primary); slot++ {
		if primary[slot] != primary[slot-1] {
			n++
		}
	}
	return n
}

// longestRanges returns up to most of the longest ranges in set. Moving the short ones would fragment the map.
func longestRanges(set *SlotSet, most int) *SlotSet {
	ranges := Ranges(set)
	if len(ranges) <= most {
		return set
	}
	slices.SortStableFunc(ranges, func(a, b SlotRange) int { return int(b.End) - int(b.Start) - int(a.End) + int(a.Start) })
	long := new(SlotSet)
	for _, r := range ranges[:most] {
		for slot := int(r.Start); slot <= int(r.End); slot++ {
			long.Add(uint16(slot))
		}
	}
	return long
}

// replicaSet is a sorted, comparable set of nodes, padded with None.
type replicaSet [MaxReplicas + 1]Index

func replicaSetOf(list []Index) (s replicaSet) {
	n := copy(s[:], list)
	if n > 1 {
		slices.Sort(s[:n])
	}
	for i := n; i < len(s); i++ {
		s[i] = None
	}
	return s
}

func (s *replicaSet) appendTo(list []Index) []Index {
	for _, i := range s {
		if i != None {
			list = append(list, i)
		}
	}
	return list
}

// groupAdjacent permutes the values among slots of the same kind, so that equal values are adjacent. before returns the
// preferred value for slot i, given the previous slot's value.
func groupAdjacent[K, V comparable](slots int, kind func(int) K, value func(int) V, set func(int, V), before func(i int, last V) V) {
	type supply struct {
		values []V // in order of first occurrence
		left   []int
	}
	supplies, of := make(map[K]*supply), make([]*supply, slots)
	var s *supply
	var lastKind K
	for i := range slots {
		if k := kind(i); i == 0 || k != lastKind { // most slots are like their neighbour
			if s, lastKind = supplies[k], k; s == nil {
				s = new(supply)
				supplies[k] = s
			}
		}
		of[i] = s
		v := value(i)
		at := slices.Index(s.values, v)
		if at < 0 {
			at = len(s.values)
			s.values, s.left = append(s.values, v), append(s.left, 0)
		}
		s.left[at]++
	}
	var last V
	for i, s := range of {
		at := slices.Index(s.values, before(i, last))
		if at < 0 || s.left[at] == 0 {
			at = 0
			for k, left := range s.left {
				if left > s.left[at] {
					at = k
				}
			}
		}
		s.left[at]--
		last = s.values[at]
		set(i, last)
	}
}

// arrange permutes the new replicas among slots with the same primary and initial replicas, to form long ranges. This
// changes neither a node's replica count per primary nor the number of full syncs.
func (rp *replicaPlacer) arrange() {
	type alike struct {
		primary Index
		had     replicaSet
		fixed   bool
	}
	groupAdjacent(Slots,
		func(slot int) alike { return alike{rp.primary[slot], rp.initial[slot], rp.fixed(slot)} },
		func(slot int) replicaSet { return replicaSetOf(rp.holders[slot]) },
		func(slot int, set replicaSet) { rp.holders[slot] = set.appendTo(rp.holders[slot][:0]) },
		func(_ int, last replicaSet) replicaSet { return last })
}

// neighbourReplicas returns the replicas of the adjacent slots that have the same primary.
func (rp *replicaPlacer) neighbourReplicas(slot int) []Index {
	list := make([]Index, 0, 2*MaxReplicas)
	for _, next := range [2]int{slot - 1, slot + 1} {
		if next >= 0 && next < Slots && rp.primary[next] == rp.primary[slot] {
			list = append(list, rp.holders[next]...)
		}
	}
	return list
}

// same reports whether two slots have the same nodes.
func (rp *replicaPlacer) same(a, b int) bool {
	return rp.primary[a] == rp.primary[b] &&
		(slices.Equal(rp.holders[a], rp.holders[b]) || replicaSetOf(rp.holders[a]) == replicaSetOf(rp.holders[b]))
}

// absorbShortRanges returns m with short empty ranges merged into a neighbour, where that removes borders. They are
// left over when parts of a longer range receive keys, and nothing else would merge them.
func (m *Map) absorbShortRanges(short *SlotSet, usable []bool) *Map {
	result := m
	for _, r := range Ranges(short) {
		to, behind, borders := int(r.Start)-1, int(r.End)+1, 0
		for slot := max(1, to+1); slot <= min(behind, Slots-1); slot++ {
			if !sameNodes(&m.Slots[slot-1], &m.Slots[slot]) {
				borders++
			}
		}
		least := 0
		if to >= 0 && behind < Slots && !sameNodes(&m.Slots[to], &m.Slots[behind]) {
			least = 1
		}
		if to < 0 {
			to = behind
		}
		if p := m.Slots[to].Primary; borders == least || p == None || !usable[p] {
			continue
		}
		if result == m {
			result = m.clone()
		}
		for slot := r.Start; slot <= r.End; slot++ {
			result.Slots[slot] = m.Slots[to]
		}
	}
	return result
}

// span is a range of slots with the same nodes.
type span struct {
	start, end int // end is exclusive
	weight     float64
}

// spans returns the ranges of m, each with the sum of its slots' weights.
func spans(m *Map, weights []float64) []span {
	var list []span
	for slot := range m.Slots {
		if slot == 0 || !sameNodes(&m.Slots[slot], &m.Slots[slot-1]) {
			list = append(list, span{start: slot})
		}
		last := &list[len(list)-1]
		last.end = slot + 1
		last.weight += weights[slot]
	}
	return list
}

func sameNodes(a, b *Slot) bool {
	return a.Primary == b.Primary && a.Next == b.Next && a.ReplicaCount == b.ReplicaCount &&
		(a.Replicas == b.Replicas || replicaSetOf(a.Copies()) == replicaSetOf(b.Copies()))
}

// isFragmented reports whether m has over 5/4 of most ranges.
func (m *Map) isFragmented(most int) bool {
	ranges := 1
	for slot := 1; slot < Slots; slot++ {
		if !sameNodes(&m.Slots[slot], &m.Slots[slot-1]) {
			ranges++
		}
	}
	return ranges > most*5/4
}

// defragment merges the lightest ranges into their neighbours, until 2/3 of most remain. Target then balances the
// result as usual.
func defragment(m *Map, most int, weights []float64) *Map {
	list := spans(m, weights)
	m = m.clone()
	for few := most * 2 / 3; len(list) > few; {
		// Merge the lightest few per round, each into the neighbour that shares more nodes, or else the lighter one.
		order := make([]float64, 0, len(list))
		for i := range list {
			order = append(order, list[i].weight)
		}
		slices.Sort(order)
		light := order[min(len(list)-few, (len(list)+3)/4)-1]
		for i := range list {
			if list[i].weight > light || i > 0 && list[i-1].weight < 0 {
				continue
			}
			to := i + 1
			if i > 0 && (to == len(list) || m.closer(&list[i], &list[i-1], &list[to])) {
				to = i - 1
			}
			for slot := list[i].start; slot < list[i].end; slot++ {
				m.Slots[slot] = m.Slots[list[to].start]
			}
			list[i].weight = -1 // marks the range as merged, so that the next one waits a round
		}
		list = spans(m, weights)
	}
	return m
}

// closer reports whether range s should be merged into a rather than b.
func (m *Map) closer(s, a, b *span) bool {
	common := func(o *span) (n int) {
		x, y := &m.Slots[s.start], &m.Slots[o.start]
		if x.Primary == y.Primary {
			n++
		}
		for _, r := range append(slices.Clone(x.Copies()), x.Primary) {
			if y.Primary == r || y.ReplicaAt(r) >= 0 {
				n += 2
			}
		}
		return n
	}
	return cmp.Or(cmp.Compare(common(b), common(a)), cmp.Compare(a.weight, b.weight)) <= 0
}
