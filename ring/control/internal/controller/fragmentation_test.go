package controller

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/ring"
)

// keysComeWhileSlotsMove starts writing to scattered slots as soon as empty slots begin to move.
func keysComeWhileSlotsMove(t *testing.T, s *sim) {
	s.slots = nil
	moves := func(slot ring.Slot) bool { return slot.Next != ring.None || slot.ReplicaCount > 0 }
	for !slices.ContainsFunc(s.Map.Slots[:], moves) && s.Now < 10*time.Second {
		s.runFor(t, simStep)
	}
	scatterKeys(s)
}

// scatterKeys makes clients write to every 30th slot.
func scatterKeys(s *sim) {
	s.slots = nil
	for slot := 0; slot < ring.Slots; slot += 30 {
		s.slots = append(s.slots, uint16(slot))
	}
}

// runUnfragmented runs the simulation, and checks at each step that CLUSTER SLOTS lists the correct primaries.
func runUnfragmented(t *testing.T, s *sim, d time.Duration) {
	t.Helper()
	for end := s.Now + d; s.Now < end; {
		s.runFor(t, simStep)
		if list := misroutedSlots(s.Map, len(s.nodes)); len(list) > 0 {
			t.Fatalf("%v: CLUSTER SLOTS names %d slots under another primary than theirs", s.Now, len(list))
		}
	}
}

// TestKeysWrittenWhileSlotsMove checks that scattered writes do not fragment the map while a new node gets empty slots.
func TestKeysWrittenWhileSlotsMove(t *testing.T) {
	skipSimUnderRace(t)
	t.Parallel()
	for replicas := range 2 {
		s := mustSim(t, replicas, "a", "b")
		keysComeWhileSlotsMove(t, s)
		runUnfragmented(t, s, 10*time.Second)
		if n := s.Map.Counts()[1].Primaries; n < ring.Slots/10 {
			t.Errorf("with %d replicas the new node is primary of only %d slots", replicas, n)
		}
	}
}

// TestLeaderChangesWhileSlotsMove checks that a new leader, which has no placement yet, also avoids fragmentation.
func TestLeaderChangesWhileSlotsMove(t *testing.T) {
	skipSimUnderRace(t)
	t.Parallel()
	s := mustSim(t, 0, "a", "b")
	keysComeWhileSlotsMove(t, s)
	s.runFor(t, 2*simStep) // the primary has seen the handoffs and is about to reply
	s.elect(s.nodes[id("b")])
	runUnfragmented(t, s, 10*time.Second)
}

// TestNoSlotWaitsForNeighbours checks that in a shutdown, drain or rebalance each slot moves as soon as it is synced,
// even if adjacent slots are not.
func TestNoSlotWaitsForNeighbours(t *testing.T) {
	testenv.CheckOnly(t, "it takes a second or so")
	skipSimUnderRace(t)
	t.Parallel()
	for what, begin := range map[string]func(*sim) error{
		"leave": func(s *sim) error { return s.event("leave", s.nodes[id("a")]) },
		"drain": func(s *sim) error {
			return errors.Join(s.event("drain", s.nodes[id("a")]), s.event("restart", s.nodes[id("b")]))
		},
		"rebalance": func(s *sim) error { return s.rebalance([]string{"0-8191=b"}) },
	} {
		replicas, stay := 0, 0
		switch what {
		case "drain":
			replicas = 1
		case "rebalance":
			stay = ring.Slots / 2
		}
		s := mustSim(t, replicas, "a", "b")
		scatterKeys(s)
		s.runFor(t, 10*time.Second)
		s.syncBlockedUntil = s.Now + 5*time.Second
		if err := begin(s); err != nil {
			t.Fatalf("%s: %v", what, err)
		}
		s.runFor(t, 4*time.Second)
		if left := s.Map.Counts()[0].Primaries; left > stay+len(s.slots) {
			t.Errorf("%s: the first node is still primary of %d slots, and only those with keys can't go", what, left)
		}
		if list := misroutedSlots(s.Map, 2); slices.ContainsFunc(list, func(slot int) bool { return s.acked[uint16(slot)] == 0 }) {
			t.Errorf("%s: CLUSTER SLOTS names slots under another primary than theirs that are not alone: %v", what, list)
		}
		s.runFor(t, 6*time.Second)
		if left, list := s.Map.Counts()[0].Primaries, misroutedSlots(s.Map, 2); left != stay || len(list) > 0 {
			t.Errorf("%s: the first node is still primary of %d slots, and %d are named under another primary", what, left, len(list))
		}
	}
}

