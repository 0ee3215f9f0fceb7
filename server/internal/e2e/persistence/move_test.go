package persistence

import (
	"slices"
	"testing"
	"time"

	"github.com/ringcache/ringcache/client"
)

// drain starts to move all slots to other nodes.
func (n *node) drain() {
	n.c.t.Helper()
	nodes := n.status().Nodes
	self := nodes[slices.IndexFunc(nodes, func(s client.NodeStatus) bool { return s.Addr == n.addr })]
	if got := n.do("CLUSTER DRAIN " + self.ID); got[0] == '-' {
		n.c.t.Fatal(got)
	}
}

// Without replicas, a transaction within one node waits for no disk. Some of its slots then move. The others do not,
// because the disk of their next primary hangs.
func TestVirtualSlotMovesAfterLocalTransaction(t *testing.T) {
	checkOnly(t)
	run(t, 3, settings{"replicas": "0"}, func(c *cluster) {
		n := c.nodes[0]
		var keys []string
		lines := []string{"MULTI"}
		for _, name := range "abcdefghijklmnop" {
			key := c.keyOn(string(name), n)
			keys, lines = append(keys, key), append(lines, "INCR "+key)
		}
		lines = append(lines, "EXEC")
		n.do(lines...)
		pause(lossWindow)
		c.nodes[2].disk.Hang()
		n.disk.SetSyncTime(time.Second)
		n.do(lines...)
		n.drain()
		c.await("a slot to move", func() bool {
			return slices.ContainsFunc(keys, func(key string) bool { return n.holders(key)[0] != n })
		})
		n.disk.LoseUnsynced()
		n.disk.SetSyncTime(syncTime)
		c.restartAll()
		for _, key := range keys {
			n.want(bulk("2"), "GET "+key)
		}
	})
}
