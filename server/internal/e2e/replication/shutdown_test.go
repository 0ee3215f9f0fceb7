package replication

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringcache/ringcache/client"
	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/server/internal/boottest"
)

const (
	handoffTimeout = 3 * time.Second
	largeSlotKeys  = 400 // of 64 KB
)

// withLargeSlot calls test with a node that has the only copy of a slot, whose sync takes longer than handoffTimeout.
func withLargeSlot(t *testing.T, keys int, test func(c *boottest.Cluster, n *boottest.Node, tag string)) {
	set := boottest.Settings{"appendonly": "no", "replicas": "0", "node-timeout": "2s", "shutdown-timeout": handoffTimeout.String()}
	boottest.Run(t, 3, set, func(c *boottest.Cluster) {
		n := c.Nodes[1]
		tag, value := "{"+c.KeyOn("tag", n)+"}", strings.Repeat("v", 64<<10)
		for i := range keys {
			n.Want("+OK|", fmt.Sprint("SET ", tag, i, " ", value))
		}
		c.Links.SetLatency(100 * time.Millisecond) // a window of 1 MB moves 5 MB/s
		test(c, n, tag)
	})
}

func TestVirtualShutdownOutlastsTimeoutWhileCopying(t *testing.T) {
	testenv.CheckOnly(t, "it boots whole nodes")
	withLargeSlot(t, largeSlotKeys, func(c *boottest.Cluster, n *boottest.Node, tag string) {
		began := time.Now()
		n.Signal()
		c.Await("the progress in another node's status", func() bool {
			return slices.ContainsFunc(c.Nodes[2].Status().Nodes, func(s client.NodeStatus) bool { return s.SyncBytes > 1<<20 })
		})
		c.Await("bytes, rate and remaining time within the slot", func() bool {
			return slices.ContainsFunc(c.Nodes[2].Status().Operations, func(o client.Operation) bool {
				const size = largeSlotKeys << 16
				return o.Kind == client.OperationHandoff && o.Bytes >= size && o.Bytes < size*3/2 && o.BytesDone > size/4 && o.SecondsLeft > 0
			})
		})
		n.ShutDown()
		// With the pacing window, the copy would take over twice as long.
		if took := time.Since(began); took < 3*handoffTimeout/2 || took > 4*handoffTimeout {
			c.T.Errorf("the shutdown took %v of virtual time", took)
		}
		if time.Until(n.PromisedExit()) < handoffTimeout {
			c.T.Errorf("the supervisor was told to wait until %v", n.PromisedExit())
		}
		exists := "EXISTS"
		for i := range largeSlotKeys {
			exists += fmt.Sprint(" ", tag, i)
		}
		c.Nodes[0].Want(fmt.Sprintf(":%d|", largeSlotKeys), exists)
	})
}

// Each SWAPDB restarts the slot's full sync. One of them waits two seconds for the handoffs of the empty slots, so the
// sync must take longer than that even with the largest window, which moves 20 MB/s.
func TestVirtualShutdownEndsIfSyncRestartsForever(t *testing.T) {
	testenv.CheckOnly(t, "it boots whole nodes")
	withLargeSlot(t, 3*largeSlotKeys, func(c *boottest.Cluster, n *boottest.Node, _ string) {
		n.Signal()
		c.Await("the exit", func() bool {
			boottest.Pause(300 * time.Millisecond)
			n.Do("SWAPDB 0 1")
			return n.HasExited()
		})
		if err := n.TryShutDown(); err == nil || !strings.Contains(err.Error(), "timed out after 3s without progress") {
			c.T.Errorf("the node exits with %v", err)
		}
	})
}
