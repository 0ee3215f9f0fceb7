package controller

import (
	"math"
	"slices"
	"sync"

	"github.com/ringcache/ringcache/ring"
)

// During a rebalance the map holds a goal for each moving slot. The controller reaches it with the usual steps:
//   - Add the goal's nodes as replicas, as fast as each receiver's window allows.
//   - Hand off the slot once the new primary is reported in sync.
//   - Drop the other replicas once all of the goal's nodes are in sync.
//
// A slot never has fewer in-sync replicas than before. The next step follows from the map alone, so a new leader can
// resume. A goal is abandoned if one of its nodes is draining, leaving, gone or partitioned from the slot's primary, or
// if the rebalance is canceled. Repair then drops surplus replicas.

const (
	// maxReceiving is the number of slots that may be syncing to one node.
	maxReceiving = ring.Slots / 8
	// maxReceivingBytes limits the planned size of the slots syncing to one node. A single slot may exceed it.
	maxReceivingBytes = 256 << 20
	// A node whose memory is full may still receive 1/fullWindow of its limit. It evicts keys until it drops slots.
	fullWindow = 16
)

// goal is one slot's target placement, as indexes into State.Map.Nodes.
type goal struct {
	active      bool // the goal is not reached yet, and all its nodes are available
	reached     bool
	handoffCost uint8
	primary     ring.Index
	replicas    replicaSet
	bytes       int64
}

// goalPool recycles the 0.5 MB goal arrays, which are needed hundreds of times a second during a rebalance.
var goalPool = sync.Pool{New: func() any { return new([ring.Slots]goal) }}

// free releases the pass's pooled memory. The pass must not be used afterwards.
func (p *pass) free() {
	if p.moving.goals != nil {
		goalPool.Put(p.moving.goals)
		p.moving.goals = nil
	}
}

// rebalanceState is a pass's view of the running rebalance.
type rebalanceState struct {
	goals    *[ring.Slots]goal // indexed by slot; nil without a rebalance
	slots    []int             // number of slots syncing to each node
	bytes    []int64
	capacity []int64 // see survivableBytes
	handoffs int     // how many more may begin
	left     int     // slots not at their goal, including those that this pass changes again
}

// readGoals converts the rebalance's goals to node indexes, and counts the syncs and handoffs in flight.
func (p *pass) readGoals() {
	r := p.Map.Rebalance
	if !r.Running() {
		return
	}
	mv := &p.moving
	mv.goals, mv.slots, mv.bytes = goalPool.Get().(*[ring.Slots]goal), make([]int, len(p.nodes)), make([]int64, len(p.nodes))
	clear(mv.goals[:])
	mv.handoffs, mv.capacity = p.handoffBudget(), p.survivableBytes()
	place, capacity := r.Places(p.Map), p.expectedCapacity()
	for i := range r.Goals {
		from := &r.Goals[i]
		slot := &p.Map.Slots[from.Slot]
		g := &mv.goals[from.Slot]
		if g.reached = p.reached(slot, from, place); g.reached || slot.Primary == ring.None || !p.reachable(from, place) {
			continue
		}
		lacksMemory := func(c ring.Index) bool {
			n := place[c]
			return from.Bytes > capacity[n] && n != slot.Primary && slot.ReplicaAt(n) < 0
		}
		if lacksMemory(from.Primary) || slices.ContainsFunc(from.Copies(), lacksMemory) {
			continue // it is abandoned, unless other goals free memory first
		}
		*g = goal{active: true, handoffCost: uint8(p.handoffCost(from.Slot)), primary: place[from.Primary], replicas: noReplicas, bytes: from.Bytes}
		for _, c := range from.Copies() {
			g.replicas.add(place[c])
		}
		g.replicas = p.limitReplicas(slot, g.replicas)
		mv.left++
		if slot.Next != ring.None {
			mv.handoffs -= int(g.handoffCost)
		}
		for n := range g.holders {
			if slot.ReplicaAt(n) >= 0 && !slot.IsInSync(n) && (p.BatchReplicaChanges || !p.reportedSynced(int(from.Slot), slot, n)) {
				mv.slots[n]++
				mv.bytes[n] += g.bytes
			}
		}
	}
}

