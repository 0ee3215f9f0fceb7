package blocking

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/nodetest"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
)

// startWithKeyPerNode starts three nodes, and returns one key on each.
func startWithKeyPerNode(t *testing.T) (nodes []*nodetest.Node, keys [3]string) {
	nodes = nodetest.Start(t, 3, 2)
	for i := range keys {
		keys[i] = nodetest.KeyOn(i, 3, "k")
	}
	return nodes, keys
}

// sumWaiters counts the blocked commands on all nodes.
func sumWaiters(nodes []*nodetest.Node) (n int) {
	for _, nd := range nodes {
		n += nd.Executor.Waiters.Len()
	}
	return n
}

func waitAllWaiters(t *testing.T, nodes []*nodetest.Node, n int) {
	t.Helper()
	nodetest.WaitFor(t, fmt.Sprintf("%d commands to block", n), func() bool { return sumWaiters(nodes) == n })
}

// blockingPops lists each pop with a command that adds element X to key K, and the expected reply.
var blockingPops = []struct{ pop, put, reply string }{
	{"BLPOP KEYS 0", "RPUSH K X y", "*2|K|X|"},
	{"BRPOP KEYS 100", "RPUSH K y X", "*2|K|X|"},
	{"BLMPOP 0 3 KEYS LEFT COUNT 2", "RPUSH K X y", "*2|K|*2|X|y|"},
	{"BZPOPMIN KEYS 0", "ZADD K 1 X 2 y", "*3|K|X|1|"},
	{"BZPOPMAX KEYS 0", "ZADD K 1 X 0.5 y", "*3|K|X|1|"},
	{"BZMPOP 0 3 KEYS MIN", "ZADD K 1 X 2 y", "*2|K|*1|*2|X|1|"},
}

// withKeys replaces KEYS in line.
func withKeys(line string, keys [3]string) string {
	return strings.ReplaceAll(line, "KEYS", strings.Join(keys[:], " "))
}

// bulkReply expands a reply template: it substitutes K and X, and encodes the words as bulk strings.
func bulkReply(words, key, x string) string {
	var b strings.Builder
	for w := range strings.SplitSeq(strings.TrimSuffix(words, "|"), "|") {
		switch w {
		case "K":
			w = key
		case "X":
			w = x
		}
		if strings.HasPrefix(w, "*") {
			b.WriteString(w + "|")
		} else {
			fmt.Fprintf(&b, "$%d|%s|", len(w), w)
		}
	}
	return b.String()
}

// TestMultiNodePops checks that a pop takes from the first non-empty key on any node, or blocks until one has data.
func TestMultiNodePops(t *testing.T) {
	nodes, keys := startWithKeyPerNode(t)
	w := nodes[0].Client(t)
	for n, p := range blockingPops {
		pop := withKeys(p.pop, keys)
		put := func(key, x string) { w.Do(strings.NewReplacer("K", key, "X", x).Replace(p.put)) }
		for i := range 3 {
			c := nodes[(n+i)%3].Client(t)
			for k := 2; k >= i; k-- {
				put(keys[k], fmt.Sprint("x", k))
			}
			c.Want(pop, bulkReply(p.reply, keys[i], fmt.Sprint("x", i)))
			for _, key := range keys {
				w.Do("DEL " + key)
			}
			waitAllWaiters(t, nodes, 0)
			c.Send(nodetest.Cmd(pop))
			waitAllWaiters(t, nodes, 3)
			put(keys[i], "later")
			c.WantReply(bulkReply(p.reply, keys[i], "later"))
			waitAllWaiters(t, nodes, 0)
			w.Do("DEL " + keys[i])
		}
	}
}

// TestMultiNodeErrors checks that bad arguments fail at once, and a wrong type only if all earlier keys are empty.
func TestMultiNodeErrors(t *testing.T) {
	nodes, keys := startWithKeyPerNode(t)
	c := nodes[1].Client(t)
	for line, want := range map[string]string{
		"BLPOP KEYS x":          "-ERR timeout is not a float or out of range|",
		"BLPOP KEYS -1":         "-ERR timeout is negative|",
		"BLMPOP 0 3 KEYS UP":    "-ERR syntax error|",
		"BZMPOP 0 3 KEYS MIN 3": "-ERR syntax error|",
	} {
		c.Want(withKeys(line, keys), want)
	}
	c.Do("SET " + keys[1] + " text")
	const wrongType = "-WRONGTYPE Operation against a key holding the wrong kind of value|"
	c.Want(withKeys("BLPOP KEYS 0", keys), wrongType)
	c.Do("RPUSH " + keys[0] + " v")
	c.Want(withKeys("BLPOP KEYS 0", keys), nodetest.TakeReply(keys[0], "v"))
	c.Do("RPUSH " + keys[2] + " v")
	c.Want(withKeys("BLPOP KEYS 0", keys), wrongType)
	waitAllWaiters(t, nodes, 0)
}

