package persistence

import (
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/server/internal/boottest"
)

// Nodes stop one after the other, each handing its slots to the rest. The first one starts first.
func TestVirtualShutdownInSequence(t *testing.T) {
	checkOnly(t)
	for _, shape := range []struct{ nodes, replicas int }{{2, 1}, {3, 0}, {5, 2}} {
		t.Run(fmt.Sprintf("%d nodes, %d replicas", shape.nodes, shape.replicas), func(t *testing.T) {
			if shape.nodes > 3 {
				testenv.SoakOnly(t, "the smaller clusters stop in the same way")
			}
			boottest.Run(t, shape.nodes, boottest.Settings{"replicas": strconv.Itoa(shape.replicas), "appendfsync": "no"}, func(c *boottest.Cluster) {
				b := startBank(c, "bank")
				defer b.stop()
				b.burst()
				for _, n := range c.Nodes {
					n.ShutDown()
					n.Disk.PowerCut()
				}
				b.stop()
				for _, n := range c.Nodes {
					n.Start()
					boottest.Pause(2 * time.Second)
				}
				if c.AwaitHealthy(); b.check(nil) == 0 {
					c.T.Error("no write was acknowledged")
				}
			})
		})
	}
}

// Without a quorum, a node exits cleanly, both after serving and while it waits to restore its slots.
func TestVirtualShutdownWithoutQuorum(t *testing.T) {
	checkOnly(t)
	boottest.Run(t, 3, boottest.Settings{"replicas": "2"}, func(c *boottest.Cluster) {
		first := c.Nodes[0]
		first.Want("+OK|", "SET key v")
		for _, n := range c.Nodes {
			n.ShutDown()
		}
		first.Start()
		boottest.Pause(2 * time.Second)
		first.ShutDown()
		for _, n := range c.Nodes {
			n.Start()
		}
		c.AwaitHealthy()
		first.Want(bulk("v"), "GET key")
	})
}

func TestVirtualShutdownDuringFirstSnapshot(t *testing.T) {
	boottest.Run(t, 1, boottest.Settings{"appendonly": "no"}, func(c *boottest.Cluster) {
		n := c.Nodes[0]
		n.Want("+OK|", "SET key v")
		n.Disk.Hang()
		n.Want("+OK|", "CONFIG SET appendonly yes")
		time.AfterFunc(2*time.Second, n.Disk.Resume)
		n.ShutDown()
		c.RestartAll()
		n.Want(bulk("v"), "GET key")
	})
}

// failAfterWrite loses an acknowledged write in a failed sync. The disk is then full until retries have become rare.
func failAfterWrite(n *boottest.Node, line string) {
	n.Cluster.T.Helper()
	boottest.Pause(lossWindow) // no earlier record may fail the journal first
	n.Disk.FailNextSync()
	n.Want("+OK|", line)
	n.Disk.SetFull(true)
	boottest.Pause(20 * time.Second)
	n.Disk.SetFull(false)
}

func TestVirtualShutdownBeforeRepair(t *testing.T) {
	checkOnly(t)
	boottest.Run(t, 1, nil, func(c *boottest.Cluster) {
		n := c.Nodes[0]
		failAfterWrite(n, "SET key v")
		n.ShutDown()
		c.RestartAll()
		n.Want(bulk("v"), "GET key")
	})
}

// A new journal does not wait for the next retry of the one that has failed.
func TestVirtualAppendOnlyOffAndOnAfterFailure(t *testing.T) {
	checkOnly(t)
	boottest.Run(t, 1, nil, func(c *boottest.Cluster) {
		n := c.Nodes[0]
		failAfterWrite(n, "SET key v")
		for _, value := range []string{"no", "yes"} {
			n.Want("+OK|", "CONFIG SET appendonly "+value)
			boottest.Pause(lossWindow)
		}
		c.RestartAll()
		n.Want(bulk("v"), "GET key")
	})
}

func TestVirtualShutdownReportsLostWrites(t *testing.T) {
	for name, fault := range map[string]func(*boottest.Node){
		"sync fails": func(n *boottest.Node) { n.Disk.SetReadOnly(true) },
		"sync hangs": func(n *boottest.Node) { n.Disk.Hang() },
		"snapshot times out": func(n *boottest.Node) {
			n.Want("+OK|", "CONFIG SET appendonly no")
			boottest.Pause(time.Second)
			n.Disk.SetSyncTime(2 * time.Second)
			n.Want("+OK|", "CONFIG SET appendonly yes")
		},
	} {
		t.Run(name, func(t *testing.T) {
			boottest.Run(t, 1, boottest.Settings{"appendfsync": "no", "shutdown-timeout": "1s"}, func(c *boottest.Cluster) {
				n := c.Nodes[0]
				defer n.Disk.Resume()
				n.Want("+OK|", "SET key v")
				fault(n)
				if err := n.TryShutDown(); err == nil || !strings.Contains(err.Error(), "journal") {
					c.T.Errorf("the node exits with %v", err)
				}
			})
		})
	}
}

func TestVirtualShutdownRepairsFailedSync(t *testing.T) {
	boottest.Run(t, 1, boottest.Settings{"appendfsync": "no"}, func(c *boottest.Cluster) {
		n := c.Nodes[0]
		n.Want("+OK|", "SET key v")
		n.Disk.FailNextSync()
		n.ShutDown()
		c.RestartAll()
		n.Want(bulk("v"), "GET key")
	})
}

// A failed journal is no error once other nodes have the keys.
func TestVirtualShutdownWithHandoffNeedsNoJournal(t *testing.T) {
	checkOnly(t)
	boottest.Run(t, 3, nil, func(c *boottest.Cluster) {
		n := c.Nodes[1]
		key := c.KeyOn("key", n)
		n.Want("+OK|", "SET "+key+" v")
		n.Disk.SetReadOnly(true)
		boottest.Pause(lossWindow)
		n.ShutDown()
		c.Nodes[0].Want(bulk("v"), "GET "+key)
	})
}

// The node has no keys to hand off, but its journal still has the deleted ones.
func TestVirtualShutdownOfEmptyNodeBeforeRepair(t *testing.T) {
	checkOnly(t)
	boottest.Run(t, 1, nil, func(c *boottest.Cluster) {
		n := c.Nodes[0]
		n.Want("+OK|", "SET key v")
		failAfterWrite(n, "FLUSHALL")
		n.ShutDown()
		c.RestartAll()
		n.Want(":0|", "DBSIZE")
	})
}
