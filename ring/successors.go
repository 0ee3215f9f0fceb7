package ring

import "slices"

// Heir names the successor of a slot's failed primary.
type Heir struct {
	Slot uint16
	Node Index
}

// Heirs deterministically picks a successor for each slot whose primary is gone, in slot order. It spreads the slots by
// weight over the surviving in-sync replicas, with standbys and draining nodes as a last resort. Slots without such a
// replica are omitted.
func Heirs(m *Map, gone func(Index) bool) []Heir {
	held, isGone := make([]int, len(m.Nodes)), make([]bool, len(m.Nodes))
	for i, c := range m.Counts() {
		held[i], isGone[i] = c.Primaries, gone(Index(i))
	}
	if !slices.Contains(isGone, true) || !slices.Contains(isGone, false) {
		return nil
	}
	var successors []Heir
	for slot := range m.Slots {
		if p := m.Slots[slot].Primary; p == None || !isGone[p] {
			continue
		}
		if successor := m.bestSuccessor(uint16(slot), isGone, held); successor != None {
			held[successor]++
			successors = append(successors, Heir{uint16(slot), successor})
		}
	}
	// The greedy first pass is biased by slot order, so each slot chooses again, knowing all other choices. This
	// converges in two or three rounds; the limit only guards against a cycle.
	const rounds = 8
	for range rounds {
		changed := false
		for i := range successors {
			h := &successors[i]
			held[h.Node]--
			if successor := m.bestSuccessor(h.Slot, isGone, held); successor != h.Node && m.lighter(successor, h.Node, held) {
				h.Node, changed = successor, true
			}
			held[h.Node]++
		}
		if !changed {
			break
		}
	}
	m.groupSuccessors(successors, isGone)
	return successors
}

// groupSuccessors swaps successors between slots with the same candidates, so that adjacent slots share a primary.
func (m *Map) groupSuccessors(successors []Heir, gone []bool) {
	type choice struct {
		primary Index
		among   replicaSet
	}
	groupAdjacent(len(successors),
		func(i int) choice {
			s := &m.Slots[successors[i].Slot]
			among := make([]Index, 0, MaxReplicas)
			for k, r := range s.Copies() {
				if s.InSync>>k&1 == 1 && !gone[r] {
					among = append(among, r)
				}
			}
			return choice{s.Primary, replicaSetOf(among)}
		},
		func(i int) Index { return successors[i].Node },
		func(i int, successor Index) { successors[i].Node = successor },
		func(i int, last Index) Index {
			if slot := successors[i].Slot; slot > 0 && (i == 0 || successors[i-1].Slot != slot-1) {
				return m.Slots[slot-1].Primary
			}
			return last
		})
}

// bestSuccessor returns the slot's least loaded surviving in-sync replica, or None.
func (m *Map) bestSuccessor(slot uint16, gone []bool, held []int) Index {
	s := &m.Slots[slot]
	best := None
	for k, r := range s.Copies() {
		if s.InSync>>k&1 == 1 && !gone[r] && (best == None || m.lighter(r, best, held)) {
			best = r
		}
	}
	return best
}

// lighter reports whether a should take the slot rather than b: because b is a standby or is being drained, or because
// a has less for its weight.
func (m *Map) lighter(a, b Index, held []int) bool {
	x, y := &m.Nodes[a], &m.Nodes[b]
	if willing, other := x.Weight > 0 && !x.Draining, y.Weight > 0 && !y.Draining; willing != other {
		return willing
	}
	return held[a]*max(1, y.Weight) < held[b]*max(1, x.Weight)
}
