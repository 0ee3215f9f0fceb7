package controller

import (
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringcache/ringcache/ring"
)

// placing returns what the leader would publish as View.Placing.
func (s *sim) placing() bool {
	s.placement.Fill(&s.State)
	d := Decide(s.State)
	return s.placement.Pending(&s.State, &d)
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

// TestPlacingEndsWithFullReplicaSets checks that placement does not wait for a replica that cannot move, because its
// slot has no capacity for another.
func TestPlacingEndsWithFullReplicaSets(t *testing.T) {
	s := benchState(t, ring.MaxReplicas+2)
	s.Replicas, s.TargetPrimary, s.TargetReplicas = ring.MaxReplicas, make([]ring.Index, ring.Slots), make([]replicaSet, ring.Slots)
	s.Nodes[s.Map.Nodes[0].ID].Report.NonEmpty = nil
	for i := range s.Map.Slots {
		slot := &s.Map.Slots[i]
		slot.Primary, slot.ReplicaCount, slot.InSync = 0, ring.MaxReplicas, 1<<ring.MaxReplicas-1
		for k := range slot.Replicas {
			slot.Replicas[k], s.TargetReplicas[i][k] = ring.Index(k+1), ring.Index(k+2)
		}
	}
	if d := Decide(s); d.placing {
		t.Errorf("placement is pending, with %d changes", len(d.Changes))
	}
}

func TestPlacementIsQuietWhenAllNodesStop(t *testing.T) {
	var log strings.Builder
	pl, goal := NewPlacement(), ring.Goal{Exclude: func(ring.Index) bool { return true }}
	pl.Compute(placementQuery{cur: benchState(t, 3).Map, goal: goal}, slog.New(slog.NewTextHandler(&log, nil)))
	if <-pl.reply != nil || log.Len() > 0 {
		t.Errorf("a target was computed, or a line logged: %s", &log)
	}
}
