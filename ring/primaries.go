package ring

import "slices"

// choosePrimaries fills t.primary.
func (t *target) choosePrimaries() {
	held := make([]int, len(t.cur.Nodes))
	t.balance = nil
	if t.weighs() {
		t.balance = newBalance(t.goal.Costs, t.goal.Free, t.fleet, t.primary)
		home := make([]Index, Slots) // cached, because the search reads it millions of times
		for slot := range home {
			home[slot] = t.now(slot)
		}
		t.balance.home, t.balance.most = func(slot int) Index { return home[slot] }, maxRanges(len(t.node), t.goal.Replicas)*3/4
		t.balance.stays = func(slot int) bool { return t.heir[slot] != None }
		t.balance.ready = func(slot int, to Index) bool { return t.cur.Slots[slot].IsInSync(to) }
	}
	for slot := range t.primary {
		t.primary[slot] = None
		if now := t.now(slot); now != None && !t.goal.Free.Has(uint16(slot)) && (t.goal.Pinned || t.fleet.primary[now] > 0) {
			t.primary[slot] = now
			held[now]++
			if t.balance != nil {
				t.balance.give(slot, None, now)
			}
		}
	}
	room := t.room(held)
	t.moveKeyed(room)
	if t.balance != nil {
		room = t.even(room)
	}
	t.placeFree(room)
}

// usesCosts reports whether placement considers slot sizes and loads.
func (t *target) weighs() bool {
	return t.goal.Costs != nil && !t.goal.Pinned &&
		slices.ContainsFunc(t.goal.Costs[:], func(c Cost) bool { return c.Bytes > 0 || c.Ops > 0 })
}

// capacity returns how many slots each node must gain or, if negative, lose. With known costs, no node must lose any
// while all counts are roughly fair, because the balancer then chooses the moves.
func (t *target) room(held []int) []int {
	room := t.fleet.quotas(held, t.goal.Pinned)
	if t.balance != nil {
		if keeping := t.fleet.quotas(held, true); t.balance.within(keeping) {
			room = keeping
		}
	}
	for i := range room {
		room[i] -= held[i]
	}
	return room
}

// even runs the balancer on the non-empty slots, which must all be assigned, and returns the capacity left for empty
// slots.
func (t *target) even(room []int) []int {
	const rounds = 8 // two usually suffice: the second confirms that nothing changes
	for range rounds {
		stepped := t.balance.search(room)
		held := make([]int, len(room))
		for slot, p := range t.primary {
			if p != None && !t.goal.Free.Has(uint16(slot)) {
				held[p]++
			}
		}
		room = t.room(held)
		if !stepped {
			break
		}
	}
	return room
}

// moveKeyed assigns non-empty slots that have no primary, or whose primary is over its quota. Moves that would skew
// bytes or operations come last.
func (t *target) moveKeyed(room []int) {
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
				if s.IsInSync(to) && room[to] > 0 {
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
			return t.roomiest(slot, room)
		},
		func(slot int) Index { return t.roomiest(slot, room) },
	}
	fits := func(int, Index, Index) bool { return true }
	if t.balance != nil {
		fits = t.balance.fits
	}
	shed := t.newShedding(room)
	for _, receiver := range rounds {
		t.moveRound(room, receiver, func(slot int, from, to Index) bool { return fits(slot, from, to) && shed.may(slot, from) })
	}
	if t.balance != nil {
		for _, receiver := range rounds {
			t.moveRound(room, receiver, fits)
		}
	}
	for _, receiver := range rounds {
		t.moveRound(room, receiver, func(int, Index, Index) bool { return true })
	}
}

// shedding makes a primary give up slots proportionally across its replica nodes. Otherwise one node could lose all its
// replicas of that primary, and restoring the balance would take full syncs.
type shedding struct {
	t    *target
	left []int // at [from*nodes+holder]: slots of from, replicated on holder, that may still move
}

func (t *target) newShedding(room []int) *shedding {
	n := len(room)
	s, held := &shedding{t, make([]int, n*n)}, make([]int, n)
	for slot, from := range t.primary {
		if from == None || room[from] >= 0 {
			continue
		}
		held[from]++
		for _, r := range t.cur.Slots[slot].Copies() {
			s.left[int(from)*n+int(r)]++
		}
	}
	for at := range s.left {
		if from := at / n; s.left[at] > 0 {
			s.left[at] = (s.left[at]*-room[from] + held[from] - 1) / held[from]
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
func (t *target) moveRound(room []int, receiver func(slot int) Index, fits func(slot int, from, to Index) bool) {
	for slot := range t.primary {
		from := t.primary[slot]
		if t.goal.Free.Has(uint16(slot)) || from != None && (t.goal.Pinned || room[from] >= 0 || t.heir[slot] != None) {
			continue
		}
		to := receiver(slot)
		if to == None || room[to] <= 0 || !fits(slot, from, to) {
			continue
		}
		if from != None {
			room[from]++
		}
		t.primary[slot] = to
		room[to]--
		if t.balance != nil {
			t.balance.give(slot, from, to)
		}
	}
}

// placeFree assigns each empty slot to its preferred primary, else its current one, else any node with capacity.
func (t *target) placeFree(room []int) {
	rounds := []func(slot int) Index{t.prefers, t.now, func(slot int) Index { return t.roomiest(slot, room) }}
	for _, receiver := range rounds {
		for slot := range t.primary {
			if t.primary[slot] != None {
				continue
			}
			if to := receiver(slot); to != None && room[to] > 0 {
				t.primary[slot] = to
				room[to]--
			}
		}
	}
}

// mostCapacity returns the previous slot's primary if it has capacity, or else the node with the most.
func (t *target) roomiest(slot int, room []int) Index {
	if slot > 0 {
		if to := t.primary[slot-1]; to != None && room[to] > 0 {
			return to
		}
	}
	best := Index(0)
	for i := range room {
		if room[i] > room[best] {
			best = Index(i)
		}
	}
	return best
}
