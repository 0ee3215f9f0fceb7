package persistence

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/ringcache/ringcache/server/internal/storage/journal/faultfs"
	"github.com/ringcache/ringcache/server/resp"
)

const compressedLimit = 4 << 20 // maxmemory

// compressible returns a value for the i-th key that compresses to a quarter.
func compressible(i int) string { return strings.Repeat(longValue(i, 0)[:valueBytes/4], 4) }

func (n *node) memoryInfo(field string) int {
	_, rest, _ := strings.Cut(n.do("INFO memory"), "|"+field+":")
	text, _, _ := strings.Cut(rest, "|")
	number, _ := strconv.Atoi(text)
	return number
}

// fillMemory writes new keys until many in a row are refused, and appends their numbers to keys.
func (c *cluster) fillMemory(keys []int) []int {
	c.t.Helper()
	next := 0
	if len(keys) > 0 {
		next = keys[len(keys)-1] + 1
	}
	for refused := 0; refused < 20; next++ {
		switch reply := c.nodes[0].do(fmt.Sprint("SET key", next, " ", compressible(next))); reply {
		case "+OK|":
			keys, refused = append(keys, next), 0
		case "-" + resp.ErrOOM + "|":
			refused++
		default:
			c.t.Fatalf("write %d: %s", next, reply)
		}
		pause(10 * time.Millisecond) // a full replica must have time to tell its primaries
	}
	return keys
}

// wantKeysFit checks that all keys are there, and that no node uses more than that multiple of maxmemory.
func (c *cluster) wantKeysFit(when, prefix string, keys []int, most float64) {
	c.t.Helper()
	c.nodes[0].want(fmt.Sprintf(":%d|", len(keys)), "DBSIZE")
	for some := range slices.Chunk(keys, 10) {
		c.nodes[0].want(bulk(compressible(some[0])), fmt.Sprint("GET ", prefix, some[0]))
	}
	for _, n := range c.nodes {
		used := n.memoryInfo("used_memory")
		c.t.Logf("%s: %d keys; %s uses %d bytes, and saves %d", when, len(keys), n.addr, used, n.memoryInfo("value_compression_saved"))
		if float64(used) > most*compressedLimit {
			c.t.Fatalf("%s: %s uses %d bytes", when, n.addr, used)
		}
	}
}

// The keys of a full cluster take four times maxmemory as plain strings. They must stay compressed wherever they go.
func TestVirtualCompressionTurnedOffInFullCluster(t *testing.T) {
	checkOnly(t)
	run(t, 3, settings{"maxmemory": fmt.Sprint(compressedLimit), "maxmemory-policy": "noeviction", "hold": "30s"}, func(c *cluster) {
		const most = 1.25 // the nodes' shares differ by chance
		n := c.nodes[0]
		n.want("+OK|", "CONFIG SET value-compression yes")
		keys := c.fillMemory(nil)
		if len(keys)*valueBytes < 4*compressedLimit {
			c.t.Fatalf("only %d keys fit", len(keys))
		}
		n.want("+OK|", "CONFIG SET value-compression no")
		pause(lossWindow)
		c.restartAll()
		c.wantKeysFit("after loading the writes", "key", keys, most)

		n.wantNoError("BGREWRITEAOF") // on all nodes
		pause(10 * time.Second)
		c.restartAll()
		c.wantKeysFit("after loading a snapshot", "key", keys, most)

		lost := c.nodes[2]
		cutPower(lost)
		pause(5 * time.Second)
		lost.disk = faultfs.New(c.rng.Uint64())
		start(lost)
		c.awaitHealthy()
		c.spreadSlots()
		c.wantKeysFit("after a failover, full syncs and a rebalance", "key", keys, most)

		var renames []string
		for _, i := range keys {
			renames = append(renames, fmt.Sprintf("RENAME key%d new%[1]d", i))
		}
		for some := range slices.Chunk(renames, 50) {
			n.want("+OK|", some...)
		}
		c.wantKeysFit("after renaming", "new", keys, most)

		n.want("+OK|", "FLUSHALL")
		n.awaitReply("+OK|", "SET key "+compressible(0))
		for _, x := range c.nodes {
			if saved := x.memoryInfo("value_compression_saved"); saved != 0 {
				c.t.Errorf("%s has compressed a new value by %d bytes", x.addr, saved)
			}
		}
	})
}

// A node that restarts compresses what its peers have as plain strings, and so has memory for writes that they lack.
func TestVirtualCompressionTurnedOnInFullCluster(t *testing.T) {
	checkOnly(t)
	run(t, 2, settings{"maxmemory": fmt.Sprint(compressedLimit), "maxmemory-policy": "noeviction", "hold": "30s"}, func(c *cluster) {
		const most = 1.15
		plain := c.fillMemory(nil)
		c.nodes[0].want("+OK|", "CONFIG SET value-compression yes")
		c.nodes[1].shutDown()
		start(c.nodes[1])
		c.awaitHealthy()
		c.spreadSlots()
		keys := c.fillMemory(plain)
		c.wantKeysFit("after one restart", "key", keys, most)

		pause(lossWindow)
		c.restartAll()
		if keys = c.fillMemory(keys); len(keys) < 3*len(plain) {
			c.t.Errorf("%d keys fit, and %d without compression", len(keys), len(plain))
		}
		c.wantKeysFit("after both have restarted", "key", keys, most)
	})
}

// The journal has plain strings, so the keys' memory says little about the space that a compaction needs.
func TestVirtualCompressedValuesOnTightDisk(t *testing.T) {
	checkOnly(t)
	run(t, 1, settings{"appendfsync": "always", "value-compression": "yes"}, func(c *cluster) {
		const keys = smallDisk * 2 / 3 / valueBytes // two plain snapshots do not fit
		n := c.nodes[0]
		n.disk.SetCapacity(smallDisk)
		for round := range 3 {
			for i := range keys {
				n.want("+OK|", fmt.Sprint("SET key", i, " ", compressible(round+i)))
			}
			n.do("BGREWRITEAOF") // one may be running already
		}
		c.wantNoFailedJournal()
		c.restartAll()
		n.want(fmt.Sprintf(":%d|", keys), "DBSIZE")
		n.want(bulk(compressible(2)), "GET key0")
		if saved := n.memoryInfo("value_compression_saved"); saved < keys*valueBytes/2 {
			c.t.Errorf("only %d bytes are saved", saved)
		}
	})
}
