package persistence

import (
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/server/internal/boottest"
	"github.com/ringcache/ringcache/server/internal/nodetest"
)

// lostAfter is the lost-slots-after of tests that outlast it.
const lostAfter = 2 * time.Second

func checkOnly(t *testing.T) {
	t.Helper()
	testenv.CheckOnly(t, "it starts whole nodes several times")
}

func bankTransfer(from, to string) []string {
	return []string{"MULTI", "DECR " + from, "INCR " + to, "EXEC"}
}

func bulk(value string) string { return fmt.Sprintf("$%d|%s|", len(value), value) }

// wantOnly reads a key for longer than lostAfter. It may be unavailable, but must have no other value.
func wantOnly(n *boottest.Node, key, value string) {
	n.Cluster.T.Helper()
	for end := time.Now().Add(3 * lostAfter); time.Now().Before(end); boottest.Pause(200 * time.Millisecond) {
		if got := n.Do("GET " + key); got[0] != '-' && got != bulk(value) {
			n.Cluster.T.Fatalf("%s is %q, not %s", key, got, value)
		}
	}
}

// An acknowledged transfer is whole, even under everysec, if two nodes lose power and the third keeps later writes.
func TestVirtualTransferSurvivesTwoOfThree(t *testing.T) {
	checkOnly(t)
	boottest.Run(t, 3, boottest.Settings{"replicas": "0"}, func(c *boottest.Cluster) {
		third := c.Nodes[2]
		from, to := c.KeyOn("from", c.Nodes[0]), c.KeyOn("to", third)
		third.Want("*2|:-1|:1|", bankTransfer(from, to)...)
		third.Want(":2|", "INCR "+to)
		boottest.CutPower(c.Others(third)...)
		boottest.Start(c.Nodes...)
		c.AwaitHealthy()
		third.Want("*2|$2|-1|$1|2|", "MGET "+from+" "+to)
	})
}

// A slot keeps an outcome as long as another has only the prepare record on disk.
func TestVirtualOutcomeOutlivesPrepareRecord(t *testing.T) {
	checkOnly(t)
	boottest.Run(t, 3, boottest.Settings{"replicas": "0", "appendfsync": "always"}, func(c *boottest.Cluster) {
		from, to := c.KeyOn("from", c.Nodes[0]), c.KeyOn("to", c.Nodes[1])
		for i, key := range []string{from, to} { // the other slot's disk hangs
			c.Nodes[0].Want(fmt.Sprintf("*2|:%d|:%d|", -1-i, 1+i), bankTransfer(from, to)...)
			c.Nodes[1-i].Disk.Hang()
			boottest.Pause(5 * time.Second)
			c.Nodes[i].Want(":1|", "INCR {"+key+"}sync")
			c.RestartAll()
			c.Nodes[2].Want(fmt.Sprintf("*2|$2|%d|$1|%d|", -1-i, 1+i), "MGET "+from+" "+to)
		}
	})
}

// A replica that has fallen out of sync starts first, and does not serve its old copy.
func TestVirtualStaleReplicaStartsFirst(t *testing.T) {
	checkOnly(t)
	boottest.Run(t, 3, boottest.Settings{"appendfsync": "always", "lost-slots-after": lostAfter.String()}, func(c *boottest.Cluster) {
		primary, replica := c.Nodes[0], c.Nodes[1]
		key := c.KeyOn("key", primary, replica)
		primary.Want("+OK|", "SET "+key+" old")
		boottest.CutPower(replica)
		primary.AwaitReply("+OK|", "SET "+key+" new")
		boottest.CutPower(c.Nodes...)
		boottest.Start(c.Others(primary)...)
		wantOnly(replica, key, "new")
		boottest.Start(primary)
		c.AwaitHealthy()
		replica.Want(bulk("new"), "GET "+key)
	})
}