// reached reports whether the rebalance has nothing left to do for a slot. If too few nodes are available to supersede
// the replicas outside the goal, those stay.
func (p *pass) reached(slot *ring.Slot, g *ring.SlotGoal, place []ring.Index) bool {
	if int(g.ReplicaCount) < p.possibleReplicas && p.eligibleNodes(slot) < p.possibleReplicas {
		return g.Met(slot, place, ring.MaxReplicas)
	}
	return g.Met(slot, place, p.Replicas) && !p.hasDrainingExtra(slot, g, place)
}

// hasDrainingExtra reports whether a draining node holds a replica that is not part of the goal.
func (p *pass) hasDrainingExtra(slot *ring.Slot, g *ring.SlotGoal, place []ring.Index) bool {
	if int(g.ReplicaCount) >= p.Replicas {
		return false // the slot has only the goal's replicas
	}
	for _, r := range slot.Copies() {
		if p.nodes[r].draining && !slices.ContainsFunc(g.Copies(), func(c ring.Index) bool { return place[c] == r }) {
			return true
		}
	}
	return false
}

// limitReplicas trims a goal's replicas to the current replica count, preferring in-sync and then existing ones.
func (p *pass) limitReplicas(slot *ring.Slot, copies replicaSet) replicaSet {
	if copies.len() <= p.Replicas {
		return copies
	}
	some := noReplicas
	there := func(r ring.Index) bool { return slot.ReplicaAt(r) >= 0 }
	for _, first := range [3]func(ring.Index) bool{slot.IsInSync, there, func(ring.Index) bool { return true }} {
		for _, r := range copies[:copies.len()] {
			if some.len() < p.Replicas && first(r) {
				some.add(r)
			}
		}
	}
	return some
}

// reachable reports whether all of a goal's nodes can take slots. A briefly silent node still counts.
func (p *pass) reachable(g *ring.SlotGoal, place []ring.Index) bool {
	primary := p.Map.Slots[g.Slot].Primary
	detours := p.nodes[primary].degraded // evacuate moves the slot around the cut
	ok := func(i ring.Index) bool {
		takesSlots := i != ring.None && !p.nodes[i].absent && !p.nodes[i].vacating
		return takesSlots && (detours || !p.cut(primary, i))
	}
	for _, c := range g.Copies() {
		if !ok(place[c]) {
			return false
		}
	}
	return ok(place[g.Primary])
}

// holders iterates over the goal's primary and replicas.
func (g *goal) holders(yield func(ring.Index) bool) {
	if !yield(g.primary) {
		return
	}
	for _, c := range g.replicas {
		if c != ring.None && !yield(c) {
			return
		}
	}
}

func (g *goal) has(r ring.Index) bool { return r == g.primary || g.replicas.has(r) }

// goalOf returns slot i's active goal, or nil.
func (p *pass) goalOf(i int) *goal {
	if p.moving.goals == nil || !p.moving.goals[i].active {
		return nil
	}
	return &p.moving.goals[i]
}

