package control

import (
	"errors"
	"log/slog"
	"slices"
	"testing"
	"time"

	"github.com/ringcache/ringcache/ring"
)

// TestWantWaitsForReports: while an owner has not said which of its new slots are empty, the ring is not asked, since it would
// take them for full and spread only the others.
func TestWantWaitsForReports(t *testing.T) {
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
	w := newWanted()
	if askNow(&w, &s.State) {
		t.Fatal("the ring was asked before b had reported")
	}
	do("asks", "b")
	if !askNow(&w, &s.State) || s.Want == nil {
		t.Fatal("no answer")
	}
	count := map[ring.Index]int{}
	for _, i := range s.Want {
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
	if !askNow(&w, &s.State) {
		t.Error("no question while a is down")
	}
	if askNow(&w, &s.State) {
		t.Error("asked again, and nothing has changed")
	}
}

// TestWantWaitsForSuspects: a node that is silent for a moment owns slots that may be empty; once it is heard again, they are spread.
func TestWantWaitsForSuspects(t *testing.T) {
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
		t.Fatalf("the owner of all slots is %v", got)
	}
	w := newWanted()
	if askNow(&w, &s.State) {
		t.Fatal("the ring was asked while the owner of all slots was suspect")
	}
	do("asks", "b")
	if !askNow(&w, &s.State) {
		t.Fatal("the ring was not asked")
	}
	count := map[ring.Index]int{}
	for _, i := range s.Want {
		count[i]++
	}
	if len(count) != 3 {
		t.Errorf("wanted slots by node: %v", count)
	}
}

var discard = slog.New(slog.DiscardHandler)

// askNow does at once what the leader does beside its controller; it reports whether the ring was asked.
func askNow(w *wanted, s *State) bool {
	d := Decide(*s)
	d.Changes = nil // the ring is asked when they are made, and they are no matter here
	q, asked := w.ask(s, &d)
	if asked {
		w.answer(q, discard)
	}
	w.fill(s)
	return asked
}

// TestOldWish: what the ring wished before a node was drained, or removed, moves nothing there.
func TestOldWish(t *testing.T) {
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
	s.Want = make([]ring.Index, ring.Slots)
	if moves(s) == 0 {
		t.Fatal("empty slots do not follow the ring's wish: this shows nothing")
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
	s.Want = slices.Repeat([]ring.Index{ring.None}, ring.Slots)
	if d := Decide(s); len(d.Changes) > 0 {
		t.Errorf("%d changes by a wish that names nobody", len(d.Changes))
	}
}

// TestWantByTheNewMap: the leader asks the ring after a step, with the state that the step went by. Where that has changed the map, the answer would be about the one before, and
// take back what has just been decided; so it is asked after the next step.
func TestWantByTheNewMap(t *testing.T) {
	s := benchState(t, 3)
	w := newWanted()
	if _, asked := w.ask(&s, &Decision{Changes: []ring.Change{ring.SetSlots{}}, spreads: true}); asked {
		t.Error("the ring is asked by a map that is no more")
	}
	if _, asked := w.ask(&s, &Decision{}); !asked {
		t.Error("the ring is not asked after that")
	}
}

// TestRebalanceRests: what a rebalance has moved stays, whoever leads, and another one finds nothing to do. The ring alone would have empty slots go elsewhere, as it does not know what slots
// carry; then slots with keys would have to follow.
func TestRebalanceRests(t *testing.T) {
	sequential(t)
	t.Parallel()
	s := living(t, 1, "a", "b:weight=2", "c", "d")
	l := &life{sim: s}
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

// TestCopyOfSlotThatStays: the ring wants an empty slot elsewhere, and its copy at the node that is primary now. If the slot stays after all, because it has got keys or
// would be cut off from its neighbours, it gets a copy all the same. To ask the ring again would give the same answer.
func TestCopyOfSlotThatStays(t *testing.T) {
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
	s.WantIsNew = true
	s.Replicas, s.Want, s.WantCopies = 1, make([]ring.Index, ring.Slots), make([]copySet, ring.Slots)
	for slot := range s.Want { // in more pieces than a map may have
		primary, other := at("a"), at("c")
		if slot%2 == 0 {
			primary, other = at("b"), at("a")
		}
		s.Want[slot], s.WantCopies[slot] = primary, noCopies
		s.WantCopies[slot].add(other)
	}
	m, err := s.Map.Apply(Decide(s.State).Changes...)
	if err != nil {
		t.Fatal(err)
	}
	for slot := range m.Slots {
		if m.Slots[slot].ReplicaCount != 1 {
			t.Fatalf("slot %d has %d copies", slot, m.Slots[slot].ReplicaCount)
		}
	}
}
