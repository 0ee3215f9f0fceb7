package controller

import (
	"errors"
	"log/slog"
	"math"
	"slices"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/ring"
)

// TestPlacementWaitsForReports checks that placement waits until primaries have reported which new slots are empty.
func TestPlacementWaitsForReports(t *testing.T) {
	s := newScript()
	do := func(args ...string) {
		t.Helper()
		if _, err := s.run(args); err != nil {
			t.Fatal(err)
		}
	}
	do("map", "a", "b", "c")
	do("apply", "begin", "0-8191", "a", "b")
	do("asks", "a")
	do("asks", "b")
	do("asks", "c")
	do("apply", "finish", "0-8191", "a", "b")
	w := NewPlacement()
	if refreshPlacement(&w, &s.State) {
		t.Fatal("the placement was computed before b had reported")
	}
	do("asks", "b")
	if !refreshPlacement(&w, &s.State) || s.TargetPrimary == nil {
		t.Fatal("no answer")
	}
	count := map[ring.Index]int{}
	for _, i := range s.TargetPrimary {
		count[i]++
	}
	for i, n := range count {
		if n < 5461 || n > 5462 {
			t.Errorf("node %d would get %d slots", i, n)
		}
	}
	// A node that is down is not waited for.
	s.Now = 10 * time.Second
	do("asks", "b")
	do("asks", "c")
	if !refreshPlacement(&w, &s.State) {
		t.Error("no question while a is down")
	}
	if refreshPlacement(&w, &s.State) {
		t.Error("asked again, and nothing has changed")
	}
}

// TestPlacementWaitsForSuspects checks that placement waits for a briefly silent primary, whose slots may be empty.
func TestPlacementWaitsForSuspects(t *testing.T) {
	s := newScript()
	do := func(args ...string) {
		t.Helper()
		if _, err := s.run(args); err != nil {
			t.Fatal(err)
		}
	}
	do("map", "a", "b", "c")
	do("apply", "begin", "0-16383", "a", "b")
	do("asks", "a")
	do("apply", "finish", "0-16383", "a", "b")
	do("asks", "b")
	s.Now += s.NodeTimeout * (suspectAfter*2 + 1) / 16
	do("asks", "a")
	do("asks", "c")
	if got := s.StateOf(s.Map.Node(s.Map.IndexOf(s.Map.ID(s.Map.Slots[0].Primary)))); got != StateSuspect {
		t.Fatalf("the primary of all slots is %v", got)
	}
	w := NewPlacement()
	if refreshPlacement(&w, &s.State) {
		t.Fatal("the placement was computed while the primary of all slots was suspect")
	}
	do("asks", "b")
	if !refreshPlacement(&w, &s.State) {
		t.Fatal("the placement was not computed")
	}
	count := map[ring.Index]int{}
	for _, i := range s.TargetPrimary {
		count[i]++
	}
	if len(count) != 3 {
		t.Errorf("wanted slots by node: %v", count)
	}
}

var discard = slog.New(slog.DiscardHandler)

// refreshPlacement recomputes the placement synchronously if it is due, and reports whether it did.
func refreshPlacement(w *Placement, s *State) bool {
	d := Decide(*s)
	d.Changes = nil // pending changes would defer the query
	q, asked := w.NextQuery(s, &d)
	if asked {
		w.Compute(q, discard)
	}
	w.Fill(s)
	return asked
}

// TestStalePlacement checks that an old placement moves nothing to a node that was since drained or removed.
func TestStalePlacement(t *testing.T) {
	s := benchState(t, 3)
	to := s.Map.Nodes[0].ID
	moves := func(s State) (n int) {
		for _, c := range Decide(s).Changes {
			if c, ok := c.(ring.SetSlots); ok && (c.Next == to || c.Primary == to || slices.Contains(c.Add, to)) {
				n++
			}
		}
		return n
	}
	s.TargetPrimary = make([]ring.Index, ring.Slots)
	if moves(s) == 0 {
		t.Fatal("empty slots do not follow the target placement: this shows nothing")
	}
	drained := s
	m, err := s.Map.Apply(ring.SetDraining{ID: to, Draining: true})
	if err != nil {
		t.Fatal(err)
	}
	drained.Map = m
	if n := moves(drained); n > 0 {
		t.Errorf("%d steps move slots to a drained node", n)
	}
	s.TargetPrimary = slices.Repeat([]ring.Index{ring.None}, ring.Slots)
	if d := Decide(s); len(d.Changes) > 0 {
		t.Errorf("%d changes by a placement without targets", len(d.Changes))
	}
}

