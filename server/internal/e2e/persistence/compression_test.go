package persistence

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/ringcache/ringcache/server/internal/boottest"
	"github.com/ringcache/ringcache/server/internal/storage/journal/faultfs"
	"github.com/ringcache/ringcache/server/resp"
)

const compressedLimit = 4 << 20 // maxmemory

// compressible returns a value for the i-th key that compresses to a quarter.
func compressible(i int) string { return strings.Repeat(longValue(i, 0)[:valueBytes/4], 4) }

func memoryInfo(n *boottest.Node, field string) int {
	_, rest, _ := strings.Cut(n.Do("INFO memory"), "|"+field+":")
	text, _, _ := strings.Cut(rest, "|")
	number, _ := strconv.Atoi(text)
	return number
}

// fillMemory writes new keys until many in a row are refused, and appends their numbers to keys.
func fillMemory(c *boottest.Cluster, keys []int) []int {
	c.T.Helper()
	next := 0
	if len(keys) > 0 {
		next = keys[len(keys)-1] + 1
	}
	for refused := 0; refused < 20; next++ {
		switch reply := c.Nodes[0].Do(fmt.Sprint("SET key", next, " ", compressible(next))); reply {
		case "+OK|":
			keys, refused = append(keys, next), 0
		case "-" + resp.ErrOOM + "|":
			refused++
		default:
			c.T.Fatalf("write %d: %s", next, reply)
		}
		boottest.Pause(10 * time.Millisecond) // a full replica must have time to tell its primaries
	}
	return keys
}

// wantKeysFit checks that all keys are there, and that no node uses more than that multiple of maxmemory.
func wantKeysFit(c *boottest.Cluster, when, prefix string, keys []int, most float64) {
	c.T.Helper()
	c.Nodes[0].Want(fmt.Sprintf(":%d|", len(keys)), "DBSIZE")
	for some := range slices.Chunk(keys, 10) {
		c.Nodes[0].Want(bulk(compressible(some[0])), fmt.Sprint("GET ", prefix, some[0]))
	}
	for _, n := range c.Nodes {
		used := memoryInfo(n, "used_memory")
		c.T.Logf("%s: %d keys; %s uses %d bytes, and saves %d", when, len(keys), n.Addr, used, memoryInfo(n, "value_compression_saved"))
		if float64(used) > most*compressedLimit {
			c.T.Fatalf("%s: %s uses %d bytes", when, n.Addr, used)
		}
	}
}

// The keys of a full cluster take four times maxmemory as plain strings. They must stay compressed wherever they go.
func TestVirtualCompressionTurnedOffInFullCluster(t *testing.T) {
	checkOnly(t)
	boottest.Run(t, 3, boottest.Settings{"maxmemory": fmt.Sprint(compressedLimit), "maxmemory-policy": "noeviction", "hold": "30s"}, func(c *boottest.Cluster) {
		const most = 1.25 // the nodes' shares differ by chance
		n := c.Nodes[0]
		n.Want("+OK|", "CONFIG SET value-compression yes")
		keys := fillMemory(c, nil)
		if len(keys)*valueBytes < 4*compressedLimit {
			c.T.Fatalf("only %d keys fit", len(keys))
		}
		n.Want("+OK|", "CONFIG SET value-compression no")
		boottest.Pause(lossWindow)
		c.RestartAll()
		wantKeysFit(c, "after loading the writes", "key", keys, most)

		n.WantNoError("BGREWRITEAOF") // on all nodes
		boottest.Pause(10 * time.Second)
		c.RestartAll()
		wantKeysFit(c, "after loading a snapshot", "key", keys, most)

		lost := c.Nodes[2]
		boottest.CutPower(lost)
		boottest.Pause(5 * time.Second)
		lost.Disk = faultfs.New(c.Rand.Uint64())
		boottest.Start(lost)
		c.AwaitHealthy()
		c.SpreadSlots()
		wantKeysFit(c, "after a failover, full syncs and a rebalance", "key", keys, most)

		var renames []string
		for _, i := range keys {
			renames = append(renames, fmt.Sprintf("RENAME key%d new%[1]d", i))
		}
		for some := range slices.Chunk(renames, 50) {
			n.Want("+OK|", some...)
		}
		wantKeysFit(c, "after renaming", "new", keys, most)

		n.Want("+OK|", "FLUSHALL")
		n.AwaitReply("+OK|", "SET key "+compressible(0))
		for _, x := range c.Nodes {
			if saved := memoryInfo(x, "value_compression_saved"); saved != 0 {
				c.T.Errorf("%s has compressed a new value by %d bytes", x.Addr, saved)
			}
		}
	})
}

// A node that restarts compresses what its peers have as plain strings, and so has memory for writes that they lack.
func TestVirtualCompressionTurnedOnInFullCluster(t *testing.T) {
	checkOnly(t)
	boottest.Run(t, 2, boottest.Settings{"maxmemory": fmt.Sprint(compressedLimit), "maxmemory-policy": "noeviction", "hold": "30s"}, func(c *boottest.Cluster) {
		const most = 1.15
		plain := fillMemory(c, nil)
		c.Nodes[0].Want("+OK|", "CONFIG SET value-compression yes")
		c.Nodes[1].ShutDown()
		boottest.Start(c.Nodes[1])
		c.AwaitHealthy()
		c.SpreadSlots()
		keys := fillMemory(c, plain)
		wantKeysFit(c, "after one restart", "key", keys, most)

		boottest.Pause(lossWindow)
		c.RestartAll()
		if keys = fillMemory(c, keys); len(keys) < 3*len(plain) {
			c.T.Errorf("%d keys fit, and %d without compression", len(keys), len(plain))
		}
		wantKeysFit(c, "after both have restarted", "key", keys, most)
	})
}

// The journal has plain strings, so the keys' memory says little about the space that a compaction needs.
func TestVirtualCompressedValuesOnTightDisk(t *testing.T) {
	checkOnly(t)
	boottest.Run(t, 1, boottest.Settings{"appendfsync": "always", "value-compression": "yes"}, func(c *boottest.Cluster) {
		const keys = smallDisk * 2 / 3 / valueBytes // two plain snapshots do not fit
		n := c.Nodes[0]
		n.Disk.SetCapacity(smallDisk)
		for round := range 3 {
			for i := range keys {
				n.Want("+OK|", fmt.Sprint("SET key", i, " ", compressible(round+i)))
			}
			n.Do("BGREWRITEAOF") // one may be running already
		}
		wantNoFailedJournal(c)
		c.RestartAll()
		n.Want(fmt.Sprintf(":%d|", keys), "DBSIZE")
		n.Want(bulk(compressible(2)), "GET key0")
		if saved := memoryInfo(n, "value_compression_saved"); saved < keys*valueBytes/2 {
			c.T.Errorf("only %d bytes are saved", saved)
		}
	})
}
