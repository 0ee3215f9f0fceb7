package controller

import (
	"fmt"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/feature"
	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/ring"
)

// mustSim returns a simulated cluster, or skips the test under the race detector.
func mustSim(t *testing.T, replicas int, nodes ...string) *sim {
	t.Helper()
	testenv.SkipUnderRace(t, "it is pure, and on one goroutine")
	s, err := newSim(replicas, nodes...)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// TestRebalanceAfterReplicaCountChange checks that a rebalance planned for another replica count ends, and that the map
// is stable afterwards.
func TestRebalanceAfterReplicaCountChange(t *testing.T) {
	testenv.CheckOnly(t, "it computes for seconds")
	t.Parallel()
	rest := func(t *testing.T, s *sim) {
		t.Helper()
		s.mustSettle(t)
		epoch := s.Map.Epoch
		s.runFor(t, 5*time.Second)
		if err := s.checkSettled(); err != nil {
			t.Error(err)
		}
		if s.Map.Epoch != epoch {
			t.Errorf("the map goes on changing: %v", s.log[len(s.log)-1])
		}
	}
	for _, c := range []struct {
		was, is int
		goal    string
	}{{1, 2, "0-2=c:b"}, {2, 1, "0-2=c:ba"}, {2, 0, "0-2=c:ba"}, {0, 2, "0-2=c"}} {
		t.Run(fmt.Sprintf("%d to %d", c.was, c.is), func(t *testing.T) {
			s := mustSim(t, c.was, "a", "b", "c", "d")
			s.runFor(t, 8*time.Second)
			if err := s.rebalance([]string{c.goal}); err != nil {
				t.Fatal(err)
			}
			s.Replicas = c.is
			s.elect(s.nodes[id("b")])
			rest(t, s)
			if p := s.Map.Slots[1].Primary; p != s.node("c") {
				t.Errorf("the primary is %s", name(s.Map.ID(p)))
			}
		})
	}
	t.Run("a node comes back", func(t *testing.T) {
		s := mustSim(t, 2, "a", "b", "c")
		s.runFor(t, 8*time.Second)
		s.nodes[id("c")].runs = false
		s.runFor(t, 8*time.Second)
		if err := s.rebalance([]string{"0-2=b:a", "777-777=a:b"}); err != nil {
			t.Fatal(err)
		}
		s.nodes[id("c")].start(s.Map)
		rest(t, s)
	})
	t.Run("a node is drained", func(t *testing.T) {
		s := mustSim(t, 2, "a", "b", "c", "d")
		s.runFor(t, 8*time.Second)
		if err := s.event("drain", s.nodes[id("d")]); err != nil {
			t.Fatal(err)
		}
		if err := s.rebalance([]string{"0-16383=a:b"}); err != nil { // d must keep its replica until c has one
			t.Fatal(err)
		}
		rest(t, s)
		if n := s.Map.Counts()[s.node("d")]; n != (ring.Count{}) {
			t.Errorf("the drained node has %+v", n)
		}
	})
}

// TestReplicasAreOneSetting follows the replica count as nodes restart with different flags.
func TestReplicasAreOneSetting(t *testing.T) {
	t.Parallel()
	s := newScript()
	var count ReplicaCount
	// check sets the leader and the nodes' flags, and verifies the effective count and whether the map stores it.
	check := func(what string, leader string, says map[string]int, want int, inMap bool) {
		t.Helper()
		if s.Self != id(leader) {
			s.Self, count = id(leader), ReplicaCount{}
		}
		s.Nodes, s.ReplicasFlag = map[ring.NodeID]Liveness{}, says[leader]
		for n, replicas := range says {
			s.Nodes[id(n)] = Liveness{Report: &Report{Replicas: &replicas}}
		}
		for range 3 {
			s.Replicas = count.Choose(&s.State)
			if changes := s.reconcileReplicaCount(); len(changes) > 0 {
				if err := s.apply(changes...); err != nil {
					t.Fatal(err)
				}
			}
		}
		if s.Replicas != want || (s.Map.Agreed != nil) != inMap {
			t.Errorf("%s: %d replicas, and the map has %+v; want %d", what, s.Replicas, s.Map.Agreed, want)
		}
	}
	if err := s.newMap([]string{"a"}); err != nil {
		t.Fatal(err)
	}
	s.Level = feature.ReplicaCount - 1
	check("the founder", "a", map[string]int{"a": 0}, 0, false)
	if err := s.newMap([]string{"a", "b", "c"}); err != nil {
		t.Fatal(err)
	}
	check("others join an old cluster", "a", map[string]int{"a": 0, "b": 1, "c": 1}, 0, false)
	s.Level = feature.ReplicaCount
	check("others join", "a", map[string]int{"a": 0, "b": 1, "c": 1}, 0, true)
	check("another leads", "b", map[string]int{"a": 0, "b": 1, "c": 1}, 0, true)
	check("the last has the new setting", "b", map[string]int{"a": 1, "b": 1, "c": 1}, 1, true)
	check("one is started with more", "b", map[string]int{"a": 2, "b": 1, "c": 1}, 1, true)
	check("one more", "a", map[string]int{"a": 2, "b": 2, "c": 1}, 1, true)
	check("and it is not heard", "a", map[string]int{"a": 2, "b": 2}, 1, true)
	check("all", "a", map[string]int{"a": 2, "b": 2, "c": 2}, 2, true)
	if err := s.apply(ring.SetAgreed{Agreed: ring.Agreed{Replicas: 1, Setting: 2}}); err != nil {
		t.Fatal(err)
	}
	check("CONFIG SET", "a", map[string]int{"a": 2, "b": 2, "c": 2}, 1, true)
	check("one restarts with what was set", "c", map[string]int{"a": 2, "b": 1, "c": 2}, 1, true)
	check("all are started with it", "c", map[string]int{"a": 1, "b": 1, "c": 1}, 1, true)
	check("all were off", "b", map[string]int{"a": 0, "b": 0, "c": 0}, 0, true)

	if err := s.newMap([]string{"a", "b", "c"}); err != nil {
		t.Fatal(err)
	}
	check("all have the same", "b", map[string]int{"a": 1, "b": 1, "c": 1}, 1, false)
	check("a leader that nobody has heard yet", "a", map[string]int{"a": 0, "b": 1, "c": 1}, 1, true)

	if err := s.newMap([]string{"a", "b", "c"}); err != nil {
		t.Fatal(err)
	}
	s.Level = feature.ReplicaCount - 1
	for i := range s.Map.Slots {
		s.Map.Slots[i].ReplicaCount, s.Map.Slots[i].Replicas[0] = 1, 1
	}
	check("the first new node of an old cluster leads, and has another setting", "b", map[string]int{"b": 0}, 1, false)
	s.Map.Rebalance = &ring.Rebalance{Goals: []ring.SlotGoal{{ReplicaCount: 1}}}
	check("a new node begins to lead during a rebalance", "c", map[string]int{"c": 0}, 1, false)
}

// TestDecideWithEmptyMap checks that the controller does nothing if bootstrap was interrupted.
func TestDecideWithEmptyMap(t *testing.T) {
	t.Parallel()
	s := newScript()
	s.Map, s.Self, s.Voters, s.Level = ring.NewMap(), id("a"), map[ring.NodeID]bool{id("a"): true}, feature.ReplicaCount
	if out := show(Decide(s.State)); len(out) != 1 || out[0] != "nothing" {
		t.Errorf("without a node: %v", out)
	}
}

// TestLowerReplicaCountConverges lowers the replica count while the cached placement still lists more replicas.
func TestLowerReplicaCountConverges(t *testing.T) {
	testenv.CheckOnly(t, "it takes a second or so")
	skipSimUnderRace(t)
	t.Parallel()
	s := mustSim(t, 2, "a", "b", "c", "d:weight=5", "e")
	s.slots = nil
	// disables the fast path in pass.slots
	if err := s.apply(ring.SetDraining{ID: id("e"), Draining: true}); err != nil {
		t.Fatal(err)
	}
	s.runFor(t, 10*time.Second)
	s.placement.busy = true // keeps the placement from being recomputed
	s.Replicas = 1
	s.runFor(t, 5*time.Second)
	was := s.Map.Epoch
	s.runFor(t, 5*time.Second)
	if n := s.Map.Epoch - was; n > 0 {
		t.Errorf("the map has changed %d times in 5 s: %s", n, showSlot(s.Map, 0))
	}
}
