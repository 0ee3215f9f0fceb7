package control

import (
	"errors"
	"slices"
	"strconv"
	"testing"

	"github.com/ringcache/ringcache/internal/feature"
	"github.com/ringcache/ringcache/internal/test/testenv"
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

// TestSettingsKeepOldNodesOut checks that a node that could not decode the map is refused.
func TestSettingsKeepOldNodesOut(t *testing.T) {
	t.Parallel()
	n, m := &Plane{}, ring.NewMap()
	n.cur.Store(m)
	if err := n.checkCanReadMap(feature.ClusterSettings - 1); err != nil {
		t.Errorf("without settings: %v", err)
	}
	m.Settings = []ring.Setting{{Name: "s"}}
	if old, now := n.checkCanReadMap(feature.ClusterSettings-1), n.checkCanReadMap(feature.ClusterSettings); !errors.Is(old, errTooOld) || now != nil {
		t.Errorf("with settings: an old node %v, a new one %v", old, now)
	}
}

// TestImportModeKeepsOldNodesOut checks that a node that would expire keys cannot join during an import.
func TestImportModeKeepsOldNodesOut(t *testing.T) {
	t.Parallel()
	n, m := &Plane{}, ring.NewMap()
	n.cur.Store(m)
	for value, want := range map[string]error{"yes": errTooOld, "": nil} {
		m.Settings = []ring.Setting{{Name: importModeSetting, Value: value}}
		if old, now := n.checkCanReadMap(feature.ImportMode-1), n.checkCanReadMap(feature.ImportMode); !errors.Is(old, want) || now != nil {
			t.Errorf("import-mode %q: an old node %v, a new one %v", value, old, now)
		}
	}
}

func TestImportLeaseKeepsOldNodesOut(t *testing.T) {
	t.Parallel()
	n, m := &Plane{}, ring.NewMap()
	n.cur.Store(m)
	for value, want := range map[string]error{"a 1 1000 0\n": errTooOld, "": nil} {
		m.Settings = []ring.Setting{{Name: importLeasesSetting, Value: value}}
		if err := n.checkCanReadMap(feature.ImportLeases - 1); !errors.Is(err, want) {
			t.Errorf("with the leases %q: %v", value, err)
		}
	}
}

// TestImportModeFlagAmongOldNodes checks that the flag has no effect where the map cannot hold the setting.
func TestImportModeFlagAmongOldNodes(t *testing.T) {
	t.Parallel()
	n, m := &Plane{cfg: Config{Settings: map[string]string{importModeSetting: "yes", "s": "x"}}}, ring.NewMap()
	n.cur.Store(m)
	for _, id := range []ring.NodeID{"self", "old"} {
		if m.Nodes = append(m.Nodes, ring.Node{ID: id}); n.ImportMode() != (id == "self") || n.Setting("s") != "x" {
			t.Errorf("with %d nodes, import mode is %t, and another setting %q", len(m.Nodes), n.ImportMode(), n.Setting("s"))
		}
	}
}

func TestImportModeAmongOldNodes(t *testing.T) {
	testenv.CheckOnly(t, "it takes half a second, and shorter tests cover the basics")
	runVirtual(t, func(t *testing.T) {
		leader := leading(form(t, 3)...)
		old := newOldNode(t.Context(), t, leader)
		old.req.Level = feature.ImportMode - 1
		wait(t, "the old node's level", func() bool {
			return old.ask(t.Context(), leader) && leader.node.View().Level == old.req.Level
		})
		if err := leader.node.SetSetting(t.Context(), importModeSetting, "yes"); !errors.Is(err, errNoSettings) || leader.node.ImportMode() {
			t.Errorf("turning it on: %v", err)
		}
		if err := leader.node.SetSetting(t.Context(), importModeSetting, ""); err != nil {
			t.Errorf("turning it off: %v", err)
		}
	})
}
