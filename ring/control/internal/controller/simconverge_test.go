package controller

import (
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/ringcache/ringcache/ring"
)

// members returns the nodes that have not been retired.
func (s *sim) members() []*simNode {
	return slices.DeleteFunc(s.sorted(), func(n *simNode) bool { return n.retired })
}

// checkConverged checks that all nodes are ready, and that replicas, shares and voters are where they belong.
func (s *sim) checkConverged() error {
	for _, n := range s.members() {
		if !s.ready(n) {
			return fmt.Errorf("%s is not ready", name(n.id))
		}
	}
	if err := errors.Join(s.checkVoterSpread(), s.checkSettled()); err != nil {
		return err
	}
	if s.memoryLimit == 0 {
		if err := s.checkApart(); err != nil {
			return err
		}
	}
	return s.checkBalance()
}

// fullNode reports whether n is so full that it need not get another replica.
func (s *sim) fullNode(n *simNode) bool {
	return n.limit > 0 && int64(n.keyed.Len())*simSlotBytes > n.limit*85/100
}

// lacksCapacity reports whether every node without a copy of the slot is full, and may not evict.
func (s *sim) lacksCapacity(e *ring.Slot, nodes []*simNode) bool {
	for i, n := range nodes {
		if !n.retired && !simLists(e, ring.Index(i)) && !s.fullNode(n) {
			return false
		}
	}
	return !s.evicts()
}

// keyedRoles counts by node the slots with keys of which m makes it the primary, and of which it has any copy.
func (s *sim) keyedRoles(m *ring.Map) (primaries, copies []float64, all int) {
	nodes := s.sorted()
	primaries, copies = make([]float64, len(nodes)), make([]float64, len(nodes))
	for slot := range uint16(ring.Slots) {
		if e := &m.Slots[slot]; nodes[s.Map.Slots[slot].Primary].keyed.Has(slot) {
			primaries[e.Primary]++
			copies[e.Primary]++
			all++
			for _, r := range e.Copies() {
				copies[r]++
			}
		}
	}
	return primaries, copies, all
}

// checkBalance checks that each node is within 10% of an equal share of the primaries, and of all copies. Where zones
// or memory limits rule that out, it compares with the result of a manual rebalance.
func (s *sim) checkBalance() error {
	if s.judged != s.Map { // computing a target is slow, and a map may last for many checks
		s.judged, s.imbalance = s.Map, s.judgeBalance()
	}
	return s.imbalance
}

func (s *sim) judgeBalance() error {
	nodes := s.sorted()
	primaries, copies, all := s.keyedRoles(s.Map)
	if all < ring.Slots/4 {
		return nil // a few keys do not warrant a rebalance
	}
	members := len(s.members())
	share := func(n int) []float64 { return slices.Repeat([]float64{float64(n) / float64(members)}, len(nodes)) }
	err := s.checkShares(primaries, copies, share(all), share(all*(1+min(s.Replicas, members-1))))
	if err != nil && s.constrained() {
		costs, _ := s.costs()
		goal := ring.Goal{Replicas: s.Replicas, Costs: costs, Exclude: func(i ring.Index) bool { return nodes[i].retired }}
		goal.Machines = s.namedMachines()
		for _, n := range nodes {
			goal.Limits = append(goal.Limits, n.limit)
		}
		var best *ring.Map
		if best, err = ring.Target(s.Map, goal); err == nil {
			bestPrimaries, bestCopies, _ := s.keyedRoles(best)
			err = s.checkShares(primaries, copies, bestPrimaries, bestCopies)
		}
	}
	return err
}

// constrained reports whether the nodes differ in their zones, machines or memory limits.
func (s *sim) constrained() bool {
	return slices.ContainsFunc(s.Map.Nodes, func(n ring.Node) bool {
		return n.Zone != "" || s.nodes[n.ID].machine != "" || s.nodes[n.ID].limit != s.memoryLimit
	})
}

func (s *sim) checkShares(primaries, copies, primaryShares, copyShares []float64) error {
	off := func(has, share float64) bool { return math.Abs(has-share) > share/10 }
	// Demoted nodes hold only replicas. A slot that several of them should share stays where it is.
	count := len(slices.DeleteFunc(s.members(), func(n *simNode) bool { return !n.demoted }))
	demoted, copiesFree := count > 0, count <= min(1, s.Replicas)
	// Without eviction, slots move only into free memory.
	stuck := !s.evicts() && slices.ContainsFunc(s.members(), s.fullNode)
	for i, n := range s.sorted() {
		switch {
		case n.retired:
		case stuck && (s.fullNode(n) || copies[i] > copyShares[i]):
		case off(copies[i], copyShares[i]) && copiesFree:
			return fmt.Errorf("%s has copies of %.0f slots with keys, and its share is %.0f", name(n.id), copies[i], copyShares[i])
		case off(primaries[i], primaryShares[i]) && !demoted && !stuck:
			return fmt.Errorf("%s is primary of %.0f slots with keys, and its share is %.0f", name(n.id), primaries[i], primaryShares[i])
		}
	}
	return nil
}

// checkVoterSpread checks that there are enough voters, that all are alive, and that no swap would spread them better
// over the zones.
func (s *sim) checkVoterSpread() error {
	members := len(s.members())
	if n := len(s.voters()); n < min(s.wantedVoters(), (members-1)|1) {
		return fmt.Errorf("%d of %d nodes vote", n, members)
	}
	if err := s.checkVoterMachines(); err != nil {
		return err
	}
	for _, n := range s.voters() {
		if n.retired && members >= 3 {
			return fmt.Errorf("%s is gone, and votes", name(n.id))
		}
	}
	inZone, most := map[string]int{}, 0
	for _, n := range s.Map.Nodes {
		if s.Voters[n.ID] {
			inZone[n.Zone]++
			most = max(most, inZone[n.Zone])
		}
	}
	for _, n := range s.Map.Nodes {
		if !s.Voters[n.ID] && !s.nodes[n.ID].retired && inZone[n.Zone]+2 <= most {
			return fmt.Errorf("the voters by zone are %v, and %s in zone %s does not vote", inZone, name(n.ID), n.Zone)
		}
	}
	return nil
}
