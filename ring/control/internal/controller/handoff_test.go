package controller

import (
	"errors"
	"testing"

	"github.com/ringcache/ringcache/ring"
)

// TestFailoverOfFragmentedMap checks that a failover moves every slot, however many ranges of primaries result.
func TestFailoverOfFragmentedMap(t *testing.T) {
	s := benchState(t, 3)
	for i := range s.Map.Slots {
		slot := &s.Map.Slots[i]
		slot.Primary, slot.Replicas[0], slot.ReplicaCount, slot.InSync = 0, ring.Index(1+i/16%2), 1, 1
	}
	if _, h, err := Failover(&s, s.Map.Nodes[0].ID); err != nil || h != (Handover{Slots: ring.Slots}) {
		t.Errorf("%+v, %v", h, err)
	}
}

func TestFailoverDuringRebalance(t *testing.T) {
	s := benchState(t, 3)
	want := *s.Map
	from := s.Map.Slots[0].Primary
	to := (from + 1) % 3
	want.Slots[0].Primary, want.Slots[0].Replicas[s.Map.Slots[0].ReplicaAt(to)] = to, from
	plan, err := ring.Plan(s.Map, &want, nil)
	if err != nil {
		t.Fatal(err)
	}
	if s.Map, err = s.Map.Apply(ring.StartRebalance{Rebalance: ring.NewRebalance(&want, plan.Moves, func(uint16) int64 { return 1 }, 0, 1)}); err != nil {
		t.Fatal(err)
	}
	if changes, _, err := Failover(&s, s.Map.ID(to)); changes != nil || !errors.Is(err, ErrRebalanceTarget) {
		t.Errorf("the node that gains a slot: %d changes, %v", len(changes), err)
	}
	if _, _, err := Failover(&s, s.Map.ID(from)); err != nil {
		t.Errorf("the node that loses a slot: %v", err)
	}
}
