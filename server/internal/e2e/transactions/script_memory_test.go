package transactions

import (
	"strings"
	"testing"

	"github.com/ringcache/ringcache/server/internal/nodetest"
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// TestScriptOverMemoryLimit has a script write while over maxmemory. It holds latches, so evicting then would deadlock.
func TestScriptOverMemoryLimit(t *testing.T) {
	settings := nodetest.DefaultSettings()
	settings.MaxMemory = 1 << 20
	nd := nodetest.StartPartial(t, 1, 1, 1, settings)[0]
	nd.Keyspace.SetEviction(store.AllKeysRandom, 5)
	c := nd.Client(t)
	value := strings.Repeat("x", 20_000)
	for i := range 200 {
		c.WantMulti("*2|+OK|+OK|", "SET {a}"+strings.Repeat("k", i)+" "+value, "EVAL return(redis.call('SET',KEYS[1],1)) 1 {a}x")
	}
	nd.Keyspace.SetEviction(store.NoEviction, 5)
	for i := range 100 {
		c.Do("SET " + strings.Repeat("f", i+1) + " " + value)
	}
	c.Send(nodetest.Cmd("EVAL return(redis.call('SET',KEYS[1],1)) 1 {a}x"))
	if got := c.Reply(); !strings.HasPrefix(got, "-OOM") {
		t.Errorf("a script that writes to a full node is answered with %q", got)
	}
}

// fillNode puts a node over maxmemory. It must have a key.
func fillNode(nd *nodetest.Node) {
	full := nodetest.DefaultSettings()
	full.MaxMemory, full.Policy = 1, "noeviction"
	nd.Apply(full)
}

// tooLongForLoop is Lua that takes longer than a script may on an event loop.
const tooLongForLoop = "for i = 1, 3000000 do end "

// TestOOMReplyIsSameForLongScripts checks that a full primary replies alike to inline and long-running scripts, since a
// busy machine can make any script long.
func TestOOMReplyIsSameForLongScripts(t *testing.T) {
	const allowOOM = "#!lua flags=allow-oom\n"
	nodes := nodetest.Start(t, 2, 1)
	k := nodetest.KeyOn(1, 2, "k")
	nodes[1].Client(t).Want("SET "+k+" 1", "+OK|")
	fillNode(nodes[1])
	for _, test := range []struct{ flags, source, reply string }{
		{"", "return redis.call('set', KEYS[1], 1)", "-OOM"},
		{"", "redis.pcall('set', KEYS[1], 1) return redis.call('set', KEYS[1], 1)", "-OOM"},
		{"#!lua\n", "return redis.call('set', KEYS[1], 1)", "-OOM"},
		{"", "redis.call('del', KEYS[1]) return redis.call('incr', KEYS[1])", ":1|"},
		{allowOOM, "redis.call('set', KEYS[1], 1) return redis.call('incr', KEYS[1])", ":2|"},
		{allowOOM, "return redis.call('setrange', KEYS[1], 0, 'x')", ":1|"},
	} {
		for _, nd := range nodes {
			for _, pause := range []string{"", tooLongForLoop} {
				c, source := nd.Client(t), test.flags+pause+test.source
				c.Send(nodetest.Eval(source, k))
				if got := c.Reply(); !strings.HasPrefix(got, test.reply) {
					t.Errorf("%q: got %q, want %q", source, got, test.reply)
				}
			}
		}
	}
}

// TestScriptBeyondMaxMemory checks that allow-oom applies on every participant, but only up to a bound.
func TestScriptBeyondMaxMemory(t *testing.T) {
	nodetest.SkipHeavy(t)
	const allowOOM = "#!lua flags=allow-oom\n"
	nodes := nodetest.Start(t, 2, 1)
	a, b := nodetest.KeyOn(0, 2, "a"), nodetest.KeyOn(1, 2, "b")
	c := nodes[0].Client(t)
	c.Want("MSET "+a+" 1 "+b+" 1", "+OK|")
	fillNode(nodes[0])
	fillNode(nodes[1])
	c.Send(nodetest.Eval(allowOOM+"return redis.call('incr', KEYS[1]) + redis.call('incr', KEYS[2])", a, b))
	c.WantReply(":4|")
	for _, write := range []string{
		"'append', KEYS[2], 'x'",
		"'append', KEYS[2], string.rep('x', 1e6)",
		"'append', KEYS[2], string.rep('x', 1e7)",
		"'setrange', KEYS[2], i * 1e7, 'x'",
		"'setbit', KEYS[2], i * 1e7, 1",
	} {
		c.Send(nodetest.Eval(allowOOM+"redis.call('incr', KEYS[1]) for i = 1, 1e4 do redis.call("+write+") end", a, b))
		if got := c.Reply(); !strings.HasPrefix(got, "-OOM") {
			t.Errorf("%s: got %q", write, got)
		}
		c.Want("MGET "+a+" "+b, "*2|$1|2|$1|2|")
	}
}
