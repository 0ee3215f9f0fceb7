package ring

import "slices"

func (t *target) choosePrimaries() {
	held := make([]int, len(t.cur.Nodes))
	t.balance = nil
	if t.usesCosts() {
		t.balance = newBalancer(t.goal.Costs, t.goal.Free, t.weights, t.primary)
		current := make([]Index, Slots) // cached, because the search reads it millions of times
		for slot := range current {
			current[slot] = t.currentPrimary(slot)
		}
		t.balance.initialPrimary, t.balance.limit = func(slot int) Index { return current[slot] }, maxRanges(len(t.node), t.goal.Replicas)*3/4
		t.balance.pinned = func(slot int) bool { return t.successor[slot] != None }
		t.balance.inSync = func(slot int, to Index) bool { return t.cur.Slots[slot].IsInSync(to) }
	}
	for slot := range t.primary {
		t.primary[slot] = None
		if now := t.currentPrimary(slot); now != None && !t.goal.Free.Has(uint16(slot)) && (t.goal.Pinned || t.weights.primary[now] > 0) {
			t.primary[slot] = now
			held[now]++
			if t.balance != nil {
				t.balance.give(slot, None, now)
			}
		}
	}
	capacity := t.capacity(held)
	t.moveNonEmpty(capacity)
	if t.balance != nil {
		capacity = t.even(capacity)
	}
	t.placeFree(capacity)
}

// usesCosts reports whether placement considers slot sizes and loads.
func (t *target) usesCosts() bool {
	return t.goal.Costs != nil && !t.goal.Pinned &&
		slices.ContainsFunc(t.goal.Costs[:], func(c Cost) bool { return c.Bytes > 0 || c.Ops > 0 })
}

// capacity returns how many slots each node must gain or, if negative, lose. With known costs, no node must lose any
// while all counts are roughly fair, because the balancer then chooses the moves.
func (t *target) capacity(held []int) []int {
	capacity := t.weights.quotas(held, t.goal.Pinned)
	if t.balance != nil {
		if keeping := t.weights.quotas(held, true); t.balance.within(keeping) {
			capacity = keeping
		}
	}
	for i := range capacity {
		capacity[i] -= held[i]
	}
	return capacity
}

// even runs the balancer on the non-empty slots, which must all be assigned, and returns the capacity left for empty
// slots.
func (t *target) even(capacity []int) []int {
	const rounds = 8 // two usually suffice: the second confirms that nothing changes
	for range rounds {
		stepped := t.balance.search(capacity)
		held := make([]int, len(capacity))
		for slot, p := range t.primary {
			if p != None && !t.goal.Free.Has(uint16(slot)) {
				held[p]++
			}
		}
		capacity = t.capacity(held)
		if !stepped {
			break
		}
	}
	return capacity
}

// moveNonEmpty assigns non-empty slots that have no primary, or whose primary is over its quota. Moves that would skew
// bytes or operations come last.
func (t *target) moveNonEmpty(capacity []int) {
	rounds := []func(slot int) Index{
		func(slot int) Index {
			if to := t.prefers(slot); t.cur.Slots[slot].IsInSync(to) {
				return to
			}
			return None
		},
		func(slot int) Index {
			s := &t.cur.Slots[slot]
			for _, to := range s.Copies() {
				if s.IsInSync(to) && capacity[to] > 0 {
					return to
				}
			}
			return None
		},
		t.prefers,
		func(slot int) Index {
			if t.primary[slot] == t.prefers(slot) {
				return None
			}
			return t.mostCapacity(slot, capacity)
		},
		func(slot int) Index { return t.mostCapacity(slot, capacity) },
	}
	fits := func(int, Index, Index) bool { return true }
	if t.balance != nil {
		fits = t.balance.fits
	}
	shed := t.newShedding(capacity)
	for _, receiver := range rounds {
		t.moveRound(capacity, receiver, func(slot int, from, to Index) bool { return fits(slot, from, to) && shed.may(slot, from) })
	}
	if t.balance != nil {
		for _, receiver := range rounds {
			t.moveRound(capacity, receiver, fits)
		}
	}
	for _, receiver := range rounds {
		t.moveRound(capacity, receiver, func(int, Index, Index) bool { return true })
	}
}

// shedding makes a primary give up slots proportionally across its replica nodes. Otherwise one node could lose all its
// replicas of that primary, and restoring the balance would take full syncs.
type shedding struct {
	t    *target
	left []int // at [from*nodes+holder]: slots of from, replicated on holder, that may still move
}

func (t *target) newShedding(capacity []int) *shedding {
	n := len(capacity)
	s, held := &shedding{t, make([]int, n*n)}, make([]int, n)
	for slot, from := range t.primary {
		if from == None || capacity[from] >= 0 {
			continue
		}
		held[from]++
		for _, r := range t.cur.Slots[slot].Copies() {
			s.left[int(from)*n+int(r)]++
		}
	}
	for at := range s.left {
		if from := at / n; s.left[at] > 0 {
			s.left[at] = (s.left[at]*-capacity[from] + held[from] - 1) / held[from]
		}
	}
	return s
}

// may reports whether the slot may move and, if so, counts it.
func (s *shedding) may(slot int, from Index) bool {
	if from == None {
		return true
	}
	copies, row := s.t.cur.Slots[slot].Copies(), s.left[int(from)*len(s.t.cur.Nodes):]
	for _, r := range copies {
		if row[r] <= 0 {
			return false
		}
	}
	for _, r := range copies {
		row[r]--
	}
	return true
}

// moveRound moves the slots that have to move, have a receiver and fit there.
func (t *target) moveRound(capacity []int, receiver func(slot int) Index, fits func(slot int, from, to Index) bool) {
	for slot := range t.primary {
		from := t.primary[slot]
		if t.goal.Free.Has(uint16(slot)) || from != None && (t.goal.Pinned || capacity[from] >= 0 || t.successor[slot] != None) {
			continue
		}
		to := receiver(slot)
		if to == None || capacity[to] <= 0 || !fits(slot, from, to) {
			continue
		}
		if from != None {
			capacity[from]++
		}
		t.primary[slot] = to
		capacity[to]--
		if t.balance != nil {
			t.balance.give(slot, from, to)
		}
	}
}

// placeFree assigns each empty slot to its preferred primary, else its current one, else any node with capacity.
func (t *target) placeFree(capacity []int) {
	rounds := []func(slot int) Index{t.prefers, t.currentPrimary, func(slot int) Index { return t.mostCapacity(slot, capacity) }}
	for _, receiver := range rounds {
		for slot := range t.primary {
			if t.primary[slot] != None {
				continue
			}
			if to := receiver(slot); to != None && capacity[to] > 0 {
				t.primary[slot] = to
				capacity[to]--
			}
		}
	}
}

// mostCapacity returns the previous slot's primary if it has capacity, or else the node with the most.
func (t *target) mostCapacity(slot int, capacity []int) Index {
	if slot > 0 {
		if to := t.primary[slot-1]; to != None && capacity[to] > 0 {
			return to
		}
	}
	best := Index(0)
	for i := range capacity {
		if capacity[i] > capacity[best] {
			best = Index(i)
		}
	}
	return best
}
