package migration

import (
	"strings"
	"testing"

	"github.com/ringcache/ringcache/internal/feature"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/nodetest"
	"github.com/ringcache/ringcache/server/internal/storage/replicator"
)

const tooNew = "ERR this 'set' command is unavailable until all nodes are upgraded and preserve-downgrade is off"

func setIfScript(key string) string {
	return "return redis.call('set', '" + key + "', 'new', 'ifeq', 'old')"
}

func TestNewOptionIsRefusedOnEveryPath(t *testing.T) {
	nodes := nodetest.StartReplicated(t)
	for _, nd := range nodes {
		nd.SetLevel(feature.Redis8 - 1)
	}
	a, b := nodetest.KeyOn(0, 3, "a"), nodetest.KeyOn(1, 3, "b")
	set, script := nodetest.Cmd("SET "+a+" new IFEQ old"), setIfScript(a)
	for _, nd := range nodes {
		c := nd.Client(t)
		c.Want("SET "+a+" ifeq", "+OK|")
		c.Want("SET "+a+" old", "+OK|")
		for _, raw := range []string{
			set, nodetest.Encode("SET", a, strings.Repeat("x", 4<<20), "IFEQ", "old"),
			nodetest.Eval(script), nodetest.Eval(script, a), nodetest.Eval(script, b), nodetest.Eval(script, a, b),
		} {
			want(c, raw, "-"+tooNew)
		}
		c.Want("MULTI", "+OK|")
		want(c, set, "-"+tooNew)
		want(c, nodetest.Cmd("EXEC"), "-EXECABORT")

		c.SendRawMulti(nodetest.Cmd("DEL "+b), nodetest.Eval(script, a))
		if got := c.Reply(); !strings.Contains(got, tooNew) {
			t.Errorf("a script in a transaction: %s", got)
		}

		leader := nodetest.Cmd("MSETNX " + a + " 1 " + b + " 1") // begins a batch
		c.Send(leader + leader + set + leader)
		for _, reply := range []string{":0|", ":0|", "-" + tooNew + "|", ":0|"} {
			c.WantReply(reply)
		}
		c.Want("GET "+a, "$3|old|")
	}
}

// An older node forwards the new options of a command that it knows. So does the first node here, which checks nothing.
func TestPrimaryRefusesForwardedOption(t *testing.T) {
	nodes := nodetest.StartReplicated(t)
	nodes[1].SetLevel(feature.Redis8 - 1)
	c, a, b := nodes[0].Client(t), nodetest.KeyOn(1, 3, "a"), nodetest.KeyOn(2, 3, "b")
	add, other := "XADD "+a+" IDMP p i * f v", "SET "+b+" 1"
	refused := func(path, reply string) {
		t.Helper()
		if !strings.HasPrefix(reply, "-") || !strings.Contains(reply, "this 'xadd' command is unavailable until all nodes are upgraded") {
			t.Errorf("%s: %s", path, reply)
		}
	}
	refused("alone", c.Do(add))
	for _, commands := range [][]string{{"SET " + a + " 1", add}, {other, add}, {add, other}} {
		c.SendMulti(commands...)
		refused(strings.Join(commands, ", "), c.Reply())
	}
	script := "return redis.call('xadd', '" + a + "', 'idmp', 'p', 'i', '*', 'f', 'v')"
	refused("script", do(c, nodetest.Eval(script)))
	refused("script across nodes", do(c, nodetest.Eval(script, b, a)))

	leader := nodetest.Cmd("RENAME " + a + " " + b) // begins a batch
	c.Send(leader + leader + nodetest.Cmd(add) + leader)
	c.WantReply("-ERR no such key|")
	c.WantReply("-ERR no such key|")
	refused("batch", c.Reply())
	c.WantReply("-ERR no such key|")
	c.Want("EXISTS "+a+" "+b, ":0|")
}

// Replicas, and participants that get a value from another node, may learn the level after its primary.
func TestNewValuesAreNotChecked(t *testing.T) {
	nodes := nodetest.StartReplicated(t)
	nodes[1].SetLevel(feature.Redis8 - 1)
	nodes[2].SetLevel(feature.Redis8 - 1)
	c, a, b := nodes[0].Client(t), nodetest.KeyOn(0, 3, "a"), nodetest.KeyOn(1, 3, "b")
	id := c.Do("XADD " + a + " IDMP p i * f v")
	c.Want("RENAME "+a+" "+b, "+OK|")
	c.Want("RENAME "+b+" "+a, "+OK|")
	c.Want("XADD "+a+" IDMP p i * f v", id)
}

