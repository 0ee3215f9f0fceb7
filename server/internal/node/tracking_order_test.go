package node

import (
	"strings"
	"testing"

	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
)

// stall has a node hold all requests until the result is called.
func stall(nd *testNode) (goOn func()) {
	nd.setLease(0)
	return func() { nd.setLease(1 << 62) }
}

func waitStalled(t *testing.T, nd *testNode) {
	t.Helper()
	waitFor(t, "a request to be held", func() bool { return nd.count(stats.Holding) == 1 })
}

// wantEntries reads up to the reply of XREAD. Invalidations may come before it.
func (c *tclient) wantEntries(t *testing.T, key string) {
	t.Helper()
	reply := c.reply()
	for reply == invalidation(key) {
		reply = c.reply()
	}
	if !strings.HasPrefix(reply, "%1|") {
		t.Fatalf("XREAD: %q", reply)
	}
}

// TestParkedWaitingReadIsInvalidated ends the mark of an XREAD BLOCK that cannot leave yet. Nothing tracks its reply then, so the client must be told behind it.
func TestParkedWaitingReadIsInvalidated(t *testing.T) {
	nodes := hearing(t, startNodes(t, 3, 1))
	key, c := keyOn(1, 3, "s"), nodes[0].tracker(t, "")
	goOn := stall(nodes[2])
	c.send(cmd("SET " + keyOn(2, 3, "stuck") + " 1"))
	waitStalled(t, nodes[2])
	change(nodes, func(*ring.Map) {}) // what follows waits for the replies by the older map
	nodes[0].client(t).want("GET "+key, "$-1|")
	c.send(cmd("XREAD BLOCK 0 STREAMS " + key + " 0"))
	waitFor(t, "the mark", func() bool { return nodes[1].tracking.Marked() == 1 })
	nodes[1].client(t).do("XADD " + key + " 1-1 f v")
	c.wantReply(invalidation(key))
	goOn()
	c.wantReply("+OK|")
	c.wantEntries(t, key)
	c.wantReply(invalidation(key))
}

// TestWaitingReadIsInvalidatedAtOnce has a late reply follow that of XREAD BLOCK. The invalidation of the stream must not wait for it.
func TestWaitingReadIsInvalidatedAtOnce(t *testing.T) {
	nodes := hearing(t, startNodes(t, 3, 1))
	key, c, w := keyOn(1, 3, "s"), nodes[0].tracker(t, ""), nodes[1].client(t)
	w.do("XADD " + key + " 1-1 f v")
	stall(nodes[2])
	c.send(cmd("XREAD BLOCK 0 STREAMS "+key+" 1-1"), cmd("SET "+keyOn(2, 3, "stuck")+" 1"))
	waitWaiters(t, nodes[1], 1)
	w.do("XDEL " + key + " 1-1")
	c.wantReply(invalidation(key))
	w.do("XADD " + key + " 2-1 f v")
	c.wantEntries(t, key)
	c.wantReply(invalidation(key))
}

// TestOldValueBetweenLateReplies has an invalidation pass a reply with the old value. The client must be told again behind that one, although a later reply is still owed.
func TestOldValueBetweenLateReplies(t *testing.T) {
	nodes := hearing(t, startNodes(t, 4, 1))
	key, c := keyOn(0, 4, "k"), nodes[0].tracker(t, "")
	goOn := stall(nodes[1])
	stall(nodes[2])
	c.send(cmd("SET "+keyOn(1, 4, "first")+" 1"), cmd("GET "+key), cmd("SET "+keyOn(2, 4, "last")+" 1"))
	waitStalled(t, nodes[2])
	nodes[3].client(t).want("SET "+key+" 1", "+OK|")
	c.wantReply(invalidation(key))
	goOn()
	c.wantReply("+OK|")
	c.wantReply("_|")
	c.wantReply(invalidation(key))
}

// TestNoLoopTellsOfWhomItWakes: what a waiting client does is not the write of the client that has woken it.
func TestNoLoopTellsOfWhomItWakes(t *testing.T) {
	nodes := hearing(t, startNodes(t, 2, 1))
	for owner, nd := range nodes {
		from := keyOn(owner, 2, "l")
		to, c := "{"+from+"}to", nodes[0].tracker(t, "NOLOOP")
		c.want("LLEN "+to, ":0|")
		nodes[0].client(t).block(t, nd, 1, "BLMOVE "+from+" "+to+" LEFT LEFT 0")
		c.send(cmd("LPUSH " + from + " x"))
		if got := c.reply() + c.reply(); !strings.Contains(got, invalidation(to)) {
			t.Errorf("the client has got %q", got)
		}
	}
}

// handOverAll gives all slots to the first node, as a drain does.
func handOverAll(t *testing.T, nodes []*testNode, c *tclient) {
	t.Helper()
	change(nodes, func(m *ring.Map) {
		for slot := range m.Slots {
			if s := &m.Slots[slot]; s.Primary != 0 {
				s.Next = 0
			}
		}
	})
	c.want("PING", "+PONG|")
	change(nodes, func(m *ring.Map) {
		for slot := range m.Slots {
			if s := &m.Slots[slot]; s.Primary != 0 {
				s.Primary, s.Next, s.Epoch = 0, ring.None, s.Epoch+1
			}
		}
	})
}

// TestPrefixesOfDrainedNode: a client with BCAST may miss the last changes of a node that gives all its slots away.
func TestPrefixesOfDrainedNode(t *testing.T) {
	t.Run("it was not heard", func(t *testing.T) {
		nodes := startSome(t, 2, 1, 1, testSettings)[:1]
		c := nodes[0].tracker(t, "BCAST")
		handOverAll(t, nodes, c)
		c.wantReply(forgetAll)
	})
	t.Run("it is lost afterwards", func(t *testing.T) {
		nodes := hearing(t, startNodes(t, 2, 1))
		c := nodes[0].tracker(t, "BCAST")
		handOverAll(t, nodes, c)
		c.want("PING", "+PONG|")
		nodes[1].Close()
		c.wantReply(forgetAll)
	})
}

// TestPrefixesBeginInMulti: EXEC is answered before the owners know the prefixes, so reads that follow it may miss a change.
func TestPrefixesBeginInMulti(t *testing.T) {
	c := hearing(t, startNodes(t, 2, 1))[0].client(t)
	c.do("HELLO 3")
	c.wantMulti("*1|+OK|", "CLIENT TRACKING ON BCAST")
	c.wantReply(forgetAll)
}
