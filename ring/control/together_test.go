package control

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/ringcache/ringcache/ring"
)

// keysComeWhileSlotsMove has clients write to scattered slots from the moment on at which empty ones begin to move.
func keysComeWhileSlotsMove(t *testing.T, s *sim) {
	s.slots = nil
	moves := func(slot ring.Slot) bool { return slot.Next != ring.None || slot.ReplicaCount > 0 }
	for !slices.ContainsFunc(s.Map.Slots[:], moves) && s.Now < 10*time.Second {
		s.live(t, simStep)
	}
	keysHereAndThere(s)
}

// keysHereAndThere has clients write to scattered slots.
func keysHereAndThere(s *sim) {
	s.slots = nil
	for slot := 0; slot < ring.Slots; slot += 30 {
		s.slots = append(s.slots, uint16(slot))
	}
}

// liveTogether lets time pass, and holds that the map is in so few pieces that CLUSTER SLOTS can be short and true.
func liveTogether(t *testing.T, s *sim, d time.Duration) {
	t.Helper()
	for end := s.Now + d; s.Now < end; {
		s.live(t, simStep)
		if list := astray(s.Map, len(s.nodes)); len(list) > 0 {
			t.Fatalf("%v: CLUSTER SLOTS names %d slots under another primary than theirs", s.Now, len(list))
		}
	}
}

// TestKeysComeWhileSlotsMove holds that CLUSTER SLOTS stays short where keys come to scattered slots just when a new node gets its part of the empty ones.
func TestKeysComeWhileSlotsMove(t *testing.T) {
	sequential(t)
	t.Parallel()
	for replicas := range 2 {
		s := living(t, replicas, "a", "b")
		keysComeWhileSlotsMove(t, s)
		liveTogether(t, s, 10*time.Second)
		if n := s.Map.Counts()[1].Primaries; n < ring.Slots/10 {
			t.Errorf("with %d copies the new node is primary of only %d slots", replicas, n)
		}
	}
}

// TestLeaderChangesWhileSlotsMove holds the same where another node leads before the slots have moved: it has not asked the ring yet.
func TestLeaderChangesWhileSlotsMove(t *testing.T) {
	sequential(t)
	t.Parallel()
	s := living(t, 0, "a", "b")
	keysComeWhileSlotsMove(t, s)
	s.live(t, 2*simStep) // the owner has heard of it, and answers next
	s.elect(s.nodes[id("b")])
	liveTogether(t, s, 10*time.Second)
}

// TestNoSlotWaitsForNeighbours holds that slots which must go do so as soon as another node has them, though many between them can't go yet: their copies may
// never be complete, and a node that leaves has little time. All have gone in the end.
func TestNoSlotWaitsForNeighbours(t *testing.T) {
	sequential(t)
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
		s := living(t, replicas, "a", "b")
		keysHereAndThere(s)
		s.live(t, 10*time.Second)
		s.filled = s.Now + 5*time.Second
		if err := begin(s); err != nil {
			t.Fatalf("%s: %v", what, err)
		}
		s.live(t, 4*time.Second)
		if left := s.Map.Counts()[0].Primaries; left > stay+len(s.slots) {
			t.Errorf("%s: the first node is still primary of %d slots, and only those with keys can't go", what, left)
		}
		if list := astray(s.Map, 2); slices.ContainsFunc(list, func(slot int) bool { return s.acked[uint16(slot)] == 0 }) {
			t.Errorf("%s: CLUSTER SLOTS names slots under another primary than theirs that are not alone: %v", what, list)
		}
		s.live(t, 6*time.Second)
		if left, list := s.Map.Counts()[0].Primaries, astray(s.Map, 2); left != stay || len(list) > 0 {
			t.Errorf("%s: the first node is still primary of %d slots, and %d are named under another primary", what, left, len(list))
		}
	}
}

// TestDeadSlotsAreNamedElsewhere holds that CLUSTER SLOTS stays short where a node dies that alone had slots here and there, without hiding who serves the others.
func TestDeadSlotsAreNamedElsewhere(t *testing.T) {
	sequential(t)
	t.Parallel()
	s := living(t, 1, "a", "b")
	keysHereAndThere(s)
	s.live(t, 10*time.Second)
	s.filled = s.Now + time.Hour
	if err := s.event("restart", s.nodes[id("b")]); err != nil {
		t.Fatal(err)
	}
	s.live(t, 5*time.Second)
	s.Voters = map[ring.NodeID]bool{id("b"): true} // another one has voted with it, say
	if err := s.event("crash", s.nodes[id("a")]); err != nil {
		t.Fatal(err)
	}
	s.live(t, 5*time.Second)
	if _, kb := clusterSlots(s.Map); kb < 2*lifeSlotsKB {
		t.Fatalf("the map is not in pieces: %.1f KB", kb)
	}
	list := astray(s.Map, 2)
	if len(list) == 0 || slices.ContainsFunc(list, func(slot int) bool { return s.Map.Slots[slot].Primary != s.node("a") }) {
		t.Errorf("slots are named under another primary although theirs serves them: %v", list)
	}
}

// TestLostSlotsStayTogether holds the same where a node starts anew, and some of its slots have no copy elsewhere: these are lost, and begin
// anew where their neighbours go.
func TestLostSlotsStayTogether(t *testing.T) {
	sequential(t)
	t.Parallel()
	s := living(t, 1, "a", "b")
	keysHereAndThere(s)
	s.live(t, 10*time.Second)
	s.filled = s.Now + time.Minute
	for _, n := range []string{"b", "a"} {
		if err := s.event("restart", s.nodes[id(n)]); err != nil {
			t.Fatal(err)
		}
		liveTogether(t, s, 2*time.Second)
	}
}

// TestFailoverWaitsForNeighbours holds the same where a node is to hand over its slots, and others have some of them only later: the command is given again then.
func TestFailoverWaitsForNeighbours(t *testing.T) {
	sequential(t)
	t.Parallel()
	s := living(t, 1, "a", "b")
	keysHereAndThere(s)
	s.live(t, 10*time.Second)
	s.filled = s.Now + 5*time.Second
	if err := s.event("restart", s.nodes[id("b")]); err != nil {
		t.Fatal(err)
	}
	s.live(t, 2*time.Second)
	for _, all := range []bool{false, true} {
		changes, h, err := s.failover(id("a"))
		if err != nil || all != (h.Stuck == 0) {
			t.Fatalf("%+v, %v", h, err)
		}
		if err := s.apply(changes...); err != nil {
			t.Fatal(err)
		}
		s.nodes[id("a")].relieved = true
		liveTogether(t, s, 10*time.Second)
	}
	if n := s.Map.Counts()[0].Primaries; n > 0 {
		t.Errorf("a is still primary of %d slots", n)
	}
}
