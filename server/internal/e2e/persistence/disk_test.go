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
	"github.com/ringcache/ringcache/server/internal/boottest"
	"github.com/ringcache/ringcache/server/internal/nodetest"
	"github.com/ringcache/ringcache/server/resp"
)

const misconf = "-" + resp.ErrDiskFailed + "|"

// corruptJournal flips a bit of a value in the journal.
func corruptJournal(n *boottest.Node, value string) {
	n.Cluster.T.Helper()
	for name, data := range n.Disk.Files() {
		if at := bytes.LastIndex(data, []byte(value)); at >= 0 {
			n.Disk.FlipBit(name, at)
			return
		}
	}
	n.Cluster.T.Fatalf("the journal lacks %q", value)
}

// recoverSlots does what cachectl recover does, once slots wait for an operator.
func recoverSlots(n *boottest.Node) {
	n.Cluster.T.Helper()
	n.Cluster.Await("a recovery", func() bool {
		var r control.Recovery
		n.DoJSON("CLUSTER RECOVER PLAN", &r)
		return r.Waiting > 0 && n.Do("CLUSTER RECOVER START " + r.Plan)[0] == '$'
	})
}

func wantUnavailable(n *boottest.Node, key string) {
	n.Cluster.T.Helper()
	boottest.Pause(3 * lostAfter)
	if got := n.Do("GET " + key); got[0] != '-' {
		n.Cluster.T.Fatalf("%s is served as %q", key, got)
	}
}

// A flipped bit in one journal is repaired from the other. With one in both, the slot waits for an operator.
func TestVirtualFlippedBit(t *testing.T) {
	checkOnly(t)
	boottest.Run(t, 3, boottest.Settings{"appendfsync": "always", "lost-slots-after": lostAfter.String()}, func(c *boottest.Cluster) {
		const key = "key"
		n := c.Nodes[0]
		for i, damaged := range [][]int{{0}, {1}, {0, 1}} {
			value, holders := fmt.Sprint("precious-", i), n.Holders(key)
			n.Want("+OK|", "SET "+key+" "+value)
			boottest.Pause(time.Second)
			n.Want(":1|", "INCR {key}"+value) // a later block shows that the value was synced
			boottest.Pause(time.Second)
			boottest.CutPower(c.Nodes...)
			for _, k := range damaged {
				corruptJournal(holders[k], "\x03key\x0a"+value)
			}
			if boottest.Start(c.Nodes...); len(damaged) == 2 {
				wantUnavailable(n, key)
				recoverSlots(n)
				value = "precious-1"
			}
			c.AwaitHealthy()
			n.Want(bulk(value), "GET "+key)
		}
	})
}

// A journal from an old image is not taken for the current one.
func TestVirtualOldImage(t *testing.T) {
	checkOnly(t)
	boottest.Run(t, 1, boottest.Settings{"appendfsync": "always", "lost-slots-after": lostAfter.String()}, func(c *boottest.Cluster) {
		n := c.Nodes[0]
		n.Want("+OK|", "SET key old")
		image := n.Disk.Files()
		c.RestartAll()
		n.Want("+OK|", "SET key new")
		boottest.CutPower(n)
		n.Disk.SetFiles(image)
		n.Start()
		wantUnavailable(n, "key")
		recoverSlots(n)
		for range 2 {
			c.AwaitHealthy()
			n.Want(bulk("old"), "GET key")
			c.RestartAll()
		}
	})
}

func TestVirtualFullDisk(t *testing.T) {
	boottest.Run(t, 1, boottest.Settings{"appendfsync": "always"}, func(c *boottest.Cluster) {
		n := c.Nodes[0]
		n.Want("+OK|", "SET before v")
		n.Disk.SetFull(true)
		if got := n.Do("SET unknown v"); got[0] != '-' {
			c.T.Errorf("a write to a full disk returns %q", got)
		}
		for range 2 {
			n.Want(misconf, "SET refused v")
			n.Want(misconf, "FLUSHALL")
			n.Want(bulk("v"), "GET before")
			boottest.Pause(10 * time.Second)
		}
		n.Disk.SetFull(false)
		n.AwaitReply("+OK|", "SET after v")
		c.RestartAll()
		n.Want("*3|$1|v|$-1|$1|v|", "MGET before refused after")
	})
}

