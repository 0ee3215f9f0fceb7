package persistence

import (
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/test/testenv"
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
func (n *node) wantOnly(key, value string) {
	n.c.t.Helper()
	for end := time.Now().Add(3 * lostAfter); time.Now().Before(end); pause(200 * time.Millisecond) {
		if got := n.do("GET " + key); got[0] != '-' && got != bulk(value) {
			n.c.t.Fatalf("%s is %q, not %s", key, got, value)
		}
	}
}

// An acknowledged transfer is whole, even under everysec, if two nodes lose power and the third keeps later writes.
func TestVirtualTransferSurvivesTwoOfThree(t *testing.T) {
	checkOnly(t)
	run(t, 3, settings{"replicas": "0"}, func(c *cluster) {
		third := c.nodes[2]
		from, to := c.keyOn("from", c.nodes[0]), c.keyOn("to", third)
		third.want("*2|:-1|:1|", bankTransfer(from, to)...)
		third.want(":2|", "INCR "+to)
		cutPower(c.others(third)...)
		start(c.nodes...)
		c.awaitHealthy()
		third.want("*2|$2|-1|$1|2|", "MGET "+from+" "+to)
	})
}

// A slot keeps an outcome as long as another has only the prepare record on disk.
func TestVirtualOutcomeOutlivesPrepareRecord(t *testing.T) {
	checkOnly(t)
	run(t, 3, settings{"replicas": "0", "appendfsync": "always"}, func(c *cluster) {
		from, to := c.keyOn("from", c.nodes[0]), c.keyOn("to", c.nodes[1])
		for i, key := range []string{from, to} { // the other slot's disk hangs
			c.nodes[0].want(fmt.Sprintf("*2|:%d|:%d|", -1-i, 1+i), bankTransfer(from, to)...)
			c.nodes[1-i].disk.Hang()
			pause(5 * time.Second)
			c.nodes[i].want(":1|", "INCR {"+key+"}sync")
			c.restartAll()
			c.nodes[2].want(fmt.Sprintf("*2|$2|%d|$1|%d|", -1-i, 1+i), "MGET "+from+" "+to)
		}
	})
}

// A replica that has fallen out of sync starts first, and does not serve its old copy.
func TestVirtualStaleReplicaStartsFirst(t *testing.T) {
	checkOnly(t)
	run(t, 3, settings{"appendfsync": "always", "lost-slots-after": lostAfter.String()}, func(c *cluster) {
		primary, replica := c.nodes[0], c.nodes[1]
		key := c.keyOn("key", primary, replica)
		primary.want("+OK|", "SET "+key+" old")
		cutPower(replica)
		primary.awaitReply("+OK|", "SET "+key+" new")
		cutPower(c.nodes...)
		start(c.others(primary)...)
		replica.wantOnly(key, "new")
		start(primary)
		c.awaitHealthy()
		replica.want(bulk("new"), "GET "+key)
	})
}

// A node with an old copy on disk gets the slot again, and power fails before that full sync is on its disk.
func TestVirtualFullSyncIsNotYetDurable(t *testing.T) {
	checkOnly(t)
	run(t, 3, settings{"lost-slots-after": lostAfter.String()}, func(c *cluster) {
		primary, replica := c.nodes[0], c.nodes[1]
		key := c.keyOn("key", primary, replica)
		primary.want("+OK|", "SET "+key+" old")
		pause(lossWindow)
		cutPower(replica)
		primary.awaitReply("+OK|", "SET "+key+" new-value")
		replica.disk.HangAt("new-value")
		replica.start()
		c.await("the full sync to reach the disk", replica.disk.Hangs)
		pause(lossWindow)
		cutPower(c.nodes...)
		start(c.others(primary)...)
		replica.wantOnly(key, "new-value")
		start(primary)
		c.awaitHealthy()
		replica.want(bulk("new-value"), "GET "+key)
	})
}

// A slot is emptied and moves. Its former primary's disk has lost the deletion, and yet the key does not return.
func TestVirtualEmptiedSlotMoves(t *testing.T) {
	checkOnly(t)
	run(t, 3, settings{"replicas": "0"}, func(c *cluster) {
		former := c.nodes[2]
		key := c.keyOn("key", former)
		former.want("+OK|", "SET "+key+" old")
		pause(lossWindow)
		before := former.disk.Files()
		former.want(":1|", "DEL "+key)
		former.shutDown()
		cutPower(c.nodes...)
		former.disk.SetFiles(before)
		for range 2 { // the second time, the slot may have moved back
			c.restartAll()
			former.want("$-1|", "GET "+key)
		}
	})
}

// An emptied slot returns to a node whose journal still has its key. Power fails before that journal has the reset.
func TestVirtualEmptiedSlotReturns(t *testing.T) {
	checkOnly(t)
	run(t, 3, settings{"replicas": "0"}, func(c *cluster) {
		n, former := c.nodes[0], c.nodes[2]
		var keys []string
		for _, name := range "abcdefghijklmnopqrstuvwxyz" { // not every slot returns
			keys = append(keys, c.keyOn(string(name), former))
			former.want("+OK|", "SET "+keys[len(keys)-1]+" old")
		}
		hasSlot := func() bool {
			return slices.ContainsFunc(keys, func(key string) bool { return n.holders(key)[0] == former })
		}
		pause(lossWindow)
		before := former.disk.Files()
		former.want("+OK|", "FLUSHALL")
		former.drain()
		c.await("the slots to leave", func() bool { return former.ownStatus().PrimarySlots == 0 })
		former.undrain()
		c.await("a slot to return", hasSlot)
		cutPower(c.nodes...)
		former.disk.SetFiles(before)
		c.restartAll()
		n.want(":0|", "EXISTS "+strings.Join(keys, " "))
	})
}

// Power fails while a replica compacts its journal under RENAME, SWAPDB and transactions. Only that journal is left.
func TestVirtualPowerCutInReplicaSnapshot(t *testing.T) {
	checkOnly(t)
	run(t, 3, settings{"appendfsync": "always", "auto-aof-rewrite-min-size": "1"}, func(c *cluster) {
		primary, replica := c.nodes[0], c.nodes[1]
		tag := "{" + c.keyOn("key", primary, replica) + "}"
		// In each step, the key moves on to the next of these places.
		places := []struct{ db, key string }{{"1", tag + "a"}, {"1", tag + "b"}, {"2", tag + "b"}, {"2", tag + "a"}}
		primary.want("+OK|", "SELECT 1", "SET "+tag+"a v")
		var steps atomic.Int64
		b := startBank(c, "bank")
		defer b.stop()
		b.running.Go(func() {
			for i := 0; ; i++ {
				at, line := places[i%4], "SWAPDB 1 2"
				if i%2 == 0 {
					line = "RENAME " + at.key + " " + places[(i+1)%4].key
				}
				if primary.do("SELECT "+at.db, line) != "+OK|" {
					return
				}
				steps.Add(1)
			}
		})
		b.busy.Store(true)
		defer cutPower(primary) // ends that goroutine after a failure
		for end := time.Now().Add(time.Minute); len(replica.segments()) < 2 || steps.Load() < 4; pause(syncTime / 2) {
			if time.Now().After(end) {
				c.t.Fatal("the replica does not compact its journal")
			}
		}
		pause(time.Duration(c.rng.Int64N(int64(6 * syncTime))))
		cutPower(c.nodes...)
		b.stop()
		primary.disk.SetFiles(nil)
		c.restartAll()
		b.check(nil)
		var found []int64
		for i, at := range places {
			if replica.do("SELECT "+at.db, "GET "+at.key) == bulk("v") {
				found = append(found, int64(i))
			}
		}
		if n := steps.Load(); len(found) != 1 || found[0] != n%4 && found[0] != (n+1)%4 {
			c.t.Errorf("after %d acknowledged steps, the key is in the places %v", n, found)
		}
	})
}

// A forwarded write is on disk, and its reply is lost. The restarted primary recognizes the retry.
func TestVirtualRetryAfterRestart(t *testing.T) {
	checkOnly(t)
	run(t, 3, settings{"replicas": "0", "appendfsync": "always", "hold": "30s"}, func(c *cluster) {
		primary := c.nodes[2]
		key := c.keyOn("key", primary)
		c.nodes[0].want(":1|", "INCR "+key)
		primary.disk.SetSyncTime(100 * time.Millisecond)
		reply := c.nodes[0].background("INCR " + key)
		pause(50 * time.Millisecond)
		primary.nic.down.Store(true)
		pause(200 * time.Millisecond)
		cutPower(primary)
		primary.disk.SetSyncTime(syncTime)
		primary.start()
		if got := <-reply; got != ":2|" {
			c.t.Errorf("the reply is %q", got)
		}
		primary.want(bulk("2"), "GET "+key)
	})
}

// Loading expires nothing, although the journal is an hour old. Everything else comes back too.
func TestVirtualRestartAnHourLater(t *testing.T) {
	run(t, 1, settings{"appendfsync": "always"}, func(c *cluster) {
		n := c.nodes[0]
		const library = "#!lua name=lib\nredis.register_function('f', function() return 7 end)"
		n.want(":1|", "SET k 1 PX 100", "INCR k", "PERSIST k")
		n.want(":1|", "SET gone 1 EX 60", "SET kept 1 EX 7200", "HSET h gone 1 kept 1", "HEXPIRE h 60 FIELDS 1 gone", "EXISTS gone")
		n.want(":1|", "XADD s 1-1 f v", "XADD s 2-1 f v", "XGROUP CREATE s g 0", "XREADGROUP GROUP g c STREAMS s >", "XACK s g 1-1")
		n.want(bulk("lib"), nodetest.Encode("FUNCTION", "LOAD", library))
		n.want("+OK|", "ACL SETUSER alice on >secret ~* +get")
		same := []string{"PEXPIRETIME kept", "XPENDING s g", "XINFO GROUPS s"}
		var before []string
		for _, line := range same {
			before = append(before, n.do(line))
		}
		cutPower(n)
		pause(time.Hour)
		c.restartAll()
		n.want(bulk("2"), "AUTH alice secret", "GET k")
		n.want(":-1|", "TTL k")
		n.want(":0|", "EXISTS gone")
		n.want("*1|"+bulk("kept"), "HKEYS h")
		n.want(":7|", "FCALL f 0")
		for i, line := range same {
			n.want(before[i], line)
		}
	})
}

// The leader changes while a journal loads, which takes longer than lost-slots-after.
func TestVirtualLeaderChangesDuringLoading(t *testing.T) {
	checkOnly(t)
	run(t, 3, settings{"replicas": "0", "appendfsync": "always", "lost-slots-after": lostAfter.String()}, func(c *cluster) {
		var keys []string
		for _, n := range c.nodes {
			keys = append(keys, c.keyOn("key", n))
			n.want("+OK|", "SET "+keys[len(keys)-1]+" v")
		}
		cutPower(c.nodes...)
		for _, n := range c.nodes {
			n.disk.SetReadTime(lostAfter / 2)
			n.start()
		}
		leader := -1
		c.await("a leader", func() bool {
			s := c.nodes[0].status()
			for _, m := range s.Nodes {
				if m.ID == s.Leader {
					leader = slices.IndexFunc(c.nodes, func(n *node) bool { return n.addr == m.Addr })
				}
			}
			return leader >= 0
		})
		if strings.Contains(c.log.String(), "loaded the journal") {
			c.t.Fatal("loading has ended too early")
		}
		cutPower(c.nodes[leader])
		pause(2 * lostAfter)
		start(c.nodes...)
		c.awaitHealthy()
		c.nodes[0].want(":3|", "EXISTS "+strings.Join(keys, " "))
	})
}

func TestVirtualAppendOnlyAtRunTime(t *testing.T) {
	checkOnly(t)
	run(t, 3, settings{"appendonly": "no", "appendfsync": "always"}, func(c *cluster) {
		turn := func(value string, want bool) {
			c.nodes[0].want("+OK|", "CONFIG SET appendonly "+value)
			c.await("appendonly "+value, func() bool {
				return !slices.ContainsFunc(c.nodes, func(n *node) bool {
					files := n.disk.Files()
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
		cutPower(c.nodes...)
		b.stop()
		c.restartAll()
		if b.check(nil) == 0 {
			c.t.Error("no write was acknowledged")
		}
		turn("no", false)
		c.restartAll()
		c.nodes[0].want(":0|", "DBSIZE")
	})
}

// An omitted flag leaves the journals alone. An explicit no deletes them, once their keys are in memory.
func TestVirtualRestartWithoutTheFlag(t *testing.T) {
	checkOnly(t)
	run(t, 3, settings{"appendfsync": "always"}, func(c *cluster) {
		c.nodes[0].want("+OK|", "SET key value")
		for _, n := range c.nodes {
			delete(n.settings, "appendonly")
			n.disk.SetReadTime(time.Second)
		}
		c.restartAll()
		pause(lossWindow)
		for _, n := range c.nodes {
			n.settings["appendonly"] = "no"
		}
		c.restartAll()
		c.await("no journal", func() bool { return len(c.nodes[0].segments()) == 0 })
		c.nodes[0].want(bulk("value"), "GET key")
	})
}