// TestMultiNodeFIFO checks that single-key and multi-node commands blocked on a key are served in arrival order.
func TestMultiNodeFIFO(t *testing.T) {
	nodes, keys := startWithKeyPerNode(t)
	w := nodes[0].Client(t)
	var all []*nodetest.Client
	for i := range 8 {
		c, line, n := nodes[i%3].Client(t), "BLPOP KEYS 0", 3
		if i%4 == 1 {
			line, n = "BLPOP "+keys[1]+" 0", 1
		}
		before := sumWaiters(nodes)
		c.Send(nodetest.Cmd(withKeys(line, keys)))
		waitAllWaiters(t, nodes, before+n)
		all = append(all, c)
	}
	for i, c := range all {
		if i < 4 {
			w.Do(fmt.Sprintf("RPUSH %s %d", keys[1], i))
			c.WantReply(nodetest.TakeReply(keys[1], fmt.Sprint(i)))
		}
	}
	w.Do("RPUSH " + keys[1] + " 4 5 6 7") // which client gets which element is unspecified
	got := map[string]bool{}
	for _, c := range all[4:] {
		got[c.Reply()] = true
	}
	if len(got) != 4 {
		t.Errorf("got %v", got)
	}
	waitAllWaiters(t, nodes, 0)
	w.Want("EXISTS "+keys[1], ":0|")
}

// TestVirtualMultiNodeCancel checks that a client that times out, is unblocked or disconnects pops nothing.
func TestVirtualMultiNodeCancel(t *testing.T) {
	nodetest.InVirtualTime(t, func(t *testing.T) {
		nodes, keys := startWithKeyPerNode(t)
		w := nodes[0].Client(t)
		for i := range 3 {
			c := nodes[i].Client(t)
			u := nodes[i].Client(t)
			pop := withKeys("BLPOP KEYS 0", keys)
			start := time.Now()
			c.Want(withKeys("BLPOP KEYS 0.05", keys), "*-1|")
			if took := time.Since(start); took < 50*time.Millisecond {
				t.Errorf("timed out after %v", took)
			}
			id := strings.Trim(c.Do("CLIENT ID"), ":|")
			for reason, want := range map[string]string{"TIMEOUT": "*-1|", "ERROR": "-UNBLOCKED client unblocked via CLIENT UNBLOCK|"} {
				c.Send(nodetest.Cmd(pop))
				waitAllWaiters(t, nodes, 3)
				nodetest.WaitFor(t, "INFO to show it", func() bool { return strings.Contains(u.Do("INFO clients"), "blocked_clients:1|") })
				u.Want("CLIENT UNBLOCK "+id+" "+reason, ":1|")
				c.WantReply(want)
				waitAllWaiters(t, nodes, 0)
			}
			c.Send(nodetest.Cmd(pop))
			waitAllWaiters(t, nodes, 3)
			if i == 0 {
				c.Conn.Close()
			} else {
				c.Conn.(interface{ CloseWrite() error }).CloseWrite()
				c.WantClosed()
			}
			waitAllWaiters(t, nodes, 0)
			for _, key := range keys {
				w.Do("RPUSH " + key + " v")
				w.Want("LLEN "+key, ":1|")
				w.Do("DEL " + key)
			}
		}
	})
}

