package persistence

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringcache/ringcache/client"
)

const (
	handoffTimeout = 3 * time.Second
	largeSlotKeys  = 400 // of 64 KB
)

// withLargeSlot calls test with a node that has the only copy of a slot, whose sync takes longer than handoffTimeout.
func withLargeSlot(t *testing.T, test func(c *cluster, n *node, tag string)) {
	set := settings{"appendonly": "no", "replicas": "0", "node-timeout": "2s", "shutdown-timeout": handoffTimeout.String()}
	run(t, 3, set, func(c *cluster) {
		n := c.nodes[1]
		tag, value := "{"+c.keyOn("tag", n)+"}", strings.Repeat("v", 64<<10)
		for i := range largeSlotKeys {
			n.want("+OK|", fmt.Sprint("SET ", tag, i, " ", value))
		}
		c.links.change(func() { c.links.latency = 100 * time.Millisecond }) // a window of 1 MB moves 5 MB/s
		test(c, n, tag)
	})
}

func TestVirtualShutdownOutlastsTimeoutWhileCopying(t *testing.T) {
	checkOnly(t)
	withLargeSlot(t, func(c *cluster, n *node, tag string) {
		began := time.Now()
		n.stop()
		c.await("the progress in another node's status", func() bool {
			return slices.ContainsFunc(c.nodes[2].status().Nodes, func(s client.NodeStatus) bool { return s.SyncBytes > 1<<20 })
		})
		c.await("bytes, rate and remaining time within the slot", func() bool {
			return slices.ContainsFunc(c.nodes[2].status().Operations, func(o client.Operation) bool {
				const size = largeSlotKeys << 16
				return o.Kind == client.OperationHandoff && o.Bytes >= size && o.Bytes < size*3/2 && o.BytesDone > size/4 && o.SecondsLeft > 0
			})
		})
		n.shutDown()
		// With the pacing window, the copy would take over twice as long.
		if took := time.Since(began); took < 3*handoffTimeout/2 || took > 4*handoffTimeout {
			c.t.Errorf("the shutdown took %v of virtual time", took)
		}
		if time.Until(n.promisedExit) < handoffTimeout {
			c.t.Errorf("the supervisor was told to wait until %v", n.promisedExit)
		}
		exists := "EXISTS"
		for i := range largeSlotKeys {
			exists += fmt.Sprint(" ", tag, i)
		}
		c.nodes[0].want(fmt.Sprintf(":%d|", largeSlotKeys), exists)
	})
}

// Each SWAPDB restarts the slot's full sync.
func TestVirtualShutdownEndsIfSyncRestartsForever(t *testing.T) {
	checkOnly(t)
	withLargeSlot(t, func(c *cluster, n *node, _ string) {
		n.stop()
		c.await("the exit", func() bool {
			pause(time.Second)
			n.do("SWAPDB 0 1")
			return len(n.done) > 0
		})
		if err := n.tryShutDown(); err == nil || !strings.Contains(err.Error(), "timed out after 3s without progress") {
			c.t.Errorf("the node exits with %v", err)
		}
	})
}
