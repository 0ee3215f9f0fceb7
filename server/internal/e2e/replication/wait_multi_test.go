package replication

import (
	"testing"

	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/nodetest"
)

// TestWaitInMulti: WAIT in a transaction counts no replica that lacks an earlier write of the client.
func TestWaitInMulti(t *testing.T) {
	nodes := nodetest.StartPartial(t, 2, 1, 1, nodetest.AsyncSettings())
	replica := nodetest.NewFakeReplica(5, 5)
	nodetest.ReplicateGroups(t, nodes, 1, map[int]*nodetest.FakeReplica{0: replica}, "k")
	nodetest.ChangeMap(nodes, func(m *ring.Map) {
		for slot := range m.Slots {
			e := &m.Slots[slot]
			e.Replicas[0], e.ReplicaCount, e.InSync = 1-e.Primary, 1, 1
		}
	})
	c := nodes[0].Client(t)
	wantInMulti := func(reply string) {
		t.Helper()
		c.Send(nodetest.Cmd("MULTI"), nodetest.Cmd("WAIT 1 0"), nodetest.Cmd("EXEC"))
		if got := c.ExecReply(1); got != reply {
			t.Errorf("EXEC has answered %q, not %q", got, reply)
		}
	}
	wantInMulti("*1|:1|") // The client has written nothing yet.
	replica.LastSeq.Store(9)
	c.Want("SET k v", "+OK|")
	c.Want("WAIT 1 1", ":0|")
	wantInMulti("*1|:0|")
}
