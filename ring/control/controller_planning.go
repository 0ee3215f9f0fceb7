package control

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

// reportsAreCurrent reports whether every live primary has reported since it got its last slots.
func (s *State) reportsAreCurrent() bool { return s.newFacts().allReported() }

// liveNodes reports for each node of the map whether it is alive and reporting, and whether it also serves.
func (s *State) liveNodes() (present, healthy []bool) {
	for _, f := range s.newFacts().nodes {
		present, healthy = append(present, f.present), append(healthy, f.healthy)
	}
	return present, healthy
}

// planRebalance returns the balanced map, and the moves that lead to it. all says that costs covers every live primary.
func (s *State) planRebalance(costs *[ring.Slots]ring.Cost, all bool) (*ring.Map, *ring.MovePlan, error) {
	p := s.newFacts()
	goal := ring.Goal{
		Replicas: s.Replicas, Free: p.empty(),
		Exclude: func(i ring.Index) bool { return !p.nodes[i].present || p.nodes[i].leaving || p.nodes[i].degraded },
	}
	limits, limited := p.limits()
	switch {
	case all:
		goal.Costs, goal.Limits = costs, limits // partial costs would make a silent node look empty
	case limited:
		return nil, nil, errCostsUnknown
	}
	want, err := ring.Target(s.Map, goal)
	if err != nil {
		return nil, nil, err
	}
	if all {
		colocation := p.colocationInput(s, costs, math.MaxInt64)
		ring.Keep(s.Map, want, colocation)
		if better := ring.Gather(want, colocation); better != nil {
			want = better
		}
	}
	moves, err := ring.Plan(s.Map, want, costs)
	if err != nil {
		return nil, nil, err
	}
	if i := moves.Overfull(limits); i != ring.None {
		return nil, nil, fmt.Errorf("%w: node %s would hold %dMB, but its maxmemory is %dMB; add a node, or raise maxmemory", errNoCapacity,
			s.Map.Nodes[i].Addr, moves.Nodes[i].After.Memory>>20, limits[i]>>20)
	}
	return want, moves, nil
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
