package controller

import (
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/feature"
	"github.com/ringcache/ringcache/ring"
)

// TestReconcileSettings checks when the nodes' flags change the stored settings.
func TestReconcileSettings(t *testing.T) {
	t.Parallel()
	const silent = "?"
	has := func(value, own string) []ring.Setting { return []ring.Setting{{Name: "s", Value: value, Own: own}} }
	for _, tc := range []struct {
		name      string
		level     int
		flags     []string // the leader's flag comes first
		was, want []ring.Setting
	}{
		{"nobody has a flag", feature.ClusterSettings, []string{"", ""}, nil, nil},
		{"all have one", feature.ClusterSettings, []string{"x", "x"}, nil, has("x", "x")},
		{"old nodes", feature.ClusterSettings - 1, []string{"x", "x"}, nil, nil},
		{"one has one", feature.ClusterSettings, []string{"", "x"}, nil, has("", "")},
		{"one is not heard", feature.ClusterSettings, []string{"x", silent}, nil, nil},
		{"the leader has not reported", feature.ClusterSettings, []string{silent}, has("x", "x"), nil},
		{"CONFIG SET outlasts flags", feature.ClusterSettings, []string{"x", "x"}, has("y", "x"), nil},
		{"a rolling restart is under way", feature.ClusterSettings, []string{"z", "x"}, has("y", "x"), nil},
		{"it has ended", feature.ClusterSettings, []string{"z", "z"}, has("y", "x"), has("z", "z")},
		{"all have lost their flag", feature.ClusterSettings, []string{"", ""}, has("x", "x"), has("", "")},
	} {
		s := State{Map: ring.NewMap(), Self: "0", Level: tc.level, Nodes: map[ring.NodeID]Liveness{}}
		s.Map.Settings = tc.was
		for i, flag := range tc.flags {
			id, r := ring.NodeID(strconv.Itoa(i)), &Report{}
			s.Map.Nodes = append(s.Map.Nodes, ring.Node{ID: id})
			if flag != "" {
				r.Settings = map[string]string{"s": flag}
			}
			if flag != silent {
				s.Nodes[id] = Liveness{Report: r}
			}
		}
		var got []ring.Setting
		for _, c := range s.reconcileSettings() {
			got = append(got, c.(ring.SetSetting).Setting)
		}
		if !slices.Equal(got, tc.want) {
			t.Errorf("%s: changes %v, want %v", tc.name, got, tc.want)
		}
	}
}

func TestOneFlagPreservesDowngrade(t *testing.T) {
	t.Parallel()
	has := func(value, own string) []ring.Setting {
		return []ring.Setting{{Name: PreserveDowngradeSetting, Value: value, Own: own}}
	}
	for _, tc := range []struct {
		name      string
		flags     []string
		was, want []ring.Setting
	}{
		{"the first node is upgraded", []string{"", "0.4.0"}, nil, has("0.4.0", "0.4.0")},
		{"an old leader has stored the default", []string{"0.4.0", ""}, has("", ""), has("0.4.0", "0.4.0")},
		{"CONFIG SET has turned it on", []string{"", ""}, has("0.4.0", ""), nil},
		{"CONFIG SET has turned it off", []string{"0.4.0", "0.4.0"}, has("", "0.4.0"), nil},
		{"one node has lost its flag", []string{"", "0.4.0"}, has("0.4.0", "0.4.0"), nil},
		{"all have", []string{"", ""}, has("0.4.0", "0.4.0"), has("", "")},
	} {
		s := State{Map: ring.NewMap(), Self: "0", Level: feature.ValueTypes, Nodes: map[ring.NodeID]Liveness{}}
		s.Map.Settings = tc.was
		for i, flag := range tc.flags {
			id := ring.NodeID(strconv.Itoa(i))
			s.Map.Nodes = append(s.Map.Nodes, ring.Node{ID: id})
			s.Nodes[id] = Liveness{Report: &Report{Settings: map[string]string{PreserveDowngradeSetting: flag}}}
		}
		var got []ring.Setting
		for _, c := range s.reconcileSettings() {
			got = append(got, c.(ring.SetSetting).Setting)
		}
		if !slices.Equal(got, tc.want) {
			t.Errorf("%s: changes %v, want %v", tc.name, got, tc.want)
		}
	}
}

// stateWithSettings returns a cluster in which the nodes with nil flags are long gone.
func stateWithSettings(stored []ring.Setting, flags ...map[string]string) *State {
	s := &State{Map: ring.NewMap(), Self: "0", Level: feature.Current, Nodes: map[ring.NodeID]Liveness{}}
	s.Now, s.NodeTimeout, s.Map.Settings = 2*flagsExpireAfter, time.Second, stored
	for i, settings := range flags {
		id := ring.NodeID(strconv.Itoa(i))
		s.Map.Nodes = append(s.Map.Nodes, ring.Node{ID: id})
		if settings != nil {
			s.Nodes[id] = Liveness{LastRequest: s.Now, Report: &Report{Settings: settings}}
		}
	}
	return s
}

// The absent node may be the only one with the flag. Its failure must not release the level, and its return must not
// undo a CONFIG SET.
func TestPreserveDowngradeOutlastsAnAbsence(t *testing.T) {
	t.Parallel()
	for _, value := range []string{"0.4.0", ""} {
		s := stateWithSettings([]ring.Setting{{Name: PreserveDowngradeSetting, Value: value, Own: "0.4.0"}}, map[string]string{}, nil)
		if changes := s.reconcileSettings(); len(changes) > 0 {
			t.Errorf("with the value %q, the changes are %v", value, changes)
		}
	}
}

// The first report of the last upgraded node can raise the level, complete a flag and ask for the hold, all at once.
func TestPreserveDowngradePrecedesOtherFlags(t *testing.T) {
	t.Parallel()
	s := stateWithSettings(nil,
		map[string]string{CompressionSetting: "yes"},
		map[string]string{CompressionSetting: "yes", PreserveDowngradeSetting: "0.4.0"})
	want := ring.SetSetting{Setting: ring.Setting{Name: PreserveDowngradeSetting, Value: "0.4.0", Own: "0.4.0"}}
	if changes := s.reconcileSettings(); len(changes) != 1 || changes[0] != ring.Change(want) {
		t.Errorf("the changes are %v, want only %v", changes, want)
	}
}
