package ring

import (
	"fmt"
	"slices"
)

// Adopting the hash ring's preferences directly would move too much. Bounded loads overflow to the next member, so a
// 21st node changes up to 18% more slots than necessary, and after failovers the map has drifted from the ring.
//
// Instead each node gets a quota by weight, and only the excess moves, which is the minimum. A moving slot goes to the
// first of these with capacity:
//   - an in-sync replica that the ring prefers (a role swap that copies nothing)
//   - any other in-sync replica
//   - the node that the ring prefers
//   - the previous slot's primary, or the node with the most capacity; slots that the ring wants elsewhere go first
//
// Empty slots move for free. They are placed last, following the ring, into the remaining capacity.

// Goal holds the parameters of Target.
type Goal struct {
	Replicas int              // replicas per slot, 0..MaxReplicas
	Exclude  func(Index) bool // optional: nodes that must hold nothing, like draining ones
	Free     *SlotSet         // optional: empty slots, which move for free
	Pinned   bool             // only Free slots move; others just gain missing or lose surplus replicas
	Costs    *[Slots]Cost     // if nil, only slot counts are balanced
	Limits   []int64          // optional: memory limit per node in bytes, 0 for none; requires Costs
	Machines []string         // optional: the machine of each node; see NewDomains
}

// Target returns a balanced version of cur with the fewest moves, unless that would have too many slot ranges (see
// fragmentation.go). Primaries are within one slot of their weighted share. Replicas are within about 2% or one slot,
// spread over their primary's partners (see partners.go), and in distinct zones, and then on distinct machines, where
// possible. Open handoffs count as done. Target is idempotent, except that slots inherited from excluded nodes are
// balanced by the next call.
//
// With Costs, nodes end up within 5% of their share of slots, primary bytes and total bytes, and within 10% for
// operations, as far as slot sizes allow. A map within these bounds is left alone. Machines are ignored if keeping
// copies apart would take a node beyond its limit in Limits.
//
// Replicas that stay keep their in-sync state, and a primary that becomes a replica is in sync. Target returns ErrPlace
// if no node may hold slots or the goal is out of range.
func Target(cur *Map, g Goal) (*Map, error) {
	t, err := newTarget(cur, g)
	if err != nil {
		return nil, err
	}
	return t.solveWithinLimits(), nil
}

// newTarget builds the hash ring, which takes most of Target's time.
func newTarget(cur *Map, g Goal) (*target, error) {
	switch {
	case len(cur.Nodes) == 0:
		return nil, fmt.Errorf("%w: the map has no nodes", ErrPlace)
	case g.Replicas < 0 || g.Replicas > MaxReplicas:
		return nil, fmt.Errorf("%w: %d replicas, at most %d", ErrPlace, g.Replicas, MaxReplicas)
	}
	t := &target{cur: cur, goal: g, primary: make([]Index, Slots), holders: make([][]Index, Slots)}
	members := t.chooseMembers()
	if len(members) == 0 {
		return nil, fmt.Errorf("%w: no node is eligible to hold slots", ErrPlace)
	}
	if g.Free != nil {
		if t.goal.Free = longestRanges(g.Free, maxRanges(len(members), g.Replicas)/4); g.Pinned {
			t.goal.Free = Movable(cur, g.Free, len(members), g.Replicas)
		}
		t.short = *g.Free
		for i := range t.short {
			t.short[i] &^= t.goal.Free[i]
		}
	}
	var err error
	if t.ring, err = Place(members); err != nil {
		return nil, err
	}
	t.weights = newNodeWeights(len(cur.Nodes), members, func(i int) int { return int(t.node[i]) })
	t.setMachines(g.Machines)
	t.applyMemoryLimits()
	return t, nil
}

