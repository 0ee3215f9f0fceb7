package ring

// Heir names the successor of a slot's failed primary.
type Heir struct {
	Slot uint16
	Node Index
}

// Heirs deterministically picks a successor for each slot whose primary is gone, in slot order. It spreads the slots by
// weight over the surviving in-sync replicas, with standbys and draining nodes as a last resort. Slots without such a
// replica are omitted.
func Heirs(m *Map, gone func(Index) bool) []Heir {
	held := make([]int, len(m.Nodes))
	for i, c := range m.Counts() {
		held[i] = c.Primaries
	}
	var heirs []Heir
	for slot := range m.Slots {
		if p := m.Slots[slot].Primary; p == None || !gone(p) {
			continue
		}
		if heir := m.heir(uint16(slot), gone, held); heir != None {
			held[heir]++
			heirs = append(heirs, Heir{uint16(slot), heir})
		}
	}
	// The greedy first pass is biased by slot order, so each slot chooses again, knowing all other choices. This
	// converges in two or three rounds; the limit only guards against a cycle.
	const rounds = 8
	for range rounds {
		changed := false
		for i := range heirs {
			h := &heirs[i]
			held[h.Node]--
			if heir := m.heir(h.Slot, gone, held); heir != h.Node && m.lighter(heir, h.Node, held) {
				h.Node, changed = heir, true
			}
			held[h.Node]++
		}
		if !changed {
			break
		}
	}
	m.gatherHeirs(heirs, gone)
	return heirs
}

// groupSuccessors swaps successors between slots with the same candidates, so that adjacent slots share a primary.
func (m *Map) gatherHeirs(heirs []Heir, gone func(Index) bool) {
	type choice struct {
		primary Index
		among   copySet
	}
	gather(len(heirs),
		func(i int) choice {
			s := &m.Slots[heirs[i].Slot]
			among := make([]Index, 0, MaxReplicas)
			for k, r := range s.Copies() {
				if s.InSync>>k&1 == 1 && !gone(r) {
					among = append(among, r)
				}
			}
			return choice{s.Primary, copySetOf(among)}
		},
		func(i int) Index { return heirs[i].Node },
		func(i int, heir Index) { heirs[i].Node = heir },
		func(i int, last Index) Index {
			if slot := heirs[i].Slot; slot > 0 && (i == 0 || heirs[i-1].Slot != slot-1) {
				return m.Slots[slot-1].Primary
			}
			return last
		})
}

// bestSuccessor returns the slot's least loaded surviving in-sync replica, or None.
func (m *Map) heir(slot uint16, gone func(Index) bool, held []int) Index {
	s := &m.Slots[slot]
	best := None
	for k, r := range s.Copies() {
		if s.InSync>>k&1 == 1 && !gone(r) && (best == None || m.lighter(r, best, held)) {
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