// TestPlacementUsesNewMap checks that placement is deferred after a step that changed the map, which it would undo.
func TestPlacementUsesNewMap(t *testing.T) {
	s := benchState(t, 3)
	w := NewPlacement()
	if _, asked := w.NextQuery(&s, &Decision{Changes: []ring.Change{ring.SetSlots{}}, spreadStarted: true}); asked {
		t.Error("the ring is asked by a map that is no more")
	}
	if _, asked := w.NextQuery(&s, &Decision{}); !asked {
		t.Error("the ring is not asked after that")
	}
}

// TestRebalanceIsStable checks that placement, which ignores slot costs, does not disturb a rebalance's result, even
// after a leader change.
func TestRebalanceIsStable(t *testing.T) {
	testenv.CheckOnly(t, "it takes a second or so")
	skipSimUnderRace(t)
	t.Parallel()
	s := mustSim(t, 1, "a", "b:weight=2", "c", "d")
	l := &lifecycle{sim: s}
	run := func(d time.Duration) {
		t.Helper()
		for end := s.Now + d; s.Now < end; {
			if err := s.step(); err != nil {
				t.Fatal(err)
			}
		}
	}
	plan := func() (*ring.Map, []ring.Move) {
		t.Helper()
		want, moves, err := l.plan(s.newPass())
		if err != nil {
			t.Fatal(err)
		}
		return want, moves
	}
	s.slots = nil
	for slot := 0; slot < ring.Slots/2; slot += 50 {
		s.slots = append(s.slots, uint16(slot))
	}
	run(10 * time.Second)
	want, moves := plan()
	if len(moves) == 0 {
		t.Fatal("there is nothing to move: this shows nothing")
	}
	if err := s.apply(ring.StartRebalance{Rebalance: ring.NewRebalance(want, moves, func(uint16) int64 { return 1000 }, 0, s.Wall)}); err != nil {
		t.Fatal(err)
	}
	for _, leads := range []string{"a", "b"} {
		if s.Self != id(leads) {
			s.elect(s.nodes[id(leads)])
		}
		run(20 * time.Second)
		since, err := ring.Plan(want, s.Map, nil)
		if err != nil {
			t.Fatal(err)
		}
		if n := len(since.Moves); n > 0 {
			t.Errorf("%s leads: %d slots are elsewhere than the rebalance has put them", leads, n)
		}
		if _, moves := plan(); len(moves) > 0 {
			t.Errorf("%s leads: another rebalance would move %d slots", leads, len(moves))
		}
	}
}

// TestReplicaOfPinnedSlot checks that a slot that cannot move still gets a replica when its only target replica is its
// current primary.
func TestReplicaOfPinnedSlot(t *testing.T) {
	s := &sim{script: newScript()}
	if err := errors.Join(s.newMap([]string{"a", "b", "c"}), s.hold([]string{"0-16383", "a"})); err != nil {
		t.Fatal(err)
	}
	for _, n := range []string{"a", "b", "c"} {
		if err := s.asks([]string{n, "nonempty=0-99"}); err != nil {
			t.Fatal(err)
		}
	}
	at := func(name string) ring.Index { return s.Map.IndexOf(id(name)) }
	s.TargetIsCurrent = true
	s.Replicas, s.TargetPrimary, s.TargetReplicas = 1, make([]ring.Index, ring.Slots), make([]replicaSet, ring.Slots)
	for slot := range s.TargetPrimary { // more ranges than a map may have
		primary, other := at("a"), at("c")
		if slot%2 == 0 {
			primary, other = at("b"), at("a")
		}
		s.TargetPrimary[slot], s.TargetReplicas[slot] = primary, noReplicas
		s.TargetReplicas[slot].add(other)
	}
	m, err := s.Map.Apply(Decide(s.State).Changes...)
	if err != nil {
		t.Fatal(err)
	}
	for slot := range m.Slots {
		if m.Slots[slot].ReplicaCount != 1 {
			t.Fatalf("slot %d has %d replicas", slot, m.Slots[slot].ReplicaCount)
		}
	}
}

// A new leader computes the placement while a primary that it has never heard from is suspect, but not yet down.
func TestPlacementBeforeFirstReport(t *testing.T) {
	s := benchState(t, 3)
	s.Map.Rebalance = &ring.Rebalance{ID: 1, State: ring.RebalanceDone, Began: math.MaxInt64}
	s.LeaderSince = s.Now - s.NodeTimeout*3/4
	delete(s.Nodes, s.Map.Nodes[0].ID)
	w := NewPlacement()
	if _, asked := w.NextQuery(&s, &Decision{}); !asked {
		t.Error("the placement is not computed")
	}
}

func TestPlacementAwaitsPendingChanges(t *testing.T) {
	pl := NewPlacement()
	if !pl.Settled(&Decision{}) || pl.Settled(&Decision{unsettled: true}) {
		t.Error("the leader may rest only if no change of primary is pending")
	}
}
