package node_test

import (
	"log/slog"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/server/internal/nodetest"
	"github.com/ringcache/ringcache/server/internal/observe/slowlog"
)

// Each action is logged once in the whole cluster, however many nodes take part.
func TestOperatorActionsAreLogged(t *testing.T) {
	nodetest.SkipHeavy(t)
	log := new(nodetest.LogBuffer)
	nodes := nodetest.StartWith(t, 3, 3, 1, nodetest.DefaultSettings(), func(nodes []*nodetest.Node) {
		for _, nd := range nodes {
			nd.Logger = slog.New(slog.NewTextHandler(log, nil))
		}
	})
	c, other := nodes[0].Client(t), nodes[1].Options.Self
	c.Want("CLIENT SETNAME ops", "+OK|")
	origin := "origin=client addr=" + c.Conn.LocalAddr().String() + " name=ops outcome="
	for _, step := range [][2]string{
		{"CLUSTER FORGET " + string(other.ID), "remove target=" + other.Addr + " @failed err="},
		{"CLUSTER ADMIN FORGET x", "remove target=x @failed"},
		{"CLUSTER HANDOVER x", "failover target=x @"},
		{"CLUSTER DRAIN x", "drain target=x @"},
		{"CLUSTER UNDRAIN x", "undrain target=x @"},
		{"CLUSTER REBALANCE START RATE -1", `rebalance args="RATE -1" @failed`},
		{"CLUSTER REBALANCE CANCEL", "rebalance-cancel @"},
		{"CLUSTER RECOVER START p", "recover args=p @"},
		{`CLUSTER VIEW bigkeys {"start":true}`, "bigkeys @"},
		{"CLUSTER VIEW bigkeys {};CLUSTER REBALANCE STATUS;CLUSTER REBALANCE DRYRUN;CLUSTER RECOVER PLAN;DBSIZE", ""},
		{"CONFIG SET requirepass swordfish", "config-set args="},
		{"CONFIG SET requirepass my swordfish", "config-set args=(redacted) @failed err=ERR\n"},
		{"CONFIG SET requirepas my swordfish", "config-set args=(redacted) @failed err=ERR\n"},
		{"CLIENT KILL ID 99", `client-kill args="ID 99" @ok`},
		{"CLIENT PAUSE 0", "client-pause args=0 @ok"},
		{"SCRIPT FLUSH", "script-flush @ok"},
		{"FUNCTION FLUSH", "function-flush @"},
		{"FLUSHALL ASYNC", "flushall args=ASYNC @ok"},
		{"MULTI;SET k v;SELECT 2;FLUSHDB;EXEC", "flushdb target=db2 @ok"},
		{"MULTI;SET k v;FLUSHALL NOW;EXEC", "flushall args=NOW @failed"},
		{"WATCH k;SET k w;MULTI;FLUSHALL;EXEC", "flushall @failed"},
		{"MULTI;CLIENT UNPAUSE;EXEC", "client-unpause @ok"},
		{"MULTI;FLUSHALL;CLIENT UNPAUSE;DISCARD", ""},
		{"SHUTDOWN ABORT", "shutdown args=ABORT @failed"},
		{"SHUTDOWN SAVE", "shutdown args=SAVE @failed"},
	} {
		before := log.Count("operator action")
		for line := range strings.SplitSeq(step[0], ";") {
			c.Send(nodetest.Encode(strings.Fields(line)...))
			if _, err := c.TryReply(); err != nil {
				t.Fatal(line, err)
			}
		}
		want := "action=" + strings.Replace(step[1], "@", origin, 1)
		if lines := log.Count("operator action") - before; lines != min(len(step[1]), 1) || log.Count(want) == 0 {
			t.Errorf("%s: %d lines, want %q", step[0], lines, want)
		}
	}
	if log.Count("swordfish") > 0 {
		t.Error("a password was logged")
	}
	c.Send(nodetest.Encode("SHUTDOWN"))
	nodetest.WaitFor(t, "the line about SHUTDOWN", func() bool { return log.Count("action=shutdown "+origin+"ok") == 1 })
}

func TestManagementCommandsSkipSlowLog(t *testing.T) {
	nodes := nodetest.Start(t, 1, 1)
	logAll(nodes)
	c := nodes[0].Client(t)
	for _, call := range []string{"VIEW slowlog", "STATUS", "REBALANCE STATUS", "HANDOVER x", "DRAIN x", "UNDRAIN x", "FORGET x", "RECOVER PLAN", "HOTKEYS", "ADMIN SLOTS"} {
		c.Send(nodetest.Cmd("CLUSTER " + call))
		if _, err := c.TryReply(); err != nil {
			t.Fatal(call, err)
		}
	}
	for _, calls := range nodes[0].Resettable().Latency {
		if calls > 0 {
			t.Error("the latency percentiles include management commands")
		}
	}
	c.Want("KEYS *", "*0|")
	if list := nodes[0].SlowLog.Before(slowlog.Slow, slowlog.Newest, 9); len(list) != 1 {
		t.Errorf("the slow log should have only KEYS: %+v", list)
	}
}