// advance moves a slot one step towards its goal. The slot must have a healthy primary and no handoff. It returns false
// if the slot lacks replicas that the goal cannot supply now, so that repair adds them.
func (p *pass) advance(slot *ring.Slot, g *goal, step *slotStep) bool {
	lacks, ready := false, true
	for n := range g.holders {
		if n == slot.Primary {
			continue
		}
		lacks = lacks || slot.ReplicaAt(n) < 0
		ready = ready && slot.IsInSync(n) && !step.markOutOfSync.has(n) && p.nodes[n].healthy
	}
	to := g.primary
	if p.replicaSetFull(slot, g) {
		for _, r := range slot.Copies() {
			if slot.IsInSync(r) && !step.markOutOfSync.has(r) && p.nodes[r].healthy {
				to = r
			}
		}
	}
	switch {
	case slot.Primary != to && (slot.IsInSync(to) || step.markInSync.has(to)) && !step.markOutOfSync.has(to) && p.nodes[to].healthy && !p.nodes[to].journalFailed:
		// Hand off before adding more replicas, so that the load moves as early as possible.
		if p.moving.handoffs > 0 {
			p.moving.handoffs -= int(g.handoffCost)
			step.next = to
		}
		return true
	case lacks:
		return p.addGoalReplicas(slot, g, step) || p.usableReplicas(slot, step) >= p.Replicas
	case ready && slot.Primary == to && p.BatchReplicaChanges: // drop replicas in a later batch
		return true
	case ready && slot.Primary == to:
		return p.dropNonGoalReplicas(slot, g, step)
	}
	return p.usableReplicas(slot, step) >= p.Replicas
}

// replicaSetFull reports whether the new primary cannot be added, because the slot has ring.MaxReplicas replicas that
// all stay. One of them then becomes an interim primary, so that the old primary can be dropped.
func (p *pass) replicaSetFull(slot *ring.Slot, g *goal) bool {
	return int(slot.ReplicaCount) == ring.MaxReplicas && slot.ReplicaAt(g.primary) < 0 && !g.has(slot.Primary) &&
		!slices.ContainsFunc(slot.Copies(), func(r ring.Index) bool { return !g.replicas.has(r) })
}

// dropNonGoalReplicas drops the other replicas once the goal's are in sync. If the replica count exceeds the goal's,
// some stay, in-sync ones first. None goes until enough in-sync ones exist on nodes that stay. It
// returns false if repair must add replicas.
func (p *pass) dropNonGoalReplicas(slot *ring.Slot, g *goal, step *slotStep) bool {
	complete := g.replicas.len()
	others := p.Replicas - complete // non-goal replicas that may stay
	for _, first := range [2]bool{true, false} {
		for _, r := range slot.Copies() {
			is := slot.IsInSync(r) && !step.markOutOfSync.has(r) && p.nodes[r].healthy
			switch {
			case g.replicas.has(r), is != first, p.nodes[r].draining:
			case others == 0:
				step.dropReplica(r)
			default:
				others--
				if is {
					complete++
				}
			}
		}
	}
	enough := complete >= p.possibleReplicas
	if !enough {
		step.drop = noReplicas
		return false
	}
	for _, r := range slot.Copies() {
		if p.nodes[r].draining && !g.replicas.has(r) {
			step.dropReplica(r)
		}
	}
	return step.drop.len() > 0 || p.usableReplicas(slot, step) >= p.Replicas
}

// eligibleNodes returns how many nodes could hold a replica of the slot, including briefly silent ones.
func (p *pass) eligibleNodes(slot *ring.Slot) (n int) {
	for i := range p.nodes {
		if f := &p.nodes[i]; ring.Index(i) != slot.Primary && !f.absent && !f.leaving && !f.draining {
			n++
		}
	}
	return n
}

// usableReplicas returns how many replicas the slot has after step, excluding those on absent nodes.
func (p *pass) usableReplicas(slot *ring.Slot, step *slotStep) (n int) {
	for _, r := range slot.Copies() {
		if !p.nodes[r].absent && !step.drop.has(r) {
			n++
		}
	}
	return n + step.add.len()
}

// addGoalReplicas adds the goal's missing nodes, within their sync limits. It reports whether it added or deferred any.
func (p *pass) addGoalReplicas(slot *ring.Slot, g *goal, step *slotStep) bool {
	mv := &p.moving
	for n := range g.holders {
		if n == slot.Primary || slot.ReplicaAt(n) >= 0 || !p.placeable(n) {
			continue
		}
		if p.BatchReplicaChanges && mv.slots[n] > 0 {
			continue // wait for the next batch: each extra map delays the handoffs in progress
		}
		if mv.slots[n] >= maxReceiving || mv.slots[n] > 0 && mv.bytes[n]+g.bytes > p.window(n) || g.bytes > mv.capacity[n] {
			continue
		}
		if int(slot.ReplicaCount)-step.drop.len()+step.add.len() >= ring.MaxReplicas && !p.evictReplica(slot, g.has, step) {
			continue
		}
		step.add.add(n)
		mv.capacity[n] -= g.bytes
		mv.slots[n]++
		mv.bytes[n] += g.bytes
	}
	return step.add.len() > 0 || p.BatchReplicaChanges
}

