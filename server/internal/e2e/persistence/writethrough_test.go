package persistence

import (
	"strings"
	"testing"
	"time"

	"github.com/ringcache/ringcache/server/internal/boottest"
)

// wantHeld sends a pipeline while the disk hangs, and checks that its last reply and those of others wait for the disk.
func wantHeld(n *boottest.Node, lines []string, others ...<-chan string) {
	n.Cluster.T.Helper()
	n.Disk.Hang()
	replies := append(others, n.Background(lines...))
	boottest.Pause(500 * time.Millisecond)
	for range 2 { // one connection for each event loop
		n.Want("+PONG|", "PING")
	}
	for i, reply := range replies {
		if len(reply) > 0 {
			n.Cluster.T.Errorf("%.50q: reply %d has not waited for the disk", lines, i)
		}
	}
	n.Disk.Resume()
	for _, reply := range replies {
		if got := <-reply; got[0] == '-' {
			n.Cluster.T.Errorf("%.50q: got %q", lines, got)
		}
	}
	boottest.Pause(2 * time.Second) // until all is synced, so that no reply waits for a disk that lags
}

func TestVirtualNoReplyBeforeWrite(t *testing.T) {
	boottest.Run(t, 1, boottest.Settings{"threads": "2"}, func(c *boottest.Cluster) {
		n := c.Nodes[0]
		for _, policy := range []string{"everysec", "no", "always"} {
			n.Want("+OK|", "CONFIG SET appendfsync "+policy)
			boottest.Pause(time.Second)
			for _, lines := range [][]string{
				{"INCR a"},
				{"MSET a 1 b 2"},
				{"SET long " + strings.Repeat("x", 300<<10)},
				{"MULTI", "INCR a", "INCR b", "EXEC"},
				{"MULTI", "INCR a", "KEYS *", "EXEC"},
				{"EVAL return(redis.call('incr',KEYS[1])) 1 a"},
				{"EVAL return(redis.call('incr','b')) 0"},
				{"FLUSHALL"},
			} {
				wantHeld(n, lines)
			}
			first, second := n.Background("BLPOP list 0"), n.Background("BLPOP list 0")
			boottest.Pause(100 * time.Millisecond)
			wantHeld(n, []string{"RPUSH list 1 2"}, first, second)
		}
	})
}

func TestVirtualRepliesDoNotWaitForSyncs(t *testing.T) {
	boottest.Run(t, 1, nil, func(c *boottest.Cluster) {
		n := c.Nodes[0]
		n.Disk.SetSyncTime(400 * time.Millisecond)
		for range 50 {
			began := time.Now()
			if n.Want("+OK|", "SET a 1"); time.Since(began) > boottest.SyncTime {
				c.T.Fatalf("a write took %v", time.Since(began))
			}
			boottest.Pause(50 * time.Millisecond)
		}
	})
}

func TestVirtualReadsOutliveHungWrite(t *testing.T) {
	boottest.Run(t, 1, nil, func(c *boottest.Cluster) {
		n := c.Nodes[0]
		n.Want("+OK|", "SET a 1")
		n.Disk.Hang()
		if got := n.Do("SET b 1"); got[0] != '-' {
			c.T.Errorf("a write that is not on disk returns %q", got)
		}
		n.AwaitReply("$1|1|", "GET a")
		n.Disk.Resume()
		n.AwaitReply("+OK|", "SET b 2")
	})
}

func TestVirtualWriteWaitsWithoutInSyncReplica(t *testing.T) {
	checkOnly(t)
	boottest.Run(t, 3, nil, func(c *boottest.Cluster) {
		n, replica := c.Nodes[0], c.Nodes[1]
		set := "SET " + c.KeyOn("key", n, replica) + " v"
		boottest.Pause(2 * time.Second)
		n.Disk.Hang()
		reply := n.Background(set)
		if boottest.Pause(100 * time.Millisecond); len(reply) == 0 {
			c.T.Error("a replicated write waits for the disk")
		}
		n.Disk.Resume()
		boottest.CutPower(replica)
		n.Want("+OK|", set)
		boottest.Pause(2 * time.Second)
		wantHeld(n, []string{set})
	})
}
