package controller

import (
	"cmp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/feature"
	"github.com/ringcache/ringcache/ring"
)

// stateWithFlags has a member for each letter, the leader first: y and n are flags, - omits it, ? has yet to report,
// L loads a journal with no, W has had its yes in effect, R is replaced, and S has long been silent.
// The yes of s comes from save rules.
func stateWithFlags(members string, level int) *State {
	s := &State{
		Map: ring.NewMap(), Self: "0", Level: level, Now: time.Hour, NodeTimeout: time.Second,
		Nodes: map[ring.NodeID]Liveness{}, LastView: map[ring.NodeID]NodeView{},
	}
	for i, kind := range members {
		id, view := ring.NodeID(strconv.Itoa(i)), NodeView{Level: level}
		l := Liveness{LastRequest: s.Now, Report: &Report{NoAppendOnly: strings.ContainsRune("nLRS", kind)}}
		switch kind {
		case 'y', 'W', 's':
			l.Report.AppendOnlyByRules = kind == 's'
			l.Report.Settings, l.Report.Journal.WasOn = map[string]string{AppendOnlySetting: "yes"}, kind == 'W'
		case '?':
			l.Report = nil
		case 'L':
			l.Report.Journal.State, l.Advertised = JournalLoading, &ring.Node{Incarnation: 1000}
		case 'R':
			l.LastRequest, view.ReplacedBy = s.Now-2*s.NodeTimeout, "0"
		case 'S':
			l.LastRequest = 0
		}
		s.Map.Nodes = append(s.Map.Nodes, ring.Node{ID: id, Incarnation: uint64(1 + i)})
		s.Nodes[id], s.LastView[id] = l, view
	}
	return s
}

func TestAppendOnlyFlags(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		members   string
		was, want string // Value/Own
		pending   string
		rollout   bool
		level     int
	}{
		{members: "---", was: "yes/yes", want: "yes/yes"},
		{members: "?", was: "yes/yes", want: "yes/yes"},
		{members: "nn-", was: "yes/yes", want: "yes/yes"},
		{members: "nnS", was: "yes/yes", want: "yes/yes"},
		{members: "nnL", was: "yes/yes", want: "yes/yes"},
		{members: "nnn", was: "yes/yes", want: "/"},
		{members: "nnn", was: "yes/", want: "yes/"},
		{members: "-y-", was: "/", want: "yes/yes"},
		{members: "yyR", was: "/", want: "yes/yes"},
		{members: "yyS", was: "/", want: "yes/yes"},
		{members: "yy?", was: "/", want: "/", pending: "not all nodes"},
		{members: "yyn", was: "/", want: "/", pending: "appendonly no", rollout: true},
		{members: "yy-", was: "/", want: "/", pending: "upgrade", rollout: true, level: feature.PartialFailures - 1},
		{members: "WWW", was: "/yes", want: "/yes"},
		{members: "WWy", was: "/yes", want: "/yes", pending: "has turned it off"},
		{members: "---", was: "/yes", want: "/"},
	} {
		s := stateWithFlags(tc.members, cmp.Or(tc.level, feature.Current))
		value, own, _ := strings.Cut(tc.was, "/")
		s.Map.Settings = []ring.Setting{{Name: AppendOnlySetting, Value: value, Own: own}}
		applySettings(s)
		if got, _ := appendOnlyIn(s.Map); got.Value+"/"+got.Own != tc.want || len(s.reconcileSettings()) > 0 {
			t.Errorf("%+v: the setting is %+v", tc, got)
		}
		why, rollout := PendingPersistence(s)
		if !strings.Contains(why, tc.pending) || (why == "") != (tc.pending == "") || rollout != tc.rollout {
			t.Errorf("%+v: pending %q, rollout %v", tc, why, rollout)
		}
	}
}

// applySettings stores what reconcileSettings asks for.
func applySettings(s *State) {
	for _, c := range s.reconcileSettings() {
		set := c.(ring.SetSetting).Setting
		others := slices.DeleteFunc(s.Map.Settings, func(o ring.Setting) bool { return o.Name == set.Name })
		s.Map.Settings = append(others, set)
		slices.SortFunc(s.Map.Settings, func(a, b ring.Setting) int { return strings.Compare(a.Name, b.Name) })
	}
}

// A leader of 0.3.0 turns appendonly off if its stored Own differs from the flags, among which save rules do not count.
func TestAppendOnlyIsStoredWithoutOwn(t *testing.T) {
	t.Parallel()
	stored := func(s *State) string {
		applySettings(s)
		set, _ := s.Map.Setting(AppendOnlySetting)
		return set.Value + "/" + set.Own
	}
	for _, then := range []struct{ members, configSet, want string }{
		{"sss", "yes", "yes/"},
		{"---", "yes", "yes/"},
		{"ssy", "yes", "yes/yes"}, // an older leader must know that this flag has had its effect
		{"yyn", "yes", "yes/yes"},
		{"WWW", "", "/yes"},
		{"nnn", "yes", "/"},
	} {
		first := stateWithFlags("ss?", feature.Current)
		first.Map.Settings = []ring.Setting{{Name: AppendOnlySetting, Value: "yes", Own: "yes"}}
		if got := stored(first); got != "yes/" {
			t.Fatalf("the map of an older leader became %q", got)
		}
		s := stateWithFlags(then.members, feature.Current)
		s.Map.Settings = first.Map.Settings
		s.Map.Settings[0].Value = then.configSet
		if got := stored(s); got != then.want || len(s.reconcileSettings()) > 0 {
			t.Errorf("%+v: the map has %+v", then, s.Map.Settings)
		}
	}
}

// Every silent node's journal counts as bypassed, even if the list overflows.
func TestBypassedJournals(t *testing.T) {
	t.Parallel()
	for _, silent := range []int{1, 2 * maxBypassed} {
		s := stateWithFlags(strings.Repeat("S", silent)+"y", feature.Current)
		if JournalSuperseded(s.Map, nil) {
			t.Error("a map that has never had appendonly supersedes a journal")
		}
		record := RollbackChanges(s, 7)
		s.Map.Settings = []ring.Setting{{Name: AppendOnlySetting, Value: "yes"}}
		for i := range record { // sorted by name
			s.Map.Settings = append(s.Map.Settings, record[len(record)-1-i].(ring.SetSetting).Setting)
		}
		for i, n := range s.Map.Nodes {
			if got := JournalSuperseded(s.Map, []uint64{n.Incarnation, 1000}); got != (i == silent) || LastBypass(s.Map).Slots != 7 {
				t.Fatalf("node %d is superseded: %v, with %v", i, got, s.Map.Settings)
			}
		}
	}
}

func TestEmptiedSlotsBypassStaleJournals(t *testing.T) {
	t.Parallel()
	p := &pass{State: stateWithFlags("yLL?", feature.Current)}
	p.Map.Settings = []ring.Setting{{Name: AppendOnlySetting, Value: "yes"}}
	changes := p.withEmptiedRecorded([]ring.Change{ring.SetSlots{Force: true, Drop: []ring.NodeID{"1", "3"}}})
	if last, _ := changes[len(changes)-1].(ring.SetSetting); last.Setting != numbersSetting(bypassedSetting, 2, 4) {
		t.Errorf("the changes are %+v", changes)
	}
}
