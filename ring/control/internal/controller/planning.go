package controller

import (
	"errors"
	"fmt"
	"math"

	"github.com/ringcache/ringcache/ring"
)

// Reasons for which no plan can be made.
var (
	errCostsUnknown = errors.New("some nodes have not reported their slot sizes; try again in a moment")
	errNoCapacity   = errors.New("the data does not fit")
)

// ReportsAreCurrent reports whether every live primary has reported since it got its last slots.
func ReportsAreCurrent(s *State) bool { return s.newFacts().allReported() }

// LiveNodes reports for each node of the map whether it is alive and reporting, and whether it also serves.
func LiveNodes(s *State) (present, healthy []bool) {
	for _, f := range s.newFacts().nodes {
		present, healthy = append(present, f.present), append(healthy, f.healthy)
	}
	return present, healthy
}

// PlanRebalance returns the balanced map, and the moves that lead to it. all says that costs covers every live primary.
func PlanRebalance(s *State, costs *[ring.Slots]ring.Cost, all bool) (*ring.Map, *ring.MovePlan, error) {
	p := s.newFacts()
	want, err := p.balancedMap(costs, all, func(ring.Index) bool { return false })
	if err != nil {
		return nil, nil, err
	}
	moves, err := ring.Plan(s.Map, want, costs)
	if err != nil {
		return nil, nil, err
	}
	limits, _ := p.limits()
	if i := moves.Overfull(limits); i != ring.None {
		return nil, nil, fmt.Errorf("%w: node %s would hold %dMB, but its maxmemory is %dMB; add a node, or raise maxmemory", errNoCapacity,
			s.Map.Nodes[i].Addr, moves.Nodes[i].After.Memory>>20, limits[i]>>20)
	}
	return want, moves, nil
}

// balancedMap returns the target of a rebalance among the available nodes, except those that match omit.
func (p *pass) balancedMap(costs *[ring.Slots]ring.Cost, all bool, omit func(ring.Index) bool) (*ring.Map, error) {
	unfit := func(f *nodeFacts) bool { return !f.present || f.leaving || f.degraded }
	goal := ring.Goal{
		Replicas: p.Replicas, Free: p.empty(), Machines: p.machines(),
		Exclude: func(i ring.Index) bool { return unfit(&p.nodes[i]) || omit(i) },
	}
	limits, limited := p.limits()
	switch {
	case all:
		goal.Costs, goal.Limits = costs, limits // partial costs would make a silent node look empty
	case limited:
		return nil, errCostsUnknown
	}
	want, err := ring.Target(p.Map, goal)
	if err != nil {
		return nil, err
	}
	if all {
		colocation := p.colocationInput(p.State, costs, math.MaxInt64)
		ring.Keep(p.Map, want, colocation)
		if better := ring.Gather(want, colocation); better != nil {
			want = better
		}
	}
	return want, nil
}

// limits returns each node's memory limit in bytes (0 for none), and whether any node has one.
func (p *pass) limits() (limits []int64, limited bool) {
	limits = make([]int64, len(p.nodes))
	for i := range p.nodes {
		limits[i] = max(0, p.nodes[i].report.MemoryLimit)
		limited = limited || limits[i] > 0
	}
	return limits, limited
}
