package persistence

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/ringcache/ringcache/client"
	"github.com/ringcache/ringcache/server/resp"
)

const (
	diskFull   = "-" + resp.ErrDiskFull + "|"
	smallDisk  = 12 << 20
	valueBytes = 32_000
)

// longValue returns a value for the i-th key that does not compress, so that it fills a disk.
func longValue(i, version int) string {
	value, x := make([]byte, valueBytes), uint64(i)
	for at := range value {
		x = x*6364136223846793005 + 1442695040888963407
		value[at] = 'a' + byte((x>>33)%26)
	}
	return fmt.Sprint(version, string(value))
}

func setLong(prefix string, i, version int) string {
	return fmt.Sprint("SET ", prefix, i, " ", longValue(i, version))
}

// fill adds keys until the disk is full, and returns their number.
func (n *node) fill() (keys int) {
	n.c.t.Helper()
	for ; keys < smallDisk/valueBytes; keys++ {
		if reply := n.do(setLong("key", keys, 0)); reply == diskFull {
			return keys
		} else if reply != "+OK|" {
			n.c.t.Fatalf("write %d: %s", keys, reply)
		}
	}
	n.c.t.Fatal("no write was refused")
	return keys
}

// Only the replica's disk is slow, so its primary must hold the writes.
func TestVirtualReplicaThrottlesItsPrimary(t *testing.T) {
	checkOnly(t)
	run(t, 2, settings{"auto-aof-rewrite-min-size": "4mb"}, func(c *cluster) {
		primary, replica := c.nodes[0], c.nodes[1]
		key := c.keyOn("key", primary, replica)
		replica.disk.SetSyncTime(300 * time.Millisecond)
		overtaken := 0
		for i := range 500 {
			reply := primary.background(setLong("{"+key+"}", i%50, i))
			if pause(syncTime); len(reply) == 0 && primary.do("GET "+key) == "$-1|" && len(reply) == 0 {
				overtaken++
			}
			if got := <-reply; got != "+OK|" {
				c.t.Fatalf("write %d: %s", i, got)
			}
			if size := replica.diskBytes(); size > 3*4<<20 {
				c.t.Fatalf("the replica's journal has %d bytes", size)
			}
		}
		if overtaken == 0 {
			c.t.Error("no read was served while a write was held")
		}
		if info := replica.do("INFO"); !strings.Contains(info, "aof_throttled_ms:") || strings.Contains(info, "aof_throttled_ms:0") {
			c.t.Errorf("INFO shows no throttling: %s", info)
		}
		c.wantNoFailedJournal()
	})
}

func TestVirtualDeletionsFreeFullDisks(t *testing.T) {
	checkOnly(t)
	run(t, 2, settings{"appendfsync": "always", "hold": "30s"}, func(c *cluster) {
		n := c.nodes[0]
		for _, x := range c.nodes {
			x.disk.SetCapacity(smallDisk)
		}
		keys := n.fill()
		n.want(bulk(longValue(0, 0)), "GET key0")
		for i := range keys / 2 {
			n.want(":1|", fmt.Sprint("DEL key", i))
		}
		c.awaitHealthy()
		n.fill()
		n.want("+OK|", "FLUSHALL")
		c.awaitHealthy()
		n.want("+OK|", "SET after v")
		c.wantNoFailedJournal()
		c.restartAll()
		n.want(":1|", "DBSIZE")
	})
}

// A disk without a free byte has no space even for an empty snapshot.
func TestVirtualSupersededJournalMakesSpace(t *testing.T) {
	checkOnly(t)
	run(t, 3, settings{"hold": "30s"}, func(c *cluster) {
		n, small := c.nodes[0], c.nodes[2]
		key := c.keyOn("key", small)
		for i := range 150 {
			n.want("+OK|", "SET "+key+" "+longValue(i, 0))
		}
		pause(lossWindow)
		small.disk.SetCapacity(int(small.diskBytes()) - 256<<10) // without preallocated zeros
		c.await("a full disk", func() bool { return small.ownStatus().Journal.State == client.JournalFailed })
		c.await("a working journal", func() bool { return small.ownStatus().Journal.State == client.JournalOK })
		n.want(bulk(longValue(149, 0)), "GET "+key)
	})
}

// The interrupted compaction has taken the space that a new one would need.
func TestVirtualCompactionResumesAfterPowerCut(t *testing.T) {
	run(t, 1, settings{"appendfsync": "always"}, func(c *cluster) {
		const keys = 130
		n := c.nodes[0]
		n.disk.SetCapacity(smallDisk)
		for i := range keys {
			n.want("+OK|", setLong("key", i, 0))
		}
		before := n.diskBytes()
		n.disk.SetWriteRate(slowDisk)
		n.wantNoError("BGREWRITEAOF")
		c.await("most of a snapshot", func() bool { return n.diskBytes() > before+before*2/3 })
		cutPower(n)
		start(n)
		for i := range keys {
			n.awaitReply(fmt.Sprintf(":%d|", 1+valueBytes), fmt.Sprint("SETRANGE key", i, " 0 1"))
		}
		c.await("the end of the compaction", func() bool { return n.diskBytes() < before+before/2 })
		c.restartAll()
		for i := range keys {
			n.want(bulk(longValue(i, 1)), fmt.Sprint("GET key", i))
		}
	})
}

// The keys have two thirds of the disk's size, and compress to a quarter until random values replace them.
func TestVirtualCompressedJournal(t *testing.T) {
	checkOnly(t)
	run(t, 1, settings{"appendfsync": "always"}, func(c *cluster) {
		const keys = smallDisk * 2 / 3 / valueBytes
		n := c.nodes[0]
		n.disk.SetCapacity(smallDisk)
		text := func(i, version int) string { return strings.Repeat(longValue(i, version)[:valueBytes/4], 4) }
		for version := range 2 {
			for i := range keys {
				n.want("+OK|", fmt.Sprint("SET key", i, " ", text(i, version)))
			}
			before := n.diskBytes()
			n.disk.SetWriteRate(slowDisk)
			n.do("BGREWRITEAOF") // one may be running already
			c.await("half of a snapshot", func() bool { return n.diskBytes() > before+keys*valueBytes/8 || n.diskBytes() < before })
			cutPower(n)
			n.disk.SetWriteRate(1 << 30)
			start(n)
			n.awaitReply(bulk(text(keys-1, version)), fmt.Sprint("GET key", keys-1))
		}
		random := n.fill()
		for i := range random {
			n.want(":1|", fmt.Sprint("DEL key", i))
		}
		n.awaitReply("+OK|", "SET after v")
		c.wantNoFailedJournal()
		c.restartAll()
		n.want(fmt.Sprintf(":%d|", keys-random+1), "DBSIZE")
	})
}