// TestMultiNodeSlotMoves moves slots under a blocked command, so that its keys have one primary, then several.
func TestMultiNodeSlotMoves(t *testing.T) {
	nodetest.Raced(t)
	nodes, keys := startWithKeyPerNode(t)
	c, w := nodes[0].Client(t), nodes[2].Client(t)
	move := func(key string, to int) {
		nodetest.ChangeMap(nodes, func(m *ring.Map) { m.Slots[nodetest.SlotOf(key)].Primary = ring.Index(to) })
	}
	c.Send(nodetest.Cmd(withKeys("BLPOP KEYS 0", keys)))
	waitAllWaiters(t, nodes, 3)
	for _, key := range keys {
		move(key, 1)
	}
	nodetest.WaitForWaiters(t, nodes[1], 3)
	w.Do("RPUSH " + keys[2] + " v")
	c.WantReply(nodetest.TakeReply(keys[2], "v"))
	c.Send(nodetest.Cmd(withKeys("BLPOP KEYS 0", keys))) // now all on one primary
	nodetest.WaitForWaiters(t, nodes[1], 1)
	move(keys[0], 2)
	nodetest.WaitFor(t, "it to wait for several primaries", func() bool { return nodes[1].Executor.Waiters.Len() == 2 && nodes[2].Executor.Waiters.Len() == 1 })
	w.Do("RPUSH " + keys[0] + " v")
	c.WantReply(nodetest.TakeReply(keys[0], "v"))
	waitAllWaiters(t, nodes, 0)
}

// TestMultiNodeStreams checks that the reply covers all non-empty streams, and every entry that a group delivers.
func TestMultiNodeStreams(t *testing.T) {
	nodes, keys := startWithKeyPerNode(t)
	w := nodes[0].Client(t)
	stream := func(key, id string) string {
		return fmt.Sprintf("*2|$%d|%s|*1|*2|$%d|%s|*2|$1|f|$1|v|", len(key), key, len(id), id)
	}
	for i := range 3 {
		c := nodes[i].Client(t)
		c.Want(withKeys("XREAD BLOCK 10 STREAMS KEYS $ $ $", keys), "*-1|")
		w.Do("XADD " + keys[0] + " 1-1 f v")
		w.Do("XADD " + keys[2] + " 1-1 f v")
		c.Want(withKeys("XREAD BLOCK 0 STREAMS KEYS 0 0 0", keys), "*2|"+stream(keys[0], "1-1")+stream(keys[2], "1-1"))
		c.Send(nodetest.Cmd(withKeys("XREAD BLOCK 0 STREAMS KEYS $ $ $", keys)))
		waitAllWaiters(t, nodes, 3)
		w.Do("XADD " + keys[1] + " 2-1 f v")
		c.WantReply("*1|" + stream(keys[1], "2-1"))
		waitAllWaiters(t, nodes, 0)

		read := withKeys("XREADGROUP GROUP g me BLOCK 0 STREAMS KEYS > > >", keys)
		if got := c.Do(read); !strings.HasPrefix(got, "-NOGROUP") {
			t.Errorf("without a group: %q", got)
		}
		for _, key := range keys {
			w.Want("XGROUP CREATE "+key+" g 0", "+OK|")
		}
		c.Want(read, "*3|"+stream(keys[0], "1-1")+stream(keys[1], "2-1")+stream(keys[2], "1-1"))
		c.Send(nodetest.Cmd(read))
		waitAllWaiters(t, nodes, 3)
		w.Do("XADD " + keys[2] + " 3-1 f v")
		c.WantReply("*1|" + stream(keys[2], "3-1"))
		waitAllWaiters(t, nodes, 0)
		for _, key := range keys {
			w.Do("DEL " + key)
		}
	}
}

// TestWakeupExpires has a fake peer ignore a wake-up. Other clients must be served, and the peer's passive waiter must
// stay queued for later elements.
func TestWakeupExpires(t *testing.T) {
	nodes := nodetest.StartPartial(t, 2, 1, 1, nodetest.DefaultSettings())
	nd, key := nodes[0], nodetest.KeyOn(0, 2, "k")
	p, c, w := nodes[1].DialPeer(t, nd), nd.Client(t), nd.Client(t)
	wantWakeup := func(hasData string) {
		t.Helper()
		if h, body := p.ReadRequest(); h.ID != 1 || h.Flags != bus.FlagWakeup || body != hasData {
			t.Errorf("got %+v, %q", h, body)
		}
	}
	p.SendRequest(bus.Header{ID: 1, Hops: 1, Epoch: 1}, nodetest.Cmd("LOOK-OUT "+key+" 1 0"))
	wantWakeup("\x00")
	c.Block(t, nd, 2, "BLPOP "+key+" 0")
	w.Do("RPUSH " + key + " a")
	wantWakeup("\x01")
	w.Want("LLEN "+key, ":1|") // the element is kept for the woken peer
	c.WantReply(nodetest.TakeReply(key, "a"))
	w.Do("RPUSH " + key + " b")
	w.Want("BLPOP "+key+" 0", nodetest.TakeReply(key, "b"))
	if _, err := p.Conn.Write(bus.AppendHeader(nil, bus.Header{ID: 1, Type: bus.FrameCancel, Flags: bus.FlagRearm})); err != nil {
		t.Fatal(err)
	}
	w.Do("EXISTS " + key)
	w.Do("RPUSH " + key + " c")
	wantWakeup("\x01")
}

