package node

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/ring/control"
)

// TestStatusOfAMinority: a node that no majority answers shows the others as unknown, no leader, and no slot as served.
func TestStatusOfAMinority(t *testing.T) {
	nodes := startNodes(t, 3, 1)
	n := nodes[0]
	n.mu.Lock()
	n.lease = 0
	n.view = &control.View{Leader: n.id, Since: 1_700_000_000_123, Nodes: map[ring.NodeID]control.NodeView{}}
	for _, x := range nodes {
		n.view.Nodes[x.id] = control.NodeView{State: control.StateUp}
	}
	n.mu.Unlock()
	var st status
	if err := json.Unmarshal(n.statusJSON(), &st); err != nil {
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
	info := n.client(t).do("CLUSTER INFO")
	for _, want := range []string{"cluster_state:fail", "cluster_slots_ok:0", "cluster_slots_pfail:16384", "cluster_unknown_since:1700000000123"} {
		if !strings.Contains(info, want) {
			t.Errorf("CLUSTER INFO lacks %s: %q", want, info)
		}
	}
}

// TestViewsOfWhoIsNoMember: a node whose map has other nodes alone, since it has just been removed or is about to be accepted, answers what clients ask of the
// cluster. It has no slots, and takes none of the others' for its own.
func TestViewsOfWhoIsNoMember(t *testing.T) {
	nodes := startNodes(t, 3, 1)
	n := nodes[2]
	c := n.client(t)
	n.setLease(0)
	change(nodes, func(m *ring.Map) {
		m.Nodes = m.Nodes[:2]
		for slot := range m.Slots {
			if e := &m.Slots[slot]; e.Primary == 2 {
				e.Primary, e.Epoch = 1, m.Epoch
			}
		}
	})
	c.want("CLUSTER SLOTS", "*0|")
	for line, want := range map[string]string{
		"CLUSTER NODES":  string(n.id),
		"CLUSTER SHARDS": string(n.id),
		"CLUSTER INFO":   "cluster_slots_assigned:0|",
		"INFO":           "role:master|",
		"ROLE":           "master",
	} {
		if reply := c.do(line); !strings.Contains(reply, want) || strings.Contains(reply, string(nodes[0].id)) {
			t.Errorf("%s lacks %s, or tells of other nodes: %q", line, want, reply)
		}
	}
}
