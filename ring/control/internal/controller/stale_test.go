package controller

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/feature"
	"github.com/ringcache/ringcache/ring"
)

// strandedState has slots 0 to 3 on a and its in-sync replica b, which are both down. c and d are out of sync.
func strandedState(tb testing.TB) State {
	tb.Helper()
	s := State{
		Now: time.Minute, Wall: 1, NodeTimeout: time.Second, Replicas: 1, Level: feature.Current, LostSlotsAfter: -1, Self: id("c"),
		Nodes: map[ring.NodeID]Liveness{},
	}
	var changes []ring.Change
	for _, name := range []string{"a", "b", "c", "d"} {
		n := ring.Node{ID: id(name), Addr: name + ":1", Bus: name + ":2", Weight: 1, Incarnation: 1}
		if changes = append(changes, ring.AddNode{Node: n}); name >= "c" {
			s.Nodes[n.ID] = Liveness{LastRequest: s.Now, Advertised: &n, Report: &Report{}}
		}
	}
	var err error
	s.Map, err = ring.NewMap().Apply(append(changes, ring.SetSlots{
		Slots: []ring.SlotRange{{End: 3}}, Primary: id("a"), Add: []ring.NodeID{id("b"), id("c"), id("d")}, InSync: []ring.NodeID{id("b")},
	})...)
	if err != nil {
		tb.Fatal(err)
	}
	return s
}

func positionsOf(slots ...SlotOffer) SlotPositions {
	has := SlotPositions{Incarnation: 1}
	for _, o := range slots {
		has.Slots = AppendSlotOffer(has.Slots, o)
	}
	return has
}

func TestRecoveryPromotesTheNewestStaleCopy(t *testing.T) {
	s := strandedState(t)
	at := func(term, seq uint64) SlotOffer { return SlotOffer{Whole: true, Term: term, Seq: seq} }
	positions := map[ring.NodeID]SlotPositions{
		id("c"): positionsOf(at(1, 5), at(1, 9), SlotOffer{}, SlotOffer{}),
		id("d"): positionsOf(at(1, 4), at(2, 3), at(1, 1), at(0, 0)),
	}
	plan, _, _, err := ChooseRecovery(s, "", positions)
	if err != nil || plan.Lost != 4 || plan.WithStale.SalvagedWhere != "0-2" || plan.WithStale.Where != "3" {
		t.Fatalf("%v: %+v, with stale copies %+v", err, plan, plan.WithStale)
	}
	_, changes, _, _ := ChooseRecovery(s, plan.WithStale.Plan, positions)
	next, err := s.Map.Apply(changes...)
	if s.AcceptLoss = true; errors.Join(err, MayDiscard(&s, changes)) != nil {
		t.Fatal(err, MayDiscard(&s, changes))
	}
	for slot, want := range []string{"c", "d", "d"} {
		if e := &next.Slots[slot]; next.ID(e.Primary) != id(want) || e.Fresh || e.InSync != 0 {
			t.Errorf("slot %d is %+v", slot, e)
		}
	}
	if RollbackEpoch(next) != next.Epoch || LastBypass(next).Slots != 3 {
		t.Errorf("the rollback is not recorded: %v", next.Settings)
	}
	for _, unknown := range []SlotPositions{{Incarnation: 1, Loading: true}, {Incarnation: 2}} {
		positions[id("d")] = unknown
		if _, _, _, err := ChooseRecovery(s, "", positions); !errors.Is(err, errStillLoading) {
			t.Errorf("with %+v: %v", unknown, err)
		}
	}
}

func TestStaleCopyIsLoadedBeforeAdmission(t *testing.T) {
	s := strandedState(t)
	l := s.Nodes[id("d")]
	l.Advertised.Incarnation = 2
	for state, want := range map[JournalState]uint64{JournalLoading: 1, JournalLoaded: 2} {
		l.Report.Journal.State = state
		p := s.newPass()
		changes, _ := p.nodeAndSlotChanges()
		p.free()
		next := s.Map
		if len(changes) > 0 {
			next, _ = s.Map.Apply(changes...)
		}
		if got := next.Node(next.IndexOf(id("d"))).Incarnation; got != want || next.Slots[0] != s.Map.Slots[0] {
			t.Errorf("%s: incarnation %d, slot %+v", state, got, next.Slots[0])
		}
	}
}

func FuzzStalePositions(f *testing.F) {
	m := strandedState(f).Map
	f.Add(positionsOf(SlotOffer{Whole: true, Term: 1, Seq: 1}).Slots)
	f.Fuzz(func(t *testing.T, slots []byte) {
		copies := ReadStaleCopies(m, map[ring.NodeID]uint64{id("c"): 1}, map[ring.NodeID]SlotPositions{id("c"): {Incarnation: 1, Slots: slots}})
		for i := range 4 {
			if best, _ := copies.newest(i, &m.Slots[i]); best.Whole && (m.ID(best.node) != id("c") || best.Seq == 0) {
				t.Fatalf("slot %d: %+v", i, best)
			}
		}
	})
}

func TestAutoRecoveryWaitsAndThenUsesStaleCopies(t *testing.T) {
	s := strandedState(t)
	positions := map[ring.NodeID]SlotPositions{id("c"): positionsOf(SlotOffer{Whole: true, Term: 1, Seq: 5}), id("d"): positionsOf()}
	s.AutoRecover = true
	for _, s.LostSlotsAfter = range []time.Duration{-1, s.Now} {
		if _, _, _, err := PlanAutoRecovery(s, positions); err == nil {
			t.Errorf("a recovery after %v of silence, with a wait of %v", s.Now, s.LostSlotsAfter)
		}
	}
	s.LostSlotsAfter = DefaultLostSlotsAfter
	if changes := Decide(s).Changes; slices.ContainsFunc(changes, Discards) {
		t.Errorf("the stale copies are erased: %v", changes)
	}
	if r, _, _, err := PlanAutoRecovery(s, positions); err != nil || r.Stale != 1 || r.Lost != 3 {
		t.Errorf("%v: %+v", err, r)
	}
	if r, _, _, err := PlanAutoRecovery(s, nil); err != nil || r.Lost != 4 {
		t.Errorf("with an older node, %v: %+v", err, r)
	}
	if s.AutoRecover = false; AutoRecoveryDue(&s) {
		t.Error("a recovery is due without the setting")
	}
}

// The members return empty before the wait has ended, and nothing is on disk.
func TestAutoRecoveryAfterTheMembersHaveRestarted(t *testing.T) {
	s := strandedState(t)
	s.AutoRecover = true
	for _, name := range []string{"a", "b"} {
		n := *s.Map.Node(s.Map.IndexOf(id(name)))
		n.Incarnation++
		s.Nodes[n.ID] = Liveness{LastRequest: s.Now, Advertised: &n, Report: &Report{}}
	}
	s.Nodes[id("c")].Report.NonEmpty.Add(0)
	if changes := Decide(s).Changes; slices.ContainsFunc(changes, Discards) {
		t.Errorf("the stale copy is erased: %v", changes)
	}
	positions := map[ring.NodeID]SlotPositions{id("c"): positionsOf(SlotOffer{Whole: true, Term: 1, Seq: 5}), id("d"): positionsOf()}
	if r, _, _, err := PlanAutoRecovery(s, positions); err != nil || r.SalvagedWhere != "0" {
		t.Errorf("%v: %+v", err, r)
	}
}
