package controller

import (
	"cmp"
	"slices"

	"github.com/ringcache/ringcache/ring"
)

// What operators and their tools do to an unattended cluster. A command that the leader refuses has no effect.

// join starts a new node with the settings of another. It waits a while for a leader.
func (s *faultSim) join(node ring.NodeID, like *simNode) error {
	for end := s.Now + 10*s.NodeTimeout; s.leader == nil || !s.commits(); {
		if err := s.pass(simStep); err != nil || s.Now > end {
			return err
		}
	}
	member := *s.Map.Node(s.Map.IndexOf(like.id))
	member.ID, member.Addr, member.Bus, member.Draining = node, "host-"+name(node)+":7000", "host-"+name(node)+":17000", false
	n := &simNode{id: node, every: 2, level: s.newest, limit: s.memoryLimit, renewed: s.Now, machine: like.machine}
	n.inc = uint64(s.Wall) << RandomBits
	member.Incarnation = n.inc + 1
	n.flag, s.Nodes[node] = like.flag, Liveness{Timeout: like.flag}
	if err := s.commit(append(ReconcileTimeouts(&s.State), ring.AddNode{Node: member})...); err != nil {
		return err
	}
	n.start(s.Map)
	s.nodes[node], s.Nodes[node] = n, Liveness{LastRequest: s.Now}
	return nil
}

// operate commits the result of a command.
func (s *faultSim) operate(decide func() ([]ring.Change, error)) (done bool, err error) {
	if s.leader == nil || !s.commits() {
		return false, nil
	}
	changes, refusal := decide()
	if refusal != nil {
		s.logf("refused: %v", refusal)
	} else if len(changes) > 0 {
		err = s.propose(changes, 0)
	}
	return refusal == nil, err
}

func (s *faultSim) failover(n *simNode) error {
	done, err := s.operate(func() ([]ring.Change, error) {
		changes, _, err := Failover(&s.State, n.id)
		return changes, err
	})
	n.demoted = n.demoted || done
	return err
}

func (s *faultSim) rebalanceAll() error {
	_, err := s.operate(func() ([]ring.Change, error) {
		if s.Map.Rebalance.Running() || !ReportsAreCurrent(&s.State) {
			return nil, ring.ErrRebalance
		}
		costs, all := s.costs()
		want, plan, err := PlanRebalance(&s.State, costs, all)
		if err != nil {
			return nil, err
		}
		return s.startPlan(want, plan, costs), nil
	})
	return err
}

// costs returns the sizes of the slots, and whether the leader reaches all live primaries.
func (s *sim) costs() (costs *[ring.Slots]ring.Cost, all bool) {
	costs, all = new([ring.Slots]ring.Cost), true
	nodes := s.sorted()
	reached := make([]bool, len(nodes))
	for i, n := range nodes {
		reached[i] = s.dials(s.leader, n)
	}
	for slot := range uint16(ring.Slots) {
		if at := s.Map.Slots[slot].Primary; !reached[at] {
			all = false
		} else if nodes[at].keyed.Has(slot) {
			costs[slot] = ring.Cost{Keys: 1, Bytes: simSlotBytes}
		}
	}
	return costs, all
}

// startPlan returns the change that starts a rebalance, if it moves anything.
func (s *sim) startPlan(want *ring.Map, plan *ring.MovePlan, costs *[ring.Slots]ring.Cost) []ring.Change {
	if s.logf("a rebalance moves %d slots", len(plan.Moves)); len(plan.Moves) == 0 {
		return nil
	}
	size := func(slot uint16) int64 { return costs[slot].Bytes }
	return []ring.Change{ring.StartRebalance{Rebalance: ring.NewRebalance(want, plan.Moves, size, 0, s.Wall)}}
}

// mend ends all faults. Retired nodes return only if there is no quorum, or no copy of a slot, without them.
func (s *faultSim) mend() error {
	clear(s.network)
	s.fsync = 0
	for _, n := range s.nodes {
		n.stopped = false
		s.hang(n, false)
	}
	startAll := func() error { return s.doNodes("start", s.sorted()) }
	if err := cmp.Or(startAll(), s.awaitExits(), startAll(), s.pass(s.electionTime()+2*s.NodeTimeout)); err != nil {
		return err
	}
	if !slices.ContainsFunc(s.sorted(), func(n *simNode) bool { return n.retired }) || s.leader != nil && s.waiting().Slots == 0 {
		return nil
	}
	for _, n := range s.nodes {
		n.retired = false
	}
	s.auto.Mode = AutoYes // their replacements are now further nodes, which would otherwise wait for an operator
	return startAll()
}
