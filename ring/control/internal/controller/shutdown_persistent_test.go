package controller

import (
	"slices"
	"testing"

	"github.com/ringcache/ringcache/internal/feature"
	"github.com/ringcache/ringcache/ring"
)

// withJournals turns appendonly on, and adds a working journal to the latest reports.
func (s *script) withJournals(t *testing.T) *script {
	t.Helper()
	s.Level, s.ReplicasFlag = feature.PartialFailures, s.Replicas
	if !s.appendOnly() {
		if err := s.apply(ring.SetSetting{Setting: ring.Setting{Name: AppendOnlySetting, Value: "yes"}}); err != nil {
			t.Fatal(err)
		}
	}
	for _, l := range s.Nodes {
		l.Report.Journal.State = JournalOK
	}
	return s
}

// settledVoters applies all voter changes, and returns the names of the voters.
func (s *script) settledVoters(t *testing.T) (names string) {
	t.Helper()
	for range 20 {
		s.vote(s.nextVoterChange())
	}
	if c := s.nextVoterChange(); c != nil {
		t.Fatalf("the voters keep changing: %v", c)
	}
	for _, id := range sortedIDs(s.Voters) {
		if s.Voters[id] {
			names += name(id)
		}
	}
	return names
}

func TestPersistentShutdownKeepsThreeVoters(t *testing.T) {
	for _, c := range []struct {
		cluster, voters string
		endsQuorum      bool
	}{
		{"map a b c; voters a b c; asks c leaving; time 2s; up a", "abc", true},
		{"map a b c; voters a b c; time 60s; up a", "abc", true},
		{"map a b c d; voters a b c -d; asks c leaving; time 2s; up a d", "abd", false},
		{"map a b c d e; voters a b c d e; asks d leaving; asks e leaving; time 2s; up a c", "abc", false},
	} {
		s := newScript().play(t, c.cluster+"; asks b leaving").withJournals(t)
		if got := s.settledVoters(t); got != c.voters {
			t.Errorf("%s: the voters are %s", c.cluster, got)
		}
		early, late := JudgeDeparture(&s.State, id("b"), s.Now), JudgeDeparture(&s.State, id("b"), s.Now-minGoneAfter)
		if early.VoteNeeded != c.endsQuorum || !late.MayExit() {
			t.Errorf("%s: at first %+v, later %+v", c.cluster, early, late)
		}
	}
}

func TestSlotsThatDoNotFitStayOnDisk(t *testing.T) {
	s := newScript().play(t, "map a b; voters -a b; leads b; time 5s; asks a leaving nonempty=0-16383; asks b").withJournals(t)
	a, b := s.Nodes[id("a")].Report, s.Nodes[id("b")].Report
	a.MemoryBytes, b.MemoryLimit = 1<<30, 1<<30
	if r := JudgeDeparture(&s.State, id("a"), 0); r.Left != ring.Slots {
		t.Errorf("while b has capacity: %+v", r)
	}
	b.MemoryBytes = b.MemoryLimit
	if r := JudgeDeparture(&s.State, id("a"), s.Now); r.MayExit() {
		t.Errorf("before a peer could restart: %+v", r)
	}
	if r := JudgeDeparture(&s.State, id("a"), 0); !r.MayExit() || r.OnDisk != ring.Slots {
		t.Errorf("when b is full: %+v", r)
	}
	a.Journal.State = JournalStarting
	if r := JudgeDeparture(&s.State, id("a"), 0); r.MayExit() {
		t.Errorf("with an incomplete journal: %+v", r)
	}
}

func TestLeavingReplicaAwaitsConfirmation(t *testing.T) {
	s := newScript().play(t, "map a b; hold 0-9 a b+; time 5s; asks a; asks b leaving").withJournals(t)
	for _, unconfirmed := range []bool{true, false} {
		s.Nodes[id("a")].Report.Unconfirmed = map[ring.NodeID]bool{id("b"): unconfirmed}
		if r := JudgeDeparture(&s.State, id("b"), 0); r.MayExit() == unconfirmed {
			t.Errorf("unconfirmed is %v: %+v", unconfirmed, r)
		}
	}
}

// c has exited first. It is neither deposed nor taken out of sync, unless a node stays.
func TestStoppingClusterKeepsItsSlots(t *testing.T) {
	for b, want := range map[string]bool{"asks b leaving": false, "asks b": true} {
		s := newScript().play(t, "map a b c; set replicas=1; hold 0-9 a c+; hold 10-19 c b+; asks c leaving; time 2s;"+
			"asks a leaving behind=c:0-9;"+b).withJournals(t)
		d := Decide(s.State)
		if slices.ContainsFunc(d.Changes, func(c ring.Change) bool { _, ok := c.(ring.SetSlots); return ok }) != want {
			t.Errorf("%s: %v", b, show(d))
		}
	}
}