func TestLevelDropsBeforeExec(t *testing.T) {
	nd := nodetest.Start(t, 1, 1)[0]
	c := nd.Client(t)
	c.Want("MULTI", "+OK|")
	c.Want("SET k 1 IFNE 1", "+QUEUED|")
	nd.SetLevel(feature.Redis8 - 1)
	nodetest.OnLoop(t, nd.Loops[0], func() {}) // the running batch may have read the level already
	c.Want("EXEC", "-EXECABORT Transaction discarded because of: "+tooNew+"|")
	c.Want("EXISTS k", ":0|")
}

// A node without a lease must not conclude that the others are too old.
func TestStartingNodeAwaitsLevel(t *testing.T) {
	nd := nodetest.Start(t, 1, 1)[0]
	plain, multi, script := nd.Client(t), nd.Client(t), nd.Client(t)
	plain.Want("MSET a old b old c old", "+OK|")
	nd.SetHold(nodetest.Timeout)
	nd.SetLease(0)
	nd.SetLevel(feature.Baseline)
	nodetest.OnLoop(t, nd.Loops[0], func() {})
	plain.Send(nodetest.Cmd("SET a new IFEQ old"))
	multi.SendMulti("SET b new IFEQ old")
	script.Send(nodetest.Eval(setIfScript("c")))
	nodetest.WaitForHeld(t, nd, 0, 3)
	nd.SetLevel(feature.Current)
	nd.SetLease(1 << 62)
	plain.WantReply("+OK|")
	script.WantReply("+OK|")
	if got := multi.Reply(); got != "*1|+OK|" {
		t.Errorf("EXEC: %s", got)
	}
}

// Only state that 0.2.0 cannot hold may end the option to downgrade. The replica knows it too, in case of a failover.
func TestNewStreamState(t *testing.T) {
	for _, call := range []string{"XADD k IDMP p i * f v", "XCFGSET k IDMP-MAXSIZE 5", "XNACK k g FAIL IDS 1 1-1"} {
		primary, replica := nodetest.StartWithReplica(t, nodetest.DefaultSettings(), "k")
		c := primary.Client(t)
		for _, line := range []string{"XADD k DELREF 1-1 f v", "XGROUP CREATE k g 0", "XREADGROUP GROUP g c CLAIM 0 STREAMS k >", "COPY k {k}2", call} {
			if primary.Keyspace.HadNewStreams() || replica.Keyspace.HadNewStreams() {
				t.Fatalf("new state before %s", line)
			}
			if reply := c.Do(line); reply[0] == '-' {
				t.Fatalf("%s: %s", line, reply)
			}
		}
		nodetest.WaitFor(t, "the state of "+call, func() bool { return primary.Keyspace.HadNewStreams() && replica.Keyspace.HadNewStreams() })
	}
}

// The client's node may learn of a higher level after the primary, which then finishes some writes asynchronously.
func TestOrderThroughNodeWithLowerLevel(t *testing.T) {
	nodes := nodetest.StartReplicated(t)
	nodes[0].SetLevel(feature.Baseline)
	t.Run("write to two slots", func(t *testing.T) {
		c, from, to := nodes[0].Client(t), nodetest.KeyOn(1, 3, "from"), nodetest.KeyOn(1, 3, "to")
		c.Want("RPUSH "+from+" a b", ":2|")
		move := nodetest.Cmd("LMOVE " + from + " " + to + " LEFT RIGHT")
		c.Send(move + move + nodetest.Cmd("LLEN "+to))
		c.WantReply("$1|a|")
		c.WantReply("$1|b|")
		c.WantReply(":2|")
	})
	t.Run("long value", func(t *testing.T) {
		c, key := nodes[0].Client(t), nodetest.KeyOn(1, 3, "long")
		// Only a value that arrives in pieces is pre-sent, so a node with the higher level must relay it.
		nodetest.ChangeMap(nodes[1:], func(m *ring.Map) { nodetest.SetReplica(m, nodetest.SlotOf(key), 2, 1) })
		nodes[2].Client(t).Want("SET "+key+" first", "+OK|")
		c.Send(nodetest.Encode("SET", key, strings.Repeat("v", 4*replicator.ZeroCopyMin)) + nodetest.Cmd("SET "+key+" last"))
		c.WantReply("+OK|")
		c.WantReply("+OK|")
		c.Want("STRLEN "+key, ":4|")
	})
}
