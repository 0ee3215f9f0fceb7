package transactions

import (
	"sync"
	"testing"
	"time"

	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/nodetest"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
	"github.com/ringcache/ringcache/server/resp"
)

// TestScriptsAfterReadOnly checks that READONLY on a replica affects neither a script nor the command after it.
func TestScriptsAfterReadOnly(t *testing.T) {
	nodetest.SkipHeavy(t)
	key, near, far := nodetest.KeyOn(0, 2, "k"), nodetest.KeyOn(1, 2, "near"), nodetest.KeyOn(0, 2, "far")
	nodes := nodetest.StartWith(t, 2, 2, 1, nodetest.DefaultSettings(), func(nodes []*nodetest.Node) {
		for _, nd := range nodes {
			// Replica reads start after a fraction of this timeout, and DBSIZE must lock all slots within it.
			nd.Replicate, nd.NodeTimeout = true, 20*nodetest.ShortNodeTimeout
		}
	})
	nodetest.ChangeMap(nodes, func(m *ring.Map) { nodetest.SetReplica(m, nodetest.SlotOf(key), 0, 1) })
	primary, replica := nodes[0], nodes[1]
	nodetest.WaitFor(t, "the replica to sync", func() bool { return primary.ReplicaIsLive(replica, nodetest.SlotOf(key)) })
	primary.Client(t).Want("MSET "+key+" 1 "+near+" 2 "+far+" 3", "+OK|")
	c := replica.Client(t)
	c.Want("READONLY", "+OK|")
	nodetest.WaitFor(t, "the replica to be read", func() bool {
		before := replica.Count(stats.Executed)
		return c.Do("GET "+key) == "$1|1|" && replica.Count(stats.Executed) > before
	})
	for source, reply := range map[string]string{
		"return redis.call('get', KEYS[1])":                  "$1|1|",
		tooLongForLoop + "return redis.call('get', KEYS[1])": "$1|1|",
		"return redis.call('get', '" + near + "')":           "$1|2|",
		"return redis.call('get', '" + far + "')":            "$1|3|",
		"return redis.call('dbsize')":                        ":3|",
	} {
		c.Send(nodetest.Encode("EVAL_RO", source, "1", key), nodetest.Cmd("PING"))
		c.WantReply(reply)
		c.WantReply("+PONG|")
		replica.Client(t).Want("SET "+near+" 2", "+OK|")
	}
}

// TestUndeclaredKeyWaitsForReplica has a script use a key that it has not declared, while the replica of that key
// acknowledges nothing. No reply may show the write.
func TestUndeclaredKeyWaitsForReplica(t *testing.T) {
	key := nodetest.KeyOn(0, 2, "k")
	slot := nodetest.SlotOf(key)
	write, read := nodetest.Eval("return redis.call('incr', '"+key+"')"), nodetest.Encode("EVAL_RO", "return redis.call('get', '"+key+"')", "0")
	primary, replica := nodetest.StartWithReplica(t, nodetest.DefaultSettings(), key)
	release := sync.OnceFunc(func() { replica.Keyspace.UnlockSlot(slot) })
	replica.Keyspace.LockSlot(slot)
	t.Cleanup(release)
	inMulti := func(script string) *nodetest.Client {
		c := primary.Client(t)
		c.Want("MULTI", "+OK|")
		c.Send(script)
		c.WantReply("+QUEUED|")
		c.Send(nodetest.Cmd("EXEC"))
		return c
	}
	writer := inMulti(write)
	nodetest.WaitFor(t, "the write", func() bool { return primary.Keyspace.SlotKeys(slot) == 1 })
	reader := inMulti(read)
	for name, c := range map[string]*nodetest.Client{"writer": writer, "reader": reader} {
		c.Conn.SetReadDeadline(time.Now().Add(50 * time.Millisecond))
		if _, err := c.Reader.Peek(1); err == nil {
			t.Errorf("the %s has its reply before the replica has the write", name)
		}
	}
	release()
	writer.WantReply("*1|:1|")
	reader.WantReply("*1|$1|1|")
}

// TestWaitCountsUndeclaredKeys has a script write a key that it has not declared, and that has no replica. WAIT must
// not count the replica of the client's other key.
func TestWaitCountsUndeclaredKeys(t *testing.T) {
	nodes := nodetest.StartPartial(t, 2, 2, 1, nodetest.AsyncSettings())
	copied, key := nodetest.KeyOn(0, 2, "copied"), nodetest.KeyOn(0, 2, "k")
	nodetest.ReplicateGroups(t, nodes, 1, map[int]*nodetest.FakeReplica{0: nodetest.NewFakeReplica(5, 5)}, copied)
	script := nodetest.Eval("return redis.call('incr', '" + key + "')")
	for name, requests := range map[string][]string{
		"alone":                       {script},
		"in a transaction":            {nodetest.Cmd("MULTI"), script, nodetest.Cmd("EXEC")},
		"with a command without keys": {nodetest.Cmd("MULTI"), script, nodetest.Cmd("PING"), nodetest.Cmd("EXEC")},
	} {
		c := nodes[0].Client(t)
		c.Want("SET "+copied+" 1", "+OK|")
		c.Want("WAIT 1 0", ":1|")
		c.Send(requests...)
		for range requests {
			c.Reply()
		}
		if got := c.Do("WAIT 1 30"); got != ":0|" {
			t.Errorf("%s: WAIT answers %q", name, got)
		}
	}
}

// TestUndeclaredKeyNeedsReplicas: min-replicas-to-write holds for a key that a script has not declared, however long
// the script takes.
func TestUndeclaredKeyNeedsReplicas(t *testing.T) {
	settings := nodetest.DefaultSettings()
	settings.MinReplicas = 1
	copied, key := nodetest.KeyOn(0, 2, "copied"), nodetest.KeyOn(0, 2, "k")
	primary, _ := nodetest.StartWithReplica(t, settings, copied)
	c := primary.Client(t)
	for _, pause := range []string{"", tooLongForLoop} {
		for _, call := range []string{"'set', '" + key + "', 1", "'flushall'"} {
			source := pause + "return redis.pcall(" + call + ")"
			c.Send(nodetest.Eval(source), nodetest.Eval(source, copied))
			c.WantReply("-" + resp.ErrNoReplicas + "|")
			c.WantReply("-" + resp.ErrNoReplicas + "|")
		}
		c.Send(nodetest.Eval(pause+"return redis.call('set', KEYS[1], 1)", copied))
		c.WantReply("+OK|")
	}
	c.Want("EXISTS "+key, ":0|")
}