// TestOnlyUnavailableSlotsAreMisrouted checks that when a dead node leaves scattered unavailable slots, the shortened
// CLUSTER SLOTS misroutes only those.
func TestOnlyUnavailableSlotsAreMisrouted(t *testing.T) {
	skipSimUnderRace(t)
	t.Parallel()
	s := mustSim(t, 1, "a", "b")
	scatterKeys(s)
	s.runFor(t, 10*time.Second)
	s.syncBlockedUntil = s.Now + time.Hour
	if err := s.event("restart", s.nodes[id("b")]); err != nil {
		t.Fatal(err)
	}
	s.runFor(t, 5*time.Second)
	s.Voters = map[ring.NodeID]bool{id("b"): true} // keep a quorum without a
	if err := s.event("crash", s.nodes[id("a")]); err != nil {
		t.Fatal(err)
	}
	s.runFor(t, 5*time.Second)
	if _, kb := clusterSlots(s.Map); kb < 2*lifeSlotsKB {
		t.Fatalf("the map is not in ranges: %.1f KB", kb)
	}
	list := misroutedSlots(s.Map, 2)
	if len(list) == 0 || slices.ContainsFunc(list, func(slot int) bool { return s.Map.Slots[slot].Primary != s.node("a") }) {
		t.Errorf("slots are named under another primary although theirs serves them: %v", list)
	}
}

// TestLostSlotsStayContiguous checks that a restarted node's unreplicated slots restart on their neighbours' node.
func TestLostSlotsStayContiguous(t *testing.T) {
	skipSimUnderRace(t)
	t.Parallel()
	s := mustSim(t, 1, "a", "b")
	scatterKeys(s)
	s.runFor(t, 10*time.Second)
	s.syncBlockedUntil = s.Now + time.Minute
	for _, n := range []string{"b", "a"} {
		if err := s.event("restart", s.nodes[id(n)]); err != nil {
			t.Fatal(err)
		}
		runUnfragmented(t, s, 2*time.Second)
	}
}

// TestFailoverWaitsForNeighbours checks that Failover does not fragment the map while some slots are still syncing, and
// that a second call moves the rest.
func TestFailoverWaitsForNeighbours(t *testing.T) {
	testenv.CheckOnly(t, "it takes a second or so")
	skipSimUnderRace(t)
	t.Parallel()
	s := mustSim(t, 1, "a", "b")
	scatterKeys(s)
	s.runFor(t, 10*time.Second)
	s.syncBlockedUntil = s.Now + 5*time.Second
	if err := s.event("restart", s.nodes[id("b")]); err != nil {
		t.Fatal(err)
	}
	s.runFor(t, 2*time.Second)
	for _, all := range []bool{false, true} {
		changes, h, err := Failover(&s.State, id("a"))
		if err != nil || all != (h.Stuck == 0) {
			t.Fatalf("%+v, %v", h, err)
		}
		if h.Slots > 0 {
			if err := s.apply(changes...); err != nil {
				t.Fatal(err)
			}
		}
		s.nodes[id("a")].demoted = true
		runUnfragmented(t, s, 10*time.Second)
	}
	if n := s.Map.Counts()[0].Primaries; n > 0 {
		t.Errorf("a is still primary of %d slots", n)
	}
}
