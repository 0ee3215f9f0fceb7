package persistence

import (
	"fmt"
	"strconv"
	"testing"
	"time"
)

// Nodes stop one after the other, each handing its slots and its vote to the rest. The first one starts first.
func TestVirtualShutdownInSequence(t *testing.T) {
	checkOnly(t)
	for _, shape := range []struct{ nodes, replicas int }{{2, 1}, {3, 0}, {5, 2}} {
		t.Run(fmt.Sprintf("%d nodes, %d replicas", shape.nodes, shape.replicas), func(t *testing.T) {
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

// failAfterWrite has a write acknowledged on a full disk, and frees space once retries have become rare.
func (n *node) failAfterWrite(line string) {
	n.c.t.Helper()
	pause(lossWindow) // no earlier record may fail the journal first
	n.disk.SetFull(true)
	n.want("+OK|", line)
	pause(20 * time.Second)
	n.disk.SetFull(false)
}

func TestVirtualShutdownBeforeRepair(t *testing.T) {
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
