package persistence

import (
	"slices"
	"testing"
	"time"

	"github.com/ringcache/ringcache/server/internal/boottest"
)

// drain starts to move all slots to other nodes.
func drain(n *boottest.Node) { n.WantNoError("CLUSTER DRAIN " + n.OwnStatus().ID) }

// undrain lets empty slots return.
func undrain(n *boottest.Node) { n.WantNoError("CLUSTER UNDRAIN " + n.OwnStatus().ID) }

// Without replicas, a transaction within one node waits for no disk. Some of its slots then move. The others do not,
// because the disk of their next primary hangs.
func TestVirtualSlotMovesAfterLocalTransaction(t *testing.T) {
	checkOnly(t)
	boottest.Run(t, 3, boottest.Settings{"replicas": "0"}, func(c *boottest.Cluster) {
		n := c.Nodes[0]
		var keys []string
		lines := []string{"MULTI"}
		for _, name := range "abcdefghijklmnop" {
			key := c.KeyOn(string(name), n)
			keys, lines = append(keys, key), append(lines, "INCR "+key)
		}
		lines = append(lines, "EXEC")
		n.Do(lines...)
		boottest.Pause(lossWindow)
		c.Nodes[2].Disk.Hang()
		n.Disk.SetSyncTime(time.Second)
		n.Do(lines...)
		drain(n)
		c.Await("a slot to move", func() bool {
			return slices.ContainsFunc(keys, func(key string) bool { return n.Holders(key)[0] != n })
		})
		n.Disk.LoseUnsynced()
		n.Disk.SetSyncTime(boottest.SyncTime)
		c.RestartAll()
		for _, key := range keys {
			n.Want(bulk("2"), "GET "+key)
		}
	})
}
