package sentinel

import (
	"testing"

	"github.com/ringcache/ringcache/internal/config"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/ring/control"
)

func TestNodeThatNeverHadALeaseIsNoMaster(t *testing.T) {
	cfg := config.Default()
	cfg.SentinelPort = 26379
	m := NewMember(ring.Node{ID: "a"}, config.NewStore(cfg))
	m.plane, m.serving, m.accepting = new(control.Plane), true, true
	if r := m.Report(); r.Port == 0 || r.Serving || m.answerProbe() {
		t.Errorf("the node reports %+v, or answers probes", r)
	}
}

func TestProvisionalTopology(t *testing.T) {
	cfg, nodes := config.Default(), []ring.Node{{ID: "a", Addr: "a:1"}, {ID: "b", Addr: "b:1"}}
	onlyB := map[ring.NodeID]control.NodeView{"b": {Sentinel: control.Sentinel{Port: 2, Serving: true}}}
	for name, c := range map[string]struct {
		view        control.View
		members     int
		provisional bool
	}{
		"assigned":           {control.View{KnowsSentinels: true, Nodes: onlyB}, 2, false},
		"removed from map":   {control.View{KnowsSentinels: true, Nodes: onlyB}, 1, true},
		"no node serves yet": {control.View{KnowsSentinels: true}, 2, true},
		"older leader":       {control.View{}, 2, false},
	} {
		in := topologyInputs{&c.view, &ring.Map{Nodes: nodes[:c.members]}, &cfg}
		if got := in.build(&nodes[0]).Provisional; got != c.provisional {
			t.Errorf("%s: provisional is %v", name, got)
		}
	}
}
