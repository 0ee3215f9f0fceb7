package node

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
)

// spreadKeys starts three nodes, and answers a key of each.
func spreadKeys(t *testing.T) (nodes []*testNode, keys [3]string) {
	nodes = startNodes(t, 3, 2)
	for i := range keys {
		keys[i] = keyOn(i, 3, "k")
	}
	return nodes, keys
}

// sumWaiters counts the commands that wait at all nodes.
func sumWaiters(nodes []*testNode) (n int) {
	for _, nd := range nodes {
		n += nd.owner.Waiters.Len()
	}
	return n
}

func waitAllWaiters(t *testing.T, nodes []*testNode, n int) {
	t.Helper()
	waitFor(t, fmt.Sprintf("%d commands to wait", n), func() bool { return sumWaiters(nodes) == n })
}

// spreadPops are commands that pop, with what puts an element X into a key K, and the reply that has it.
var spreadPops = []struct{ pop, put, reply string }{
	{"BLPOP KEYS 0", "RPUSH K X y", "*2|K|X|"},
	{"BRPOP KEYS 100", "RPUSH K y X", "*2|K|X|"},
	{"BLMPOP 0 3 KEYS LEFT COUNT 2", "RPUSH K X y", "*2|K|*2|X|y|"},
	{"BZPOPMIN KEYS 0", "ZADD K 1 X 2 y", "*3|K|X|1|"},
	{"BZPOPMAX KEYS 0", "ZADD K 1 X 0.5 y", "*3|K|X|1|"},
	{"BZMPOP 0 3 KEYS MIN", "ZADD K 1 X 2 y", "*2|K|*1|*2|X|1|"},
}

// with has a line about the keys.
func with(line string, keys [3]string) string {
	return strings.ReplaceAll(line, "KEYS", strings.Join(keys[:], " "))
}

