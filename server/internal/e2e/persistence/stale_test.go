package persistence

import (
	"fmt"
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

// A primary fails while its replica gets a full sync of a large slot. The replica still has its stale copy, unless it
// has needed the memory for the new one.
func TestVirtualStaleCopyOutlastsItsFullSync(t *testing.T) {
	checkOnly(t)
	const keys, valueBytes, rtt = 4000, 2000, 10 * time.Millisecond
	for name, test := range map[string]struct {
		set  settings
		kept bool
	}{
		"in memory":         {settings{"appendonly": "no"}, true},
		"with a journal":    {settings{"appendfsync": "always"}, true},
		"without the space": {settings{"appendonly": "no", "maxmemory": "10mb"}, false},
	} {
		t.Run(name, func(t *testing.T) {
			test.set["replica-buffer"], test.set["repair-after"] = "4mb", "never"
			runWithRTT(t, rtt, 3, test.set, func(c *cluster) {
				other, failing, replica := c.nodes[0], c.nodes[1], c.nodes[2]
				tag := "{" + c.keyOn("tag", failing, replica) + "}"
				setAll := func(letter string) (value string) {
					value = strings.Repeat(letter, valueBytes)
					for first := 0; first < keys; first += 100 {
						var lines []string
						for i := range 100 {
							lines = append(lines, fmt.Sprint("SET ", tag, first+i, " ", value))
						}
						failing.want("+OK|", lines...)
					}
					return value
				}
				old := setAll("o")
				for _, n := range c.others(replica) {
					c.links.cut(n, replica, 10*time.Second)
					c.links.cut(replica, n, 10*time.Second)
				}
				setAll("n") // more than the backlog holds
				for end := time.Now().Add(time.Minute); !isHalfFilled(replica, keys*valueBytes); pause(rtt) {
					if time.Now().After(end) {
						c.t.Fatal("the full sync has not begun")
					}
				}
				cutPower(failing)
				c.await("the slot to wait", func() bool { return other.status().Waiting.Slots > 0 })
				if !test.kept {
					var plan client.Recovery
					if other.doJSON("CLUSTER RECOVER PLAN", &plan); plan.WithStale == nil || plan.WithStale.Stale != 0 {
						c.t.Errorf("the plan with stale copies is %+v", plan.WithStale)
					}
					return
				}
				other.recoverWithStale()
				other.awaitReply("+OK|", "SET "+tag+"later value")
				if test.set["appendonly"] != "no" {
					cutPower(other, replica)
					start(other, replica)
				}
				other.awaitReply(fmt.Sprint(":", keys+1, "|"), "DBSIZE")
				for _, i := range []int{keys * 3 / 4, keys - 1} { // the link has delivered the first writes late
					other.want(bulk(old), fmt.Sprint("GET ", tag, i))
				}
			})
		})
	}
}

// isHalfFilled reports whether a node's keys take about half of that many bytes.
func isHalfFilled(n *node, bytes int) bool {
	_, rest, _ := strings.Cut(n.do("INFO memory"), "used_memory:")
	var used int
	fmt.Sscanf(rest, "%d", &used)
	return bytes/3 < used && used < bytes*3/4
}
