package controller

import (
	"slices"

	"github.com/ringcache/ringcache/ring"
)

const (
	// autoHeadroom is the part of a node's memory limit that PlanAuto leaves free, because sizes are estimates.
	autoHeadroom = 0.05
	// minGainRatio is by how much a plan must change some node's holdings to be worth its moves.
	minGainRatio = 0.01
)

// AutoPlan is the result of PlanAuto. It is immutable.
type AutoPlan struct {
	Want  *ring.Map // nil if nothing should move
	Moves *ring.MovePlan

	epoch   uint64              // of the map that it starts from
	shares  map[ring.NodeID]int // the slots that each node would hold after a manual rebalance among the same nodes
	partial bool                // Want omits moves that do not fit
	inPlace bool                // Want hardly changes any node's number of copies
}

// PlanAuto is PlanRebalance for a rebalance that nobody has asked for. It gives a demoted node no primary slots, and
// copies slots only into free memory. A cache evicts keys for it only if that gains nothing.
func PlanAuto(s *State, mode AutoMode, costs *[ring.Slots]ring.Cost, all bool) (*AutoPlan, error) {
	p := s.newFacts()
	omitted := func(i ring.Index) bool { return !p.balances(mode, i) }
	best, err := p.balancedMap(costs, all, omitted)
	if err != nil {
		return nil, err
	}
	for i := range best.Slots {
		now, goal := &s.Map.Slots[i], &best.Slots[i]
		if stays := now.Primary == ring.None || omitted(now.Primary); stays || !p.spareDemoted(now, goal) || p.crowds(now, goal) {
			*goal = *now
		}
	}
	plan := &AutoPlan{epoch: s.Map.Epoch, shares: map[ring.NodeID]int{}}
	for i, count := range best.Counts() {
		plan.shares[s.Map.Nodes[i].ID] = count.Primaries + count.Replicas
	}
	want := p.withinFreeMemory(best, costs)
	if plan.partial = p.gains(want, best); plan.partial && p.budget().mayEvict && !p.gains(s.Map, want) {
		want, plan.partial = best, false
	}
	if mode == AutoNo || !p.gains(s.Map, want) {
		return plan, nil
	}
	plan.Want, plan.inPlace = want, !differ(p.holdingsIn(s.Map).copies, p.holdingsIn(want).copies, gainMargin)
	plan.Moves, err = ring.Plan(s.Map, want, costs)
	return plan, err
}

// gains reports whether going from one placement to another moves copies apart, or changes what some node holds by a
// margin.
func (p *pass) gains(from, to *ring.Map) bool {
	if p.crowding(to) < p.crowding(from) {
		return true
	}
	before, after := p.holdingsIn(from), p.holdingsIn(to)
	return differ(before.primaries, after.primaries, gainMargin) || differ(before.copies, after.copies, gainMargin)
}

// gainMargin returns by how many slots a node's holdings must change for that to count.
func gainMargin(slots float64) float64 { return max(minImbalanceSlots, minGainRatio*slots) }

// spareDemoted lets a replica of a slot's goal be its primary instead of a demoted node, and reports whether the goal
// is feasible.
func (p *pass) spareDemoted(now, want *ring.Slot) bool {
	if !p.nodes[want.Primary].demoted || want.Primary == now.Primary {
		return true
	}
	k := slices.IndexFunc(want.Copies(), func(r ring.Index) bool { return !p.nodes[r].demoted && p.Map.Nodes[r].Weight > 0 })
	if k >= 0 {
		want.Primary, want.Replicas[k] = want.Replicas[k], want.Primary
	}
	return k >= 0
}

// withinFreeMemory returns the part of a placement that needs no eviction.
func (p *pass) withinFreeMemory(best *ring.Map, costs *[ring.Slots]ring.Cost) *ring.Map {
	want := *best
	for i := range want.Slots {
		if now := &p.Map.Slots[i]; now.Primary != ring.None && !p.fitGoal(now, &want.Slots[i], costs[i].Bytes) {
			want.Slots[i] = *now
		}
	}
	return &want
}

// fitGoal charges the new copies in a slot's goal to their nodes, and reports whether the goal is feasible. If a copy
// does not fit, a current holder in the same zone takes that role, unless copies would then share a machine. Memory
// that the rebalance frees does not count, because a full cache fills it again at once.
func (p *pass) fitGoal(now, want *ring.Slot, size int64) bool {
	holds := func(slot *ring.Slot, r ring.Index) bool { return slot.Primary == r || slot.ReplicaAt(r) >= 0 }
	free, roles := p.budget().free, []*ring.Index{&want.Primary}
	headroom := max(0, autoHeadroom-(1-p.budget().fill)) // while a node is missing, free leaves more
	for k := range want.Copies() {
		roles = append(roles, &want.Replicas[k])
	}
	for _, role := range roles {
		limit := p.nodes[*role].report.MemoryLimit
		if holds(now, *role) || limit <= 0 || free[*role]-size >= int64(headroom*float64(limit)) {
			continue
		}
		free[*role] = 0 // filling the rest with smaller slots would fragment the map
		var buf [ring.MaxReplicas + 1]ring.Index
		current := members(now, &buf)
		k := slices.IndexFunc(current, func(r ring.Index) bool {
			suits := p.Map.Nodes[r].Weight > 0 && !p.nodes[r].demoted || role != &want.Primary
			return suits && p.placeable(r) && !holds(want, r) && p.mayStandIn(r, role, roles)
		})
		if k < 0 {
			return false
		}
		*role = current[k]
	}
	for _, role := range roles {
		if !holds(now, *role) {
			free[*role] -= size
		}
	}
	return true
}

// mayStandIn reports whether node r is in the zone of a role's node, and as far from the other roles.
func (p *pass) mayStandIn(r ring.Index, role *ring.Index, roles []*ring.Index) bool {
	others := make([]ring.Index, 0, ring.MaxReplicas)
	for _, other := range roles {
		if other != role {
			others = append(others, *other)
		}
	}
	d := p.domains()
	return d.Overlap(r, *role) != ring.Apart && d.Overlap(r, others...) <= d.Overlap(*role, others...)
}
