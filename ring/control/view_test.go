package control

import (
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/feature"
	"github.com/ringcache/ringcache/internal/test/testenv"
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
	testenv.CheckOnly(t, "it takes a second or so")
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
		waitFor(t, 10*time.Minute, "lost slots", func() bool { return rest[0].node.View().Loss.Slots > 0 })
		before, term := outage(), rest[0].node.View().Term
		if died.Sub(time.UnixMilli(before.Since)).Abs() > testTimeout {
			t.Errorf("outage %+v of a node that died at %d with %d slots", before, died.UnixMilli(), slots)
		}
		leader.kill()
		wait(t, "a new leader", func() bool { return rest[0].node.View().Term > term })
		if got := outage(); got.Since != before.Since || rest[0].node.View().Loss.Slots != slots {
			t.Errorf("the new leader has outage %+v and loss %+v, want %+v and %d slots", got, rest[0].node.View().Loss, before, slots)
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

// TestInheritedOutage checks that a new leader knows when its count of lost slots may be too low.
func TestInheritedOutage(t *testing.T) {
	s := benchState(t, 3)
	dead := s.Map.Nodes[0].ID
	delete(s.Nodes, dead)
	for name, test := range map[string]struct {
		outage              Outage
		emptied, incomplete bool
	}{
		"tracked":                      {Outage{Since: 1}, false, false},
		"from an older leader":         {Outage{}, false, true},
		"the last view did not arrive": {Outage{Since: 1}, true, true},
		"already incomplete":           {Outage{Since: 1, Incomplete: true}, false, true},
	} {
		n := &Plane{dir: new(Dir)}
		n.dir.cluster.Store(new(clusterState))
		n.levels.byNode = map[ring.NodeID]int{}
		n.view.Store(&View{Epoch: s.Map.Epoch, Nodes: map[ring.NodeID]NodeView{dead: {State: StateDown, AcksPrimary: true, Outage: test.outage}}})
		s.Map.Slots[0].Fresh, s.Map.Slots[0].Epoch = test.emptied, s.Map.Epoch+1
		if got := (&leadership{plane: n, term: 2}).buildView(&s).Nodes[dead]; got.Outage.Incomplete != test.incomplete || !got.AcksPrimary {
			t.Errorf("%s: %+v", name, got)
		}
	}
}

func TestPlacementIsQuietWhenAllNodesStop(t *testing.T) {
	var log strings.Builder
	pl, goal := newPlacement(), ring.Goal{Exclude: func(ring.Index) bool { return true }}
	pl.compute(placementQuery{cur: benchState(t, 3).Map, goal: goal}, slog.New(slog.NewTextHandler(&log, nil)))
	if <-pl.reply != nil || log.Len() > 0 {
		t.Errorf("a target was computed, or a line logged: %s", &log)
	}
}

func TestJoiningNodeIsNotDown(t *testing.T) {
	runVirtual(t, func(t *testing.T) {
		leader := form(t, 1)[0].node
		end := Mono() + 2*testTimeout
		wait(t, "the term to age", func() bool { return Mono() > end })
		if _, err := leader.lead.Load().admit(t.Context(), ring.Node{ID: id("a"), Addr: addrOf(1), Bus: addrOf(2), Weight: 1}, feature.Current); err != nil {
			t.Fatal(err)
		}
		s := leader.lead.Load().currentState()
		if state := s.StateOf(s.Map.Node(s.Map.IndexOf(id("a")))); state != StateUp {
			t.Errorf("a node that has just joined is %s", state)
		}
	})
}
