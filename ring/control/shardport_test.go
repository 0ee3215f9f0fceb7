package control

import (
	"encoding/json"
	"maps"
	"os"
	"path/filepath"
	"testing"

	"github.com/ringcache/ringcache/ring"
)

func (x *testNode) startWithDefaultShardPort() *testNode {
	x.tune = func(c *Config) {
		c.Report = func() Report {
			r := x.report()
			r.ShardPort, r.ShardPortAssumed = x.port+1, true
			return r
		}
	}
	return x.mustStart()
}

// TestShardPortsOfOldClusters checks that a cluster that predates shard ports does not advertise default ones.
func TestShardPortsOfOldClusters(t *testing.T) {
	for name, old := range map[string]bool{"with shard ports": false, "without": true} {
		t.Run(name, func(t *testing.T) {
			runVirtual(t, func(t *testing.T) {
				a := newTestNode(t).startWithDefaultShardPort()
				ready(t, a)
				if old {
					a.stop()
					downgradeDir(t, a)
					a.mustStart()
					ready(t, a)
				}
				b := newTestNode(t, a.addr()).startWithDefaultShardPort()
				ready(t, b)
				view := a.node.View()
				wait(t, "both nodes to report", func() bool {
					view = a.node.View()
					return view.Nodes[a.node.Self()].PID == a.port && view.Nodes[b.node.Self()].PID == b.port
				})
				for _, x := range []*testNode{a, b} {
					want := x.port + 1
					if old {
						want = 0
					}
					if got := view.Nodes[x.node.Self()].ShardPort; got != want {
						t.Errorf("the shard port of port %d is %d, want %d", x.port, got, want)
					}
				}
				if old {
					return
				}
				// Simulate a node that joined before it was upgraded.
				b.stop()
				downgradeDir(t, b)
				b.mustStart()
				wait(t, "the node to learn of the others' shard ports", func() bool {
					return b.node.dir.AdvertisesShardPorts() && a.node.View().Nodes[b.node.Self()].ShardPort == b.port+1
				})
			})
		})
	}
}

// downgradeDir rewrites a stopped node's directory as a version without shard ports would.
func downgradeDir(t *testing.T, x *testNode) {
	t.Helper()
	path := filepath.Join(x.dir, clusterFile)
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	var cs clusterState
	if err := json.Unmarshal(text, &cs); err != nil {
		t.Fatal(err)
	}
	cs.ShardPorts = false
	if text, err = json.Marshal(cs); err == nil {
		err = os.WriteFile(path, text, 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
}

// TestShardPortsOutliveTheirLeader checks that a new leader keeps the previous ports until nodes report, because
// clients fetch the map right after a failure.
func TestShardPortsOutliveTheirLeader(t *testing.T) {
	a, b, c := id("a"), id("b"), id("c")
	m, err := ring.NewMap().Apply(ring.Form{ClusterID: "c"},
		ring.AddNode{Node: ring.Node{ID: a, Addr: "a:1", Bus: "a:2", Weight: 1}},
		ring.AddNode{Node: ring.Node{ID: b, Addr: "b:1", Bus: "b:2", Weight: 1}},
		ring.AddNode{Node: ring.Node{ID: c, Addr: "c:1", Bus: "c:2", Weight: 1}})
	if err != nil {
		t.Fatal(err)
	}
	n := &Plane{dir: new(Dir)}
	n.dir.cluster.Store(new(clusterState))
	n.levels.byNode = map[ring.NodeID]int{}
	n.view.Store(&View{Nodes: map[ring.NodeID]NodeView{a: {ShardPort: 1}, b: {ShardPort: 2}, c: {ShardPort: 3}}})
	l := &leadership{plane: n, term: 2}
	v := l.buildView(&State{Map: m, Self: a, Nodes: map[ring.NodeID]Liveness{a: {Report: &Report{ShardPort: 7}}, b: {Report: &Report{}}}})
	for who, want := range map[ring.NodeID]int{a: 7, b: 0, c: 3} {
		if got := v.Nodes[who].ShardPort; got != want {
			t.Errorf("the shard port of %s is %d, want %d", who.Short(), got, want)
		}
	}
}

// TestShardPortsAtTheStart checks that a node advertises the saved shard ports before it reaches a leader.
func TestShardPortsAtTheStart(t *testing.T) {
	runVirtual(t, func(t *testing.T) {
		a := newTestNode(t).startWithDefaultShardPort()
		ready(t, a)
		b := newTestNode(t, a.addr()).startWithDefaultShardPort()
		ready(t, b)
		want := map[ring.NodeID]int{a.node.Self(): a.port + 1, b.node.Self(): b.port + 1}
		wait(t, "the second node to know both shard ports", func() bool { return maps.Equal(shardPortsIn(b.node.View()), want) })
		a.stop()
		b.stop()
		b.mustStart()
		if got := shardPortsIn(b.node.View()); !maps.Equal(got, want) {
			t.Errorf("the node names %v, want %v", got, want)
		}
	})
}
