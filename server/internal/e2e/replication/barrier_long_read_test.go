package replication

import (
	"strings"
	"testing"

	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/nodetest"
)

// TestBarrierLostDuringLongRead moves the slot while a large GET waits for a replica. The read must be retried or its
// client disconnected: it must not fail like a write.
func TestBarrierLostDuringLongRead(t *testing.T) {
	nodes := nodetest.Start(t, 2, 1)
	key := nodetest.KeysOnFirstNode(1)[0]
	f := nodetest.WithFakeReplica(t, nodes, nodetest.SlotOf(key))
	c := nodes[0].Client(t)
	c.Want("SET "+key+" "+strings.Repeat("v", 300<<10), "+OK|")
	f.LastSeq.Store(10)
	c.Send(nodetest.Cmd("GET " + key))
	nodetest.WaitFor(t, "the reply to wait", func() bool { return nodes[0].Loops[0].Executor.Barriers() > 0 })
	nodetest.ChangeMap(nodes, func(m *ring.Map) {
		e := &m.Slots[nodetest.SlotOf(key)]
		e.Primary, e.Epoch = 1, m.Epoch
		e.Replicas[0], e.ReplicaCount, e.InSync = ring.None, 0, 0
	})
	if got, err := c.TryReply(); err == nil && got[0] == '-' {
		t.Errorf("GET: %q", got)
	}
}