// A node with an old copy on disk gets the slot again, and power fails before that full sync is on its disk.
func TestVirtualFullSyncIsNotYetDurable(t *testing.T) {
	checkOnly(t)
	boottest.Run(t, 3, boottest.Settings{"lost-slots-after": lostAfter.String()}, func(c *boottest.Cluster) {
		primary, replica := c.Nodes[0], c.Nodes[1]
		key := c.KeyOn("key", primary, replica)
		primary.Want("+OK|", "SET "+key+" old")
		boottest.Pause(lossWindow)
		boottest.CutPower(replica)
		primary.AwaitReply("+OK|", "SET "+key+" new-value")
		replica.Disk.HangAt("new-value")
		replica.Start()
		c.Await("the full sync to reach the disk", replica.Disk.Hangs)
		boottest.Pause(lossWindow)
		boottest.CutPower(c.Nodes...)
		boottest.Start(c.Others(primary)...)
		wantOnly(replica, key, "new-value")
		boottest.Start(primary)
		c.AwaitHealthy()
		replica.Want(bulk("new-value"), "GET "+key)
	})
}

// A slot is emptied and moves. Its former primary's disk has lost the deletion, and yet the key does not return.
func TestVirtualEmptiedSlotMoves(t *testing.T) {
	checkOnly(t)
	boottest.Run(t, 3, boottest.Settings{"replicas": "0"}, func(c *boottest.Cluster) {
		former := c.Nodes[2]
		key := c.KeyOn("key", former)
		former.Want("+OK|", "SET "+key+" old")
		boottest.Pause(lossWindow)
		before := former.Disk.Files()
		former.Want(":1|", "DEL "+key)
		former.ShutDown()
		boottest.CutPower(c.Nodes...)
		former.Disk.SetFiles(before)
		for range 2 { // the second time, the slot may have moved back
			c.RestartAll()
			former.Want("$-1|", "GET "+key)
		}
	})
}

// An emptied slot returns to a node whose journal still has its key. Power fails before that journal has the reset.
func TestVirtualEmptiedSlotReturns(t *testing.T) {
	checkOnly(t)
	boottest.Run(t, 3, boottest.Settings{"replicas": "0"}, func(c *boottest.Cluster) {
		n, former := c.Nodes[0], c.Nodes[2]
		var keys []string
		for _, name := range "abcdefghijklmnopqrstuvwxyz" { // not every slot returns
			keys = append(keys, c.KeyOn(string(name), former))
			former.Want("+OK|", "SET "+keys[len(keys)-1]+" old")
		}
		hasSlot := func() bool {
			return slices.ContainsFunc(keys, func(key string) bool { return n.Holders(key)[0] == former })
		}
		boottest.Pause(lossWindow)
		before := former.Disk.Files()
		former.Want("+OK|", "FLUSHALL")
		drain(former)
		c.Await("the slots to leave", func() bool { return former.OwnStatus().PrimarySlots == 0 })
		undrain(former)
		c.Await("a slot to return", hasSlot)
		boottest.CutPower(c.Nodes...)
		former.Disk.SetFiles(before)
		c.RestartAll()
		n.Want(":0|", "EXISTS "+strings.Join(keys, " "))
	})
}

