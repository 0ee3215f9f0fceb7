package controller

import (
	"testing"

	"github.com/ringcache/ringcache/ring"
)

// TestRepairNeedsCapacity loses the replicas of 100 slots of 10 KB each. The node that could take them is half full,
// and has a limit of 1,000 KB.
func TestRepairNeedsCapacity(t *testing.T) {
	const missing, removed = "map a b c; hold 0-99 a c+; ", "map a b; "
	for what, test := range map[string]struct {
		commands     string
		evictsAnyKey bool
		largeSlot    bool
		want         int
	}{
		"a node is missing":      {missing + "time 1h", false, false, 40},
		"measured sizes":         {missing + "time 1h", false, true, 11},
		"no node is missing":     {removed + "time 1m", false, false, 50},
		"a cache waits":          {missing + "time 9m", true, false, 40},
		"a cache has waited":     {missing + "time 11m", true, false, 100},
		"a cache misses no node": {removed + "time 1m", true, false, 100},
	} {
		s := currentScript(t, test.commands+"; want 0-99=a:b; asks a nonempty=0-99; asks b")
		s.reportEviction(test.evictsAnyKey)
		a, b := s.Nodes[id("a")].Report, s.Nodes[id("b")].Report
		a.MemoryBytes, b.MemoryBytes, b.MemoryLimit = 1000e3, 500e3, 1000e3
		if test.largeSlot {
			s.Costs = &[ring.Slots]ring.Cost{0: {Bytes: 300e3}}
		}
		s.play(t, "run; run") // the second pass must count the syncs that the first began
		if got, noCapacity := s.Map.Counts()[s.node("b")].Replicas, Decide(s.State).noCapacity; got != test.want || noCapacity != 100-test.want {
			t.Errorf("%s: %d replicas are added, and %d lack capacity; want %d", what, got, noCapacity, test.want)
		}
	}
}

func TestRepairPrefersAnotherZoneWithCapacity(t *testing.T) {
	for full, want := range map[string]string{"": "a c-", "c": "a d-", "cd": "a b-", "bcd": "a"} {
		s := currentScript(t, "map a:zone=x b:zone=x c:zone=y d:zone=y; want 7=a:c; up b c d; asks a nonempty=7")
		for _, n := range full {
			r := s.Nodes[id(string(n))].Report
			r.MemoryBytes, r.MemoryLimit = 1<<20, 1<<20
		}
		if got := showSlot(s.play(t, "run").Map, 7); got != want {
			t.Errorf("with %q full, the slot is %q, want %q", full, got, want)
		}
	}
}

// TestCutSlotMovesThroughThirdNode checks that such a slot moves even to a full node, outside its replica's zone.
func TestCutSlotMovesThroughThirdNode(t *testing.T) {
	s := currentScript(t, "map a:zone=y b:zone=y c:zone=z d:zone=x; hold 7 d b+; up a b c; asks d nonempty=7")
	for _, l := range s.Nodes {
		l.Report.MemoryBytes, l.Report.MemoryLimit = 1<<20, 1<<20
	}
	d := s.Nodes[id("d")]
	d.Degraded, d.Report.Links = true, map[ring.NodeID]LinkState{id("b"): LinkCut}
	s.Nodes[id("d")] = d
	if got := showSlot(s.play(t, "run").Map, 7); got != "d b+ c- fresh" {
		t.Errorf("the slot is %q", got)
	}
}
