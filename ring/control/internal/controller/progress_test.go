package controller

import (
	"testing"

	"github.com/ringcache/ringcache/ring"
)

// reportCut makes node from report that its link to node to is cut.
func (s *script) reportCut(from, to string) {
	s.Nodes[id(from)].Report.Links = map[ring.NodeID]LinkState{id(to): LinkCut}
}

func (s *script) markDegraded(n string) {
	l := s.Nodes[id(n)]
	l.Degraded = true
	s.Nodes[id(n)] = l
}

// TestTrimAwaitsTargetReplica checks that a late confirmation does not cost a slot its only copy in another zone.
func TestTrimAwaitsTargetReplica(t *testing.T) {
	s := currentScript(t, "map a:zone=x b:zone=x c:zone=y; hold 7 b a+ c+; want 7=b:c; up a c; asks b nonempty=7")
	s.Nodes[id("b")].Report.Unconfirmed = map[ring.NodeID]bool{id("c"): true}
	if got := showSlot(s.play(t, "run; asks b nonempty=7; run").Map, 7); got != "b c+ fresh" {
		t.Errorf("the slot is %q", got)
	}
}

// TestRebalanceEndsDespiteCut has a cut for which no node is degraded, as when too many others are down.
func TestRebalanceEndsDespiteCut(t *testing.T) {
	s := currentScript(t, "map a b c; hold 7 a b+")
	want := *s.Map
	want.Slots[7].Primary = s.node("c")
	plan, err := ring.Plan(s.Map, &want, nil)
	if err != nil {
		t.Fatal(err)
	}
	if err := s.apply(ring.StartRebalance{Rebalance: ring.NewRebalance(&want, plan.Moves, func(uint16) int64 { return 1 }, 0, 1)}); err != nil {
		t.Fatal(err)
	}
	s.play(t, "up b c; asks a nonempty=7").reportCut("a", "c")
	if s.play(t, "run; run; run").Map.Rebalance.Running() {
		t.Errorf("the rebalance waits for %q", showSlot(s.Map, 7))
	}
}

func TestLeavingPrimaryHandsOffAroundCut(t *testing.T) {
	s := currentScript(t, "map a b c:drain d; hold 7 d b+ c+; up a b c; asks d leaving nonempty=7")
	s.reportCut("d", "b")
	if s.play(t, "run").Map.Slots[7].Next != s.node("c") {
		t.Errorf("the slot is %q", showSlot(s.Map, 7))
	}
}

// TestDegradedLeaderSkipsDrainingVoter checks that the next leader will not step down again at once.
func TestDegradedLeaderSkipsDrainingVoter(t *testing.T) {
	s := currentScript(t, "map a b:drain c; voters a b c; up a b c")
	s.markDegraded("a")
	if to := Decide(s.State).TransferTo; to != id("c") {
		t.Errorf("the leadership goes to %q", to)
	}
}

func TestDegradedNodeDoesNotBlockAutoRebalance(t *testing.T) {
	s := currentScript(t, "map a b c; time 1m; up b c; asks a nonempty=0-16383")
	s.markDegraded("c")
	var auto AutoRebalancer
	auto.Due(&s.State, false)
	s.play(t, "time 2m; up b c; asks a nonempty=0-16383").markDegraded("c")
	if !auto.Due(&s.State, false) {
		t.Error("no rebalance is due")
	}
}

// TestDrainedVotersStopWithoutQuorumLoss shrinks a persistent cluster to one node, and removes the others only later.
func TestDrainedVotersStopWithoutQuorumLoss(t *testing.T) {
	s := newScript().play(t, "map a b c:drain; voters a b c; up a b; asks c leaving").withJournals(t)
	s.settledVoters(t)
	s.play(t, "time 1m; apply drain b; up a b").withJournals(t).settledVoters(t)
	if got := s.play(t, "asks b leaving").withJournals(t).settledVoters(t); got != "a" {
		t.Errorf("the voters are %s", got)
	}
}
