package persistence

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/ringcache/ringcache/client"
	"github.com/ringcache/ringcache/server/internal/boottest"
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

// fillDisk adds keys until the disk is full, and returns their number.
func fillDisk(n *boottest.Node) (keys int) {
	n.Cluster.T.Helper()
	for ; keys < smallDisk/valueBytes; keys++ {
		if reply := n.Do(setLong("key", keys, 0)); reply == diskFull {
			return keys
		} else if reply != "+OK|" {
			n.Cluster.T.Fatalf("write %d: %s", keys, reply)
		}
	}
	n.Cluster.T.Fatal("no write was refused")
	return keys
}

// Only the replica's disk is slow, so its primary must hold the writes.
func TestVirtualReplicaThrottlesItsPrimary(t *testing.T) {
	checkOnly(t)
	boottest.Run(t, 2, boottest.Settings{"auto-aof-rewrite-min-size": "4mb"}, func(c *boottest.Cluster) {
		primary, replica := c.Nodes[0], c.Nodes[1]
		key := c.KeyOn("key", primary, replica)
		replica.Disk.SetSyncTime(300 * time.Millisecond)
		overtaken := 0
		for i := range 500 {
			reply := primary.Background(setLong("{"+key+"}", i%50, i))
			if boottest.Pause(boottest.SyncTime); len(reply) == 0 && primary.Do("GET "+key) == "$-1|" && len(reply) == 0 {
				overtaken++
			}
			if got := <-reply; got != "+OK|" {
				c.T.Fatalf("write %d: %s", i, got)
			}
			if size := diskBytes(replica); size > 3*4<<20 {
				c.T.Fatalf("the replica's journal has %d bytes", size)
			}
		}
		if overtaken == 0 {
			c.T.Error("no read was served while a write was held")
		}
		if info := replica.Do("INFO"); !strings.Contains(info, "aof_throttled_ms:") || strings.Contains(info, "aof_throttled_ms:0") {
			c.T.Errorf("INFO shows no throttling: %s", info)
		}
		wantNoFailedJournal(c)
	})
}

func TestVirtualDeletionsFreeFullDisks(t *testing.T) {
	checkOnly(t)
	boottest.Run(t, 2, boottest.Settings{"appendfsync": "always", "hold": "30s"}, func(c *boottest.Cluster) {
		n := c.Nodes[0]
		for _, x := range c.Nodes {
			x.Disk.SetCapacity(smallDisk)
		}
		keys := fillDisk(n)
		n.Want(bulk(longValue(0, 0)), "GET key0")
		for i := range keys / 2 {
			n.Want(":1|", fmt.Sprint("DEL key", i))
		}
		c.AwaitHealthy()
		fillDisk(n)
		n.Want("+OK|", "FLUSHALL")
		c.AwaitHealthy()
		n.Want("+OK|", "SET after v")
		wantNoFailedJournal(c)
		c.RestartAll()
		n.Want(":1|", "DBSIZE")
	})
}

// A disk without a free byte has no space even for an empty snapshot.
func TestVirtualSupersededJournalMakesSpace(t *testing.T) {
	checkOnly(t)
	boottest.Run(t, 3, boottest.Settings{"hold": "30s"}, func(c *boottest.Cluster) {
		n, small := c.Nodes[0], c.Nodes[2]
		key := c.KeyOn("key", small)
		for i := range 150 {
			n.Want("+OK|", "SET "+key+" "+longValue(i, 0))
		}
		boottest.Pause(lossWindow)
		small.Disk.SetCapacity(int(diskBytes(small)) - 256<<10) // without preallocated zeros
		c.Await("a full disk", func() bool { return small.OwnStatus().Journal.State == client.JournalFailed })
		c.Await("a working journal", func() bool { return small.OwnStatus().Journal.State == client.JournalOK })
		n.Want(bulk(longValue(149, 0)), "GET "+key)
	})
}

// The interrupted compaction has taken the space that a new one would need.
func TestVirtualCompactionResumesAfterPowerCut(t *testing.T) {
	boottest.Run(t, 1, boottest.Settings{"appendfsync": "always"}, func(c *boottest.Cluster) {
		const keys = 130
		n := c.Nodes[0]
		n.Disk.SetCapacity(smallDisk)
		for i := range keys {
			n.Want("+OK|", setLong("key", i, 0))
		}
		before := diskBytes(n)
		n.Disk.SetWriteRate(slowDisk)
		n.WantNoError("BGREWRITEAOF")
		c.Await("most of a snapshot", func() bool { return diskBytes(n) > before+before*2/3 })
		boottest.CutPower(n)
		boottest.Start(n)
		for i := range keys {
			n.AwaitReply(fmt.Sprintf(":%d|", 1+valueBytes), fmt.Sprint("SETRANGE key", i, " 0 1"))
		}
		c.Await("the end of the compaction", func() bool { return diskBytes(n) < before+before/2 })
		c.RestartAll()
		for i := range keys {
			n.Want(bulk(longValue(i, 1)), fmt.Sprint("GET key", i))
		}
	})
}

// The keys have two thirds of the disk's size, and compress to a quarter until random values replace them.
func TestVirtualCompressedJournal(t *testing.T) {
	checkOnly(t)
	boottest.Run(t, 1, boottest.Settings{"appendfsync": "always"}, func(c *boottest.Cluster) {
		const keys = smallDisk * 2 / 3 / valueBytes
		n := c.Nodes[0]
		n.Disk.SetCapacity(smallDisk)
		text := func(i, version int) string { return strings.Repeat(longValue(i, version)[:valueBytes/4], 4) }
		for version := range 2 {
			for i := range keys {
				n.Want("+OK|", fmt.Sprint("SET key", i, " ", text(i, version)))
			}
			before := diskBytes(n)
			n.Disk.SetWriteRate(slowDisk)
			n.Do("BGREWRITEAOF") // one may be running already
			c.Await("half of a snapshot", func() bool { return diskBytes(n) > before+keys*valueBytes/8 || diskBytes(n) < before })
			boottest.CutPower(n)
			n.Disk.SetWriteRate(1 << 30)
			boottest.Start(n)
			n.AwaitReply(bulk(text(keys-1, version)), fmt.Sprint("GET key", keys-1))
		}
		random := fillDisk(n)
		for i := range random {
			n.Want(":1|", fmt.Sprint("DEL key", i))
		}
		n.AwaitReply("+OK|", "SET after v")
		wantNoFailedJournal(c)
		c.RestartAll()
		n.Want(fmt.Sprintf(":%d|", keys-random+1), "DBSIZE")
	})
}