// A transaction is in doubt because its prepare record was lost in a failed sync. The snapshot that repairs the journal
// must not wait for it.
func TestVirtualSyncFailsInTransaction(t *testing.T) {
	checkOnly(t)
	boottest.Run(t, 3, boottest.Settings{"replicas": "0", "hold": "30s"}, func(c *boottest.Cluster) {
		from, to := c.KeyOn("from", c.Nodes[0]), c.KeyOn("to", c.Nodes[1])
		for i, failing := range [][]*boottest.Node{c.Nodes[:1], c.Nodes[1:2], c.Nodes[:2]} {
			boottest.Pause(lossWindow)
			for _, n := range failing {
				n.Disk.FailNextSync()
			}
			c.Nodes[2].Want(fmt.Sprintf("*2|:%d|:%d|", -1-i, 1+i), bankTransfer(from, to)...)
			c.AwaitHealthy()
		}
		c.RestartAll()
		c.Nodes[2].Want("*2|$2|-3|$1|3|", "MGET "+from+" "+to)
	})
}

// A transaction is in doubt while one of its nodes is down. Another of them still compacts its journal.
func TestVirtualSnapshotOfSlotInDoubt(t *testing.T) {
	checkOnly(t)
	boottest.Run(t, 3, boottest.Settings{"replicas": "0", "auto-aof-rewrite-min-size": "1"}, func(c *boottest.Cluster) {
		n, down := c.Nodes[0], c.Nodes[1]
		from, to, other := c.KeyOn("from", n), c.KeyOn("to", down), c.KeyOn("other", n)
		for i, durable := range []bool{true, false} {
			n.Want("*2|:0|:0|", "MULTI", "INCRBY {"+from+"}x 0", "INCRBY {"+to+"}x 0", "EXEC") // connects the nodes
			boottest.Pause(lossWindow)
			if !durable {
				down.Disk.Hang()
			}
			reply := n.Background(bankTransfer(from, to)...)
			boottest.Pause(boottest.SyncTime / 2)
			down.Mute(true)
			boottest.Pause(10 * boottest.SyncTime)
			boottest.CutPower(down)
			before := n.Segments()
			c.Await("a compaction", func() bool {
				n.Do("SET " + other + " " + strings.Repeat(garbage, 10))
				return n.Segments()[0] > before[len(before)-1]
			})
			boottest.CutPower(n)
			<-reply
			c.RestartAll()
			if got := n.Do("MGET " + from + " " + to); got != "*2|$2|-1|$1|1|" {
				c.T.Fatalf("after transfer %d, the accounts are %q", i, got)
			}
		}
	})
}

// A primary's disk hangs while a transaction has its slot. The slot fails over, and the transaction ends.
func TestVirtualDiskHangsInTransaction(t *testing.T) {
	checkOnly(t)
	boottest.Run(t, 3, boottest.Settings{"hold": "30s"}, func(c *boottest.Cluster) {
		hanging, n := c.Nodes[1], c.Nodes[2]
		from, to := c.KeyOn("from", c.Nodes[0], n), c.KeyOn("to", hanging)
		hanging.Disk.Hang()
		n.Want("*2|:-1|:1|", bankTransfer(from, to)...)
		if n.Holders(to)[0] == hanging {
			c.T.Error("the slot has not failed over")
		}
		c.RestartAll()
		n.Want("*2|$2|-1|$1|1|", "MGET "+from+" "+to)
	})
}

// A forwarded write has run, but its record is lost. Its retry must not be acknowledged from the dedup record.
func TestVirtualRetryAfterDiskFailure(t *testing.T) {
	checkOnly(t)
	boottest.Run(t, 3, boottest.Settings{"replicas": "0", "appendfsync": "always"}, func(c *boottest.Cluster) {
		key := c.KeyOn("key", c.Nodes[1])
		c.Nodes[1].Disk.SetFull(true)
		if got := c.Nodes[0].Do("INCR " + key); !strings.Contains(got, "may or may not") {
			c.T.Errorf("a write that is not on disk returns %q", got)
		}
	})
}

