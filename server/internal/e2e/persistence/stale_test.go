package persistence

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/ringcache/ringcache/client"
	"github.com/ringcache/ringcache/server/internal/boottest"
)

// recoverWithStale runs the recovery plan that uses stale copies.
func recoverWithStale(n *boottest.Node) {
	n.Cluster.T.Helper()
	var plan, done client.Recovery
	n.Cluster.Await("a recovery plan", func() bool {
		n.DoJSON("CLUSTER RECOVER PLAN", &plan)
		return plan.WithStale != nil
	})
	if stale := plan.WithStale; plan.Stale != 0 || stale.Stale == 0 || stale.Lost != plan.Lost-stale.Stale {
		n.Cluster.T.Fatalf("the plan is %+v, and with stale copies %+v", plan, stale)
	}
	if reply := n.DoJSON("CLUSTER RECOVER START "+plan.WithStale.Plan, &done); done.Stale != plan.WithStale.Stale {
		n.Cluster.T.Fatalf("the recovery returns %s", reply)
	}
}

// A primary's successor falls silent, and the primary returns. It keeps its copy, but serves it only with consent.
func TestVirtualDeposedPrimaryKeepsItsCopy(t *testing.T) {
	checkOnly(t)
	boottest.Run(t, 3, boottest.Settings{"appendfsync": "always"}, func(c *boottest.Cluster) {
		other, deposed, successor := c.Nodes[0], c.Nodes[1], c.Nodes[2]
		key := c.KeyOn("key", deposed, successor)
		deposed.Want("+OK|", "SET "+key+" old")
		boottest.CutPower(deposed)
		successor.AwaitReply("+OK|", "SET "+key+" new")
		boottest.CutPower(c.Nodes...)
		boottest.Start(other, deposed)
		c.Await("the slot to wait", func() bool { return deposed.Status().Slots.Unserved > 0 })
		if got := deposed.Do("READONLY", "GET "+key); got[0] != '-' {
			c.T.Fatalf("the stale copy is served: %q", got)
		}
		recoverWithStale(other)
		other.AwaitReply(bulk("old"), "GET "+key)
		boottest.Start(successor)
		c.Await("a replica", func() bool { return len(other.Holders(key)) > 1 && successor.Do("DBSIZE") == ":1|" })
		successor.Want(bulk("old"), "READONLY", "GET "+key)
	})
}

// Of two nodes, the one with the vote and the last write is lost.
func TestVirtualStaleCopyWithoutQuorum(t *testing.T) {
	checkOnly(t)
	boottest.Run(t, 2, boottest.Settings{"appendfsync": "always"}, func(c *boottest.Cluster) {
		primary, replica := c.Nodes[0], c.Nodes[1]
		key := c.KeyOn("key", primary, replica)
		primary.Want("+OK|", "SET "+key+" old")
		replica.Disk.HangAt("new-value")
		primary.AwaitReply("+OK|", "SET "+key+" new-value")
		boottest.Pause(lossWindow) // the replica learns that it is out of sync
		boottest.CutPower(c.Nodes...)
		boottest.Start(replica)
		boottest.Pause(lossWindow)
		recoverWithStale(replica)
		c.Await("either value", func() bool {
			got := replica.Do("GET " + key)
			return got == bulk("old") || got == bulk("new-value")
		})
	})
}

// A host loses the link to its replica, takes one write, and fails. Nothing is on disk, and any key may be evicted.
func TestVirtualAutoRecoveryOfSlots(t *testing.T) {
	checkOnly(t)
	for name, restarts := range map[string]bool{"stays down": false, "restarts empty": true} {
		t.Run(name, func(t *testing.T) {
			set := boottest.Settings{"appendonly": "no", "auto-recover": "yes", "maxmemory-policy": "allkeys-lru", "lost-slots-after": "10s"}
			boottest.Run(t, 3, set, func(c *boottest.Cluster) {
				other, failing, replica := c.Nodes[0], c.Nodes[1], c.Nodes[2]
				key := c.KeyOn("key", failing, replica)
				failing.Want("+OK|", "SET "+key+" old")
				c.Links.Cut(failing, replica, 5*time.Second)
				failing.Want("+OK|", "SET "+key+" new")
				boottest.CutPower(failing)
				c.Await("the slot to wait", func() bool { return other.Status().Waiting.Slots > 0 })
				if restarts {
					failing.Start()
				}
				other.AwaitReply(bulk("old"), "GET "+key)
				if reason := other.Status().Health.Reason; !strings.Contains(reason, "writes may be lost") {
					c.T.Errorf("the status says: %s", reason)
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
		set  boottest.Settings
		kept bool
	}{
		"in memory":         {boottest.Settings{"appendonly": "no"}, true},
		"with a journal":    {boottest.Settings{"appendfsync": "always"}, true},
		"without the space": {boottest.Settings{"appendonly": "no", "maxmemory": "10mb"}, false},
	} {
		t.Run(name, func(t *testing.T) {
			test.set["replica-buffer"], test.set["repair-after"] = "4mb", "never"
			boottest.RunWithRTT(t, rtt, 3, test.set, func(c *boottest.Cluster) {
				other, failing, replica := c.Nodes[0], c.Nodes[1], c.Nodes[2]
				tag := "{" + c.KeyOn("tag", failing, replica) + "}"
				setAll := func(letter string) (value string) {
					value = strings.Repeat(letter, valueBytes)
					for first := 0; first < keys; first += 100 {
						var lines []string
						for i := range 100 {
							lines = append(lines, fmt.Sprint("SET ", tag, first+i, " ", value))
						}
						failing.Want("+OK|", lines...)
					}
					return value
				}
				old := setAll("o")
				for _, n := range c.Others(replica) {
					c.Links.Cut(n, replica, 10*time.Second)
					c.Links.Cut(replica, n, 10*time.Second)
				}
				setAll("n") // more than the backlog holds
				for end := time.Now().Add(time.Minute); !isHalfFilled(replica, keys*valueBytes); boottest.Pause(rtt) {
					if time.Now().After(end) {
						c.T.Fatal("the full sync has not begun")
					}
				}
				boottest.CutPower(failing)
				c.Await("the slot to wait", func() bool { return other.Status().Waiting.Slots > 0 })
				if !test.kept {
					var plan client.Recovery
					if other.DoJSON("CLUSTER RECOVER PLAN", &plan); plan.WithStale == nil || plan.WithStale.Stale != 0 {
						c.T.Errorf("the plan with stale copies is %+v", plan.WithStale)
					}
					return
				}
				recoverWithStale(other)
				other.AwaitReply("+OK|", "SET "+tag+"later value")
				if test.set["appendonly"] != "no" {
					boottest.CutPower(other, replica)
					boottest.Start(other, replica)
				}
				other.AwaitReply(fmt.Sprint(":", keys+1, "|"), "DBSIZE")
				for _, i := range []int{keys * 3 / 4, keys - 1} { // the link has delivered the first writes late
					other.Want(bulk(old), fmt.Sprint("GET ", tag, i))
				}
			})
		})
	}
}

// isHalfFilled reports whether a node's keys take about half of that many bytes.
func isHalfFilled(n *boottest.Node, bytes int) bool {
	_, rest, _ := strings.Cut(n.Do("INFO memory"), "used_memory:")
	var used int
	fmt.Sscanf(rest, "%d", &used)
	return bytes/3 < used && used < bytes*3/4
}
