package messaging

import (
	"fmt"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/node"
	"github.com/ringcache/ringcache/server/internal/nodetest"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
)

// stall has a node hold all requests until the result is called.
func stall(nd *nodetest.Node) (resume func()) {
	nd.SetLease(0)
	return func() { nd.SetLease(1 << 62) }
}

func waitStalled(t *testing.T, nd *nodetest.Node) {
	t.Helper()
	nodetest.WaitFor(t, "a request to be held", func() bool { return nd.Count(stats.Holding) == 1 })
}

// wantEntries reads up to the reply of XREAD. Invalidations may come before it.
func wantEntries(t *testing.T, c *nodetest.Client, key string) {
	t.Helper()
	reply := c.Reply()
	for reply == invalidation(key) {
		reply = c.Reply()
	}
	if !strings.HasPrefix(reply, "%1|") {
		t.Fatalf("XREAD: %q", reply)
	}
}

// TestParkedBlockingReadIsInvalidated clears the mark of an XREAD BLOCK before it is forwarded. Its reply is then
// untracked, so an invalidation must follow it.
func TestParkedBlockingReadIsInvalidated(t *testing.T) {
	nodes := nodetest.Start(t, 3, 1)
	key, c := nodetest.KeyOn(1, 3, "s"), nodes[0].TrackingClient(t, "")
	resume := stall(nodes[2])
	c.Send(nodetest.Cmd("SET " + nodetest.KeyOn(2, 3, "stuck") + " 1"))
	waitStalled(t, nodes[2])
	nodetest.ChangeMap(nodes, func(*ring.Map) {}) // later commands wait for those routed by the old map
	nodes[0].Client(t).Want("GET "+key, "$-1|")
	c.Send(nodetest.Cmd("XREAD BLOCK 0 STREAMS " + key + " 0"))
	nodetest.WaitFor(t, "the mark", func() bool { return nodes[1].Tracking.Marked() == 1 })
	nodes[1].Client(t).Do("XADD " + key + " 1-1 f v")
	c.WantReply(invalidation(key))
	resume()
	c.WantReply("+OK|")
	wantEntries(t, c, key)
	c.WantReply(invalidation(key))
}

// TestBlockingReadIsInvalidatedAtOnce checks that the invalidation after XREAD BLOCK does not wait for a later, slow
// reply.
func TestBlockingReadIsInvalidatedAtOnce(t *testing.T) {
	nodes := nodetest.Start(t, 3, 1)
	key, c, w := nodetest.KeyOn(1, 3, "s"), nodes[0].TrackingClient(t, ""), nodes[1].Client(t)
	w.Do("XADD " + key + " 1-1 f v")
	stall(nodes[2])
	c.Send(nodetest.Cmd("XREAD BLOCK 0 STREAMS "+key+" 1-1"), nodetest.Cmd("SET "+nodetest.KeyOn(2, 3, "stuck")+" 1"))
	nodetest.WaitForWaiters(t, nodes[1], 1)
	w.Do("XDEL " + key + " 1-1")
	c.WantReply(invalidation(key))
	w.Do("XADD " + key + " 2-1 f v")
	wantEntries(t, c, key)
	c.WantReply(invalidation(key))
}

// TestOldValueBetweenLateReplies has an invalidation overtake a reply with the old value. It must be repeated after
// that reply, although a later one is still pending.
func TestOldValueBetweenLateReplies(t *testing.T) {
	nodes := nodetest.Start(t, 4, 1)
	key, c := nodetest.KeyOn(0, 4, "k"), nodes[0].TrackingClient(t, "")
	resume := stall(nodes[1])
	stall(nodes[2])
	c.Send(nodetest.Cmd("SET "+nodetest.KeyOn(1, 4, "first")+" 1"), nodetest.Cmd("GET "+key), nodetest.Cmd("SET "+nodetest.KeyOn(2, 4, "last")+" 1"))
	waitStalled(t, nodes[2])
	nodes[3].Client(t).Want("SET "+key+" 1", "+OK|")
	c.WantReply(invalidation(key))
	resume()
	c.WantReply("+OK|")
	c.WantReply("_|")
	c.WantReply(invalidation(key))
}

