package controller

import (
	"fmt"
	"slices"
	"strings"

	"github.com/ringcache/ringcache/ring"
)

// check verifies the safety of proposed changes.
func (s *sim) check(changes []ring.Change) error {
	for _, c := range changes {
		set, ok := c.(ring.SetSlots)
		if !ok {
			continue
		}
		if err := s.checkReplicas(&set); err != nil {
			return err
		}
		if set.Primary == "" {
			continue
		}
		from, to := s.nodes[set.From], s.nodes[set.Primary]
		if from != to && from.runs && from.lease > s.Now && !s.released(from, &set) {
			return fmt.Errorf("%v: %s is given to %s while a lease of the first runs until %v", s.Now, showRanges(set.Slots), name(to.id), from.lease)
		}
		if s.journals {
			continue // checkEmptied and checkServed apply instead
		}
		for _, r := range set.Slots {
			for i := int(r.Start); i <= int(r.End); i++ {
				if err := s.checkPrimary(uint16(i), &set); err != nil {
					return fmt.Errorf("%v: slot %d: %w", s.Now, i, err)
				}
			}
		}
	}
	return nil
}

// released reports whether from has seen the handoff of all slots in set.
func (s *sim) released(from *simNode, set *ring.SetSlots) bool {
	for _, r := range set.Slots {
		for i := int(r.Start); i <= int(r.End); i++ {
			if e := &from.m.Slots[i]; e.Next == ring.None || from.m.ID(e.Next) != set.Primary {
				return false
			}
		}
	}
	return true
}

// processOf reports whether n is running the incarnation in the map, and so has its data.
func (s *sim) processOf(n *simNode) bool {
	return n.runs && n.inc == s.Map.Node(s.Map.IndexOf(n.id)).Incarnation
}

func (s *sim) checkPrimary(slot uint16, set *ring.SetSlots) error {
	e := &s.Map.Slots[slot]
	if !set.Force {
		to := s.nodes[set.Primary]
		empty := s.Map.ID(e.Next) == set.Primary && s.nodes[set.From].data[slot] == 0
		from := s.nodes[set.From]
		if to.exitAt > 0 && s.processOf(from) {
			return fmt.Errorf("%s has been told that it may end, and becomes primary; what %s has is lost then", name(to.id), name(from.id))
		}
		if ended := s.Now - to.crashed; !empty && s.processOf(from) && !s.processOf(to) && !slices.Contains(set.InSync, from.id) && ended > s.NodeTimeout*3/8 {
			return fmt.Errorf("%s becomes primary and ended %v ago; what %s has is given up", name(to.id), ended, name(from.id))
		}
		if !e.IsInSync(s.Map.IndexOf(set.Primary)) && !empty {
			return fmt.Errorf("%s becomes primary and is not in sync", name(to.id))
		}
		if to.inc == s.Map.Node(s.Map.IndexOf(to.id)).Incarnation && to.data[slot] < s.acked[slot] && !empty {
			return fmt.Errorf("%s becomes primary with write %d, and %d is acknowledged", name(to.id), to.data[slot], s.acked[slot])
		}
		return nil
	}
	s.violated(invLastCopy, s.checkConsent(slot))
	delete(s.acked, slot)
	return nil
}

// checkLeases checks that at most one node may serve each slot.
func (s *sim) checkLeases() error {
	nodes := s.sorted()
	for _, slot := range s.slots {
		var who []string
		for _, n := range nodes {
			e := &n.m.Slots[slot]
			if n.runs && n.lease > s.Now && n.m.ID(e.Primary) == n.id && e.Next == ring.None {
				who = append(who, name(n.id))
			}
		}
		if len(who) > 1 {
			return fmt.Errorf("%v: slot %d is served by %s", s.Now, slot, strings.Join(who, " and "))
		}
	}
	return nil
}

// checkSettled checks that all slots are served and fully replicated, and that the map is not fragmented.
func (s *sim) checkSettled() error {
	if s.placing() {
		return fmt.Errorf("%v: empty slots are still being placed, so cachectl wait would not return", s.Now)
	}
	if n := ranges(s.Map); n > 100*len(s.Map.Nodes) {
		return fmt.Errorf("%v: the slots of %d nodes are in %d ranges", s.Now, len(s.Map.Nodes), n)
	}
	if s.Map.Rebalance.Running() {
		return fmt.Errorf("%v: the rebalance goes on: %+v", s.Now, s.Map.Progress())
	}
	nodes, want := s.sorted(), min(s.Replicas, len(s.members())-1)
	for i := range s.Map.Slots {
		e := &s.Map.Slots[i]
		if n := nodes[e.Primary]; !n.on() || n.lease <= s.Now || n.m != s.Map || e.Next != ring.None {
			return fmt.Errorf("%v: slot %d is not served: %s", s.Now, i, showSlot(s.Map, i))
		}
		live, retired := 0, 0
		for _, r := range e.Copies() {
			if nodes[r].retired {
				retired++ // it stays listed until it is superseded
			} else if e.IsInSync(r) {
				live++
			}
		}
		exact := live+retired == int(e.ReplicaCount) && (retired == 0 || live < s.Replicas)
		if !exact || live > want || live < want && !s.lacksCapacity(e, nodes) {
			return fmt.Errorf("%v: slot %d has not %d in-sync replicas: %s", s.Now, i, want, showSlot(s.Map, i))
		}
	}
	return nil
}
