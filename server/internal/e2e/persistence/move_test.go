package persistence

import (
	"slices"
	"testing"
	"time"

	"github.com/ringcache/ringcache/client"
)

func (n *node) ownStatus() client.NodeStatus {
	nodes := n.status().Nodes
	return nodes[slices.IndexFunc(nodes, func(s client.NodeStatus) bool { return s.Addr == n.addr })]
}

func (n *node) wantNoError(line string) {
	n.c.t.Helper()
	if got := n.do(line); got[0] == '-' {
		n.c.t.Fatalf("%s: %s", line, got)
	}
}

// drain starts to move all slots to other nodes.
func (n *node) drain() { n.wantNoError("CLUSTER DRAIN " + n.ownStatus().ID) }

// undrain lets empty slots return.
func (n *node) undrain() { n.wantNoError("CLUSTER UNDRAIN " + n.ownStatus().ID) }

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
