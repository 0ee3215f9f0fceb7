package persistence

import (
	"strings"
	"testing"
	"time"

	"github.com/ringcache/ringcache/client"
)

// recoverWithStale runs the recovery plan that uses stale copies.
func (n *node) recoverWithStale() {
	n.c.t.Helper()
	var plan, done client.Recovery
	n.c.await("a recovery plan", func() bool {
		n.doJSON("CLUSTER RECOVER PLAN", &plan)
		return plan.WithStale != nil
	})
	if stale := plan.WithStale; plan.Stale != 0 || stale.Stale == 0 || stale.Lost != plan.Lost-stale.Stale {
		n.c.t.Fatalf("the plan is %+v, and with stale copies %+v", plan, stale)
	}
	if reply := n.doJSON("CLUSTER RECOVER START "+plan.WithStale.Plan, &done); done.Stale != plan.WithStale.Stale {
		n.c.t.Fatalf("the recovery returns %s", reply)
	}
}

// A primary's successor falls silent, and the primary returns. It keeps its copy, but serves it only with consent.
func TestVirtualDeposedPrimaryKeepsItsCopy(t *testing.T) {
	checkOnly(t)
	run(t, 3, settings{"appendfsync": "always"}, func(c *cluster) {
		other, deposed, successor := c.nodes[0], c.nodes[1], c.nodes[2]
		key := c.keyOn("key", deposed, successor)
		deposed.want("+OK|", "SET "+key+" old")
		cutPower(deposed)
		successor.awaitReply("+OK|", "SET "+key+" new")
		cutPower(c.nodes...)
		start(other, deposed)
		c.await("the slot to wait", func() bool { return deposed.status().Slots.Unserved > 0 })
		if got := deposed.do("READONLY", "GET "+key); got[0] != '-' {
			c.t.Fatalf("the stale copy is served: %q", got)
		}
		other.recoverWithStale()
		other.awaitReply(bulk("old"), "GET "+key)
		start(successor)
		c.await("a replica", func() bool { return len(other.holders(key)) > 1 && successor.do("DBSIZE") == ":1|" })
		successor.want(bulk("old"), "READONLY", "GET "+key)
	})
}

// Of two nodes, the one with the vote and the last write is lost.
func TestVirtualStaleCopyWithoutQuorum(t *testing.T) {
	checkOnly(t)
	run(t, 2, settings{"appendfsync": "always"}, func(c *cluster) {
		primary, replica := c.nodes[0], c.nodes[1]
		key := c.keyOn("key", primary, replica)
		primary.want("+OK|", "SET "+key+" old")
		replica.disk.HangAt("new-value")
		primary.awaitReply("+OK|", "SET "+key+" new-value")
		pause(lossWindow) // the replica learns that it is out of sync
		cutPower(c.nodes...)
		start(replica)
		pause(lossWindow)
		replica.recoverWithStale()
		c.await("either value", func() bool {
			got := replica.do("GET " + key)
			return got == bulk("old") || got == bulk("new-value")
		})
	})
}

// A host loses the link to its replica, takes one write, and fails. Nothing is on disk, and any key may be evicted.
func TestVirtualAutoRecoveryOfSlots(t *testing.T) {
	checkOnly(t)
	for name, restarts := range map[string]bool{"stays down": false, "restarts empty": true} {
		t.Run(name, func(t *testing.T) {
			set := settings{"appendonly": "no", "auto-recover": "yes", "maxmemory-policy": "allkeys-lru", "lost-slots-after": "10s"}
			run(t, 3, set, func(c *cluster) {
				other, failing, replica := c.nodes[0], c.nodes[1], c.nodes[2]
				key := c.keyOn("key", failing, replica)
				failing.want("+OK|", "SET "+key+" old")
				c.links.cut(failing, replica, 5*time.Second)
				failing.want("+OK|", "SET "+key+" new")
				cutPower(failing)
				c.await("the slot to wait", func() bool { return other.status().Waiting.Slots > 0 })
				if restarts {
					failing.start()
				}
				other.awaitReply(bulk("old"), "GET "+key)
				if reason := other.status().Health.Reason; !strings.Contains(reason, "writes may be lost") {
					c.t.Errorf("the status says: %s", reason)
				}
			})
		})
	}
}
