package node

import (
	"strings"
	"testing"
)

// TestOnlyOwnWriteLetsScriptBeyondMaxMemory: a full owner refuses the first write of a script, also after a message, or after what others in its transaction have done.
func TestOnlyOwnWriteLetsScriptBeyondMaxMemory(t *testing.T) {
	slowUnderRace(t)
	const set = "return redis.call('set', KEYS[1], 'new')"
	nd := startNodes(t, 1, 1)[0]
	c := nd.client(t)
	c.want("SET k old", "+OK|")
	fillNode(nd)
	for _, pause := range []string{"", tooLongForLoop} {
		check := func(what string) {
			t.Helper()
			if got := c.reply(); !strings.Contains(got, "OOM command not allowed") {
				t.Errorf("%q after %q: got %q", pause+set, what, got)
			}
			c.want("GET k", "$3|old|")
		}
		for _, name := range []string{"publish", "spublish"} {
			c.send(eval(pause+"redis.call('"+name+"', KEYS[1], 1) "+set, "k"))
			check(name)
		}
		for _, first := range []string{
			cmd("DEL other"), cmd("PUBLISH k 1"), eval("return redis.call('del', KEYS[1])", "other"),
			eval("#!lua flags=allow-oom\nreturn redis.call('set', KEYS[1], 1)", "other"),
		} {
			c.want("MULTI", "+OK|")
			for _, queued := range []string{first, eval(pause+set, "k")} {
				c.send(queued)
				c.wantReply("+QUEUED|")
			}
			c.send(cmd("EXEC"))
			check(first)
		}
	}
}

// TestOwnerLooksOnceInTransaction: an owner that had memory for a command of a transaction does not refuse a later script of it.
func TestOwnerLooksOnceInTransaction(t *testing.T) {
	slowUnderRace(t)
	for _, pause := range []string{"", tooLongForLoop} {
		settings := testSettings
		settings.MaxMemory, settings.Policy = 8<<20, "noeviction"
		c := startSome(t, 1, 1, 1, settings)[0].client(t)
		c.want("MULTI", "+OK|")
		c.want("SET filler "+strings.Repeat("x", 4<<20), "+QUEUED|")
		c.want("APPEND filler "+strings.Repeat("x", 5<<20), "+QUEUED|")
		c.send(eval(pause+"return redis.call('incr', KEYS[1])", "k"))
		c.wantReply("+QUEUED|")
		c.want("EXEC", "*3|+OK|:9437184|:1|")
		if got := c.do("INCR k"); !strings.HasPrefix(got, "-OOM") {
			t.Errorf("the node is not full: %q", got)
		}
	}
}

// TestScriptWithFlagsAtFullOwner: Redis refuses such a script at its start. Here only the second owner is full, and a DEL must not let the script add to it.
func TestScriptWithFlagsAtFullOwner(t *testing.T) {
	nodes := startNodes(t, 2, 1)
	a, b := keyOn(0, 2, "a"), keyOn(1, 2, "b")
	c := nodes[0].client(t)
	c.want("MSET "+b+" old "+keyOn(1, 2, "filler")+" 1", "+OK|")
	fillNode(nodes[1])
	c.send(eval("#!lua\nredis.call('del', KEYS[2]) return redis.call('set', KEYS[2], 'new')", a, b))
	if got := c.reply(); !strings.HasPrefix(got, "-OOM") {
		t.Errorf("got %q", got)
	}
	c.want("GET "+b, "$3|old|")
}
