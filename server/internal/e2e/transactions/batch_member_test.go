package transactions

import (
	"crypto/sha1"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/internal/writeid"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
	"github.com/ringcache/ringcache/server/internal/netloop"
	"github.com/ringcache/ringcache/server/internal/nodetest"
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// onLoop runs fn on the event loop of node 0, with its context.
func (bc *batchCluster) onLoop(fn func(c *command.Ctx)) {
	l := bc.nodes[0].Loops[0]
	nodetest.OnLoop(bc.tb, l, func() { fn(&l.Executor.Ctx) })
}

// A write must not merge with, or trim, the element that an earlier member has added for a blocked client.
func TestBatchKeepsElementOfBlockedClient(t *testing.T) {
	bc := startBatchCluster(t, batchLayouts[1])
	const pop, popped = "BZPOPMIN to 0", "*3|$2|to|$1|a|$1|1|"
	const read, entry = "XREAD COUNT 1 BLOCK 0 STREAMS to 0", "*1|*2|$2|to|*1|*2|$3|1-0|*2|$1|f|$1|v|"
	for _, c := range []struct{ blocked, served, members, replies string }{
		{pop, popped, "ZADD to 1 a,ZADD to 2 b,ZADD to NX 3 c 1 a", ":1| :1|"},
		{pop, popped, "ZINCRBY to 1 a,ZINCRBY to 1 a", "$1|1|"},
		{read, entry, "XADD to 1 f v,XADD to MAXLEN ~ 1000 2 f v,XADD to MAXLEN 1 3 f v", "$3|1-0| $3|2-0|"},
		{read, entry, "XADD to 1 f v,XADD to NOMKSTREAM MINID 2 2 f v", "$3|1-0|"},
	} {
		nodetest.WaitForWaiters(t, bc.nodes[1], 0)
		bc.client.Block(t, bc.nodes[1], 1, c.blocked)
		bc.wantPrefix(strings.Split(c.members, ","), strings.Fields(c.replies)...)
		bc.client.WantReply(c.served)
		bc.client.Do("DEL to")
	}
}

// A batch of one slot serves blocked clients between its members, and a retry finds the replies of all.
func TestVirtualOneSlotBatchResumesAfterBlockedClients(t *testing.T) {
	nodetest.InVirtualTime(t, func(t *testing.T) {
		bc := startBatchCluster(t, layouts[0])
		other := bc.nodes[0].Client(t)
		bc.client.Block(t, bc.nodes[0], 1, "BLPOP from 0")
		other.Block(t, bc.nodes[0], 2, "BLPOP from 0")
		raw := bc.encode("LPUSH from a", "LPOP from", "LPUSH from b", "LPUSH from c")
		reply := bc.run(raw)
		if want := "*4|:1|$-1|:1|:1|"; netloop.Portable && reply != want { // in real time, a slow batch is cut
			t.Fatalf("got %q, want %q", reply, want)
		}
		bc.client.WantReply("*2|$4|from|$1|a|")
		if netloop.Portable {
			other.WantReply("*2|$4|from|$1|b|")
		}
		bc.want(1, bus.FlagRetry, raw, reply)
		left := bc.client.Do("LRANGE from 0 -1")
		killFirst(bc.nodes, bc.proxies, layouts[0], [2]string{"from", "to"})
		bc.want(2, bus.FlagRetry, raw, reply)
		bc.client.Want("LRANGE from 0 -1", left)
	})
}

// Whatever stops a batch during a pause, its reply and its record are the prefix that ran.
func TestPausedBatchEndsWithItsPrefix(t *testing.T) {
	bc, slot := startBatchCluster(t, layouts[0]), nodetest.SlotOf("from")
	raw := bc.encode("LPUSH from a", "INCR {from}n")
	for name, meanwhile := range map[string]func(c *command.Ctx){
		"retry": func(c *command.Ctx) {
			other := command.NewCtx(c.Env)
			other.Call, other.Dedup = c.Call, bc.nodes[0].Executor.Ownership.Replicator.NewDedup(nil)
			other.Request.Retry = true
			other.ExecuteBatch(c.Row, nil)
		},
		"write guard": func(c *command.Ctx) { c.WriteGuard = func(*command.Row, uint16) string { return "NO" } },
	} {
		nodetest.WaitForWaiters(t, bc.nodes[0], 0)
		bc.client.Block(t, bc.nodes[0], 1, "BLPOP from 0")
		bc.number++
		bc.onLoop(func(c *command.Ctx) {
			rd := request.NewReader(c.Table)
			row, args := rd.Command([]byte(raw))
			c.Load(command.Caller{Proto: 2}, nil, args, slot, nil)
			c.Request.ID = writeid.ID{Origin: 7, Number: bc.number, Low: 1}
			if c.ExecuteBatch(row, func() bool { meanwhile(c); return true }); string(c.Out.B) != "*1\r\n:1\r\n" {
				t.Errorf("%s: got %q", name, c.Out.B)
			}
			c.Request, c.WriteGuard = command.RequestID{}, nil
		})
		bc.want(0, bus.FlagRetry, raw, "*1|:1|")
		bc.client.WantReply("*2|$4|from|$1|a|")
		bc.client.Want("EXISTS {from}n", ":0|")
	}
}

// EVALSHA must find the script even if the participant that ran it fails.
func TestCoordinatorCachesBatchedScript(t *testing.T) {
	const source = "return(7)"
	bc := startBatchCluster(t, batchLayouts[1])
	bc.wantPrefix([]string{"EVAL " + source + " 1 to"}, ":7|")
	if _, known := bc.nodes[0].Executor.Scripts.Source(fmt.Appendf(nil, "%x", sha1.Sum([]byte(source)))); !known {
		t.Error("only the participant has the script")
	}
}

// A run may be slow only because it was preempted, or need another slot only because a batch confines it.
func TestBatchIgnoresSlowHint(t *testing.T) {
	eachBatchKind(t, func(t *testing.T, bc *batchCluster, _ layout, key string) {
		const body = "return redis.call('INCR', ARGV[1])"
		c, scripts := bc.nodes[0].Client(t), bc.nodes[0].Executor.Scripts
		c.Send(nodetest.Encode("FUNCTION", "LOAD", "#!lua name=l\nredis.register_function('f', function(_, ARGV) "+body+" end)"))
		c.WantReply("$1|l|")
		script, err := scripts.Compile([]byte(body))
		if err != nil {
			t.Fatal(err)
		}
		for name, hint := range map[[2]string]interface {
			IsLong() bool
			MarkLong()
		}{{"EVAL", body}: script, {"FCALL", "f"}: scripts.Function([]byte("f"))} {
			call := func(key string) string { return nodetest.Encode(name[0], name[1], "1", "from", key) }
			if bc.wantPrefix([]string{"SET from 0", call("far"), "GET " + key}, "+OK|"); hint.IsLong() {
				t.Errorf("%s: a batch has set the hint", name[0])
			}
			hint.MarkLong()
			if bc.wantPrefix([]string{call("from"), "GET " + key}, ":1|", "$-1|"); !hint.IsLong() {
				t.Errorf("%s: batches were declined until the hint expired", name[0])
			}
		}
	})
}

// countingWatcher counts the keys that are watched.
type countingWatcher struct {
	command.Watcher
	keys atomic.Int64
}

func (w *countingWatcher) Mark(r store.Ref) command.Mark {
	w.keys.Add(1)
	return w.Watcher.Mark(r)
}

// Nobody would end the watch of a job that only cuts its batch.
func TestCutBatchWatchesNoKey(t *testing.T) {
	bc, w := startBatchCluster(t, layouts[0]), new(countingWatcher)
	nodetest.FillLongList(t, bc.nodes[0], "from")
	bc.onLoop(func(c *command.Ctx) { w.Watcher, c.Watcher = c.Watcher, w })
	bc.number++
	if bc.want(0, 0, bc.encode("LRANGE from 0 -1"), declined); w.keys.Load() != 0 {
		t.Error("the key is still watched")
	}
}

// A long value would be copied on the driver, only to be dropped as too long for a group.
func TestBatchDoesNotCopyLongValue(t *testing.T) {
	bc := startBatchCluster(t, layouts[0])
	bc.client.Do("SETRANGE to 5000000 x")
	bc.wantPrefix([]string{"INCR from", "GET to"}, ":1|")
	bc.wantPrefix([]string{"STRLEN to"}, ":5000001|")
	c := bc.nodes[0].Client(t)
	nodetest.WaitFor(t, "the statistics", func() bool { return strings.Contains(c.Do("INFO commandstats"), "cmdstat_strlen:") })
	if strings.Contains(c.Do("INFO commandstats"), "cmdstat_get:") {
		t.Error("GET has run")
	}
}