// solve iterates to a fixed point, which makes Target idempotent.
func (t *target) solve() *Map {
	t.solveFrom(t.cur)
	for range targetRounds {
		if t.hasSuccessors {
			break // a failed node's successors keep its slots until the data has been copied
		}
		next := *t
		next.solveFrom(synced(t.result()))
		if t.sameResult(&next) {
			break
		}
		t.primary, t.holders = next.primary, next.holders
	}
	return t.result()
}

// solveFrom computes t.primary and t.holders, starting from m.
func (t *target) solveFrom(m *Map) {
	cur := t.cur
	t.cur, t.primary, t.holders = ordered(m), make([]Index, Slots), make([][]Index, Slots)
	t.chooseSuccessors()
	switch most := maxRanges(len(t.node), t.goal.Replicas); {
	case !t.cur.isFragmented(most): // merging ranges costs moves, and may undo a rebalance
	case t.goal.Pinned:
		t.cur = t.cur.absorbShortRanges(&t.short, t.usable)
	case !t.hasSuccessors:
		t.cur = defragment(t.cur, most, t.slotWeights())
	}
	t.choosePrimaries()
	t.chooseReplicas()
	t.cur = cur
}

// ordered returns m with each slot's replicas sorted, so that their arbitrary order cannot affect the result.
func ordered(m *Map) *Map {
	if !slices.ContainsFunc(m.Slots[:], func(s Slot) bool { return !slices.IsSorted(s.Copies()) }) {
		return m
	}
	m = m.clone()
	for i := range m.Slots {
		s, was := &m.Slots[i], m.Slots[i]
		slices.Sort(s.Copies())
		s.InSync = 0
		for k, r := range s.Copies() {
			if was.IsInSync(r) {
				s.InSync |= 1 << k
			}
		}
	}
	return m
}

// slotWeights returns each slot's weight for defragment, including its size and load if known.
func (t *target) slotWeights() []float64 {
	weights := slices.Repeat([]float64{1}, Slots)
	if !t.usesCosts() {
		return weights
	}
	var total load
	for slot := range t.goal.Costs {
		total.add(loadOf(t.goal.Costs[slot]), 1)
	}
	for slot := range weights {
		for d, x := range loadOf(t.goal.Costs[slot]) {
			weights[slot] += Slots * float64(x) / float64(max(1, total[d]))
		}
	}
	return weights
}

// targetRounds bounds the fixed-point iteration. One round usually suffices, but with several zones and replicas the
// result depends on the starting placement.
const targetRounds = 16

// sameResult compares two placements, ignoring the order of replicas.
func (t *target) sameResult(o *target) bool {
	if !slices.Equal(t.primary, o.primary) {
		return false
	}
	for slot, list := range t.holders {
		if len(list) != len(o.holders[slot]) {
			return false
		}
		for _, r := range list {
			if !slices.Contains(o.holders[slot], r) {
				return false
			}
		}
	}
	return true
}

// synced marks all replicas in m as in sync, and returns m.
func synced(m *Map) *Map {
	for i := range m.Slots {
		m.Slots[i].InSync = 1<<m.Slots[i].ReplicaCount - 1
	}
	return m
}

// target is the state of one call to Target. Indexes refer to cur.Nodes.
type target struct {
	cur           *Map
	goal          Goal
	ring          *Placement
	node          []Index // node index of each ring member
	short         SlotSet // empty slots excluded from goal.Free to limit fragmentation
	usable        []bool  // per node: it may hold slots
	successor     []Index // per slot: the successor of an excluded primary, or None
	hasSuccessors bool
	weights       *nodeWeights
	domains       *Domains
	balance       *balancer // nil unless usesCosts
	primary       []Index   // result: each slot's primary
	holders       [][]Index // result: each slot's replicas
}

// chooseMembers returns the nodes that may hold slots, and fills t.usable and t.node.
func (t *target) chooseMembers() []Member {
	t.usable = make([]bool, len(t.cur.Nodes))
	var members []Member
	for _, drained := range []bool{false, true} { // if all nodes are draining, use them anyway
		for i := range t.cur.Nodes {
			n := &t.cur.Nodes[i]
			if n.Draining != drained || t.goal.Exclude != nil && t.goal.Exclude(Index(i)) {
				continue
			}
			t.usable[i] = true
			t.node = append(t.node, Index(i))
			members = append(members, Member{n.ID, n.Weight, n.Zone})
		}
		if len(members) > 0 {
			break
		}
	}
	return members
}