// window returns how many bytes may be syncing to node n, which must be placeable.
func (p *pass) window(n ring.Index) int64 {
	r := p.nodes[n].report
	if r.MemoryLimit == 0 {
		return maxReceivingBytes
	}
	return min(maxReceivingBytes, max(r.MemoryLimit-r.MemoryBytes, r.MemoryLimit/fullWindow))
}

// survivableBytes returns by node how many more bytes it survives, beyond the copies that are on their way to it.
func (p *pass) survivableBytes() []int64 {
	capacity := slices.Repeat([]int64{math.MaxInt64}, len(p.nodes))
	if p.evictsAnyKey() || !p.anyNode(func(n ring.Index) bool { return p.nodes[n].report.MemoryCeiling > 0 }) {
		return capacity
	}
	for i, bytes := range p.budget().inTransit {
		if r := p.nodes[i].report; r.MemoryCeiling > 0 {
			capacity[i] = max(r.MemoryCeiling, r.MemoryLimit) - r.MemoryBytes - bytes
		}
	}
	return capacity
}

// expectedCapacity returns rebalanceState.capacity, but unlimited for a node that has yet to delete slots.
func (p *pass) expectedCapacity() []int64 {
	capacity := slices.Clone(p.moving.capacity)
	for i := range capacity {
		if capacity[i] != math.MaxInt64 && p.hasUnlistedKeys(ring.Index(i)) {
			capacity[i] = math.MaxInt64
		}
	}
	return capacity
}

// hasUnlistedKeys reports whether node n has reported keys in a slot that the map does not give it.
func (p *pass) hasUnlistedKeys(n ring.Index) bool {
	nonEmpty := p.nodes[n].report.NonEmpty
	for i := range p.Map.Slots {
		if slot := &p.Map.Slots[i]; nonEmpty.Has(uint16(i)) && slot.Primary != n && slot.ReplicaAt(n) < 0 {
			return true
		}
	}
	return false
}

// reportedSynced reports whether the primary has reported node n as caught up on slot i.
func (p *pass) reportedSynced(i int, slot *ring.Slot, n ring.Index) bool {
	return slotsFor(p.nodes[slot.Primary].synced, n).Has(uint16(i))
}

// evictReplica drops the least useful replica that does not match stays, and reports whether it dropped one.
func (p *pass) evictReplica(slot *ring.Slot, stays func(ring.Index) bool, step *slotStep) bool {
	inSync := func(r ring.Index) bool { return slot.IsInSync(r) && !step.markOutOfSync.has(r) }
	worst, complete, coming := ring.None, 0, step.add.len()
	for _, r := range slot.Copies() {
		if step.drop.has(r) {
			continue
		}
		if inSync(r) {
			complete++
		} else {
			coming++
		}
		if !stays(r) && (worst == ring.None || !inSync(r)) {
			worst = r
		}
	}
	switch {
	case worst == ring.None:
		return false
	case inSync(worst) && complete <= p.Replicas && coming > 0:
		return false // wait until the syncing replicas are in sync
	}
	step.dropReplica(worst)
	return true
}

// endRebalance ends the rebalance once no goal is active. Abandoned goals do not count as done.
func (p *pass) endRebalance() []ring.Change {
	r := p.Map.Rebalance
	if !r.Running() || p.moving.left > 0 {
		return nil
	}
	return []ring.Change{ring.EndRebalance{ID: r.ID, At: p.Wall}}
}
