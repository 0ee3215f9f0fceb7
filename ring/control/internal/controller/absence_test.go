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
				return s.newFacts().nodes[1].absent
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
	for name, tc := range map[string]struct {
		level             int // of the other nodes, which report backlogs only at the current one
		loading, admitted time.Duration
	}{
		"with a backlog":    {simLevel, 20 * time.Second, 20 * time.Second},
		"without a backlog": {0, 20 * time.Second, 0},
	} {
		t.Run(name, func(t *testing.T) {
			x := newSchedule(t, 1, "abc")
			c := x.get("c")
			x.get("a").level, x.get("b").level = tc.level, tc.level
			x.cut("c")
			x.pass(2 * time.Second)
			x.boot(c, tc.loading)
			x.pass(tc.admitted - time.Second)
			x.expect(!x.processOf(c), "the node is still loading")
			x.pass(2 * time.Second)
			x.expect(x.processOf(c), "the node is admitted")
			x.must(x.settle())
		})
	}
}

func TestEndlessLoadingIsCancelled(t *testing.T) {
	s := currentScript(t, "map a b; hold 7 a b-; asks b inc=2; time 1s; asks a")
	for now, want := range map[time.Duration]bool{maxRepairWait: true, maxRepairWait + time.Second: false} {
		s.Now = now
		s.play(t, "asks a; asks b inc=2")
		s.Nodes[id("a")].Report.Backlogs = map[ring.NodeID]bool{id("b"): true}
		l := s.Nodes[id("b")]
		l.Report.Journal.State, l.FirstRequest = JournalLoading, 0
		s.Nodes[id("b")] = l
		p := s.newFacts()
		if p.planRestore(); p.restore.held[1] != want {
			t.Errorf("after %v, the node goes on loading: %v", now, !want)
		}
	}
}
