package controller

import (
	"errors"
	"testing"
	"time"

	"github.com/ringcache/ringcache/ring"
)

func TestUnevenCountsNonEmptySlots(t *testing.T) {
	for commands, want := range map[string]bool{
		"asks a nonempty=0-999; asks b":                    true,
		"asks a nonempty=0-9; asks b":                      false,
		"asks a nonempty=0-149; asks b nonempty=9000-9099": false, // could be chance
	} {
		p := newScript().play(t, "map a b; hold 8192-16383 b;"+commands).newFacts()
		if got := p.unevenPrimaries(p.placeable); got != want {
			t.Errorf("%s: uneven is %v", commands, got)
		}
	}
}

func TestNewNodeSkipsAutoRebalanceInterval(t *testing.T) {
	a := AutoRebalancer{Mode: AutoYes}
	s := newScript()
	for i, commands := range []string{"map a b; time 1s; up a b", "time 11s; up a b", "apply add c; up c", "time 21s; up a b c"} {
		if got := a.Due(&s.play(t, commands).State, false); got != (i%2 == 1) {
			t.Errorf("%s: due is %v", commands, got)
		}
	}
}

// lopsidedScript has a node c that holds nothing.
type lopsidedScript struct {
	*script
	t    *testing.T
	auto AutoRebalancer
	keys string // what c reports
}

func newLopsidedScript(t *testing.T, mode AutoMode) *lopsidedScript {
	t.Helper()
	s := newScript().play(t, "map a b c; set replicas=1; hold 0-8191 a b+; hold 8192-16383 b a+")
	return &lopsidedScript{s, t, AutoRebalancer{Mode: mode}, ""}
}

// dueAfter reports whether a plan becomes due within d.
func (s *lopsidedScript) dueAfter(d time.Duration) (due bool) {
	for end := s.Now + d; s.Now < end && !due; {
		s.Now += time.Second
		s.play(s.t, "asks a nonempty=0-16383; asks b nonempty=0-16383; asks c "+s.keys)
		due = s.auto.Due(&s.State, false)
	}
	return due
}

func (s *lopsidedScript) plan() *AutoPlan {
	costs := new([ring.Slots]ring.Cost)
	for i := range costs {
		costs[i] = ring.Cost{Keys: 1, Bytes: simSlotBytes}
	}
	plan, err := PlanAuto(&s.State, s.auto.Mode, costs, true)
	if err != nil {
		s.t.Fatal(err)
	}
	s.auto.Record(plan)
	return plan
}

func (s *lopsidedScript) view(node string) NodeView {
	var v View
	v.Nodes, _ = DescribeNodes(&s.State, s.LastView, false, false)
	s.auto.Annotate(&v, &s.State)
	return v.Nodes[id(node)]
}

func TestNewNodeWaitsForOperator(t *testing.T) {
	for mode, want := range map[AutoMode]bool{AutoNo: false, AutoReturned: false, AutoYes: true} {
		s := newLopsidedScript(t, mode)
		s.LastView = map[ring.NodeID]NodeView{id("c"): {New: true}}
		if due, c := s.dueAfter(time.Minute), s.view("c"); due != want || c.Owed != want || !c.New {
			t.Errorf("mode %d: due is %v for %+v", mode, due, c)
		}
	}
}

func TestCancelledRebalanceStaysCancelled(t *testing.T) {
	s := newLopsidedScript(t, AutoReturned)
	if s.dueAfter(autoRebalanceDelay) || !s.view("c").Owed || !s.dueAfter(time.Second) {
		t.Fatal("no rebalance is due ten seconds after the return")
	}
	plan := s.plan()
	start := ring.StartRebalance{Rebalance: ring.NewRebalance(plan.Want, plan.Moves.Moves, func(uint16) int64 { return 1 }, 0, 1)}
	if err := errors.Join(s.apply(start), s.apply(ring.EndRebalance{ID: s.Map.Epoch, Cancelled: true, At: 2})); err != nil {
		t.Fatal(err)
	}
	if s.dueAfter(2*AutoRebalanceInterval) || s.view("c").Owed {
		t.Error("it starts again")
	}
}

// c has its share of the primaries, but few replicas.
func TestLopsidedReplicasShow(t *testing.T) {
	s := newLopsidedScript(t, AutoNo)
	s.play(t, "hold 0-2730 c a+; hold 8192-10922 c b+")
	if err := errors.Join(s.apply(ring.SetSlots{Slots: []ring.SlotRange{{Start: 0, End: 2730}}, From: id("c"), Drop: []ring.NodeID{id("b")}}),
		s.apply(ring.SetSlots{Slots: []ring.SlotRange{{Start: 8192, End: 10922}}, From: id("c"), Drop: []ring.NodeID{id("a")}})); err != nil {
		t.Fatal(err)
	}
	s.keys = "nonempty=0-16383"
	if !s.dueAfter(time.Minute) {
		t.Fatal("no plan is due")
	}
	if plan := s.plan(); plan.Want != nil || !s.view("c").Underloaded || s.view("c").Owed || s.view("a").Underloaded {
		t.Errorf("c is %+v, and a is %+v", s.view("c"), s.view("a"))
	}
}

// In a full cache, only the returned node e may receive data. f is new.
func TestReturnEvictsNothing(t *testing.T) {
	skipSimUnderRace(t)
	const slotBytes, limit = 10_000, 10_000 * ring.Slots / 2
	s := newScript().play(t, "map a b c d e f; set replicas=1; hold 0-4095 a b+; hold 4096-8191 b a+; hold 8192-12287 c d+;"+
		"hold 12288-16383 d c+; asks a nonempty=0-8191; asks b nonempty=0-8191; asks c nonempty=8192-16383;"+
		"asks d nonempty=8192-16383; asks e; asks f")
	for _, l := range s.Nodes {
		l.Report.MemoryLimit, l.Report.MemoryBytes = limit, int64(l.Report.NonEmpty.Len())*slotBytes
	}
	s.LastView = map[ring.NodeID]NodeView{id("f"): {New: true}}
	costs := new([ring.Slots]ring.Cost)
	for i := range costs {
		costs[i] = ring.Cost{Keys: 10, Bytes: slotBytes}
	}
	plan, err := PlanAuto(&s.State, AutoReturned, costs, true)
	if err != nil {
		t.Fatal(err)
	}
	want, moves := plan.Want, plan.Moves
	for _, n := range moves.Nodes {
		if n.ID != id("e") && n.Load > 0 || n.After.Memory > limit {
			t.Errorf("%s receives %d slots, and ends with %d bytes", name(n.ID), n.Load, n.After.Memory)
		}
	}
	if got := moves.Nodes[s.node("e")].After; min(got.Primaries, got.Replicas) < ring.Slots/5*9/10 {
		t.Errorf("e ends with %+v", got)
	}
	if err := s.apply(ring.StartRebalance{Rebalance: ring.NewRebalance(want, moves.Moves, func(uint16) int64 { return slotBytes }, 0, 1)}); err != nil {
		t.Error(err)
	}
}

func TestReplicaCountUnsettlesBalance(t *testing.T) {
	s := newLopsidedScript(t, AutoNo)
	s.dueAfter(time.Minute)
	if s.plan(); s.dueAfter(time.Minute) {
		t.Fatal("the same plan is due again")
	}
	if s.Replicas = 2; !s.dueAfter(time.Minute) {
		t.Error("the plan for one replica still counts")
	}
}
