package persistence

import (
	"strings"
	"testing"
	"time"

	"github.com/ringcache/ringcache/server/internal/boottest"
)

func diskBytes(n *boottest.Node) (bytes int64) {
	for _, name := range n.Segments() {
		if f, err := n.Disk.Mount().Open(name); err == nil { // a compaction may have deleted it
			size, _ := f.Size()
			bytes += size
		}
	}
	return bytes
}

func TestVirtualJournalSizeUnderOverwrites(t *testing.T) {
	checkOnly(t)
	boottest.Run(t, 1, boottest.Settings{"auto-aof-rewrite-min-size": "1mb"}, func(c *boottest.Cluster) {
		n, lines := c.Nodes[0], bulkWrites("key")
		n.Disk.SetSyncTime(10 * time.Millisecond) // so that samples see the old segments together with a whole snapshot
		data, peak := int64(len(strings.Join(lines, ""))), int64(0)
		for i := range 5 * len(lines) {
			n.Want("+OK|", lines[i%len(lines)])
			boottest.Pause(time.Millisecond)
			peak = max(peak, diskBytes(n))
		}
		if c.T.Logf("%d bytes of data, at most %d on disk", data, peak); peak >= 3*data {
			c.T.Error("the journal has reached three times the data")
		}
	})
}

// Keys that were evicted, flushed or swapped away stay so after a restart.
func TestVirtualRemovedKeysDoNotReturn(t *testing.T) {
	boottest.Run(t, 1, boottest.Settings{"appendfsync": "always"}, func(c *boottest.Cluster) {
		n := c.Nodes[0]
		n.Want("+OK|", "SELECT 2", "SET flushed v", "FLUSHALL")
		n.Want("+OK|", bulkWrites("key")...)
		all := n.Do("DBSIZE")
		n.Want("+OK|", "CONFIG SET maxmemory 3mb maxmemory-policy allkeys-lru")
		c.Await("evictions", func() bool { return n.Do("DBSIZE") != all })
		n.Want("+OK|", "CONFIG SET maxmemory 0 maxmemory-policy noeviction")
		boottest.Pause(time.Second)
		left := n.Do("SWAPDB 0 1", "SELECT 1", "DBSIZE")
		c.RestartAll()
		n.Want(":0|", "DBSIZE")
		n.Want(left, "SELECT 1", "DBSIZE")
		n.Want(":0|", "SELECT 2", "DBSIZE")
	})
}
