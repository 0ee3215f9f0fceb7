package persistence

import (
	"bytes"
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/ring/control"
	"github.com/ringcache/ringcache/server/internal/nodetest"
	"github.com/ringcache/ringcache/server/resp"
)

const misconf = "-" + resp.ErrDiskFailed + "|"

// corrupt flips a bit of a value in the journal.
func (n *node) corrupt(value string) {
	n.c.t.Helper()
	for name, data := range n.disk.Files() {
		if at := bytes.LastIndex(data, []byte(value)); at >= 0 {
			n.disk.FlipBit(name, at)
			return
		}
	}
	n.c.t.Fatalf("the journal lacks %q", value)
}

// recover does what cachectl recover does, once slots wait for an operator.
func (n *node) recover() {
	n.c.t.Helper()
	n.c.await("a recovery", func() bool {
		var r control.Recovery
		n.doJSON("CLUSTER RECOVER PLAN", &r)
		return r.Waiting > 0 && n.do("CLUSTER RECOVER START " + r.Plan)[0] == '$'
	})
}

func (n *node) wantUnavailable(key string) {
	n.c.t.Helper()
	pause(3 * lostAfter)
	if got := n.do("GET " + key); got[0] != '-' {
		n.c.t.Fatalf("%s is served as %q", key, got)
	}
}

// A flipped bit in one journal is repaired from the other. With one in both, the slot waits for an operator.
func TestVirtualFlippedBit(t *testing.T) {
	checkOnly(t)
	run(t, 3, settings{"appendfsync": "always", "lost-slots-after": lostAfter.String()}, func(c *cluster) {
		const key = "key"
		n := c.nodes[0]
		for i, damaged := range [][]int{{0}, {1}, {0, 1}} {
			value, holders := fmt.Sprint("precious-", i), n.holders(key)
			n.want("+OK|", "SET "+key+" "+value)
			pause(time.Second)
			n.want(":1|", "INCR {key}"+value) // a later block shows that the value was synced
			pause(time.Second)
			cutPower(c.nodes...)
			for _, k := range damaged {
				holders[k].corrupt("\x03key\x0a" + value)
			}
			if start(c.nodes...); len(damaged) == 2 {
				n.wantUnavailable(key)
				n.recover()
				value = "precious-1"
			}
			c.awaitHealthy()
			n.want(bulk(value), "GET "+key)
		}
	})
}

// A journal from an old image is not taken for the current one.
func TestVirtualOldImage(t *testing.T) {
	checkOnly(t)
	run(t, 1, settings{"appendfsync": "always", "lost-slots-after": lostAfter.String()}, func(c *cluster) {
		n := c.nodes[0]
		n.want("+OK|", "SET key old")
		image := n.disk.Files()
		c.restartAll()
		n.want("+OK|", "SET key new")
		cutPower(n)
		n.disk.SetFiles(image)
		n.start()
		n.wantUnavailable("key")
		n.recover()
		for range 2 {
			c.awaitHealthy()
			n.want(bulk("old"), "GET key")
			c.restartAll()
		}
	})
}

func TestVirtualFullDisk(t *testing.T) {
	run(t, 1, settings{"appendfsync": "always"}, func(c *cluster) {
		n := c.nodes[0]
		n.want("+OK|", "SET before v")
		n.disk.SetFull(true)
		if got := n.do("SET unknown v"); got[0] != '-' {
			c.t.Errorf("a write to a full disk returns %q", got)
		}
		for range 2 {
			n.want(misconf, "SET refused v")
			n.want(misconf, "FLUSHALL")
			n.want(bulk("v"), "GET before")
			pause(10 * time.Second)
		}
		n.disk.SetFull(false)
		n.awaitReply("+OK|", "SET after v")
		c.restartAll()
		n.want("*3|$1|v|$-1|$1|v|", "MGET before refused after")
	})
}

// A transaction is in doubt because its prepare record was lost in a failed sync. The snapshot that repairs the journal
// must not wait for it.
func TestVirtualSyncFailsInTransaction(t *testing.T) {
	checkOnly(t)
	run(t, 3, settings{"replicas": "0", "hold": "30s"}, func(c *cluster) {
		from, to := c.keyOn("from", c.nodes[0]), c.keyOn("to", c.nodes[1])
		for i, failing := range [][]*node{c.nodes[:1], c.nodes[1:2], c.nodes[:2]} {
			pause(lossWindow)
			for _, n := range failing {
				n.disk.FailNextSync()
			}
			c.nodes[2].want(fmt.Sprintf("*2|:%d|:%d|", -1-i, 1+i), bankTransfer(from, to)...)
			c.awaitHealthy()
		}
		c.restartAll()
		c.nodes[2].want("*2|$2|-3|$1|3|", "MGET "+from+" "+to)
	})
}

