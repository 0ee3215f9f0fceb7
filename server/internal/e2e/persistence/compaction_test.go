package persistence

import (
	"strings"
	"testing"
	"time"
)

func (n *node) diskBytes() (bytes int64) {
	for _, name := range n.segments() {
		if f, err := n.disk.Mount().Open(name); err == nil { // a compaction may have deleted it
			size, _ := f.Size()
			bytes += size
		}
	}
	return bytes
}

func TestVirtualJournalSizeUnderOverwrites(t *testing.T) {
	checkOnly(t)
	run(t, 1, settings{"auto-aof-rewrite-min-size": "1mb"}, func(c *cluster) {
		n, lines := c.nodes[0], bulkWrites("key")
		n.disk.SetSyncTime(10 * time.Millisecond) // so that samples see the old segments beside a whole snapshot
		data, peak := int64(len(strings.Join(lines, ""))), int64(0)
		for i := range 5 * len(lines) {
			n.want("+OK|", lines[i%len(lines)])
			pause(time.Millisecond)
			peak = max(peak, n.diskBytes())
		}
		if c.t.Logf("%d bytes of data, at most %d on disk", data, peak); peak >= 3*data {
			c.t.Error("the journal has reached three times the data")
		}
	})
}

// Keys that were evicted, flushed or swapped away stay so after a restart.
func TestVirtualRemovedKeysDoNotReturn(t *testing.T) {
	run(t, 1, settings{"appendfsync": "always"}, func(c *cluster) {
		n := c.nodes[0]
		n.want("+OK|", "SELECT 2", "SET flushed v", "FLUSHALL")
		n.want("+OK|", bulkWrites("key")...)
		all := n.do("DBSIZE")
		n.want("+OK|", "CONFIG SET maxmemory 3mb maxmemory-policy allkeys-lru")
		c.await("evictions", func() bool { return n.do("DBSIZE") != all })
		n.want("+OK|", "CONFIG SET maxmemory 0 maxmemory-policy noeviction")
		pause(time.Second)
		left := n.do("SWAPDB 0 1", "SELECT 1", "DBSIZE")
		c.restartAll()
		n.want(":0|", "DBSIZE")
		n.want(left, "SELECT 1", "DBSIZE")
		n.want(":0|", "SELECT 2", "DBSIZE")
	})
}
