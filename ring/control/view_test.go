package control

import (
	"slices"
	"testing"
	"time"

	"github.com/ringcache/ringcache/ring"
)

// placing returns what the leader would publish as View.Placing.
func (s *sim) placing() bool {
	s.placement.fill(&s.State)
	d := Decide(s.State)
	return s.placement.pending(&s.State, &d)
}

// TestPlacingCoversEveryMove checks that nothing moves once the leader has said that placement is complete.
func TestPlacingCoversEveryMove(t *testing.T) {
	skipSimUnderRace(t)
	t.Parallel()
	for replicas := range 3 {
		s, err := newSim(replicas, "a", "b", "c", "d")
		if err != nil {
			t.Fatal(err)
		}
		for end := s.Now + time.Minute; s.placing(); {
			if err := s.step(); err != nil || s.Now > end {
				t.Fatalf("%d replicas: still placing at %v: %v", replicas, s.Now, err)
			}
		}
		for _, c := range s.Map.Counts() {
			if c.Primaries < 4000 || c.Replicas > replicas*4300 {
				t.Errorf("%d replicas: placement ended with %v", replicas, s.Map.Counts())
			}
		}
	}
}

// TestOutageSurvivesLeaderChange checks that a dead node's time of failure and lost slots stay in the view.
func TestOutageSurvivesLeaderChange(t *testing.T) {
	runVirtual(t, func(t *testing.T) {
		nodes := form(t, 5)
		settled(t, nodes...)
		leader := leading(nodes...)
		wait(t, "placement", func() bool { return !leader.node.View().Placing })
		settled(t, nodes...)
		dead := without(nodes, leader)[0]
		id, slots, rest := dead.node.Self(), dead.slots(), without(without(nodes, dead), leader)
		died := time.Now()
		dead.kill()
		outage := func() Outage { return rest[0].node.View().Nodes[id].Outage }
		waitFor(t, 10*time.Minute, "lost slots", func() bool { return outage().LostSlots > 0 })
		before, term := outage(), rest[0].node.View().Term
		if before.LostSlots != slots || died.Sub(time.UnixMilli(before.Since)).Abs() > testTimeout {
			t.Errorf("outage %+v of a node that died at %d with %d slots", before, died.UnixMilli(), slots)
		}
		leader.kill()
		wait(t, "a new leader", func() bool { return rest[0].node.View().Term > term })
		if got := outage(); got != before {
			t.Errorf("the new leader has outage %+v, want %+v", got, before)
		}
	})
}

func TestUnderloaded(t *testing.T) {
	s := benchState(t, 3)
	s.Map.Epoch++ // invalidates the cached slot counts
	for i := range s.Map.Slots {
		if s.Map.Slots[i].Primary = ring.Index(i % 2); i < 1000 {
			s.Map.Slots[i].Primary = 2
		}
	}
	if got := s.newFacts().underloaded(); !slices.Equal(got, []bool{false, false, true}) {
		t.Errorf("underloaded: %v", got)
	}
	for i, limit := range []int64{1000, 1000, 100} {
		s.Nodes[s.Map.Nodes[i].ID].Report.MemoryLimit = limit
	}
	if got := s.newFacts().underloaded(); slices.Contains(got, true) {
		t.Errorf("with little memory on the last node: %v", got)
	}
}
