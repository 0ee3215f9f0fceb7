package replication

import (
	"slices"
	"testing"
	"time"

	"github.com/ringcache/ringcache/client"
	"github.com/ringcache/ringcache/server/internal/boottest"
)

// A supervisor may stop a node as soon as it is removed. While another voter is down, the quorum still needs the
// removed node, whose answers are late here.
func TestVirtualRemovedVoterIsSignalled(t *testing.T) {
	set := boottest.Settings{"replicas": "0", "appendonly": "no"}
	boottest.RunWithRTT(t, 20*time.Millisecond, 3, set, func(c *boottest.Cluster) {
		leader, down, removed := c.Nodes[0], c.Nodes[1], c.Nodes[2]
		id := removed.OwnStatus().ID
		isListedBy := func(n *boottest.Node) bool {
			return slices.ContainsFunc(n.Status().Nodes, func(s client.NodeStatus) bool { return s.ID == id })
		}
		leader.WantNoError("CLUSTER DRAIN " + id)
		c.Await("the drain", func() bool { return removed.OwnStatus().PrimarySlots == 0 })
		boottest.CutPower(down)
		c.Await("the failure to be detected", func() bool { return leader.Status().Slots.Unserved > 0 })

		reply := leader.Background("CLUSTER FORGET " + id)
		for isListedBy(leader) && len(reply) == 0 {
			boottest.Pause(time.Millisecond)
		}
		c.Links.Cut(removed, leader, 500*time.Millisecond)
		c.Await("the removal to arrive", func() bool { return !isListedBy(removed) })
		removed.ShutDown()
		if got := <-reply; got != "+OK|" {
			c.T.Fatal(got)
		}
		boottest.Pause(10 * time.Second)
		leader.Want("+OK|", "CONFIG SET maxmemory-policy allkeys-lru") // needs a quorum
	})
}
