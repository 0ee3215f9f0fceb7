package node

import (
	"strings"
	"testing"
	"time"

	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/ring/control"
)

// threeNodes returns a healthy cluster in which a is primary and b replica of all slots. c holds nothing.
func threeNodes() *clusterState {
	c := &clusterState{self: "a", m: new(ring.Map), leased: true, replicas: 1, now: time.UnixMilli(100_000)}
	c.m.Nodes = []ring.Node{{ID: "a", Addr: "10.0.0.10:7000"}, {ID: "b", Addr: "10.0.0.9:7000"}, {ID: "c", Addr: "10.0.0.8:7000"}}
	up := control.NodeView{State: control.StateUp}
	c.view = &control.View{Leader: "a", Nodes: map[ring.NodeID]control.NodeView{"a": up, "b": up, "c": up}}
	for i := range c.m.Slots {
		c.m.Slots[i] = ring.Slot{Next: ring.None, Replicas: [ring.MaxReplicas]ring.Index{1}, ReplicaCount: 1, InSync: 1}
	}
	return c
}

func TestHealthVerdicts(t *testing.T) {
	dead := control.NodeView{State: control.StateDown, Version: "0.3.0", Outage: control.Outage{Since: 58_000}}
	for want, change := range map[string]func(*clusterState){
		"healthy: 3 of 3 nodes up; all slots are served and replicated":       func(*clusterState) {},
		"degraded: 3 of 3 nodes up; all slots are served, 1 under-replicated": func(c *clusterState) { c.m.Slots[7].InSync = 0 },
		"degraded: 10.0.0.8:7000 has been down for 42 s; data is safe; all slots are served and replicated": func(c *clusterState) {
			c.view.Nodes["c"] = dead
		},
		"degraded: 10.0.0.9:7000 has been down for 42 s; no keys were lost; all slots are served, 16384 under-replicated": func(c *clusterState) {
			c.view.Nodes["b"] = dead
		},
		"degraded: the dead node at 10.0.0.8:7000 has been replaced (run `cachectl remove c`); all slots are served and replicated": func(c *clusterState) {
			c.view.Nodes["c"], c.replicas = control.NodeView{State: control.StateDown, ReplacedBy: "b"}, 2
		},
		"degraded: 10.0.0.8:7000 is down; all slots are served and replicated": func(c *clusterState) {
			c.view.Nodes["c"] = control.NodeView{State: control.StateDown} // from an older leader
		},
		"degraded: 10.0.0.8:7000 has been down for 42 s; the keys of 9 slots were lost 10 s ago; all slots are served and replicated": func(c *clusterState) {
			c.view.Nodes["c"], c.view.Loss = dead, control.Loss{At: 90_000, Slots: 9}
		},
		"healthy: 3 of 3 nodes up; the keys of 9 slots were lost 10 s ago; all slots are served and replicated": func(c *clusterState) {
			c.view.Loss = control.Loss{At: 90_000, Slots: 9}
		},
		"degraded: 10.0.0.9:7000 is not responding; 10.0.0.8:7000 has a failing disk; all slots are served and replicated": func(c *clusterState) {
			c.view.Nodes["b"] = control.NodeView{State: control.StateSuspect}
			c.view.Nodes["c"] = control.NodeView{State: control.StateUp, Disk: "full"}
		},
		"down: 10.0.0.8:7000 has been down for 42 s; data is safe; 2 slots are not served until their replicas take over": func(c *clusterState) {
			c.view.Nodes["c"], c.m.Slots[0].Primary, c.m.Slots[1].Primary = dead, 2, 2
		},
		"down: 10.0.0.8:7000 has been down for 42 s; 2 slots are not served, and the keys of 1 slots may be lost: they have no in-sync replica": func(c *clusterState) {
			c.view.Nodes["c"], c.m.Slots[0].Primary, c.m.Slots[1].Primary, c.m.Slots[1].InSync = dead, 2, 2, 0
		},
		"degraded: 10.0.0.9:7000 has a failed journal; 10.0.0.8:7000 is writing a first snapshot to disk; all slots are served and replicated": func(c *clusterState) {
			c.persistence.AppendOnly, c.journal.State = true, control.JournalOK
			c.view.Nodes["b"] = control.NodeView{State: control.StateUp, Journal: control.JournalStatus{State: control.JournalFailed}}
		},
		"down: 10.0.0.8:7000 has been down for 42 s; 1 slots wait for the nodes that have their keys: no contact with 10.0.0.8:7000": func(c *clusterState) {
			c.view.Nodes["c"], c.view.Waiting = dead, control.Waiting{Slots: 1, Silent: []ring.NodeID{"c"}}
		},
		"down: this node has a journal, and needs a quorum to restore its slots: start the other nodes": func(c *clusterState) {
			c.view.NoQuorumSince, c.leased, c.journal.State = 95_000, false, control.JournalLoading
		},
		"down: this node has had no quorum for 5 s, and serves no keys":  func(c *clusterState) { c.view.NoQuorumSince, c.leased = 95_000, false },
		"down: this node has no lease from a leader, and serves no keys": func(c *clusterState) { c.leased = false },
		"down: this node has not joined a cluster":                       func(c *clusterState) { c.self = "d" },
	} {
		c := threeNodes()
		change(c)
		if h := c.status().Health; h.State+": "+h.Reason != want {
			t.Errorf("got  %s: %s\nwant %s", h.State, h.Reason, want)
		}
	}
}

func TestStatusOmitsFiguresOfDeadNodes(t *testing.T) {
	c := threeNodes()
	c.view.Nodes["c"] = control.NodeView{State: control.StateDown, Keys: 1, MemoryBytes: 2, OpsPerSec: 3}
	c.view.Nodes["b"] = control.NodeView{State: control.StateUp, Keys: 4, Version: "0.3.0"}
	nodes := c.status().Nodes // sorted by address
	if n := nodes[0]; n.ID != "c" || n.Keys != 0 || n.MemoryBytes != 0 || n.OpsPerSec != 0 || n.UptimeSec != 0 {
		t.Errorf("dead node: %+v", n)
	}
	if n := nodes[1]; n.ID != "b" || n.Keys != 4 || n.UptimeSec != 100 {
		t.Errorf("live node: %+v", n)
	}
}

func TestDataIsSafeOnlyIfCertain(t *testing.T) {
	for name, change := range map[string]func(dead, other *control.NodeView){
		"asynchronous replication": func(dead, _ *control.NodeView) { dead.AcksPrimary = true },
		"an older node":            func(dead, _ *control.NodeView) { dead.Version = "" },
		"uncounted losses":         func(dead, _ *control.NodeView) { dead.Outage.Incomplete = true },
		"a second silent node":     func(dead, other *control.NodeView) { other.State, other.Outage = control.StateSuspect, dead.Outage },
	} {
		c := threeNodes()
		dead, other := control.NodeView{State: control.StateDown, Version: "0.3.0", Outage: control.Outage{Since: 1}}, c.view.Nodes["b"]
		change(&dead, &other)
		c.view.Nodes["c"], c.view.Nodes["b"] = dead, other
		if reason := c.status().Health.Reason; strings.Contains(reason, "safe") || strings.Contains(reason, "--acks primary") != dead.AcksPrimary {
			t.Errorf("%s: %s", name, reason)
		}
	}
}
