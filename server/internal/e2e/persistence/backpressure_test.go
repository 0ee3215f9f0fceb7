package persistence

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

// slowDisk is the write rate, in bytes per second, of a disk that works but is far slower than the network.
const slowDisk = 1 << 20

// bulkWrites returns commands that write 4 MB to the slot of key.
func bulkWrites(key string) (lines []string) {
	for i := range 800 {
		lines = append(lines, fmt.Sprint("SET {", key, "}", i, " ", strings.Repeat("v", 5000)))
	}
	return lines
}

func (c *cluster) wantNoFailedJournal() {
	c.t.Helper()
	if strings.Contains(c.log.String(), "the journal has failed") {
		c.t.Error("a journal has failed")
	}
}

// A client that does not wait for replies, such as redis-cli --pipe, writes faster than the disk.
func TestVirtualPipelineWaitsForSlowDisk(t *testing.T) {
	run(t, 1, settings{"replica-buffer": "1mb", "hold": "200ms"}, func(c *cluster) {
		n := c.nodes[0]
		n.disk.SetWriteRate(slowDisk)
		lines := bulkWrites("key")
		n.want(fmt.Sprintf(":%d|", len(lines)), append(lines, "DBSIZE")...)
		c.wantNoFailedJournal()
	})
}

func TestVirtualReplicationWaitsForSlowDisk(t *testing.T) {
	checkOnly(t)
	for _, fullSync := range []bool{false, true} {
		t.Run(fmt.Sprint("full sync ", fullSync), func(t *testing.T) {
			run(t, 2, settings{"replica-buffer": "1mb"}, func(c *cluster) {
				primary, replica := c.nodes[0], c.nodes[1]
				key := c.keyOn("key", primary, replica)
				if fullSync {
					replica.shutDown()
				}
				replica.disk.SetWriteRate(slowDisk)
				for _, line := range bulkWrites(key) {
					primary.want("+OK|", line)
					pause(time.Millisecond)
				}
				start(replica)
				c.awaitHealthy()
				c.wantNoFailedJournal()
			})
		})
	}
}

func TestVirtualReplicationWaitsDuringFirstSnapshot(t *testing.T) {
	checkOnly(t)
	run(t, 2, settings{"replica-buffer": "4mb", "appendonly": "no"}, func(c *cluster) {
		primary, replica := c.nodes[0], c.nodes[1]
		lines := bulkWrites(c.keyOn("key", primary, replica))
		primary.want("+OK|", lines...)
		replica.disk.SetWriteRate(slowDisk)
		primary.want("+OK|", "CONFIG SET appendonly yes")
		for _, line := range append(lines, lines...) {
			primary.want("+OK|", line)
		}
		c.awaitHealthy()
		c.wantNoFailedJournal()
	})
}

func TestVirtualSnapshotWaitsForSlowDisk(t *testing.T) {
	run(t, 1, settings{"replica-buffer": "1mb"}, func(c *cluster) {
		n := c.nodes[0]
		n.want("+OK|", bulkWrites("key")...)
		n.disk.SetWriteRate(slowDisk)
		n.want("+OK|", "SAVE")
		c.wantNoFailedJournal()
	})
}