// TestNoLoopReportsWokenClientsWrite checks that a blocked client's write is not attributed to the client that woke it.
func TestNoLoopReportsWokenClientsWrite(t *testing.T) {
	nodes := nodetest.Start(t, 2, 1)
	for primary, nd := range nodes {
		from := nodetest.KeyOn(primary, 2, "l")
		to, c := "{"+from+"}to", nodes[0].TrackingClient(t, "NOLOOP")
		c.Want("LLEN "+to, ":0|")
		nodes[0].Client(t).Block(t, nd, 1, "BLMOVE "+from+" "+to+" LEFT LEFT 0")
		c.Send(nodetest.Cmd("LPUSH " + from + " x"))
		if got := c.Reply() + c.Reply(); !strings.Contains(got, invalidation(to)) {
			t.Errorf("the client has got %q", got)
		}
	}
}

// handOverAll gives all slots to the first node, as a drain does.
func handOverAll(t *testing.T, nodes []*nodetest.Node, c *nodetest.Client) {
	t.Helper()
	nodetest.ChangeMap(nodes, func(m *ring.Map) {
		for slot := range m.Slots {
			if s := &m.Slots[slot]; s.Primary != 0 {
				s.Next = 0
			}
		}
	})
	c.Want("PING", "+PONG|")
	nodetest.ChangeMap(nodes, func(m *ring.Map) {
		for slot := range m.Slots {
			if s := &m.Slots[slot]; s.Primary != 0 {
				s.Primary, s.Next, s.Epoch = 0, ring.None, s.Epoch+1
			}
		}
	})
}

// TestPrefixesOfDrainedNode checks that a BCAST client is invalidated if it may have missed a drained node's last
// changes.
func TestPrefixesOfDrainedNode(t *testing.T) {
	t.Run("never connected", func(t *testing.T) {
		nodes := nodetest.StartPartial(t, 2, 1, 1, nodetest.DefaultSettings())[:1]
		c := nodes[0].TrackingClient(t, "BCAST")
		handOverAll(t, nodes, c)
		c.WantReply(invalidateAll)
	})
	t.Run("it is lost afterwards", func(t *testing.T) {
		nodes := nodetest.Start(t, 2, 1)
		c := nodes[0].TrackingClient(t, "BCAST")
		handOverAll(t, nodes, c)
		c.Want("PING", "+PONG|")
		nodes[1].Close()
		c.WantReply(invalidateAll)
	})
}

// TestPrefixesBeginInMulti expects a full invalidation, because EXEC replies before the primaries know the prefixes.
func TestPrefixesBeginInMulti(t *testing.T) {
	c := nodetest.Start(t, 2, 1)[0].Client(t)
	c.Do("HELLO 3")
	c.WantMulti("*1|+OK|", "CLIENT TRACKING ON BCAST")
	c.WantReply(invalidateAll)
}

// TestLongReadWaitsForMarks holds a mark on its primary. A long MGET does not queue behind held requests there, so it
// must not be sent yet: a write between the read and the mark would never be invalidated.
func TestLongReadWaitsForMarks(t *testing.T) {
	const keys = 20_000
	nodes := nodetest.Start(t, 2, 1)
	key, c := nodetest.KeyOn(1, 2, "k"), nodes[0].TrackingClient(t, "")
	resume := stall(nodes[1])
	nodes[1].OnLoops(func(*node.LoopComponents) {}) // the next batch sees the lease
	c.Send(nodetest.Cmd("MGET" + strings.Repeat(" "+key, keys)))
	nodetest.WaitFor(t, "the MGET to wait", func() bool { return nodes[0].Count(stats.Parked)+nodes[1].Count(stats.Holding) == 2 })
	if nodes[0].Count(stats.Parked) != 1 {
		t.Error("the MGET was forwarded before its key was tracked")
	}
	resume()
	c.WantReply(fmt.Sprint("*", keys, "|", strings.Repeat("_|", keys)))
	nodes[1].Client(t).Want("SET "+key+" v", "+OK|")
	c.WantReply(invalidation(key))
}