// TestVirtualDiskFaults fails the disks of random nodes under load, and cuts the power before or after their repair.
func TestVirtualDiskFaults(t *testing.T) {
	checkOnly(t)
	for replicas := range 2 {
		t.Run(fmt.Sprint(replicas, " replicas"), func(t *testing.T) {
			set := boottest.Settings{"replicas": strconv.Itoa(replicas), "appendfsync": "always", "auto-aof-rewrite-min-size": "1"}
			boottest.Run(t, 3, set, func(c *boottest.Cluster) {
				for round := range testenv.Iterations(30, 1) {
					diskFaults(c, startBank(c, fmt.Sprint("round", round)))
				}
			})
		})
	}
}

func diskFaults(c *boottest.Cluster, b *bank) {
	defer b.stop()
	b.burst()
	for _, i := range c.Rand.Perm(len(c.Nodes))[:1+c.Rand.IntN(len(c.Nodes))] {
		disk, fault := c.Nodes[i].Disk, c.Rand.IntN(3)
		c.Logf("FAULT %d of %s", fault, c.Nodes[i].Addr)
		[]func(){disk.FailNextSync, disk.Hang, func() { disk.SetFull(true) }}[fault]()
	}
	boottest.Pause(time.Duration(c.Rand.Int64N(int64(8 * time.Second))))
	if c.Rand.IntN(3) == 0 {
		boottest.CutPower(c.Nodes...)
	}
	for _, n := range c.Nodes {
		n.Disk.SetFull(false)
		n.Disk.Resume()
	}
	boottest.Start(c.Nodes...)
	c.AwaitHealthy()
	b.burst()
	boottest.CutPower(c.Nodes...)
	b.stop()
	c.RestartAll()
	b.check(nil)
	b.remove()
}

// A transaction commits after the journal has failed, and has an element for a blocked client. No disk has that pop.
func TestVirtualBlockedClientAfterDiskFailure(t *testing.T) {
	checkOnly(t)
	boottest.Run(t, 3, boottest.Settings{"replicas": "0", "appendfsync": "always"}, func(c *boottest.Cluster) {
		n, slow := c.Nodes[0], c.Nodes[1]
		list, other, filler := c.KeyOn("list", n), c.KeyOn("other", slow), c.KeyOn("filler", n)
		popped := n.Background("BLPOP " + list + " 3")
		boottest.Pause(100 * time.Millisecond)
		slow.Disk.SetSyncTime(500 * time.Millisecond)
		pushed := c.Nodes[2].Background("MULTI", "RPUSH "+list+" job", "INCR "+other, "EXEC")
		boottest.Pause(100 * time.Millisecond)
		n.Disk.SetFull(true)
		slow.Do("SET " + filler + " v")
		<-pushed
		reply := <-popped
		boottest.CutPower(c.Nodes...)
		n.Disk.SetFull(false)
		c.RestartAll()
		if left := n.Do("LLEN " + list); strings.Contains(reply, "job") && left != ":0|" {
			c.T.Errorf("BLPOP has returned %q, and the list has the length %q", reply, left)
		}
	})
}

// With --acks primary, the reply to a blocked client still waits for this node's disk.
func TestVirtualBlockedClientWaitsForDisk(t *testing.T) {
	boottest.Run(t, 1, boottest.Settings{"appendfsync": "always", "acks": "primary"}, func(c *boottest.Cluster) {
		n := c.Nodes[0]
		popped := n.Background("BLPOP list 0")
		boottest.Pause(100 * time.Millisecond)
		n.Disk.Hang()
		pushed := n.Background("RPUSH list job")
		if boottest.Pause(time.Second); len(popped)+len(pushed) > 0 {
			c.T.Error("a reply has not waited for the disk")
		}
		n.Disk.Resume()
		if pop, push := <-popped, <-pushed; pop != "*2|$4|list|$3|job|" || push != ":1|" {
			c.T.Errorf("the replies are %q and %q", pop, push)
		}
	})
}