// Power fails while a replica compacts its journal under RENAME, SWAPDB and transactions. Only that journal is left.
func TestVirtualPowerCutInReplicaSnapshot(t *testing.T) {
	checkOnly(t)
	boottest.Run(t, 3, boottest.Settings{"appendfsync": "always", "auto-aof-rewrite-min-size": "1"}, func(c *boottest.Cluster) {
		primary, replica := c.Nodes[0], c.Nodes[1]
		tag := "{" + c.KeyOn("key", primary, replica) + "}"
		// In each step, the key moves on to the next of these places.
		places := []struct{ db, key string }{{"1", tag + "a"}, {"1", tag + "b"}, {"2", tag + "b"}, {"2", tag + "a"}}
		primary.Want("+OK|", "SELECT 1", "SET "+tag+"a v")
		var steps atomic.Int64
		b := startBank(c, "bank")
		defer b.stop()
		b.running.Go(func() {
			for i := 0; ; i++ {
				at, line := places[i%4], "SWAPDB 1 2"
				if i%2 == 0 {
					line = "RENAME " + at.key + " " + places[(i+1)%4].key
				}
				if primary.Do("SELECT "+at.db, line) != "+OK|" {
					return
				}
				steps.Add(1)
			}
		})
		b.busy.Store(true)
		defer boottest.CutPower(primary) // ends that goroutine after a failure
		for end := time.Now().Add(time.Minute); len(replica.Segments()) < 2 || steps.Load() < 4; boottest.Pause(boottest.SyncTime / 2) {
			if time.Now().After(end) {
				c.T.Fatal("the replica does not compact its journal")
			}
		}
		boottest.Pause(time.Duration(c.Rand.Int64N(int64(6 * boottest.SyncTime))))
		boottest.CutPower(c.Nodes...)
		b.stop()
		primary.Disk.SetFiles(nil)
		c.RestartAll()
		b.check(nil)
		var found []int64
		for i, at := range places {
			if replica.Do("SELECT "+at.db, "GET "+at.key) == bulk("v") {
				found = append(found, int64(i))
			}
		}
		if n := steps.Load(); len(found) != 1 || found[0] != n%4 && found[0] != (n+1)%4 {
			c.T.Errorf("after %d acknowledged steps, the key is in the places %v", n, found)
		}
	})
}

// A forwarded write is on disk, and its reply is lost. The restarted primary recognizes the retry.
func TestVirtualRetryAfterRestart(t *testing.T) {
	checkOnly(t)
	boottest.Run(t, 3, boottest.Settings{"replicas": "0", "appendfsync": "always", "hold": "30s"}, func(c *boottest.Cluster) {
		primary := c.Nodes[2]
		key := c.KeyOn("key", primary)
		c.Nodes[0].Want(":1|", "INCR "+key)
		primary.Disk.SetSyncTime(100 * time.Millisecond)
		reply := c.Nodes[0].Background("INCR " + key)
		boottest.Pause(50 * time.Millisecond)
		primary.Mute(true)
		boottest.Pause(200 * time.Millisecond)
		boottest.CutPower(primary)
		primary.Disk.SetSyncTime(boottest.SyncTime)
		primary.Start()
		if got := <-reply; got != ":2|" {
			c.T.Errorf("the reply is %q", got)
		}
		primary.Want(bulk("2"), "GET "+key)
	})
}

// Loading expires nothing, although the journal is an hour old. Everything else comes back too.
func TestVirtualRestartAnHourLater(t *testing.T) {
	boottest.Run(t, 1, boottest.Settings{"appendfsync": "always"}, func(c *boottest.Cluster) {
		n := c.Nodes[0]
		const library = "#!lua name=lib\nredis.register_function('f', function() return 7 end)"
		n.Want(":1|", "SET k 1 PX 100", "INCR k", "PERSIST k")
		n.Want(":1|", "SET gone 1 EX 60", "SET kept 1 EX 7200", "HSET h gone 1 kept 1", "HEXPIRE h 60 FIELDS 1 gone", "EXISTS gone")
		n.Want(":1|", "XADD s 1-1 f v", "XADD s 2-1 f v", "XGROUP CREATE s g 0", "XREADGROUP GROUP g c STREAMS s >", "XACK s g 1-1")
		n.Want(bulk("lib"), nodetest.Encode("FUNCTION", "LOAD", library))
		n.Want("+OK|", "ACL SETUSER alice on >secret ~* +get")
		same := []string{"PEXPIRETIME kept", "XPENDING s g", "XINFO GROUPS s"}
		var before []string
		for _, line := range same {
			before = append(before, n.Do(line))
		}
		boottest.CutPower(n)
		boottest.Pause(time.Hour)
		c.RestartAll()
		n.Want(bulk("2"), "AUTH alice secret", "GET k")
		n.Want(":-1|", "TTL k")
		n.Want(":0|", "EXISTS gone")
		n.Want("*1|"+bulk("kept"), "HKEYS h")
		n.Want(":7|", "FCALL f 0")
		for i, line := range same {
			n.Want(before[i], line)
		}
	})
}

