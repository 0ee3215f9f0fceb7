package persistence

import (
	"strings"
	"testing"
	"time"
)

// wantHeld sends a pipeline while the disk hangs, and checks that its last reply and those of others wait for the disk.
func (n *node) wantHeld(lines []string, others ...<-chan string) {
	n.c.t.Helper()
	n.disk.Hang()
	replies := append(others, n.background(lines...))
	pause(500 * time.Millisecond)
	for range 2 { // one connection for each event loop
		n.want("+PONG|", "PING")
	}
	for i, reply := range replies {
		if len(reply) > 0 {
			n.c.t.Errorf("%.50q: reply %d has not waited for the disk", lines, i)
		}
	}
	n.disk.Resume()
	for _, reply := range replies {
		if got := <-reply; got[0] == '-' {
			n.c.t.Errorf("%.50q: got %q", lines, got)
		}
	}
	pause(2 * time.Second) // until all is synced, so that no reply waits for a disk that lags
}

func TestVirtualNoReplyBeforeWrite(t *testing.T) {
	run(t, 1, settings{"threads": "2"}, func(c *cluster) {
		n := c.nodes[0]
		for _, policy := range []string{"everysec", "no", "always"} {
			n.want("+OK|", "CONFIG SET appendfsync "+policy)
			pause(time.Second)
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
				n.wantHeld(lines)
			}
			first, second := n.background("BLPOP list 0"), n.background("BLPOP list 0")
			pause(100 * time.Millisecond)
			n.wantHeld([]string{"RPUSH list 1 2"}, first, second)
		}
	})
}

func TestVirtualRepliesDoNotWaitForSyncs(t *testing.T) {
	run(t, 1, nil, func(c *cluster) {
		n := c.nodes[0]
		n.disk.SetSyncTime(400 * time.Millisecond)
		for range 50 {
			began := time.Now()
			if n.want("+OK|", "SET a 1"); time.Since(began) > syncTime {
				c.t.Fatalf("a write took %v", time.Since(began))
			}
			pause(50 * time.Millisecond)
		}
	})
}

func TestVirtualReadsOutliveHungWrite(t *testing.T) {
	run(t, 1, nil, func(c *cluster) {
		n := c.nodes[0]
		n.want("+OK|", "SET a 1")
		n.disk.Hang()
		if got := n.do("SET b 1"); got[0] != '-' {
			c.t.Errorf("a write that is not on disk returns %q", got)
		}
		n.awaitReply("$1|1|", "GET a")
		n.disk.Resume()
		n.awaitReply("+OK|", "SET b 2")
	})
}

func TestVirtualWriteWaitsWithoutInSyncReplica(t *testing.T) {
	checkOnly(t)
	run(t, 3, nil, func(c *cluster) {
		n, replica := c.nodes[0], c.nodes[1]
		set := "SET " + c.keyOn("key", n, replica) + " v"
		pause(2 * time.Second)
		n.disk.Hang()
		reply := n.background(set)
		if pause(100 * time.Millisecond); len(reply) == 0 {
			c.t.Error("a replicated write waits for the disk")
		}
		n.disk.Resume()
		cutPower(replica)
		n.want("+OK|", set)
		pause(2 * time.Second)
		n.wantHeld([]string{set})
	})
}