// The journal overflows in the middle of a command on all slots.
func TestVirtualOverflowDuringFlush(t *testing.T) {
	checkOnly(t)
	boottest.Run(t, 1, boottest.Settings{"appendfsync": "always", "replica-buffer": "1mb"}, func(c *boottest.Cluster) {
		n, fill := c.Nodes[0], []string{"MSET"}
		for i := range 60_000 {
			fill = append(fill, strconv.Itoa(i), "v")
		}
		n.Want("+OK|", nodetest.Encode(fill...))
		n.Disk.Hang()
		for range 10 { // fills the buffer until writes wait
			n.Background("SET long " + strings.Repeat("v", 100_000))
		}
		boottest.Pause(100 * time.Millisecond)
		n.Background("SWAPDB 0 1") // does not wait, and nearly fills the rest
		boottest.Pause(100 * time.Millisecond)
		wantNoFailedJournal(c)
		if got := n.Do("FLUSHALL"); got[0] != '-' {
			c.T.Errorf("a write that is not on disk returns %q", got)
		}
		c.Await("an overflow", func() bool { return c.Logged("exceeded replica-buffer") })
	})
}

// Turning appendonly off lets writes go on after a disk has failed. The journal that it leaves behind is out of date.
func TestVirtualJournalOutlivesAppendOnly(t *testing.T) {
	checkOnly(t)
	boottest.Run(t, 1, boottest.Settings{"appendfsync": "always"}, func(c *boottest.Cluster) {
		n := c.Nodes[0]
		n.Want("+OK|", "SET key old")
		n.Disk.Hang()
		n.Want("+OK|", "CONFIG SET appendonly no")
		n.AwaitReply("+OK|", "SET key new")
		c.AwaitHealthy()
		delete(n.Settings, "appendonly")
		c.RestartAll()
		n.Want(":0|", "EXISTS key")
	})
}

// A journal that could not be deleted lacks the later writes, so a restart must not find it.
func TestVirtualFailedDeletionIsRetried(t *testing.T) {
	for name, offFor := range map[string]time.Duration{"while off": 20 * time.Second, "when turned on": 0} {
		t.Run(name, func(t *testing.T) {
			boottest.Run(t, 1, boottest.Settings{"appendfsync": "always"}, func(c *boottest.Cluster) {
				n := c.Nodes[0]
				n.Want("+OK|", "SET key old")
				boottest.Pause(lossWindow)
				n.Disk.SetReadOnly(true)
				n.Want("+OK|", "CONFIG SET appendonly no")
				boottest.Pause(10 * time.Second)
				n.Want(":1|", "DEL key")
				n.Disk.SetReadOnly(false)
				if boottest.Pause(offFor); offFor > 0 && len(n.Disk.Files()) > 0 {
					c.T.Error("the journal is not deleted")
				}
				n.Disk.SetFull(true) // no snapshot replaces it
				n.Want("+OK|", "CONFIG SET appendonly yes")
				boottest.Pause(time.Second)
				boottest.CutPower(n)
				n.Disk.SetFull(false)
				c.RestartAll()
				n.Want(":0|", "EXISTS key")
			})
		})
	}
}

// A group must not prepare on a failed disk for a member that has left it, or has not started. It would stay in doubt.
func TestVirtualGroupAvoidsFailedDisk(t *testing.T) {
	checkOnly(t)
	boottest.Run(t, 3, boottest.Settings{"replicas": "0", "appendfsync": "always"}, func(c *boottest.Cluster) {
		n, failed := c.Nodes[0], c.Nodes[1]
		from, to, stuck := c.KeyOn("from", n), c.KeyOn("to", c.Nodes[2]), c.KeyOn("stuck", failed)
		failed.Disk.SetFull(true)
		failed.Do("SADD " + stuck + " x")
		for _, moves := range []int{2, 40} {
			var lines []string
			for i := range moves {
				n.Want(":1|", fmt.Sprint("SADD ", from, " ", i))
				lines = append(lines, fmt.Sprint("SMOVE ", from, " ", to, " ", i))
			}
			if got := n.Do(append(lines, "SMOVE "+stuck+" "+to+" x")...); got != misconf {
				c.T.Errorf("after %d moves: got %q", moves, got)
			}
			n.Want(fmt.Sprintf(":%d|", moves), "SCARD "+to)
		}
	})
}