// The leader changes while a journal loads, which takes longer than lost-slots-after.
func TestVirtualLeaderChangesDuringLoading(t *testing.T) {
	checkOnly(t)
	boottest.Run(t, 3, boottest.Settings{"replicas": "0", "appendfsync": "always", "lost-slots-after": lostAfter.String()}, func(c *boottest.Cluster) {
		var keys []string
		for _, n := range c.Nodes {
			keys = append(keys, c.KeyOn("key", n))
			n.Want("+OK|", "SET "+keys[len(keys)-1]+" v")
		}
		boottest.CutPower(c.Nodes...)
		for _, n := range c.Nodes {
			n.Disk.SetReadTime(lostAfter / 2)
			n.Start()
		}
		leader := -1
		c.Await("a leader", func() bool {
			s := c.Nodes[0].Status()
			for _, m := range s.Nodes {
				if m.ID == s.Leader {
					leader = slices.IndexFunc(c.Nodes, func(n *boottest.Node) bool { return n.Addr == m.Addr })
				}
			}
			return leader >= 0
		})
		if c.Logged("loaded the journal") {
			c.T.Fatal("loading has ended too early")
		}
		boottest.CutPower(c.Nodes[leader])
		boottest.Pause(2 * lostAfter)
		boottest.Start(c.Nodes...)
		c.AwaitHealthy()
		c.Nodes[0].Want(":3|", "EXISTS "+strings.Join(keys, " "))
	})
}

func TestVirtualAppendOnlyAtRunTime(t *testing.T) {
	checkOnly(t)
	boottest.Run(t, 3, boottest.Settings{"appendonly": "no", "appendfsync": "always"}, func(c *boottest.Cluster) {
		turn := func(value string, want bool) {
			c.Nodes[0].Want("+OK|", "CONFIG SET appendonly "+value)
			c.Await("appendonly "+value, func() bool {
				return !slices.ContainsFunc(c.Nodes, func(n *boottest.Node) bool {
					files := n.Disk.Files()
					return want && files["MANIFEST"] == nil || !want && len(files) > 0
				})
			})
		}
		b := startBank(c, "bank")
		defer b.stop()
		for _, on := range []bool{true, false, true} {
			b.burst()
			turn(map[bool]string{true: "yes", false: "no"}[on], on)
		}
		b.burst()
		boottest.CutPower(c.Nodes...)
		b.stop()
		c.RestartAll()
		if b.check(nil) == 0 {
			c.T.Error("no write was acknowledged")
		}
		turn("no", false)
		c.RestartAll()
		c.Nodes[0].Want(":0|", "DBSIZE")
	})
}

// An omitted flag leaves the journals alone. An explicit no deletes them, once their keys are in memory.
func TestVirtualRestartWithoutTheFlag(t *testing.T) {
	checkOnly(t)
	boottest.Run(t, 3, boottest.Settings{"appendfsync": "always"}, func(c *boottest.Cluster) {
		c.Nodes[0].Want("+OK|", "SET key value")
		for _, n := range c.Nodes {
			delete(n.Settings, "appendonly")
			n.Disk.SetReadTime(time.Second)
		}
		c.RestartAll()
		boottest.Pause(lossWindow)
		for _, n := range c.Nodes {
			n.Settings["appendonly"] = "no"
		}
		c.RestartAll()
		c.Await("no journal", func() bool { return len(c.Nodes[0].Segments()) == 0 })
		c.Nodes[0].Want(bulk("value"), "GET key")
	})
}