// TestMultiNodeBlmove moves elements between lists on different nodes. After an error the element must stay.
func TestMultiNodeBlmove(t *testing.T) {
	nodes, keys := startWithKeyPerNode(t)
	w := nodes[0].Client(t)
	for i := range 3 {
		c, from, to := nodes[i].Client(t), keys[i], keys[(i+1)%3]
		for _, line := range []string{"BLMOVE " + from + " " + to + " RIGHT LEFT 0", "BRPOPLPUSH " + from + " " + to + " 100"} {
			w.Do("RPUSH " + from + " a b")
			c.Want(line, "$1|b|")
			c.Want(line, "$1|a|")
			waitAllWaiters(t, nodes, 0)
			c.Send(nodetest.Cmd(line))
			waitAllWaiters(t, nodes, 1)
			w.Want("RPUSH "+from+" c", ":1|")
			c.WantReply("$1|c|")
			w.Want("LRANGE "+to+" 0 -1", "*3|$1|c|$1|a|$1|b|")
			w.Want("EXISTS "+from, ":0|")
			w.Do("DEL " + to)
		}
		c.Want("BLMOVE "+from+" "+to+" LEFT LEFT 0.01", "*-1|")
		w.Do("SET " + to + " text")
		c.Send(nodetest.Cmd("BLMOVE " + from + " " + to + " LEFT LEFT 0"))
		waitAllWaiters(t, nodes, 1)
		w.Do("RPUSH " + from + " d")
		if got := c.Reply(); !strings.HasPrefix(got, "-WRONGTYPE") {
			t.Errorf("got %q", got)
		}
		w.Want("LRANGE "+from+" 0 -1", "*1|$1|d|")
		w.Do("DEL " + from)
		w.Do("DEL " + to)
	}
}

// TestMultiNodeWithFakePrimary checks that the second key is not popped until the first is known to be empty, nor while
// a pop of the first is in flight.
func TestMultiNodeWithFakePrimary(t *testing.T) {
	nd, links, nodes := nodetest.StartWithFakePeer(t, nodetest.DefaultSettings())
	peer := nodetest.AwaitPeer(t, nd, links, nodes[1])
	c, w := nd.Client(t), nd.Client(t)
	far, near := nodetest.KeyOn(1, 2, "far"), nodetest.KeyOn(0, 2, "near")
	again := func(id uint32, flags uint8) {
		t.Helper()
		if h, _ := peer.ReadRequest(); h.Type != bus.FrameCancel || h.ID != id || h.Flags != flags {
			t.Errorf("got %+v", h)
		}
	}
	w.Do("RPUSH " + near + " a")
	c.Send(nodetest.Cmd("BLPOP " + far + " " + near + " 0"))
	passive := peer.Expect("look-out " + far + " 1 0").ID
	w.Want("LLEN "+near, ":1|")
	peer.SendWakeup(passive, 1)
	take := peer.Expect("LPOP " + far).ID
	w.Want("LLEN "+near, ":1|")
	peer.SendReply(take, "$-1\r\n") // another client was faster
	again(passive, bus.FlagRearm)
	c.WantReply(nodetest.TakeReply(near, "a"))
	again(passive, bus.FlagTimedOut)
	peer.SendReply(passive, "*-1\r\n")

	c.Send(nodetest.Cmd("BLPOP " + far + " " + near + " 0"))
	passive = peer.Expect("look-out " + far + " 1 0").ID
	peer.SendWakeup(passive, 0)
	nodetest.WaitForWaiters(t, nd, 1)
	peer.SendWakeup(passive, 1)
	take = peer.Expect("LPOP " + far).ID
	w.Do("RPUSH " + near + " b")
	peer.SendReply(take, "$1\r\nx\r\n")
	c.WantReply(nodetest.TakeReply(far, "x"))
	again(passive, bus.FlagTimedOut)
	peer.SendReply(passive, "*-1\r\n")
	nodetest.WaitForWaiters(t, nd, 0)
	w.Want("LPOP "+near, "$1|b|")
}

