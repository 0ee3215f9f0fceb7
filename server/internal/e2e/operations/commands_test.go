package operations

import (
	"strings"
	"testing"

	"github.com/ringcache/ringcache/client"
	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/server/internal/nodetest"
)

func TestSaveCommandsCoverAllNodes(t *testing.T) {
	nodetest.SkipHeavy(t)
	parallel(t)
	nodes := startCluster(t, 3)
	c := dial(t, nodes[1].addr())
	for _, line := range []string{"SAVE", "BGSAVE", "BGREWRITEAOF"} {
		c.await(line, "appendonly yes") // refused otherwise until the node knows the protocol level
		c.want(line, "cachectl backup")
	}
	c.want("WAITAOF 1 0 0", "appendonly is disabled")
	c.want("INFO persistence", "aof_enabled:0", "rdb_saves:0")
	c.writeEverywhere()

	open := nodes[2].disk.Syncs.Shut(t)
	c.want("CONFIG SET appendonly yes", "OK")
	c.want("INFO persistence", "aof_enabled:1", "aof_rewrite_in_progress:1")
	if s := nodes[1].status(); s.Settled(3) || s.Health.State != client.HealthDegraded {
		t.Errorf("before the first snapshot: %s", s.Raw)
	}
	nodes[1].awaitPage("/readyz", "not on disk yet")
	open()
	awaitSettled(nodes)
	c.await("INFO persistence", "aof_rewrite_in_progress:0")
	c.want("INFO persistence", "rdb_saves:3\r")

	c.want("SAVE", "OK")
	c.want("INFO persistence", "rdb_saves:6\r", "rdb_changes_since_last_save:0\r", "rdb_bgsave_in_progress:0")
	c.want("INFO", "rdb_saves:2\r")
	for _, nd := range nodes {
		dial(t, nd.addr()).want("LASTSAVE", c.do("LASTSAVE"))
		contains(t, nd.get("/metrics"), `ringcache_journal_snapshots_total{result="completed"} 2`, `ringcache_journal_state{state="ok"} 1`)
	}
	dial(t, nodes[1].status().Nodes[0].ShardAddr).want("SAVE", "OK")
	c.want("INFO persistence", "rdb_saves:7\r")

	open = nodes[2].disk.Syncs.Shut(t)
	c.want("BGSAVE", "Background saving started")
	c.want("BGSAVE SCHEDULE", "Background save already in progress")
	c.want("BGREWRITEAOF", "rewriting scheduled")
	c.want("BGREWRITEAOF", "rewriting already in progress")
	c.want("INFO persistence", "rdb_bgsave_in_progress:1")
	open()
	c.await("INFO persistence", "rdb_bgsave_in_progress:0")
	c.want("BGREWRITEAOF", "rewriting started")
	for _, action := range []string{"save", "bgsave", "bgrewriteaof"} {
		if nodes[1].log.Count("action="+action+" ") == 0 {
			t.Errorf("%s is not in the audit log", action)
		}
	}

	c.want("SHUTDOWN SAVE", "EOF")
	must(t, nodes[1].Wait())
	if nodes[1].log.Count("action=shutdown args=SAVE") != 1 {
		t.Error("SHUTDOWN SAVE is not in the audit log")
	}
}

func TestWaitAOFWaitsForSyncs(t *testing.T) {
	parallel(t)
	nodes := startCluster(t, 3, "appendonly", "yes", "appendfsync", "no", "replicas", "2")
	c := dial(t, nodes[0].addr())
	c.want("WAITAOF 1 2 0", "[1 2]")
	for _, nd := range nodes {
		open := nd.disk.Syncs.Shut(t)
		c.writeEverywhere()
		c.want("WAITAOF 1 0 30", "[0 ")
		c.want("WAITAOF 0 1 0", "[0 1]")
		if got := c.do("WAITAOF 0 2 30"); got != "[0 0]" && got != "[0 1]" {
			t.Errorf("with a stalled disk: %s", got)
		}
		open()
		c.want("WAITAOF 1 2 0", "[1 2]")
	}

	c.want("CONFIG SET appendfsync everysec", "OK")
	c.writeEverywhere()
	c.want("WAITAOF 1 2 0", "[1 2]")
	for _, nd := range nodes {
		contains(t, nd.get("/metrics"), "ringcache_journal_unsynced_seconds 0\n")
	}
}

func TestWaitAOFCountsPrimaryAndReplicaSeparately(t *testing.T) {
	nodetest.SkipHeavy(t)
	testenv.SkipUnderRace(t, "a node takes seconds to start there")
	parallel(t)
	nodes := startCluster(t, 2, "appendonly", "yes", "appendfsync", "no")
	c := dial(t, nodes[0].addr())
	c.want("SET k v", "OK")
	c.want("WAITAOF 1 1 0", "[1 1]")
	var replies []string
	for _, nd := range nodes {
		open := nd.disk.Syncs.Shut(t)
		c.want("SET k v", "OK")
		waitFor(t, "the other disk", func() bool {
			reply := c.do("WAITAOF 1 1 100")
			replies = append(replies, reply)
			return reply != "[0 0]"
		})
		open()
	}
	if all := strings.Join(replies, ""); strings.Contains(all, "[1 1]") || !strings.Contains(all, "[0 1]") {
		t.Errorf("with each disk stalled in turn: %s", all)
	}
}

func TestWaitAOFEndsWhenAppendOnlyIsTurnedOff(t *testing.T) {
	nodetest.SkipHeavy(t)
	testenv.SkipUnderRace(t, "a node takes seconds to start there")
	parallel(t)
	nd := startCluster(t, 1, "appendonly", "yes")[0]
	c, waiter, reply := dial(t, nd.addr()), dial(t, nd.addr()), make(chan string, 1)
	go func() { reply <- waiter.do("WAITAOF 1 1 0") }()
	c.await("CLIENT LIST", "cmd=waitaof")
	c.want("CONFIG SET appendonly no", "OK")
	contains(t, <-reply, "appendonly is disabled")
}
