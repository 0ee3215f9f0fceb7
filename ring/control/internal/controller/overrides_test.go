package controller

import (
	"strconv"
	"testing"

	"github.com/ringcache/ringcache/internal/feature"
	"github.com/ringcache/ringcache/ring"
)

// TestOverrideOutlastsRemovedNode sets an override while the leader's flag differs from that of all other nodes.
func TestOverrideOutlastsRemovedNode(t *testing.T) {
	state := func(settings []ring.Setting, self string, others ...string) *State {
		s := &State{
			Level: feature.SettingOverrides, Self: "self", NodeFlags: map[string]string{"a": self},
			Map: &ring.Map{Nodes: []ring.Node{{ID: "self"}}, Settings: settings}, Nodes: map[ring.NodeID]Liveness{},
		}
		for _, flag := range others {
			id := ring.NodeID(strconv.Itoa(len(s.Nodes)))
			s.Map.Nodes = append(s.Map.Nodes, ring.Node{ID: id})
			s.Nodes[id] = Liveness{Report: &Report{NodeFlags: map[string]string{"a": flag}}}
		}
		return s
	}
	changes, err := OverrideChanges(state(nil, "", "lru", "lru"), map[string]string{"a": "x"})
	if err != nil {
		t.Fatal(err)
	}
	m, err := ring.NewMap().Apply(changes...)
	if err != nil {
		t.Fatal(err)
	}
	for flag, want := range map[string]bool{"": false, "lru": false, "lfu": true} {
		if ends := len(state(m.Settings, flag, flag).endOverrides()) > 0; ends != want {
			t.Errorf("the remaining nodes have the flag %q: the override ends %v, want %v", flag, ends, want)
		}
	}
}
