package controller

import (
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/ring"
)

// keyed returns the number of non-empty primary slots by node index.
func (s *sim) keyed() []int {
	n := make([]int, len(s.Map.Nodes))
	for _, slot := range simSlots {
		n[s.Map.Slots[slot].Primary]++
	}
	return n
}

// TestPrimariesSpread checks that a restarted node regains its primaries, and a demoted one only after a restart.
func TestPrimariesSpread(t *testing.T) {
	testenv.CheckOnly(t, "it takes a second or so")
	skipSimUnderRace(t)
	t.Parallel()
	s := mustSim(t, 1, "a", "b", "c")
	run := func(d time.Duration) {
		t.Helper()
		for end := s.Now + d; s.Now < end; {
			if err := s.step(); err != nil {
				t.Fatal(err)
			}
			if err := s.checkLeases(); err != nil {
				t.Fatal(err)
			}
		}
	}
	even := func(what string) {
		t.Helper()
		run(10 * time.Second)
		epoch := s.Map.Epoch
		run(5 * time.Second)
		if err := s.checkSettled(); err != nil {
			t.Errorf("%s: %v", what, err)
		}
		for i, n := range s.keyed() {
			if n < 2 {
				t.Errorf("%s: %s is primary of %d of %d slots with keys: %v", what, name(s.Map.Nodes[i].ID), n, len(simSlots), s.keyed())
			}
		}
		if epoch != s.Map.Epoch {
			t.Errorf("%s: slots go on moving: %v", what, s.log[len(s.log)-1])
		}
	}
	even("a new cluster")
	for _, n := range []string{"b", "c", "a"} {
		if err := s.event("restart", s.nodes[id(n)]); err != nil {
			t.Fatal(err)
		}
		even("after a restart of " + n)
	}

	b := s.nodes[id("b")]
	changes, _, err := Failover(&s.State, b.id)
	if err != nil {
		t.Fatal(err)
	}
	if err := s.apply(changes...); err != nil {
		t.Fatal(err)
	}
	b.demoted = true
	run(20 * time.Second)
	if n := s.Map.Counts()[s.node("b")].Primaries; n != 0 {
		t.Errorf("a node that was demoted is primary of %d slots", n)
	}
	if err := s.event("restart", b); err != nil {
		t.Fatal(err)
	}
	even("after the restart of the node that was relieved")
}

func (s *sim) runFor(t *testing.T, d time.Duration) {
	t.Helper()
	for end := s.Now + d; s.Now < end; {
		if err := s.step(); err != nil {
			t.Fatal(err)
		}
	}
}

// mustSettle runs the cluster until all slots are served and replicated, and the map has stopped changing.
func (s *sim) mustSettle(t *testing.T) {
	t.Helper()
	for end := s.Now + 30*time.Second; ; {
		epoch := s.Map.Epoch
		s.runFor(t, s.NodeTimeout)
		err := s.checkSettled()
		if err == nil && s.Map.Epoch == epoch {
			return
		}
		if s.Now >= end {
			t.Fatalf("not settled: epoch %d after %d, error %v", s.Map.Epoch, epoch, err)
		}
	}
}

// TestDemotedNodeGivesSlots checks that a demoted node that got all slots by failover hands a share back.
func TestDemotedNodeGivesSlots(t *testing.T) {
	testenv.CheckOnly(t, "it takes half a second, and shorter tests cover the basics")
	skipSimUnderRace(t)
	t.Parallel()
	s := mustSim(t, 1, "a", "b")
	s.mustSettle(t)
	s.nodes[id("b")].demoted = true
	if err := s.event("restart", s.nodes[id("a")]); err != nil {
		t.Fatal(err)
	}
	s.runFor(t, 20*time.Second)
	if n := s.keyed(); n[0] < 2 {
		t.Errorf("slots with keys are at %v", n)
	}
}

// TestRebalanceResultIsKept checks that even an uneven rebalance result is kept while the nodes are unchanged.
func TestRebalanceResultIsKept(t *testing.T) {
	testenv.CheckOnly(t, "it takes half a second, and shorter tests cover the basics")
	skipSimUnderRace(t)
	t.Parallel()
	s := mustSim(t, 1, "a", "b", "c")
	s.mustSettle(t)
	to := map[int][]ring.Index{}
	for _, slot := range simSlots {
		to[int(slot)] = []ring.Index{s.node("a"), s.node("b")}
	}
	if err := s.startRebalance(to); err != nil {
		t.Fatal(err)
	}
	s.runFor(t, 30*time.Second)
	if n := s.keyed(); s.Map.Rebalance.Running() || n[0] != len(simSlots) {
		t.Errorf("%v, and slots with keys are at %v", s.Map.Rebalance.State, n)
	}
}

// TestPrimariesSpreadWithDeadNode checks that a dead node in the map does not reduce the others' shares.
func TestPrimariesSpreadWithDeadNode(t *testing.T) {
	testenv.CheckOnly(t, "it takes a second or so")
	skipSimUnderRace(t)
	t.Parallel()
	s := mustSim(t, 2, "a", "b", "c")
	s.mustSettle(t)
	for _, e := range [2][2]string{{"crash", "c"}, {"restart", "b"}} {
		if err := s.event(e[0], s.nodes[id(e[1])]); err != nil {
			t.Fatal(err)
		}
		s.runFor(t, 10*time.Second)
	}
	if n := s.keyed(); n[0] < 4 || n[1] < 4 {
		t.Errorf("slots with keys are at %v", n)
	}
}

// TestWarmingNodeGetsNoSlots checks that a restarted node becomes a primary only once it knows the subscriptions.
func TestWarmingNodeGetsNoSlots(t *testing.T) {
	skipSimUnderRace(t)
	t.Parallel()
	s := mustSim(t, 1, "a", "b", "c")
	s.runFor(t, 10*time.Second)
	b := s.nodes[id("b")]
	if err := s.event("restart", b); err != nil {
		t.Fatal(err)
	}
	b.warming = true
	s.runFor(t, 10*time.Second)
	if c := s.Map.Counts()[s.node("b")]; c.Primaries != 0 {
		t.Errorf("a warming node is primary of %d slots", c.Primaries)
	}
	b.warming = false
	s.runFor(t, 10*time.Second)
	if n := s.keyed()[s.node("b")]; n < 2 {
		t.Errorf("afterwards it is primary of %d slots with keys", n)
	}
}
