package node

import (
	"strings"
	"testing"

	"github.com/ringcache/ringcache/ring"
)

// TestLostGateOfLongRead: a long GET that waited for a replica when its slot went to another node is asked again, or its client is disconnected. It is no write.
func TestLostGateOfLongRead(t *testing.T) {
	nodes := startNodes(t, 2, 1)
	key := owned(1)[0]
	f := withFollower(t, nodes, slotOf(key))
	c := nodes[0].client(t)
	c.want("SET "+key+" "+strings.Repeat("v", 300<<10), "+OK|")
	f.last.Store(10)
	c.send(cmd("GET " + key))
	waitFor(t, "the reply to wait", func() bool { return nodes[0].loops[0].own.Gates() > 0 })
	change(nodes, func(m *ring.Map) {
		e := &m.Slots[slotOf(key)]
		e.Primary, e.Epoch = 1, m.Epoch
		e.Replicas[0], e.ReplicaCount, e.InSync = ring.None, 0, 0
	})
	if got, err := c.tryReply(); err == nil && got[0] == '-' {
		t.Errorf("GET: %q", got)
	}
}
