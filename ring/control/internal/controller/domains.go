package controller

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/ringcache/ringcache/ring"
)

// Zones are in the map. Machines are not: nodes report them, and a new leader inherits them from the last view.

// maxMachineText limits Report.Machine, in bytes. The name of any Kubernetes node fits.
const maxMachineText = 255

func checkMachine(name string) error {
	if len(name) > maxMachineText || strings.ContainsFunc(name, func(r rune) bool { return r <= ' ' || r > '~' }) {
		return fmt.Errorf("bad machine %.100q", name)
	}
	return nil
}

// machine returns the last known machine of a node, or "".
func (s *State) machine(id ring.NodeID) string {
	if r := s.Nodes[id].Report; r != nil {
		return r.Machine
	}
	return s.LastView[id].Machine
}

// machines returns the last known machine of each node, for ring.Goal.
func (s *State) machines() []string {
	names := make([]string, len(s.Map.Nodes))
	for i := range names {
		names[i] = s.machine(s.Map.Nodes[i].ID)
	}
	return names
}

// newDomains returns the nodes' failure domains. A node that has just joined does not count as one without a machine.
func (s *State) newDomains() *ring.Domains {
	names := s.machines()
	return ring.NewDomains(s.Map.Nodes, names, func(i ring.Index) bool {
		n := &s.Map.Nodes[i]
		l := s.Nodes[n.ID]
		known := l.Report != nil || names[i] != ""
		return known && !n.Draining && !l.Degraded && s.StateOf(n) != StateDown
	})
}

// domains is like newDomains, but computes them once per pass.
func (p *pass) domains() *ring.Domains {
	if p.failureDomains == nil {
		p.failureDomains = p.newDomains()
	}
	return p.failureDomains
}

// overlap returns the narrowest failure domain that node r shares with a copy of the slot that stays, or is added in
// step.
func (p *pass) overlap(slot *ring.Slot, step *slotStep, r ring.Index) ring.Overlap {
	worst := ring.Apart
	for _, holders := range [...][]ring.Index{{slot.Primary}, slot.Copies(), step.add[:]} {
		for _, holder := range holders {
			if holder != ring.None && p.keepsReplicas(holder) {
				worst = max(worst, p.domains().Overlap(r, holder))
			}
		}
	}
	return worst
}

// crowding is 0 if no copies in m share a failure domain needlessly. It falls with each slot that improves.
func (p *pass) crowding(m *ring.Map) (sum int) {
	d := p.domains()
	for i := range m.Slots {
		sum += int(d.Crowded(&m.Slots[i], p.Replicas))
	}
	return sum
}

// crowds reports whether a slot's goal brings its copies closer together.
func (p *pass) crowds(now, goal *ring.Slot) bool {
	return p.domains().Crowded(goal, p.Replicas) > p.domains().Crowded(now, p.Replicas)
}

// lightestApart is like lightest, but chooses among the nodes that overlap least with the slot's copies.
func (p *pass) lightestApart(i int, slot *ring.Slot, step *slotStep, may func(ring.Index) bool) ring.Index {
	for most := ring.Apart; most <= ring.SameMachine; most++ {
		if apart := func(r ring.Index) bool { return may(r) && p.overlap(slot, step, r) <= most }; p.anyNode(apart) {
			return p.lightest(i, apart)
		}
	}
	return ring.None
}

// voterSpread spreads voters over zones, and then over machines.
type voterSpread struct {
	m       *ring.Map
	domains *ring.Domains
}

// neighbours counts the voters in a node's zone, and those on its machine.
type neighbours struct{ inZone, onMachine int }

func (n neighbours) compare(o neighbours) int {
	return cmp.Or(cmp.Compare(n.inZone, o.inZone), cmp.Compare(n.onMachine, o.onMachine))
}

func (v voterSpread) overlap(a, b *ring.Node) ring.Overlap {
	return v.domains.Overlap(v.m.IndexOf(a.ID), v.m.IndexOf(b.ID))
}

func (v voterSpread) neighbours(n *ring.Node, voters []*ring.Node) (near neighbours) {
	for _, voter := range voters {
		switch v.overlap(n, voter) {
		case ring.SameMachine:
			near.inZone, near.onMachine = near.inZone+1, near.onMachine+1
		case ring.SameZone:
			near.inZone++
		case ring.Apart:
		}
	}
	return near
}

// bestSpare returns the node to promote to voter, or nil: the lowest ID among those with the fewest neighbours.
func (v voterSpread) bestSpare(spare, voters []*ring.Node) (best *ring.Node) {
	var fewest neighbours
	for _, n := range spare {
		if near := v.neighbours(n, voters); best == nil || cmp.Or(near.compare(fewest), cmp.Compare(n.ID, best.ID)) < 0 {
			best, fewest = n, near
		}
	}
	return best
}

// improving returns the spares that would spread the voters further if they took the vote of one.
func (v voterSpread) improving(spare, voters []*ring.Node) []*ring.Node {
	relieves := func(n, voter *ring.Node, others []*ring.Node) bool {
		return v.neighbours(n, others).compare(v.neighbours(voter, others)) < 0
	}
	var found []*ring.Node
	for k, voter := range voters {
		others := slices.Concat(voters[:k], voters[k+1:])
		for _, n := range spare {
			if relieves(n, voter, others) {
				found = append(found, n)
			}
		}
	}
	return found
}

// limit returns how many of the nodes may vote. That is three if only three can outlast the failure of any machine, as
// on machines with three, one and one nodes.
func (v voterSpread) limit(nodes []*ring.Node) int {
	const fewer, mayFail = MaxVoters - 2, MaxVoters / 2
	var spread []*ring.Node // the most voters of which no machine has too many
	machines := 0
	for _, n := range nodes {
		near := v.neighbours(n, spread)
		if near.onMachine == 0 {
			machines++
		}
		if near.onMachine < mayFail {
			spread = append(spread, n)
		}
		if len(spread) == MaxVoters {
			return MaxVoters
		}
	}
	if machines < fewer {
		return MaxVoters
	}
	return fewer
}
