package controller

import (
	"fmt"
	"slices"

	"github.com/ringcache/ringcache/ring"
)

// maxColocateBytes is the size of the largest slot that automatic colocation copies.
const maxColocateBytes = 16 << 20

// slotPairs returns the pairs of slots that share transactions, from all nodes' reports.
func (s *State) slotPairs() (all []ring.Meeting) {
	for _, node := range s.Nodes {
		if node.Report != nil {
			all = append(all, node.Report.Meetings...)
		}
	}
	return all
}

func spansPrimaries(m *ring.Map, group []uint16) bool {
	return slices.ContainsFunc(group, func(slot uint16) bool { return m.Slots[slot].Primary != m.Slots[group[0]].Primary })
}

// NeedsColocation reports whether related slots have different primaries, in a cluster steady enough to move them.
func NeedsColocation(s *State) bool {
	met := s.slotPairs()
	if len(met) == 0 || s.Map.Rebalance.Running() {
		return false
	}
	return slices.ContainsFunc(ring.Groups(met), func(group []uint16) bool { return spansPrimaries(s.Map, group) }) && s.newFacts().steady()
}

// PlanColocation returns a map in which related slots share a primary, and the moves that lead to it. Both are nil if
// no slot needs to move. known says that costs covers every live primary.
func PlanColocation(s *State, costs *[ring.Slots]ring.Cost, known bool) (*ring.Map, *ring.MovePlan, error) {
	if !known {
		return nil, nil, errCostsUnknown
	}
	p := s.newFacts()
	want := ring.Gather(s.Map, p.colocationInput(s, costs, maxColocateBytes))
	if want == nil {
		return nil, nil, nil
	}
	moves, err := ring.Plan(s.Map, want, costs)
	if err != nil {
		return nil, nil, err
	}
	limits, _ := p.limits()
	if i := moves.Overfull(limits); i != ring.None {
		return nil, nil, fmt.Errorf("%w at node %s", errNoCapacity, s.Map.Nodes[i].Addr)
	}
	return want, moves, nil
}

// colocationInput returns the input for ring.Gather. Slots larger than maxBytes are not copied.
func (p *pass) colocationInput(s *State, costs *[ring.Slots]ring.Cost, maxBytes int64) ring.Gathering {
	return ring.Gathering{
		Groups: ring.Groups(s.slotPairs()), Most: maxBytes, Domains: p.domains(),
		May:   func(i ring.Index) bool { return p.placeable(i) && p.Map.Nodes[i].Weight > 0 && !p.nodes[i].demoted },
		Bytes: func(slot uint16) int64 { return costs[slot].Bytes },
	}
}
