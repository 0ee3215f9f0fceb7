package controller

import (
	"fmt"
	"slices"

	"github.com/ringcache/ringcache/ring"
)

// namedMachine returns the machine that the node reports. Older programs report none.
func (x *simNode) namedMachine() string {
	if x.level != 0 && x.level < simLevel {
		return ""
	}
	return x.machine
}

func (s *sim) namedMachines() (names []string) {
	for _, n := range s.sorted() {
		names = append(names, n.namedMachine())
	}
	return names
}

// machineOf identifies n's machine, which lies within its zone.
func (s *sim) machineOf(n *simNode) string {
	return s.Map.Node(s.Map.IndexOf(n.id)).Zone + "/" + n.machine
}

// membersByMachine counts the members on each machine. It returns nil if the cluster should ignore machines.
func (s *sim) membersByMachine() map[string]int {
	counts, names := map[string]int{}, map[string]bool{}
	for _, n := range s.members() {
		counts[s.machineOf(n)]++
		names[n.namedMachine()] = true
	}
	if names[""] || len(names) == 1 {
		return nil
	}
	return counts
}

// checkApart checks that each slot is on as many machines as possible.
func (s *sim) checkApart() error {
	var machines []string
	for _, n := range s.sorted() {
		machines = append(machines, s.machineOf(n))
	}
	possible, crowded := len(s.membersByMachine()), 0
	for i := range s.Map.Slots {
		slot := &s.Map.Slots[i]
		on := append(make([]string, 0, ring.MaxReplicas+1), machines[slot.Primary])
		for _, r := range slot.Copies() {
			if !slices.Contains(on, machines[r]) {
				on = append(on, machines[r])
			}
		}
		if len(on) < min(possible, 1+int(slot.ReplicaCount), 1+s.Replicas) {
			crowded++
		}
	}
	if crowded > 0 {
		return fmt.Errorf("%d slots are on too few machines", crowded)
	}
	return nil
}

// wantedVoters returns how many nodes of a large cluster should vote.
func (s *sim) wantedVoters() int {
	members, spreadable := s.membersByMachine(), 0
	for _, n := range members {
		spreadable += min(n, 2)
	}
	if len(members) >= 3 && spreadable < 5 {
		return 3
	}
	return 5
}

// checkVoterMachines checks that a cluster in one zone, with three machines or more, keeps its quorum without any one.
func (s *sim) checkVoterMachines() error {
	if len(s.membersByMachine()) < 3 || s.Map.Nodes[0].Zone != "" {
		return nil
	}
	for _, lost := range s.voters() {
		if !s.quorum(func(n *simNode) bool { return n.machine != lost.machine }) {
			return fmt.Errorf("machine %s holds the quorum", lost.machine)
		}
	}
	return nil
}
