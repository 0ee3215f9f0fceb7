package controller

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/feature"
	"github.com/ringcache/ringcache/ring"
)

// currentScript plays commands in a cluster at the current level, with one replica per slot.
func currentScript(t *testing.T, commands string) *script {
	t.Helper()
	s := newScript()
	s.Level, s.Replicas, s.ReplicasFlag = feature.Current, 1, 1
	return s.play(t, commands)
}

// reportEviction makes every report say whether its node may evict any key.
func (s *script) reportEviction(anyKey bool) {
	for _, l := range s.Nodes {
		l.Report.EvictsAnyKey = &anyKey
	}
}

func TestMayDropReplica(t *testing.T) {
	const keys = "; asks a nonempty=7"
	drop := ring.SetSlots{Slots: []ring.SlotRange{{Start: 7, End: 7}}, From: id("a"), Drop: []ring.NodeID{id("c")}}
	for what, test := range map[string]struct {
		commands    string
		unconfirmed bool
		allowed     bool
	}{
		"superseded":               {"hold 7 a b+ c+; up b c" + keys, false, true},
		"empty":                    {"hold 7 a c+; up a", false, true},
		"restarted":                {"hold 7 a c-; asks c inc=2" + keys, false, true},
		"the only replica":         {"hold 7 a c+; up b c" + keys, false, false},
		"absent and out of sync":   {"hold 7 a c-; time 1h; up b" + keys, false, false},
		"the other is syncing":     {"hold 7 a b- c+; up b c" + keys, false, false},
		"the other is late":        {"hold 7 a b+ c+; up b; time 500ms" + keys, false, false},
		"the other is leaving":     {"hold 7 a b+ c+; asks b leaving" + keys, false, false},
		"the other is unconfirmed": {"hold 7 a b+ c+; up b c" + keys, true, false},
		"report of an older term":  {"up a; hold 7 a b+ c+; up b c", false, false},
		"the primary is late":      {"hold 7 a b+ c+" + keys + "; time 500ms; up b c", false, false},
	} {
		s := currentScript(t, "map a b c; "+test.commands)
		s.Nodes[id("a")].Report.Unconfirmed = map[ring.NodeID]bool{id("b"): test.unconfirmed}
		if err := MayDiscard(&s.State, []ring.Change{drop}); (err == nil) != test.allowed {
			t.Errorf("%s: %v", what, err)
		}
		if err := MayDiscard(&s.State, []ring.Change{drop, ring.RemoveNode{ID: id("c")}}); err != nil {
			t.Errorf("%s, with consent: %v", what, err)
		}
	}
}

func TestDeposedPrimaryStaysListed(t *testing.T) {
	s := currentScript(t, "map a b c; hold 7 c b+; time 2s; up a b; run")
	if got := showSlot(s.Map, 7); got != "b c-" {
		t.Errorf("the slot is %q", got)
	}
}

func TestSilenceEmptiesOnlyDisposableSlots(t *testing.T) {
	cache := func(s *script) { s.reportEviction(true) }
	answers := func(s *script) {
		cache(s)
		s.Nodes[id("b")].Report.Links = map[ring.NodeID]LinkState{id("c"): LinkRejected}
	}
	const never = 0
	for what, test := range map[string]struct {
		adjust func(*script)
		after  time.Duration
	}{
		"noeviction":                    {func(*script) {}, never},
		"allkeys":                       {cache, 31 * time.Second},
		"a live holder":                 {answers, 11 * time.Minute},
		"mixed policies":                {func(s *script) { cache(s); s.Nodes[id("b")].Report.EvictsAnyKey = new(bool) }, never},
		"appendonly":                    {func(s *script) { cache(s); s.Map.Settings = []ring.Setting{{Name: AppendOnlySetting, Value: "yes"}} }, never},
		"alive, though due for removal": {func(s *script) { answers(s); s.reportEviction(false); s.AutoRemoveAfter = time.Minute }, never},
		"explicit":                      {func(s *script) { s.LostSlotsAuto = false }, 31 * time.Second},
		"replaced":                      {func(s *script) { s.play(t, "takes d c") }, 31 * time.Second},
		"auto-removed":                  {func(s *script) { s.AutoRemoveAfter = 5 * time.Minute }, 9 * time.Minute},
	} {
		s := currentScript(t, "map a b c d; hold 7 c")
		for _, s.Now = range []time.Duration{29 * time.Second, 31 * time.Second, 9 * time.Minute, 11 * time.Minute, 24 * time.Hour} {
			s.LostSlotsAuto = true
			s.play(t, "up a b d").reportEviction(false)
			test.adjust(s)
			if emptied := slices.ContainsFunc(Decide(s.State).Changes, Discards); emptied != (test.after != never && s.Now >= test.after) {
				t.Errorf("%s: emptied after %v: %v", what, s.Now, emptied)
			}
		}
	}
}

