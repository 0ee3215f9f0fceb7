package transactions

import (
	"fmt"
	"testing"

	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/nodetest"
)

// farScript returns a script call that increments key and the undeclared key far.
func farScript(key, far string) string {
	return fmt.Sprintf("EVAL redis.call('INCR','%s');return(redis.call('INCR',KEYS[1])) 1 %s", far, key)
}

// TestEscalatedScriptKeepsOrder has the primary discover that a script needs a transaction, after the client's node has
// forwarded later commands.
func TestEscalatedScriptKeepsOrder(t *testing.T) {
	nodes := nodetest.StartReplicated(t)
	for via := range nodes {
		for primary := range 2 {
			key, far := nodetest.KeyOn(0, 3, fmt.Sprintf("key%d%d", via, primary)), nodetest.KeyOn(primary, 3, "far")
			c := nodes[via].Client(t)
			for range 10 {
				c.Send(nodetest.Cmd(farScript(key, far)), nodetest.Cmd("INCR "+key))
			}
			for n := range 20 {
				c.WantReply(fmt.Sprintf(":%d|", n+1))
			}
		}
	}
}

// TestReroutedScriptKeepsOrder moves a slot while a script, routed by a stale map, waits in the driver. The script must
// reach the new primary before the commands held behind it.
func TestReroutedScriptKeepsOrder(t *testing.T) {
	nodes := nodetest.Start(t, 3, 1)
	key, far, c := nodetest.KeyOn(0, 3, "key"), nodetest.KeyOn(0, 3, "far"), nodes[2].Client(t)
	nodetest.ChangeMap(nodes[:2], func(m *ring.Map) {
		m.Slots[nodetest.SlotOf(far)] = ring.Slot{Primary: 1, Next: ring.None, Epoch: m.Epoch}
	})
	nodes[1].SetLease(0)
	c.Send(nodetest.Eval("redis.call('INCR', KEYS[2]) return redis.call('INCR', KEYS[1])", key, far), nodetest.Cmd("INCR "+key))
	nodetest.WaitFor(t, "the second command to wait", func() (held bool) {
		nodetest.OnLoop(t, nodes[0].Loops[0], func() { held = nodes[0].Loops[0].Router.HoldStats().Requests == 1 })
		return held
	})
	nodetest.ChangeMap(nodes, func(m *ring.Map) {
		m.Slots[nodetest.SlotOf(key)] = ring.Slot{Primary: 2, Next: ring.None, Epoch: m.Epoch}
	})
	nodes[1].SetLease(1 << 62)
	c.WantReply(":1|")
	c.WantReply(":2|")
}

// TestStaleMapKeepsOrder has the client's node mistake a distributed transaction for a single-node one, and so forward
// the next commands immediately.
func TestStaleMapKeepsOrder(t *testing.T) {
	nodes := nodetest.Start(t, 3, 1)
	a, b := nodetest.KeyOn(0, 3, "a"), nodetest.KeyOn(0, 3, "b")
	nodetest.ChangeMap(nodes[:2], func(m *ring.Map) {
		m.Slots[nodetest.SlotOf(b)] = ring.Slot{Primary: 1, Next: ring.None, Epoch: m.Epoch}
	})
	c := nodes[2].Client(t)
	for n := 1; n < 20; n += 2 {
		c.Send(nodetest.Cmd("MULTI"), nodetest.Cmd("INCR "+a), nodetest.Cmd("INCR "+b), nodetest.Cmd("EXEC"), nodetest.Cmd("INCR "+a), nodetest.Cmd("INCR "+b))
		for _, reply := range []string{"+OK|", "+QUEUED|", "+QUEUED|", fmt.Sprintf("*2|:%d|:%d|", n, n), fmt.Sprintf(":%d|", n+1), fmt.Sprintf(":%d|", n+1)} {
			c.WantReply(reply)
		}
	}
}
