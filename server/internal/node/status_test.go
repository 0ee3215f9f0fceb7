package node_test

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/client"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/ring/control"
	"github.com/ringcache/ringcache/server/internal/nodetest"
)

// TestStatusOfAMinority checks that a node without a quorum shows its peers as unknown, no leader, and no served slot.
func TestStatusOfAMinority(t *testing.T) {
	nodes := nodetest.Start(t, 3, 1)
	n := nodes[0]
	n.Mu.Lock()
	n.Lease = 0
	n.CurrentView = &control.View{Leader: n.ID, NoQuorumSince: 1_700_000_000_123, Nodes: map[ring.NodeID]control.NodeView{}}
	for _, x := range nodes {
		n.CurrentView.Nodes[x.ID] = control.NodeView{State: control.StateUp}
	}
	n.Mu.Unlock()
	var st client.Status
	if err := json.Unmarshal(n.StatusReportJSON(), &st); err != nil {
		t.Fatal(err)
	}
	if st.UnknownSince != 1_700_000_000_123 || st.Leader != "" || st.Slots.Unserved != ring.Slots {
		t.Errorf("unknown since %d, the leader is %q, and %d slots are unserved", st.UnknownSince, st.Leader, st.Slots.Unserved)
	}
	for i, want := range []string{"up", "unknown", "unknown"} {
		if st.Nodes[i].State != want || st.Nodes[i].Leader {
			t.Errorf("node %d is %s, not %s; it leads: %v", i, st.Nodes[i].State, want, st.Nodes[i].Leader)
		}
	}
	info := n.Client(t).Do("CLUSTER INFO")
	for _, want := range []string{"cluster_state:fail", "cluster_slots_ok:0", "cluster_slots_pfail:16384", "cluster_unknown_since:1700000000123"} {
		if !strings.Contains(info, want) {
			t.Errorf("CLUSTER INFO lacks %s: %q", want, info)
		}
	}
}

// TestViewsOfNonMember checks that a node that is not in its own map reports only itself, without slots.
func TestViewsOfNonMember(t *testing.T) {
	nodes := nodetest.Start(t, 3, 1)
	n := nodes[2]
	c := n.Client(t)
	n.SetLease(0)
	nodetest.ChangeMap(nodes, func(m *ring.Map) {
		m.Nodes = m.Nodes[:2]
		for slot := range m.Slots {
			if e := &m.Slots[slot]; e.Primary == 2 {
				e.Primary, e.Epoch = 1, m.Epoch
			}
		}
	})
	c.Want("CLUSTER SLOTS", "*0|")
	for line, want := range map[string]string{
		"CLUSTER NODES":  string(n.ID),
		"CLUSTER SHARDS": string(n.ID),
		"CLUSTER INFO":   "cluster_slots_assigned:0|",
		"INFO":           "role:master|",
		"ROLE":           "master",
	} {
		if reply := c.Do(line); !strings.Contains(reply, want) || strings.Contains(reply, string(nodes[0].ID)) {
			t.Errorf("%s lacks %s, or tells of other nodes: %q", line, want, reply)
		}
	}
}
