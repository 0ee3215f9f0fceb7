package transactions

import (
	"strings"
	"testing"

	"github.com/ringcache/ringcache/server/internal/nodetest"
)

// TestOnlyOwnWriteLetsScriptBeyondMaxMemory checks that a full primary rejects a script's first write, even after a
// PUBLISH or after other writes in its transaction.
func TestOnlyOwnWriteLetsScriptBeyondMaxMemory(t *testing.T) {
	const set = "return redis.call('set', KEYS[1], 'new')"
	nd := nodetest.Start(t, 1, 1)[0]
	c := nd.Client(t)
	c.Want("SET k old", "+OK|")
	fillNode(nd)
	for _, pause := range []string{"", tooLongForLoop} {
		check := func(what string) {
			t.Helper()
			if got := c.Reply(); !strings.Contains(got, "OOM command not allowed") {
				t.Errorf("%q after %q: got %q", pause+set, what, got)
			}
			c.Want("GET k", "$3|old|")
		}
		for _, name := range []string{"publish", "spublish"} {
			c.Send(nodetest.Eval(pause+"redis.call('"+name+"', KEYS[1], 1) "+set, "k"))
			check(name)
		}
		for _, first := range []string{
			nodetest.Cmd("DEL other"), nodetest.Cmd("PUBLISH k 1"), nodetest.Eval("return redis.call('del', KEYS[1])", "other"),
			nodetest.Eval("#!lua flags=allow-oom\nreturn redis.call('set', KEYS[1], 1)", "other"),
		} {
			c.Want("MULTI", "+OK|")
			for _, queued := range []string{first, nodetest.Eval(pause+set, "k")} {
				c.Send(queued)
				c.WantReply("+QUEUED|")
			}
			c.Send(nodetest.Cmd("EXEC"))
			check(first)
		}
	}
}

// TestMemoryIsCheckedOncePerTransaction checks that a primary that admitted a transaction's first write admits its
// script too.
func TestMemoryIsCheckedOncePerTransaction(t *testing.T) {
	nodetest.SkipHeavy(t)
	for _, pause := range []string{"", tooLongForLoop} {
		settings := nodetest.DefaultSettings()
		settings.MaxMemory, settings.Policy = 8<<20, "noeviction"
		c := nodetest.StartPartial(t, 1, 1, 1, settings)[0].Client(t)
		c.Want("MULTI", "+OK|")
		c.Want("SET filler "+strings.Repeat("x", 4<<20), "+QUEUED|")
		c.Want("APPEND filler "+strings.Repeat("x", 5<<20), "+QUEUED|")
		c.Send(nodetest.Eval(pause+"return redis.call('incr', KEYS[1])", "k"))
		c.WantReply("+QUEUED|")
		c.Want("EXEC", "*3|+OK|:9437184|:1|")
		if got := c.Do("INCR k"); !strings.HasPrefix(got, "-OOM") {
			t.Errorf("the node is not full: %q", got)
		}
	}
}

// TestScriptWithFlagsOnFullParticipant checks that a DEL does not let a script with a shebang write to a full
// participant. Redis rejects such a script at its start.
func TestScriptWithFlagsOnFullParticipant(t *testing.T) {
	nodes := nodetest.Start(t, 2, 1)
	a, b := nodetest.KeyOn(0, 2, "a"), nodetest.KeyOn(1, 2, "b")
	c := nodes[0].Client(t)
	c.Want("MSET "+b+" old "+nodetest.KeyOn(1, 2, "filler")+" 1", "+OK|")
	fillNode(nodes[1])
	c.Send(nodetest.Eval("#!lua\nredis.call('del', KEYS[2]) return redis.call('set', KEYS[2], 'new')", a, b))
	if got := c.Reply(); !strings.HasPrefix(got, "-OOM") {
		t.Errorf("got %q", got)
	}
	c.Want("GET "+b, "$3|old|")
}