// A transaction is in doubt while one of its nodes is down. Another of them still compacts its journal.
func TestVirtualSnapshotOfSlotInDoubt(t *testing.T) {
	checkOnly(t)
	run(t, 3, settings{"replicas": "0", "auto-aof-rewrite-min-size": "1"}, func(c *cluster) {
		n, down := c.nodes[0], c.nodes[1]
		from, to, other := c.keyOn("from", n), c.keyOn("to", down), c.keyOn("other", n)
		for i, durable := range []bool{true, false} {
			n.want("*2|:0|:0|", "MULTI", "INCRBY {"+from+"}x 0", "INCRBY {"+to+"}x 0", "EXEC") // connects the nodes
			pause(lossWindow)
			if !durable {
				down.disk.Hang()
			}
			reply := n.background(bankTransfer(from, to)...)
			pause(syncTime / 2)
			down.nic.down.Store(true)
			pause(10 * syncTime)
			cutPower(down)
			before := n.segments()
			c.await("a compaction", func() bool {
				n.do("SET " + other + " " + strings.Repeat(garbage, 10))
				return n.segments()[0] > before[len(before)-1]
			})
			cutPower(n)
			<-reply
			c.restartAll()
			if got := n.do("MGET " + from + " " + to); got != "*2|$2|-1|$1|1|" {
				c.t.Fatalf("after transfer %d, the accounts are %q", i, got)
			}
		}
	})
}

// A primary's disk hangs while a transaction has its slot. The slot fails over, and the transaction ends.
func TestVirtualDiskHangsInTransaction(t *testing.T) {
	checkOnly(t)
	run(t, 3, settings{"hold": "30s"}, func(c *cluster) {
		hanging, n := c.nodes[1], c.nodes[2]
		from, to := c.keyOn("from", c.nodes[0], n), c.keyOn("to", hanging)
		hanging.disk.Hang()
		n.want("*2|:-1|:1|", bankTransfer(from, to)...)
		if n.holders(to)[0] == hanging {
			c.t.Error("the slot has not failed over")
		}
		c.restartAll()
		n.want("*2|$2|-1|$1|1|", "MGET "+from+" "+to)
	})
}

// A forwarded write has run, but its record is lost. Its retry must not be acknowledged from the dedup record.
func TestVirtualRetryAfterDiskFailure(t *testing.T) {
	checkOnly(t)
	run(t, 3, settings{"replicas": "0", "appendfsync": "always"}, func(c *cluster) {
		key := c.keyOn("key", c.nodes[1])
		c.nodes[1].disk.SetFull(true)
		if got := c.nodes[0].do("INCR " + key); !strings.Contains(got, "may or may not") {
			c.t.Errorf("a write that is not on disk returns %q", got)
		}
	})
}

// TestVirtualDiskFaults fails the disks of random nodes under load, and cuts the power before or after their repair.
func TestVirtualDiskFaults(t *testing.T) {
	checkOnly(t)
	for replicas := range 2 {
		t.Run(fmt.Sprint(replicas, " replicas"), func(t *testing.T) {
			set := settings{"replicas": strconv.Itoa(replicas), "appendfsync": "always", "auto-aof-rewrite-min-size": "1"}
			run(t, 3, set, func(c *cluster) {
				for round := range testenv.Iterations(30, 1) {
					diskFaults(c, startBank(c, fmt.Sprint("round", round)))
				}
			})
		})
	}
}

func diskFaults(c *cluster, b *bank) {
	defer b.stop()
	b.burst()
	for _, i := range c.rng.Perm(len(c.nodes))[:1+c.rng.IntN(len(c.nodes))] {
		disk, fault := c.nodes[i].disk, c.rng.IntN(3)
		fmt.Fprintf(&c.log, "time=%s FAULT %d of %s\n", time.Now().Format(time.RFC3339Nano), fault, c.nodes[i].addr)
		[]func(){disk.FailNextSync, disk.Hang, func() { disk.SetFull(true) }}[fault]()
	}
	pause(time.Duration(c.rng.Int64N(int64(8 * time.Second))))
	if c.rng.IntN(3) == 0 {
		cutPower(c.nodes...)
	}
	for _, n := range c.nodes {
		n.disk.SetFull(false)
		n.disk.Resume()
	}
	start(c.nodes...)
	c.awaitHealthy()
	b.burst()
	cutPower(c.nodes...)
	b.stop()
	c.restartAll()
	b.check(nil)
	b.remove()
}

// A transaction commits after the journal has failed, and has an element for a blocked client. No disk has that pop.
func TestVirtualBlockedClientAfterDiskFailure(t *testing.T) {
	checkOnly(t)
	run(t, 3, settings{"replicas": "0", "appendfsync": "always"}, func(c *cluster) {
		n, slow := c.nodes[0], c.nodes[1]
		list, other, filler := c.keyOn("list", n), c.keyOn("other", slow), c.keyOn("filler", n)
		popped := n.background("BLPOP " + list + " 3")
		pause(100 * time.Millisecond)
		slow.disk.SetSyncTime(500 * time.Millisecond)
		pushed := c.nodes[2].background("MULTI", "RPUSH "+list+" job", "INCR "+other, "EXEC")
		pause(100 * time.Millisecond)
		n.disk.SetFull(true)
		slow.do("SET " + filler + " v")
		<-pushed
		reply := <-popped
		cutPower(c.nodes...)
		n.disk.SetFull(false)
		c.restartAll()
		if left := n.do("LLEN " + list); strings.Contains(reply, "job") && left != ":0|" {
			c.t.Errorf("BLPOP has returned %q, and the list has the length %q", reply, left)
		}
	})
}

