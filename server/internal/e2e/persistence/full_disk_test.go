package persistence

import (
	"fmt"
	"testing"

	"github.com/ringcache/ringcache/client"
)

func (n *node) awaitJournal(state string) {
	n.c.t.Helper()
	n.c.await("the journal state "+state, func() bool { return n.ownStatus().Journal.State == state })
}

// Clients that go on renewing TTLs must not use up the space that deletions need.
func TestVirtualUpdatesLeaveSpaceForDeletions(t *testing.T) {
	checkOnly(t)
	run(t, 1, settings{"appendfsync": "always"}, func(c *cluster) {
		n, session := c.nodes[0], longValue(0, 0)
		n.want("+OK|", "SET "+session+" v")
		n.disk.SetCapacity(smallDisk)
		keys := n.fill()
		n.disk.SetCapacity(smallDisk * 7 / 8) // no compaction fits
		c.await("a refused update", func() bool { return n.do("EXPIRE "+session+" 1000") == diskFull })
		for i := range keys * 3 / 4 {
			n.want(":1|", fmt.Sprint("DEL key", i))
		}
		n.awaitReply("+OK|", "SET after v")
	})
}

// No third node can replace the replica, which has stopped replicating and so misses the deletions.
func TestVirtualIrreplaceableReplicaRecovers(t *testing.T) {
	checkOnly(t)
	run(t, 2, settings{"hold": "30s"}, func(c *cluster) {
		const keys = smallDisk / valueBytes
		n, small := c.nodes[0], c.nodes[1]
		small.disk.SetCapacity(smallDisk)
		for i := range keys {
			n.awaitReply("+OK|", setLong("key", i, 0))
		}
		small.awaitJournal(client.JournalFailed)
		for i := 1; i < keys; i++ {
			n.want(":1|", fmt.Sprint("DEL key", i))
		}
		c.awaitHealthy()
		c.restartAll()
		n.want(":1|", "DBSIZE")
	})
}

func TestVirtualFullReplicaSucceedsDeadPrimary(t *testing.T) {
	checkOnly(t)
	run(t, 3, settings{"hold": "30s", "replicas": "2", "lost-slots-after": "never"}, func(c *cluster) {
		const keys = 60
		primary, n := c.nodes[2], c.nodes[0]
		for i := range keys {
			n.want("+OK|", setLong("key", i, 0))
		}
		pause(lossWindow)
		for _, x := range c.nodes {
			x.disk.SetCapacity(int(x.diskBytes()) + keys*valueBytes)
		}
		n.want(":1|", "DEL key0") // all nodes measure their disks at once, so no slot fails over
		for _, x := range c.nodes {
			c.await("a full journal that is intact", func() bool { return x.ownStatus().Journal.Intact })
		}
		cutPower(primary)
		n.awaitReply(fmt.Sprintf(":%d|", keys-1), "DBSIZE")
	})
}