func (t *target) setMachines(machines []string) {
	t.domains = NewDomains(t.cur.Nodes, machines, func(i Index) bool { return t.usable[i] })
}

// chooseSuccessors assigns an excluded node's slots to in-sync replicas, because data cannot be copied from it.
func (t *target) chooseSuccessors() {
	t.successor = slices.Repeat([]Index{None}, Slots)
	if t.goal.Exclude == nil || t.goal.Pinned {
		return
	}
	for _, h := range Heirs(t.cur, func(i Index) bool { return !t.usable[i] && t.goal.Exclude(i) }) {
		t.successor[h.Slot], t.hasSuccessors = h.Node, true
	}
}

// currentPrimary returns the slot's primary after any pending failover or handoff.
func (t *target) currentPrimary(slot int) Index {
	s := &t.cur.Slots[slot]
	if h := t.successor[slot]; h != None {
		return h
	}
	if s.Next != None {
		return s.Next
	}
	return s.Primary
}

// prefers returns the hash ring's preferred primary.
func (t *target) prefers(slot int) Index { return t.node[t.ring.Primary[slot]] }

// result returns the placement as a map with the next epoch.
func (t *target) result() *Map {
	want := t.cur.clone()
	want.Epoch++
	for slot := range want.Slots {
		old, s := &t.cur.Slots[slot], &want.Slots[slot]
		*s = unassigned
		s.Primary, s.Epoch, s.Fresh = t.primary[slot], old.Epoch, old.Fresh
		if s.Primary != old.Primary {
			s.Epoch, s.Fresh = want.Epoch, false
		}
		for _, r := range t.holders[slot] {
			if r == old.Primary || old.IsInSync(r) {
				s.InSync |= 1 << s.ReplicaCount
			}
			s.addReplica(r)
		}
	}
	return want
}

func (t *target) chooseReplicas() {
	copies := min(t.goal.Replicas, len(t.node)-1)
	if t.goal.Pinned && len(t.node) == 1 {
		copies = min(t.goal.Replicas, 1) // a draining node's data can leave only through a replica on the last node
	}
	weighs := copies > 0 && t.balance != nil && t.balance.total[inBytes] > 0
	lists := make([]replicaSet, Slots)
	for slot := range t.holders {
		t.holders[slot] = t.keep(slot, lists[slot][:0])
	}
	// A node that is alone on its machine is eligible for more replicas than others, but has no more memory for them.
	byWeight := weighs || t.domains.machinesDecide()
	c := newReplicaPlacer(t.weights, t.domains, t.primary, t.holders, copies, byWeight)
	c.fixed = func(slot int) bool { return t.goal.Pinned && !t.goal.Free.Has(uint16(slot)) }
	if weighs {
		c.newByteBalancer = func() *memoryBalancer {
			l := newMemoryBalancer(c, t.balance, func(slot int, i Index) bool {
				s := &t.cur.Slots[slot]
				return s.Primary == i || s.ReplicaAt(i) >= 0
			})
			l.limit = maxRanges(len(t.node), t.goal.Replicas)
			return l
		}
	}
	c.place()
}

// keep appends the slot's current holders, including its old primary, that may remain as replicas.
func (t *target) keep(slot int, kept []Index) []Index {
	s := &t.cur.Slots[slot]
	var holders replicaSet
	for _, r := range append(append(holders[:0], s.Copies()...), s.Primary) {
		if r == None || r == t.primary[slot] || t.goal.Replicas == 0 {
			continue
		}
		if t.usable[r] {
			kept = append(kept, r)
		}
	}
	return kept
}
