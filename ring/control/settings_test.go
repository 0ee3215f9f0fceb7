package control

import (
	"errors"
	"testing"

	"github.com/ringcache/ringcache/internal/feature"
	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/ring/control/internal/controller"
)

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
		m.Settings = []ring.Setting{{Name: controller.ImportModeSetting, Value: value}}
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
		m.Settings = []ring.Setting{{Name: controller.ImportLeasesSetting, Value: value}}
		if err := n.checkCanReadMap(feature.ImportLeases - 1); !errors.Is(err, want) {
			t.Errorf("with the leases %q: %v", value, err)
		}
	}
}

// TestImportModeFlagAmongOldNodes checks that the flag has no effect where the map cannot hold the setting.
func TestImportModeFlagAmongOldNodes(t *testing.T) {
	t.Parallel()
	n, m := &Plane{cfg: Config{Settings: map[string]string{controller.ImportModeSetting: "yes", "s": "x"}}}, ring.NewMap()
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
		if err := leader.node.SetSetting(t.Context(), controller.ImportModeSetting, "yes"); !errors.Is(err, errNoSettings) || leader.node.ImportMode() {
			t.Errorf("turning it on: %v", err)
		}
		if err := leader.node.SetSetting(t.Context(), controller.ImportModeSetting, ""); err != nil {
			t.Errorf("turning it off: %v", err)
		}
	})
}
