package controller

import (
	"testing"

	"github.com/ringcache/ringcache/internal/feature"
	"github.com/ringcache/ringcache/ring"
)

// decideOwed applies one decision, and returns the names of the nodes that its view marks as owed.
func (s *script) decideOwed(t *testing.T) (names string) {
	t.Helper()
	d, nodes := Decide(s.State), map[ring.NodeID]NodeView{}
	d.markOwed(&s.State, nodes)
	if s.LastView = nodes; len(d.Changes) > 0 {
		if err := s.apply(d.Changes...); err != nil {
			t.Fatal(err)
		}
	}
	for _, id := range sortedIDs(nodes) {
		if nodes[id].Owed {
			names += name(id)
		}
	}
	return names
}

func newOwedScript(t *testing.T) *script {
	t.Helper()
	s := newScript().play(t, "map a b c; set replicas=1; hold 0-8191 a b+; hold 8192-16383 b a+;"+allWithKeys)
	s.RebalanceReturned, s.Level, s.ReplicasFlag = true, feature.Current, 1
	return s
}

const allWithKeys = "asks a nonempty=0-16383; asks b nonempty=0-16383; asks c"

func TestWhoIsOwed(t *testing.T) {
	for commands, want := range map[string]string{
		"asks c":                           "",
		"asks c leaving":                   "",
		"asks b leaving":                   "b",
		"asks b inc=2":                     "b",
		"time 2s; asks a nonempty=0-16383": "b",
		"apply drain b; asks b leaving":    "",
	} {
		s := newOwedScript(t).play(t, commands)
		if got := s.decideOwed(t); got != want || len(s.Map.Settings) > 0 {
			t.Errorf("%s: %q are owed, and the map has the settings %v", commands, got, s.Map.Settings)
		}
	}
	s := newOwedScript(t)
	l := s.Nodes[id("b")]
	l.Degraded = true
	if s.Nodes[id("b")] = l; s.decideOwed(t) != "b" {
		t.Error("a degraded node is not owed")
	}
}

func TestOnlyOwedNodeStartsRebalance(t *testing.T) {
	s := newOwedScript(t)
	var a AutoRebalancer
	dueAt := func(at string) bool { return a.Due(&s.play(t, "time "+at+";"+allWithKeys).State) }
	if dueAt("1s") || dueAt("20s") {
		t.Error("a new node starts a rebalance")
	}
	s.LastView = map[ring.NodeID]NodeView{id("b"): {Owed: true}, id("c"): {Owed: true}}
	if got := s.decideOwed(t); got != "c" {
		t.Errorf("%q are owed, but only c lacks its share", got)
	}
	if dueAt("21s") || !dueAt("31s") {
		t.Error("no rebalance is due ten seconds after the return")
	}
	if s.OwedSettled = true; s.decideOwed(t) != "" || dueAt("100s") || dueAt("200s") {
		t.Error("a canceled rebalance starts again")
	}
}

func TestOwedSurvivesPersistentRestart(t *testing.T) {
	s := newOwedScript(t).play(t, "time 2s; asks a nonempty=0-16383").withJournals(t)
	s.decideOwed(t)
	if s.LastView = nil; !s.isOwed(s.node("b")) || s.isOwed(s.node("c")) {
		t.Fatalf("the settings are %v", s.Map.Settings)
	}
	s.play(t, allWithKeys).OwedSettled = true
	if s.decideOwed(t); s.isOwed(s.node("b")) {
		t.Errorf("the settings are still %v", s.Map.Settings)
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
	s.LastView = map[ring.NodeID]NodeView{id("e"): {Owed: true}}
	costs := new([ring.Slots]ring.Cost)
	for i := range costs {
		costs[i] = ring.Cost{Keys: 10, Bytes: slotBytes}
	}
	want, moves, err := PlanReturn(&s.State, costs, true)
	if err != nil {
		t.Fatal(err)
	}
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