// With --acks primary, the reply to a blocked client still waits for this node's disk.
func TestVirtualBlockedClientWaitsForDisk(t *testing.T) {
	run(t, 1, settings{"appendfsync": "always", "acks": "primary"}, func(c *cluster) {
		n := c.nodes[0]
		popped := n.background("BLPOP list 0")
		pause(100 * time.Millisecond)
		n.disk.Hang()
		pushed := n.background("RPUSH list job")
		if pause(time.Second); len(popped)+len(pushed) > 0 {
			c.t.Error("a reply has not waited for the disk")
		}
		n.disk.Resume()
		if pop, push := <-popped, <-pushed; pop != "*2|$4|list|$3|job|" || push != ":1|" {
			c.t.Errorf("the replies are %q and %q", pop, push)
		}
	})
}

// The journal overflows in the middle of a command on all slots.
func TestVirtualOverflowDuringFlush(t *testing.T) {
	checkOnly(t)
	run(t, 1, settings{"appendfsync": "always", "replica-buffer": "1mb"}, func(c *cluster) {
		n, fill := c.nodes[0], []string{"MSET"}
		for i := range 60_000 {
			fill = append(fill, strconv.Itoa(i), "v")
		}
		n.want("+OK|", nodetest.Encode(fill...))
		n.disk.Hang()
		for range 10 { // fills the buffer until writes wait
			n.background("SET long " + strings.Repeat("v", 100_000))
		}
		pause(100 * time.Millisecond)
		n.background("SWAPDB 0 1") // does not wait, and nearly fills the rest
		pause(100 * time.Millisecond)
		c.wantNoFailedJournal()
		if got := n.do("FLUSHALL"); got[0] != '-' {
			c.t.Errorf("a write that is not on disk returns %q", got)
		}
		c.await("an overflow", func() bool { return strings.Contains(c.log.String(), "exceeded replica-buffer") })
	})
}

// Turning appendonly off lets writes go on after a disk has failed. The journal that it leaves behind is out of date.
func TestVirtualJournalOutlivesAppendOnly(t *testing.T) {
	checkOnly(t)
	run(t, 1, settings{"appendfsync": "always"}, func(c *cluster) {
		n := c.nodes[0]
		n.want("+OK|", "SET key old")
		n.disk.Hang()
		n.want("+OK|", "CONFIG SET appendonly no")
		n.awaitReply("+OK|", "SET key new")
		c.awaitHealthy()
		delete(n.settings, "appendonly")
		c.restartAll()
		n.want(":0|", "EXISTS key")
	})
}

// A journal that could not be deleted lacks the later writes, so a restart must not find it.
func TestVirtualFailedDeletionIsRetried(t *testing.T) {
	for name, offFor := range map[string]time.Duration{"while off": 20 * time.Second, "when turned on": 0} {
		t.Run(name, func(t *testing.T) {
			run(t, 1, settings{"appendfsync": "always"}, func(c *cluster) {
				n := c.nodes[0]
				n.want("+OK|", "SET key old")
				pause(lossWindow)
				n.disk.SetReadOnly(true)
				n.want("+OK|", "CONFIG SET appendonly no")
				pause(10 * time.Second)
				n.want(":1|", "DEL key")
				n.disk.SetReadOnly(false)
				if pause(offFor); offFor > 0 && len(n.disk.Files()) > 0 {
					c.t.Error("the journal is not deleted")
				}
				n.disk.SetFull(true) // no snapshot replaces it
				n.want("+OK|", "CONFIG SET appendonly yes")
				pause(time.Second)
				cutPower(n)
				n.disk.SetFull(false)
				c.restartAll()
				n.want(":0|", "EXISTS key")
			})
		})
	}
}

// A group must not prepare on a failed disk for a member that has left it, or has not started. It would stay in doubt.
func TestVirtualGroupAvoidsFailedDisk(t *testing.T) {
	checkOnly(t)
	run(t, 3, settings{"replicas": "0", "appendfsync": "always"}, func(c *cluster) {
		n, failed := c.nodes[0], c.nodes[1]
		from, to, stuck := c.keyOn("from", n), c.keyOn("to", c.nodes[2]), c.keyOn("stuck", failed)
		failed.disk.SetFull(true)
		failed.do("SADD " + stuck + " x")
		for _, moves := range []int{2, 40} {
			var lines []string
			for i := range moves {
				n.want(":1|", fmt.Sprint("SADD ", from, " ", i))
				lines = append(lines, fmt.Sprint("SMOVE ", from, " ", to, " ", i))
			}
			if got := n.do(append(lines, "SMOVE "+stuck+" "+to+" x")...); got != misconf {
				c.t.Errorf("after %d moves: got %q", moves, got)
			}
			n.want(fmt.Sprintf(":%d|", moves), "SCARD "+to)
		}
	})
}