// spreadReply writes the words of a reply as bulk strings.
func spreadReply(words, key, x string) string {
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

// TestSpreadPops: a command that pops gets what is there of the first key that has something, whichever nodes have the keys, and else what comes.
func TestSpreadPops(t *testing.T) {
	nodes, keys := spreadKeys(t)
	w := nodes[0].client(t)
	for n, p := range spreadPops {
		pop := with(p.pop, keys)
		put := func(key, x string) { w.do(strings.NewReplacer("K", key, "X", x).Replace(p.put)) }
		for i := range 3 {
			c := nodes[(n+i)%3].client(t)
			for k := 2; k >= i; k-- {
				put(keys[k], fmt.Sprint("x", k))
			}
			c.want(pop, spreadReply(p.reply, keys[i], fmt.Sprint("x", i)))
			for _, key := range keys {
				w.do("DEL " + key)
			}
			waitAllWaiters(t, nodes, 0)
			c.send(cmd(pop))
			waitAllWaiters(t, nodes, 3)
			put(keys[i], "later")
			c.wantReply(spreadReply(p.reply, keys[i], "later"))
			waitAllWaiters(t, nodes, 0)
			w.do("DEL " + keys[i])
		}
	}
}

// TestSpreadErrors: wrong arguments are refused at once, and a key of another type counts when it is its turn.
func TestSpreadErrors(t *testing.T) {
	nodes, keys := spreadKeys(t)
	c := nodes[1].client(t)
	for line, want := range map[string]string{
		"BLPOP KEYS x":          "-ERR timeout is not a float or out of range|",
		"BLPOP KEYS -1":         "-ERR timeout is negative|",
		"BLMPOP 0 3 KEYS UP":    "-ERR syntax error|",
		"BZMPOP 0 3 KEYS MIN 3": "-ERR syntax error|",
	} {
		c.want(with(line, keys), want)
	}
	c.do("SET " + keys[1] + " text")
	const wrongType = "-WRONGTYPE Operation against a key holding the wrong kind of value|"
	c.want(with("BLPOP KEYS 0", keys), wrongType)
	c.do("RPUSH " + keys[0] + " v")
	c.want(with("BLPOP KEYS 0", keys), taken(keys[0], "v"))
	c.do("RPUSH " + keys[2] + " v")
	c.want(with("BLPOP KEYS 0", keys), wrongType)
	waitAllWaiters(t, nodes, 0)
}

// TestSpreadOrder: whoever waited first for a key is served first, whether it waits for others as well.
func TestSpreadOrder(t *testing.T) {
	nodes, keys := spreadKeys(t)
	w := nodes[0].client(t)
	var all []*tclient
	for i := range 8 {
		c, line, n := nodes[i%3].client(t), "BLPOP KEYS 0", 3
		if i%4 == 1 {
			line, n = "BLPOP "+keys[1]+" 0", 1
		}
		before := sumWaiters(nodes)
		c.send(cmd(with(line, keys)))
		waitAllWaiters(t, nodes, before+n)
		all = append(all, c)
	}
	for i, c := range all {
		if i < 4 {
			w.do(fmt.Sprintf("RPUSH %s %d", keys[1], i))
			c.wantReply(taken(keys[1], fmt.Sprint(i)))
		}
	}
	w.do("RPUSH " + keys[1] + " 4 5 6 7") // several at once: who gets which of them is not said
	got := map[string]bool{}
	for _, c := range all[4:] {
		got[c.reply()] = true
	}
	if len(got) != 4 {
		t.Errorf("got %v", got)
	}
	waitAllWaiters(t, nodes, 0)
	w.want("EXISTS "+keys[1], ":0|")
}

// TestVirtualSpreadEnds: a client that times out, is unblocked or goes takes nothing.
func TestVirtualSpreadEnds(t *testing.T) {
	virtually(t, func(t *testing.T) {
		nodes, keys := spreadKeys(t)
		w := nodes[0].client(t)
		for i := range 3 {
			c := nodes[i].client(t)
			u := nodes[i].client(t)
			pop := with("BLPOP KEYS 0", keys)
			start := time.Now()
			c.want(with("BLPOP KEYS 0.05", keys), "*-1|")
			if took := time.Since(start); took < 50*time.Millisecond {
				t.Errorf("timed out after %v", took)
			}
			id := strings.Trim(c.do("CLIENT ID"), ":|")
			for reason, want := range map[string]string{"TIMEOUT": "*-1|", "ERROR": "-UNBLOCKED client unblocked via CLIENT UNBLOCK|"} {
				c.send(cmd(pop))
				waitAllWaiters(t, nodes, 3)
				waitFor(t, "INFO to show it", func() bool { return strings.Contains(u.do("INFO clients"), "blocked_clients:1|") })
				u.want("CLIENT UNBLOCK "+id+" "+reason, ":1|")
				c.wantReply(want)
				waitAllWaiters(t, nodes, 0)
			}
			c.send(cmd(pop))
			waitAllWaiters(t, nodes, 3)
			if i == 0 {
				c.nc.Close()
			} else {
				c.nc.(interface{ CloseWrite() error }).CloseWrite()
				c.wantEnd()
			}
			waitAllWaiters(t, nodes, 0)
			for _, key := range keys {
				w.do("RPUSH " + key + " v")
				w.want("LLEN "+key, ":1|")
				w.do("DEL " + key)
			}
		}
	})
}

// TestSpreadMoves: slots get other owners while a command waits, so that its keys have one owner, and then several again.
func TestSpreadMoves(t *testing.T) {
	nodes, keys := spreadKeys(t)
	c, w := nodes[0].client(t), nodes[2].client(t)
	move := func(key string, to int) {
		change(nodes, func(m *ring.Map) { m.Slots[slotOf(key)].Primary = ring.Index(to) })
	}
	c.send(cmd(with("BLPOP KEYS 0", keys)))
	waitAllWaiters(t, nodes, 3)
	for _, key := range keys {
		move(key, 1)
	}
	waitWaiters(t, nodes[1], 3)
	w.do("RPUSH " + keys[2] + " v")
	c.wantReply(taken(keys[2], "v"))
	c.send(cmd(with("BLPOP KEYS 0", keys))) // of one owner
	waitWaiters(t, nodes[1], 1)
	move(keys[0], 2)
	waitFor(t, "it to wait for several owners", func() bool { return nodes[1].owner.Waiters.Len() == 2 && nodes[2].owner.Waiters.Len() == 1 })
	w.do("RPUSH " + keys[0] + " v")
	c.wantReply(taken(keys[0], "v"))
	waitAllWaiters(t, nodes, 0)
}

// TestSpreadStreams: the reply has all streams in which there is something, and whatever a group gives out is in a reply.
func TestSpreadStreams(t *testing.T) {
	nodes, keys := spreadKeys(t)
	w := nodes[0].client(t)
	stream := func(key, id string) string {
		return fmt.Sprintf("*2|$%d|%s|*1|*2|$%d|%s|*2|$1|f|$1|v|", len(key), key, len(id), id)
	}
	for i := range 3 {
		c := nodes[i].client(t)
		c.want(with("XREAD BLOCK 10 STREAMS KEYS $ $ $", keys), "*-1|")
		w.do("XADD " + keys[0] + " 1-1 f v")
		w.do("XADD " + keys[2] + " 1-1 f v")
		c.want(with("XREAD BLOCK 0 STREAMS KEYS 0 0 0", keys), "*2|"+stream(keys[0], "1-1")+stream(keys[2], "1-1"))
		c.send(cmd(with("XREAD BLOCK 0 STREAMS KEYS $ $ $", keys)))
		waitAllWaiters(t, nodes, 3)
		w.do("XADD " + keys[1] + " 2-1 f v")
		c.wantReply("*1|" + stream(keys[1], "2-1"))
		waitAllWaiters(t, nodes, 0)

		read := with("XREADGROUP GROUP g me BLOCK 0 STREAMS KEYS > > >", keys)
		if got := c.do(read); !strings.HasPrefix(got, "-NOGROUP") {
			t.Errorf("without a group: %q", got)
		}
		for _, key := range keys {
			w.want("XGROUP CREATE "+key+" g 0", "+OK|")
		}
		c.want(read, "*3|"+stream(keys[0], "1-1")+stream(keys[1], "2-1")+stream(keys[2], "1-1"))
		c.send(cmd(read))
		waitAllWaiters(t, nodes, 3)
		w.do("XADD " + keys[2] + " 3-1 f v")
		c.wantReply("*1|" + stream(keys[2], "3-1"))
		waitAllWaiters(t, nodes, 0)
		for _, key := range keys {
			w.do("DEL " + key)
		}
	}
}

// TestSpreadOfferLapses plays the node of a client that does not answer an offer: others are served, and it keeps its place for what comes later.
func TestSpreadOfferLapses(t *testing.T) {
	nodes := startSome(t, 2, 1, 1, testSettings)
	nd, key := nodes[0], keyOn(0, 2, "k")
	p, c, w := nodes[1].dialAs(t, nd), nd.client(t), nd.client(t)
	wantOffer := func(something string) {
		t.Helper()
		if h, body := p.request(); h.ID != 1 || h.Flags != bus.FlagOffer || body != something {
			t.Errorf("got %+v, %q", h, body)
		}
	}
	p.ask(bus.Header{ID: 1, Hops: 1, Epoch: 1}, cmd("LOOK-OUT "+key+" 1 0"))
	wantOffer("\x00")
	c.block(t, nd, 2, "BLPOP "+key+" 0")
	w.do("RPUSH " + key + " a")
	wantOffer("\x01")
	w.want("LLEN "+key, ":1|") // it is promised
	c.wantReply(taken(key, "a"))
	w.do("RPUSH " + key + " b")
	w.want("BLPOP "+key+" 0", taken(key, "b"))
	if _, err := p.nc.Write(bus.AppendHeader(nil, bus.Header{ID: 1, Type: bus.FrameCancel, Flags: bus.FlagAgain})); err != nil {
		t.Fatal(err)
	}
	w.do("EXISTS " + key)
	w.do("RPUSH " + key + " c")
	wantOffer("\x01")
}

// TestSpreadBlmove: an element moves from a list of one node to a list of another, at once or when it comes, and else stays where it is.
func TestSpreadBlmove(t *testing.T) {
	nodes, keys := spreadKeys(t)
	w := nodes[0].client(t)
	for i := range 3 {
		c, from, to := nodes[i].client(t), keys[i], keys[(i+1)%3]
		for _, line := range []string{"BLMOVE " + from + " " + to + " RIGHT LEFT 0", "BRPOPLPUSH " + from + " " + to + " 100"} {
			w.do("RPUSH " + from + " a b")
			c.want(line, "$1|b|")
			c.want(line, "$1|a|")
			waitAllWaiters(t, nodes, 0)
			c.send(cmd(line))
			waitAllWaiters(t, nodes, 1)
			w.want("RPUSH "+from+" c", ":1|")
			c.wantReply("$1|c|")
			w.want("LRANGE "+to+" 0 -1", "*3|$1|c|$1|a|$1|b|")
			w.want("EXISTS "+from, ":0|")
			w.do("DEL " + to)
		}
		c.want("BLMOVE "+from+" "+to+" LEFT LEFT 0.01", "*-1|")
		w.do("SET " + to + " text")
		c.send(cmd("BLMOVE " + from + " " + to + " LEFT LEFT 0"))
		waitAllWaiters(t, nodes, 1)
		w.do("RPUSH " + from + " d")
		if got := c.reply(); !strings.HasPrefix(got, "-WRONGTYPE") {
			t.Errorf("got %q", got)
		}
		w.want("LRANGE "+from+" 0 -1", "*1|$1|d|")
		w.do("DEL " + from)
		w.do("DEL " + to)
	}
}

// offer gives a lookout an offer, or says that there is nothing.
func (p *peerLink) offer(id uint32, something byte) {
	p.tb.Helper()
	b := bus.AppendHeader(nil, bus.Header{Bytes: 1, ID: id, Type: bus.FrameReply, Flags: bus.FlagOffer})
	if _, err := p.nc.Write(append(b, something)); err != nil {
		p.tb.Fatal(err)
	}
}

// TestSpreadOverALink plays the owner of one of two keys. Nothing is taken from the second key before it is known that the first has nothing, nor while an element is being
// taken from that.
func TestSpreadOverALink(t *testing.T) {
	nd, links, nodes := played(t, testSettings)
	peer := awaitLink(t, nd, links, nodes[1])
	c, w := nd.client(t), nd.client(t)
	far, near := keyOn(1, 2, "far"), keyOn(0, 2, "near")
	again := func(id uint32, flags uint8) {
		t.Helper()
		if h, _ := peer.request(); h.Type != bus.FrameCancel || h.ID != id || h.Flags != flags {
			t.Errorf("got %+v", h)
		}
	}
	w.do("RPUSH " + near + " a")
	c.send(cmd("BLPOP " + far + " " + near + " 0"))
	lookout := peer.expect("look-out " + far + " 1 0").ID
	w.want("LLEN "+near, ":1|")
	peer.offer(lookout, 1)
	take := peer.expect("LPOP " + far).ID
	w.want("LLEN "+near, ":1|")
	peer.answer(take, "$-1\r\n") // somebody else was faster
	again(lookout, bus.FlagAgain)
	c.wantReply(taken(near, "a"))
	again(lookout, bus.FlagTimedOut)
	peer.answer(lookout, "*-1\r\n")

	c.send(cmd("BLPOP " + far + " " + near + " 0"))
	lookout = peer.expect("look-out " + far + " 1 0").ID
	peer.offer(lookout, 0)
	waitWaiters(t, nd, 1)
	peer.offer(lookout, 1)
	take = peer.expect("LPOP " + far).ID
	w.do("RPUSH " + near + " b")
	peer.answer(take, "$1\r\nx\r\n")
	c.wantReply(taken(far, "x"))
	again(lookout, bus.FlagTimedOut)
	peer.answer(lookout, "*-1\r\n")
	waitWaiters(t, nd, 0)
	w.want("LPOP "+near, "$1|b|")
}

// TestSpreadAfterLoss: the keys of a command had one owner, which is lost, and have several then. The command may have been served, and then gets that reply.
func TestSpreadAfterLoss(t *testing.T) {
	for _, served := range []bool{true, false} {
		nd, links, nodes := played(t, testSettings)
		peer := awaitLink(t, nd, links, nodes[1])
		c := nd.client(t)
		a, b := keyOn(1, 2, "a"), keyOn(1, 2, "b")
		line := "BLPOP " + a + " " + b + " 0"
		c.send(cmd(line))
		peer.expect(line)
		id := peer.ids[line]
		change(nodes, func(m *ring.Map) { m.Slots[slotOf(b)].Primary = 0 })
		peer.nc.Close()
		peer = awaitLink(t, nd, links, nodes[1])
		question := "LPOP " + a + " 0"
		h := peer.expect(question)
		if h.Flags&bus.FlagRepeat == 0 || peer.ids[question].Number != id.Number || peer.ids[question].Origin != id.Origin {
			t.Errorf("asked by the id %v, and not %v", peer.ids[question], id)
		}
		if served {
			peer.answer(h.ID, strings.ReplaceAll(taken(b, "v"), "|", "\r\n"))
			c.wantReply(taken(b, "v"))
			continue
		}
		peer.answer(h.ID, "$-1\r\n")
		peer.offer(peer.expect("look-out "+a+" 1 0").ID, 0)
		nd.client(t).do("RPUSH " + b + " w")
		c.wantReply(taken(b, "w"))
	}
}

// TestSpreadAmongOldNodes: as long as a node does not know lookouts, keys must have one owner.
func TestSpreadAmongOldNodes(t *testing.T) {
	nodes := startSomeWith(t, 2, 2, 1, testSettings, func(nodes []*testNode) {
		for _, nd := range nodes {
			nd.old = true
		}
	})
	a, b := keyOn(0, 2, "a"), keyOn(1, 2, "b")
	for _, nd := range nodes {
		c := nd.client(t)
		for _, line := range []string{"BLPOP " + a + " " + b + " 1", "XREAD BLOCK 1 STREAMS " + a + " " + b + " 0 0"} {
			if got := c.do(line); !strings.HasPrefix(got, "-CROSSSLOT") {
				t.Errorf("%s: %q", line, got)
			}
		}
	}
}

// TestSpreadAtANewNode: a node that has just started does not know yet what the others understand. Until it does, commands wait.
func TestSpreadAtANewNode(t *testing.T) {
	nodes := startNodes(t, 2, 1)
	nd := nodes[0]
	is := func(new bool, lease time.Duration) {
		nd.mu.Lock()
		nd.old = !new
		nd.mu.Unlock()
		nd.setLease(lease)
	}
	a, b := keyOn(0, 2, "a"), keyOn(1, 2, "b")
	c, w := nd.client(t), nodes[1].client(t)
	is(false, 0)
	c.send(cmd("BLPOP " + a + " " + b + " 0"))
	waitFor(t, "the command to be held", func() bool { return nd.count(stats.Parked) == 1 })
	is(true, 1<<62)
	waitAllWaiters(t, nodes, 2)
	w.do("RPUSH " + b + " v")
	c.wantReply(taken(b, "v"))
}
