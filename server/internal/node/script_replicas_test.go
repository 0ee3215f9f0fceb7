package node

import (
	"sync"
	"testing"
	"time"

	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
	"github.com/ringcache/ringcache/server/resp"
)

// TestScriptsAfterReadOnly calls scripts at a node that has only a copy of their key. They are answered as without READONLY, and do no harm to the next command.
func TestScriptsAfterReadOnly(t *testing.T) {
	heavy(t)
	key, near, far := keyOn(0, 2, "k"), keyOn(1, 2, "near"), keyOn(0, 2, "far")
	nodes := startSomeWith(t, 2, 2, 1, testSettings, func(nodes []*testNode) {
		for _, nd := range nodes {
			nd.copying, nd.timeout = true, 20*askAgain // a copy is confirmed after a part of that time, and DBSIZE has to get all slots within it
		}
	})
	change(nodes, func(m *ring.Map) { giveCopy(m, slotOf(key), 0, 1) })
	primary, replica := nodes[0], nodes[1]
	waitFor(t, "the copy to be equal", func() bool { return primary.copyIsLive(replica, slotOf(key)) })
	primary.client(t).want("MSET "+key+" 1 "+near+" 2 "+far+" 3", "+OK|")
	c := replica.client(t)
	c.want("READONLY", "+OK|")
	waitFor(t, "the copy to be read", func() bool {
		before := replica.count(stats.Executed)
		return c.do("GET "+key) == "$1|1|" && replica.count(stats.Executed) > before
	})
	for source, reply := range map[string]string{
		"return redis.call('get', KEYS[1])":                  "$1|1|",
		tooLongForLoop + "return redis.call('get', KEYS[1])": "$1|1|",
		"return redis.call('get', '" + near + "')":           "$1|2|",
		"return redis.call('get', '" + far + "')":            "$1|3|",
		"return redis.call('dbsize')":                        ":3|",
	} {
		c.send(encode("EVAL_RO", source, "1", key), cmd("PING"))
		c.wantReply(reply)
		c.wantReply("+PONG|")
		replica.client(t).want("SET "+near+" 2", "+OK|")
	}
}

// TestUndeclaredKeyWaitsForReplica has a script use a key that it has not declared, while the replica of that key acknowledges nothing. No reply may show the write.
func TestUndeclaredKeyWaitsForReplica(t *testing.T) {
	key := keyOn(0, 2, "k")
	slot := slotOf(key)
	write, read := eval("return redis.call('incr', '"+key+"')"), encode("EVAL_RO", "return redis.call('get', '"+key+"')", "0")
	primary, replica := startCopying(t, testSettings, key)
	release := sync.OnceFunc(func() { replica.ks.UnlockSlot(slot) })
	replica.ks.LockSlot(slot)
	t.Cleanup(release)
	inMulti := func(script string) *tclient {
		c := primary.client(t)
		c.want("MULTI", "+OK|")
		c.send(script)
		c.wantReply("+QUEUED|")
		c.send(cmd("EXEC"))
		return c
	}
	writer := inMulti(write)
	waitFor(t, "the write", func() bool { return primary.ks.SlotKeys(slot) == 1 })
	reader := inMulti(read)
	for name, c := range map[string]*tclient{"writer": writer, "reader": reader} {
		c.nc.SetReadDeadline(time.Now().Add(50 * time.Millisecond))
		if _, err := c.rd.Peek(1); err == nil {
			t.Errorf("the %s has its reply before the replica has the write", name)
		}
	}
	release()
	writer.wantReply("*1|:1|")
	reader.wantReply("*1|$1|1|")
}

// TestWaitCountsUndeclaredKeys has a script write a key that it has not declared, and that has no replica. WAIT must not count the replica of the client's other key.
func TestWaitCountsUndeclaredKeys(t *testing.T) {
	nodes := startSome(t, 2, 2, 1, primarySettings())
	copied, key := keyOn(0, 2, "copied"), keyOn(0, 2, "k")
	copyGroups(t, nodes, 1, map[int]*fakeFollower{0: newFake(5, 5)}, copied)
	script := eval("return redis.call('incr', '" + key + "')")
	for name, requests := range map[string][]string{
		"alone":                       {script},
		"in a transaction":            {cmd("MULTI"), script, cmd("EXEC")},
		"with a command without keys": {cmd("MULTI"), script, cmd("PING"), cmd("EXEC")},
	} {
		c := nodes[0].client(t)
		c.want("SET "+copied+" 1", "+OK|")
		c.want("WAIT 1 0", ":1|")
		c.send(requests...)
		for range requests {
			c.reply()
		}
		if got := c.do("WAIT 1 30"); got != ":0|" {
			t.Errorf("%s: WAIT answers %q", name, got)
		}
	}
}

// TestUndeclaredKeyNeedsReplicas: min-replicas-to-write holds for a key that a script has not declared, however long the script takes.
func TestUndeclaredKeyNeedsReplicas(t *testing.T) {
	slowUnderRace(t)
	settings := testSettings
	settings.MinReplicas = 1
	copied, key := keyOn(0, 2, "copied"), keyOn(0, 2, "k")
	primary, _ := startCopying(t, settings, copied)
	c := primary.client(t)
	for _, pause := range []string{"", tooLongForLoop} {
		for _, call := range []string{"'set', '" + key + "', 1", "'flushall'"} {
			source := pause + "return redis.pcall(" + call + ")"
			c.send(eval(source), eval(source, copied))
			c.wantReply("-" + resp.ErrNoReplicas + "|")
			c.wantReply("-" + resp.ErrNoReplicas + "|")
		}
		c.send(eval(pause+"return redis.call('set', KEYS[1], 1)", copied))
		c.wantReply("+OK|")
	}
	c.want("EXISTS "+key, ":0|")
}
