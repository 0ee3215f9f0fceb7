package persistence

import (
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

// Nodes stop one after the other, each handing its slots to the rest. The first one starts first.
func TestVirtualShutdownInSequence(t *testing.T) {
	checkOnly(t)
	for _, shape := range []struct{ nodes, replicas int }{{2, 1}, {3, 0}, {5, 2}} {
		t.Run(fmt.Sprintf("%d nodes, %d replicas", shape.nodes, shape.replicas), func(t *testing.T) {
			if shape.nodes > 3 {
				testenv.SoakOnly(t, "the smaller clusters stop in the same way")
			}
			run(t, shape.nodes, settings{"replicas": strconv.Itoa(shape.replicas), "appendfsync": "no"}, func(c *cluster) {
				b := startBank(c, "bank")
				defer b.stop()
				b.burst()
				for _, n := range c.nodes {
					n.shutDown()
					n.disk.PowerCut()
				}
				b.stop()
				for _, n := range c.nodes {
					n.start()
					pause(2 * time.Second)
				}
				if c.awaitHealthy(); b.check(nil) == 0 {
					c.t.Error("no write was acknowledged")
				}
			})
		})
	}
}

// Without a quorum, a node exits cleanly, both after serving and while it waits to restore its slots.
func TestVirtualShutdownWithoutQuorum(t *testing.T) {
	checkOnly(t)
	run(t, 3, settings{"replicas": "2"}, func(c *cluster) {
		first := c.nodes[0]
		first.want("+OK|", "SET key v")
		for _, n := range c.nodes {
			n.shutDown()
		}
		first.start()
		pause(2 * time.Second)
		first.shutDown()
		for _, n := range c.nodes {
			n.start()
		}
		c.awaitHealthy()
		first.want(bulk("v"), "GET key")
	})
}

func TestVirtualShutdownDuringFirstSnapshot(t *testing.T) {
	run(t, 1, settings{"appendonly": "no"}, func(c *cluster) {
		n := c.nodes[0]
		n.want("+OK|", "SET key v")
		n.disk.Hang()
		n.want("+OK|", "CONFIG SET appendonly yes")
		time.AfterFunc(2*time.Second, n.disk.Resume)
		n.shutDown()
		c.restartAll()
		n.want(bulk("v"), "GET key")
	})
}

// failAfterWrite loses an acknowledged write in a failed sync. The disk is then full until retries have become rare.
func (n *node) failAfterWrite(line string) {
	n.c.t.Helper()
	pause(lossWindow) // no earlier record may fail the journal first
	n.disk.FailNextSync()
	n.want("+OK|", line)
	n.disk.SetFull(true)
	pause(20 * time.Second)
	n.disk.SetFull(false)
}

func TestVirtualShutdownBeforeRepair(t *testing.T) {
	checkOnly(t)
	run(t, 1, nil, func(c *cluster) {
		n := c.nodes[0]
		n.failAfterWrite("SET key v")
		n.shutDown()
		c.restartAll()
		n.want(bulk("v"), "GET key")
	})
}

// A new journal does not wait for the next retry of the one that has failed.
func TestVirtualAppendOnlyOffAndOnAfterFailure(t *testing.T) {
	checkOnly(t)
	run(t, 1, nil, func(c *cluster) {
		n := c.nodes[0]
		n.failAfterWrite("SET key v")
		for _, value := range []string{"no", "yes"} {
			n.want("+OK|", "CONFIG SET appendonly "+value)
			pause(lossWindow)
		}
		c.restartAll()
		n.want(bulk("v"), "GET key")
	})
}

func TestVirtualShutdownReportsLostWrites(t *testing.T) {
	for name, fault := range map[string]func(*node){
		"sync fails": func(n *node) { n.disk.SetReadOnly(true) },
		"sync hangs": func(n *node) { n.disk.Hang() },
		"snapshot times out": func(n *node) {
			n.want("+OK|", "CONFIG SET appendonly no")
			pause(time.Second)
			n.disk.SetSyncTime(2 * time.Second)
			n.want("+OK|", "CONFIG SET appendonly yes")
		},
	} {
		t.Run(name, func(t *testing.T) {
			run(t, 1, settings{"appendfsync": "no", "shutdown-timeout": "1s"}, func(c *cluster) {
				n := c.nodes[0]
				defer n.disk.Resume()
				n.want("+OK|", "SET key v")
				fault(n)
				if err := n.tryShutDown(); err == nil || !strings.Contains(err.Error(), "journal") {
					c.t.Errorf("the node exits with %v", err)
				}
			})
		})
	}
}

func TestVirtualShutdownRepairsFailedSync(t *testing.T) {
	run(t, 1, settings{"appendfsync": "no"}, func(c *cluster) {
		n := c.nodes[0]
		n.want("+OK|", "SET key v")
		n.disk.FailNextSync()
		n.shutDown()
		c.restartAll()
		n.want(bulk("v"), "GET key")
	})
}

// A failed journal is no error once other nodes have the keys.
func TestVirtualShutdownWithHandoffNeedsNoJournal(t *testing.T) {
	checkOnly(t)
	run(t, 3, nil, func(c *cluster) {
		n := c.nodes[1]
		key := c.keyOn("key", n)
		n.want("+OK|", "SET "+key+" v")
		n.disk.SetReadOnly(true)
		pause(lossWindow)
		n.shutDown()
		c.nodes[0].want(bulk("v"), "GET "+key)
	})
}

// The node has no keys to hand off, but its journal still has the deleted ones.
func TestVirtualShutdownOfEmptyNodeBeforeRepair(t *testing.T) {
	checkOnly(t)
	run(t, 1, nil, func(c *cluster) {
		n := c.nodes[0]
		n.want("+OK|", "SET key v")
		n.failAfterWrite("FLUSHALL")
		n.shutDown()
		c.restartAll()
		n.want(":0|", "DBSIZE")
	})
}
