package control

import (
	"crypto/sha256"
	"testing"
)

// logState logs each node's map and Raft state if the test has failed. Defer it before a wait.
func logState(t *testing.T, nodes ...*testNode) {
	t.Helper()
	if !t.Failed() {
		return
	}
	for i, x := range nodes {
		if x.node == nil {
			t.Logf("node %d does not run", i)
			continue
		}
		m := x.node.Map()
		b, err := m.MarshalBinary()
		t.Logf("node %d, %s: epoch %d, map %x (%v), lease %v, failure %v, leads %v", i, x.node.Self().Short(), m.Epoch, sha256.Sum256(b), err, x.leased(),
			x.node.Err(), x.node.lead.Load() != nil)
		for k := range m.Nodes {
			t.Logf("	knows of %+v", m.Nodes[k])
		}
		if c := x.node.cons.Load(); c != nil {
			t.Logf("	raft: %v", c.Stats())
		}
	}
}