// TestRemoveNamesRecoveryThatWorks checks that remove and recover do not refer to each other without journals.
func TestRemoveNamesRecoveryThatWorks(t *testing.T) {
	s := currentScript(t, "map a b c d; hold 7 c d+; time 1h; up a b")
	s.LostSlotsAuto = true
	if _, err := Remove(&s.State, id("c")); !errors.Is(err, ErrPrimary) {
		t.Fatalf("before the recovery: %v", err)
	}
	s.AcceptLoss = true
	r, changes, _, err := s.recoverSlots()
	if err = errors.Join(err, MayDiscard(&s.State, changes), s.apply(changes...)); err != nil || r.Lost != 1 {
		t.Fatalf("recovery %+v: %v", r, err)
	}
	if _, err := Remove(&s.State, id("c")); err != nil {
		t.Errorf("after the recovery: %v", err)
	}
}

func TestMissingJournalSparesStaleCopy(t *testing.T) {
	s := currentScript(t, "map a b c; hold 0-1 c b-; up a; asks b nonempty=0; asks c inc=2").withJournals(t)
	if got := showSlot(s.play(t, "run").Map, 0); got != "c b- fresh" || !Restarted(&s.State, s.Map.Node(s.node("c"))) {
		t.Fatalf("the slot is %q, or its primary is admitted", got)
	}
	if d := Decide(s.State); len(d.Changes) > 0 {
		t.Errorf("while the slots wait: %v", show(d))
	}
	if r, _, _, err := s.recoverSlots(); err != nil || r.Lost != 2 {
		t.Errorf("without stale copies: %+v, %v", r, err)
	}
	slots := AppendSlotOffer(AppendSlotOffer(nil, SlotOffer{Whole: true, Term: s.Map.Epoch, Seq: 1}), SlotOffer{})
	r, changes, _, err := s.recoverSlotsWithStale(map[ring.NodeID]SlotPositions{id("b"): {Incarnation: 1, Slots: slots}})
	if err = errors.Join(err, MayDiscard(&s.State, changes), s.apply(changes...)); err != nil || r.Stale != 1 {
		t.Fatalf("with stale copies: %+v, %v", r, err)
	}
	if got := showSlot(s.Map, 0); got != "b c-" || Restarted(&s.State, s.Map.Node(s.node("c"))) {
		t.Errorf("the slot is %q, or its old primary is not admitted", got)
	}
}

// A leader that has started from an old disk may not know the level of the member that it bypasses.
func TestBypassIsRecordedAtUnknownLevel(t *testing.T) {
	s := currentScript(t, "map a b c; time 1m; up a b")
	s.Level, s.Map.Settings = feature.Baseline, []ring.Setting{{Name: AppendOnlySetting, Value: "yes"}}
	if err := s.apply(RollbackChanges(&s.State, 7)...); err != nil || LastBypass(s.Map).Slots != 7 {
		t.Errorf("the map records %+v: %v", LastBypass(s.Map), err)
	}
}