// TestMultiNodeAfterLinkLoss splits a command's keys over two nodes after its primary is lost. If the command had
// already been served, the client must get that reply.
func TestMultiNodeAfterLinkLoss(t *testing.T) {
	nodetest.Raced(t)
	for _, served := range []bool{true, false} {
		nd, links, nodes := nodetest.StartWithFakePeer(t, nodetest.DefaultSettings())
		peer := nodetest.AwaitPeer(t, nd, links, nodes[1])
		c := nd.Client(t)
		a, b := nodetest.KeyOn(1, 2, "a"), nodetest.KeyOn(1, 2, "b")
		line := "BLPOP " + a + " " + b + " 0"
		c.Send(nodetest.Cmd(line))
		peer.Expect(line)
		id := peer.IDs[line]
		nodetest.ChangeMap(nodes, func(m *ring.Map) { m.Slots[nodetest.SlotOf(b)].Primary = 0 })
		peer.Conn.Close()
		peer = nodetest.AwaitPeer(t, nd, links, nodes[1])
		question := "LPOP " + a + " 0"
		h := peer.Expect(question)
		if h.Flags&bus.FlagRetry == 0 || peer.IDs[question].Number != id.Number || peer.IDs[question].Origin != id.Origin {
			t.Errorf("asked by the id %v, and not %v", peer.IDs[question], id)
		}
		if served {
			peer.SendReply(h.ID, strings.ReplaceAll(nodetest.TakeReply(b, "v"), "|", "\r\n"))
			c.WantReply(nodetest.TakeReply(b, "v"))
			continue
		}
		peer.SendReply(h.ID, "$-1\r\n")
		peer.SendWakeup(peer.Expect("look-out "+a+" 1 0").ID, 0)
		nd.Client(t).Do("RPUSH " + b + " w")
		c.WantReply(nodetest.TakeReply(b, "w"))
	}
}

// TestMultiNodeWithOldNodes checks that all keys need one primary until every node supports passive waiters.
func TestMultiNodeWithOldNodes(t *testing.T) {
	nodes := nodetest.StartWith(t, 2, 2, 1, nodetest.DefaultSettings(), func(nodes []*nodetest.Node) {
		for _, nd := range nodes {
			nd.OldProtocol = true
		}
	})
	a, b := nodetest.KeyOn(0, 2, "a"), nodetest.KeyOn(1, 2, "b")
	for _, nd := range nodes {
		c := nd.Client(t)
		for _, line := range []string{"BLPOP " + a + " " + b + " 1", "XREAD BLOCK 1 STREAMS " + a + " " + b + " 0 0"} {
			if got := c.Do(line); !strings.HasPrefix(got, "-CROSSSLOT") {
				t.Errorf("%s: %q", line, got)
			}
		}
	}
}

// TestMultiNodeOnNewNode checks that a new node holds the command until it knows the cluster's protocol level.
func TestMultiNodeOnNewNode(t *testing.T) {
	nodes := nodetest.Start(t, 2, 1)
	nd := nodes[0]
	is := func(new bool, lease time.Duration) {
		nd.Mu.Lock()
		nd.OldProtocol = !new
		nd.Mu.Unlock()
		nd.SetLease(lease)
	}
	a, b := nodetest.KeyOn(0, 2, "a"), nodetest.KeyOn(1, 2, "b")
	c, w := nd.Client(t), nodes[1].Client(t)
	is(false, 0)
	c.Send(nodetest.Cmd("BLPOP " + a + " " + b + " 0"))
	nodetest.WaitFor(t, "the command to be held", func() bool { return nd.Count(stats.Parked) == 1 })
	is(true, 1<<62)
	waitAllWaiters(t, nodes, 2)
	w.Do("RPUSH " + b + " v")
	c.WantReply(nodetest.TakeReply(b, "v"))
}
