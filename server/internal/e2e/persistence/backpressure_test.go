package persistence

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/ringcache/ringcache/server/internal/boottest"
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

func wantNoFailedJournal(c *boottest.Cluster) {
	c.T.Helper()
	if c.Logged("the journal has failed") {
		c.T.Error("a journal has failed")
	}
}

// A client that does not wait for replies, such as redis-cli --pipe, writes faster than the disk.
func TestVirtualPipelineWaitsForSlowDisk(t *testing.T) {
	boottest.Run(t, 1, boottest.Settings{"replica-buffer": "1mb", "hold": "200ms"}, func(c *boottest.Cluster) {
		n := c.Nodes[0]
		n.Disk.SetWriteRate(slowDisk)
		lines := bulkWrites("key")
		n.Want(fmt.Sprintf(":%d|", len(lines)), append(lines, "DBSIZE")...)
		wantNoFailedJournal(c)
	})
}

func TestVirtualReplicationWaitsForSlowDisk(t *testing.T) {
	checkOnly(t)
	for _, fullSync := range []bool{false, true} {
		t.Run(fmt.Sprint("full sync ", fullSync), func(t *testing.T) {
			boottest.Run(t, 2, boottest.Settings{"replica-buffer": "1mb"}, func(c *boottest.Cluster) {
				primary, replica := c.Nodes[0], c.Nodes[1]
				key := c.KeyOn("key", primary, replica)
				if fullSync {
					replica.ShutDown()
				}
				replica.Disk.SetWriteRate(slowDisk)
				for _, line := range bulkWrites(key) {
					primary.Want("+OK|", line)
					boottest.Pause(time.Millisecond)
				}
				boottest.Start(replica)
				c.AwaitHealthy()
				wantNoFailedJournal(c)
			})
		})
	}
}

func TestVirtualReplicationWaitsDuringFirstSnapshot(t *testing.T) {
	checkOnly(t)
	boottest.Run(t, 2, boottest.Settings{"replica-buffer": "4mb", "appendonly": "no"}, func(c *boottest.Cluster) {
		primary, replica := c.Nodes[0], c.Nodes[1]
		lines := bulkWrites(c.KeyOn("key", primary, replica))
		primary.Want("+OK|", lines...)
		replica.Disk.SetWriteRate(slowDisk)
		primary.Want("+OK|", "CONFIG SET appendonly yes")
		for _, line := range append(lines, lines...) {
			primary.Want("+OK|", line)
		}
		c.AwaitHealthy()
		wantNoFailedJournal(c)
	})
}

func TestVirtualSnapshotWaitsForSlowDisk(t *testing.T) {
	boottest.Run(t, 1, boottest.Settings{"replica-buffer": "1mb"}, func(c *boottest.Cluster) {
		n := c.Nodes[0]
		n.Want("+OK|", bulkWrites("key")...)
		n.Disk.SetWriteRate(slowDisk)
		n.Want("+OK|", "SAVE")
		wantNoFailedJournal(c)
	})
}
