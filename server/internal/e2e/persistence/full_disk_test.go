package persistence

import (
	"fmt"
	"testing"

	"github.com/ringcache/ringcache/client"
	"github.com/ringcache/ringcache/server/internal/boottest"
)

func awaitJournal(n *boottest.Node, state string) {
	n.Cluster.T.Helper()
	n.Cluster.Await("the journal state "+state, func() bool { return n.OwnStatus().Journal.State == state })
}

// Clients that go on renewing TTLs must not use up the space that deletions need.
func TestVirtualUpdatesLeaveSpaceForDeletions(t *testing.T) {
	checkOnly(t)
	boottest.Run(t, 1, boottest.Settings{"appendfsync": "always"}, func(c *boottest.Cluster) {
		n, session := c.Nodes[0], longValue(0, 0)
		n.Want("+OK|", "SET "+session+" v")
		n.Disk.SetCapacity(smallDisk)
		keys := fillDisk(n)
		n.Disk.SetCapacity(smallDisk * 7 / 8) // no compaction fits
		c.Await("a refused update", func() bool { return n.Do("EXPIRE "+session+" 1000") == diskFull })
		for i := range keys * 3 / 4 {
			n.Want(":1|", fmt.Sprint("DEL key", i))
		}
		n.AwaitReply("+OK|", "SET after v")
	})
}

// No third node can replace the replica, which has stopped replicating and so misses the deletions.
func TestVirtualIrreplaceableReplicaRecovers(t *testing.T) {
	checkOnly(t)
	boottest.Run(t, 2, boottest.Settings{"hold": "30s"}, func(c *boottest.Cluster) {
		const keys = smallDisk / valueBytes
		n, small := c.Nodes[0], c.Nodes[1]
		small.Disk.SetCapacity(smallDisk)
		for i := range keys {
			n.AwaitReply("+OK|", setLong("key", i, 0))
		}
		awaitJournal(small, client.JournalFailed)
		for i := 1; i < keys; i++ {
			n.Want(":1|", fmt.Sprint("DEL key", i))
		}
		c.AwaitHealthy()
		c.RestartAll()
		n.Want(":1|", "DBSIZE")
	})
}

func TestVirtualFullReplicaSucceedsDeadPrimary(t *testing.T) {
	checkOnly(t)
	boottest.Run(t, 3, boottest.Settings{"hold": "30s", "replicas": "2", "lost-slots-after": "never"}, func(c *boottest.Cluster) {
		const keys = 60
		primary, n := c.Nodes[2], c.Nodes[0]
		for i := range keys {
			n.Want("+OK|", setLong("key", i, 0))
		}
		boottest.Pause(lossWindow)
		for _, x := range c.Nodes {
			x.Disk.SetCapacity(int(diskBytes(x)) + keys*valueBytes)
		}
		n.Want(":1|", "DEL key0") // all nodes measure their disks at once, so no slot fails over
		for _, x := range c.Nodes {
			c.Await("a full journal that is intact", func() bool { return x.OwnStatus().Journal.Intact })
		}
		boottest.CutPower(primary)
		n.AwaitReply(fmt.Sprintf(":%d|", keys-1), "DBSIZE")
	})
}
