package controller

import (
	"testing"
	"time"

	"github.com/ringcache/ringcache/ring"
)

func TestRepairWaitsInProportionToItsCost(t *testing.T) {
	for name, tc := range map[string]struct {
		bytes       int64
		setting     time.Duration
		replaced    bool
		wantSilence time.Duration
	}{
		"nearly empty":     {bytes: 1 << 20, wantSilence: 3 * time.Second},
		"small":            {bytes: 50 << 20, wantSilence: 15 * time.Second},
		"large":            {bytes: 2000 << 20, wantSilence: 20 * time.Second},
		"huge":             {bytes: 1 << 60, wantSilence: 5 * time.Minute},
		"set":              {bytes: 2000 << 20, setting: 7 * time.Second, wantSilence: 7 * time.Second},
		"set too low":      {bytes: 2000 << 20, setting: time.Millisecond, wantSilence: 3 * time.Second},
		"replaced":         {bytes: 2000 << 20, replaced: true, wantSilence: 3 * time.Second},
		"never, replaced":  {setting: -1, replaced: true, wantSilence: 3 * time.Second},
		"never, for a day": {setting: -1, wantSilence: -1},
	} {
		t.Run(name, func(t *testing.T) {
			// This leader has never heard from b, which has as many copies as a.
			s := currentScript(t, "map a b; hold 0-16383 a b+")
			if s.RepairAfter = tc.setting; tc.replaced {
				s.LastView = map[ring.NodeID]NodeView{id("b"): {ReplacedBy: id("c")}}
			}
			absentAt := func(now time.Duration) bool {
				s.Now = now
				s.play(t, "asks a").Nodes[id("a")].Report.MemoryBytes = tc.bytes
				b := s.newFacts().nodes[1]
				return b.absent && !b.awaited
			}
			if tc.wantSilence < 0 {
				if absentAt(24 * time.Hour) {
					t.Error("its replicas are rebuilt")
				}
			} else if early, late := absentAt(tc.wantSilence), absentAt(tc.wantSilence+time.Millisecond); early || !late {
				t.Errorf("absent after %v: %v, and just after that: %v", tc.wantSilence, early, late)
			}
		})
	}
}

func TestReturnCancelsRepair(t *testing.T) {
	s := currentScript(t, "map a b c; hold 7 a b+ c-; want 7=a:c; up b c; asks a nonempty=7; run")
	if got := showSlot(s.Map, 7); got != "a b+" {
		t.Errorf("the slot is %q", got)
	}
}

func TestRestartedNodeLoadsItsJournal(t *testing.T) {
	// The node's last lease ends about a second before it starts, and it takes a minute to load.
	for name, tc := range map[string]struct {
		level          int // of the other nodes, which report backlogs only at the current one
		repairAfter    time.Duration
		meanwhile      func(x *schedule)
		held, admitted time.Duration // after its start
	}{
		"with a backlog":    {level: simLevel, repairAfter: time.Minute, held: 59 * time.Second, admitted: 61 * time.Second},
		"without a backlog": {repairAfter: time.Minute, admitted: time.Second},
		"too slowly":        {level: simLevel, repairAfter: 10 * time.Second, held: 17 * time.Second, admitted: 21 * time.Second},
		"crashing again and again": {level: simLevel, repairAfter: 10 * time.Second, admitted: 21 * time.Second, meanwhile: func(x *schedule) {
			for range 5 {
				x.pass(3 * time.Second)
				x.boot(x.get("c"), time.Minute)
			}
		}},
		"while another leaves": {level: simLevel, repairAfter: time.Minute, admitted: 4 * time.Second, meanwhile: func(x *schedule) {
			x.pass(2 * time.Second)
			x.must(x.event("leave", x.get("b")))
		}},
	} {
		t.Run(name, func(t *testing.T) {
			x := newSchedule(t, 1, "abc")
			c := x.get("c")
			x.get("a").level, x.get("b").level, x.RepairAfter = tc.level, tc.level, tc.repairAfter
			x.cut("c")
			x.pass(2 * time.Second)
			began := x.Now
			if x.boot(c, time.Minute); tc.meanwhile != nil {
				tc.meanwhile(x)
			}
			x.pass(began + tc.held - x.Now)
			x.expect(!x.processOf(c) || tc.held == 0, "the node is still loading")
			x.pass(began + tc.admitted - x.Now)
			x.expect(x.processOf(c), "the node is admitted")
		})
	}
}

// A node stays drained until an operator ends that, long after it has handed off its slots.
func TestEmptyDrainedNodeDoesNotEndTheWait(t *testing.T) {
	for _, drained := range []bool{false, true} {
		s := currentScript(t, "map a b c d; hold 7 a b-; want 7=a:c; time 4s; up c d; asks a nonempty=7")
		s.RepairAfter = time.Hour
		if err := s.apply(ring.SetDraining{ID: id("d"), Draining: drained}); err != nil {
			t.Fatal(err)
		}
		if got := showSlot(s.play(t, "run").Map, 7); got != "a b-" {
			t.Errorf("with d drained (%v), the slot is %q after 4s of a wait of an hour", drained, got)
		}
	}
}
