package node

import (
	"context"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/internal/clock"
	"github.com/ringcache/ringcache/internal/writeid"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/ring/control"
	"github.com/ringcache/ringcache/server/internal/dispatch/proxy"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
	"github.com/ringcache/ringcache/server/internal/dispatch/session"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
)

func TestLostLink(t *testing.T) {
	nd, links, nodes := played(t, testSettings)
	peer := awaitLink(t, nd, links, nodes[1])
	c := nd.client(t)
	far, near, other := keyOn(1, 2, "far"), keyOn(0, 2, "near"), keyOn(1, 2, "other")
	c.send(cmd("GET "+far), cmd("SET "+far+" v"), cmd("SET "+near+" n"), cmd("STRLEN "+far), cmd("GET "+near), cmd("INCR "+other),
		cmd("GET "+other))
	peer.expect("GET " + far)
	set := peer.expect("SET " + far + " v")
	peer.expect("STRLEN " + far)
	peer.expect("INCR " + other)
	peer.expect("GET " + other)
	peer.answer(set.ID, "+OK\r\n") // answered, only not in turn
	waitFor(t, "the reply to arrive", func() bool { return nd.count(stats.InFlight) == 4 })
	incr := peer.ids["INCR "+other]
	peer.nc.Close()
	peer = accept(t, links)
	size := peer.expect("STRLEN " + far)
	if h := peer.expect("INCR " + other); h.Flags&bus.FlagRepeat == 0 || peer.id.Origin != incr.Origin || peer.id.Number != incr.Number {
		t.Errorf("%v came again as %v, flags %x", incr, peer.id, h.Flags)
	} else {
		peer.answer(h.ID, ":1\r\n")
	}
	peer.answer(peer.expect("GET "+other).ID, "$1\r\n1\r\n")
	peer.answer(size.ID, ":7\r\n")
	// What was read before the write that has been answered cannot be read again.
	for _, want := range []string{"-" + request.ErrLostRead + "|", "+OK|", "+OK|", ":7|", "$1|n|", ":1|", "$1|1|"} {
		c.wantReply(want)
	}

	// A read is not tried again where it would see what the same client wrote after it.
	d := nd.client(t)
	c.send(cmd("GET "+far), cmd("MGET "+other+" "+near), cmd("SET "+far+" w"))
	d.send(cmd("GET " + far))
	for range 4 {
		peer.request()
	}
	peer.nc.Close()
	peer = accept(t, links)
	for range 3 {
		switch h, body := peer.request(); {
		case strings.Contains(body, "SET"):
			peer.answer(h.ID, "+OK\r\n")
		case strings.Contains(body, "MGET"):
			peer.answer(h.ID, "*1\r\n$1\r\no\r\n")
		default:
			peer.answer(h.ID, "$1\r\nw\r\n")
		}
	}
	for _, want := range []string{"-" + request.ErrLostRead + "|", "*2|$1|o|$1|n|", "+OK|"} {
		c.wantReply(want)
	}
	d.wantReply("$1|w|")
}

// TestWritesAreTriedAgain: what a peer has not answered when its link is lost is sent by the next one, in its order; what the peer may have
// read, as a repeat.
func TestWritesAreTriedAgain(t *testing.T) {
	slowUnderRace(t)
	nd, links, nodes := played(t, testSettings)
	peer := awaitLink(t, nd, links, nodes[1])
	nd.speak(5) // clients send on behind long writes
	c := nd.client(t)
	far := keyOn(1, 2, "far")
	const n = 40
	var first writeid.ID
	big := strings.Repeat("x", 1<<20)
	go func() {
		for i := range n {
			c.send(encode("SETRANGE", far, fmt.Sprint(i), big))
		}
	}()
	waitFor(t, "all to be on the way", func() bool { return nd.count(stats.InFlight) == n })
	peer.nc.Close()
	peer = accept(t, links)
	sent := 0
	for i := range n {
		h, body := peer.request()
		if h.Flags&bus.FlagRepeat != 0 {
			if sent++; sent != i+1 {
				t.Errorf("request %d was on its way before, %d only of those in front of it", i, sent-1)
			}
		}
		if i == 0 {
			first = peer.id
		}
		if peer.id.Origin != first.Origin || peer.id.Number != first.Number+uint64(i) || peer.id.Low > peer.id.Number {
			t.Errorf("request %d has the id %v", i, peer.id)
		}
		if want := encode("SETRANGE", far, fmt.Sprint(i), big); body != want {
			t.Fatalf("request %d is %.60q", i, body)
		}
		peer.answer(h.ID, fmt.Sprintf(":%d\r\n", i))
	}
	if sent <= 0 || sent == n {
		t.Errorf("%d writes count as sent", sent)
	}
	for i := range n {
		c.wantReply(fmt.Sprintf(":%d|", i))
	}
}

// TestLostPart: the part of a cluster-wide command goes to its own node again.
func TestLostPart(t *testing.T) {
	nd, links, nodes := played(t, testSettings)
	peer := awaitLink(t, nd, links, nodes[1])
	c := nd.client(t)
	c.want("SET "+keyOn(0, 2, "near")+" v", "+OK|")

	c.send(cmd("DBSIZE"))
	peer.expect("DBSIZE")
	peer.nc.Close()
	peer = accept(t, links)
	h := peer.expect("DBSIZE")
	if h.Flags&bus.FlagPart == 0 {
		t.Error("the second time it is not a part")
	}
	peer.answer(h.ID, ":41\r\n")
	c.wantReply(":42|")

	// One that writes is named, so that it is done once.
	c.send(cmd("FLUSHALL"), cmd("PING"))
	first := peer.expect("FLUSHALL")
	id := peer.id
	if id.Origin == 0 || first.Flags&bus.FlagRepeat != 0 {
		t.Errorf("FLUSHALL has the id %v, flags %b", id, first.Flags)
	}
	peer.nc.Close()
	peer = accept(t, links)
	h = peer.expect("FLUSHALL")
	if peer.id.Origin != id.Origin || peer.id.Number != id.Number || h.Flags&bus.FlagPart == 0 || h.Flags&bus.FlagRepeat == 0 {
		t.Errorf("the second time FLUSHALL has the id %v, flags %b; before %v", peer.id, h.Flags, id)
	}
	peer.answer(h.ID, "+OK\r\n")
	c.wantReply("+OK|")
	c.wantReply("+PONG|")
	onLoop(t, nd.loops[0], func() {
		if !nd.loops[0].allSettled() {
			t.Error("a number is open still")
		}
	})

	// The node is gone, and its slots are this node's by the time the part is tried again.
	c.want("SET "+keyOn(0, 2, "near")+" v", "+OK|")
	c.send(cmd("DBSIZE"))
	peer.expect("DBSIZE")
	nodes[1].bus.Handle(bus.KindProxy, nil)
	peer.nc.Close()
	waitFor(t, "the part to be held", func() bool { return nd.count(stats.Holding) == 1 })
	change(nodes, func(m *ring.Map) {
		for s := range m.Slots {
			m.Slots[s].Primary = 0
		}
	})
	c.wantReply(":1|")
}

// TestLostWaitAtHome: a request that waits for a key at a node which is lost goes on waiting at the key's next owner, which may be the node that it came from.
func TestLostWaitAtHome(t *testing.T) {
	nd, links, nodes := played(t, testSettings)
	peer := awaitLink(t, nd, links, nodes[1])
	writer := nd.client(t)
	var waiting []*tclient
	keys := []string{keyOn(1, 2, "first"), keyOn(1, 2, "second")}
	for i, key := range keys {
		c := nd.client(t)
		c.send(cmd("TAKE " + key + " 0"))
		peer.expect("TAKE " + key + " 0")
		change(nodes, func(m *ring.Map) { m.Slots[slotOf(key)].Primary, m.Slots[slotOf(key)].Epoch = 0, m.Epoch })
		peer.nc.Close()
		waitWaiters(t, nd, i+1)
		peer = accept(t, links)
		waiting = append(waiting, c)
	}
	for i := range slices.Backward(keys) { // the later one first: by then the other is long settled
		writer.want("SET "+keys[i]+" v", "+OK|")
		if got := waiting[i].reply(); !strings.Contains(got, "|v|") {
			t.Errorf("who waited for %s got %q", keys[i], got)
		}
	}
}

// TestVirtualPoisonousReadIsGivenUp: a read that costs a node its life each time is not tried for ever.
func TestVirtualPoisonousReadIsGivenUp(t *testing.T) {
	virtually(t, func(t *testing.T) {
		settings := testSettings
		settings.Hold = 300 * time.Millisecond
		nd, links, nodes := played(t, settings)
		_ = nodes
		go func() {
			for {
				select {
				case p := <-links:
					_, _, _ = p.tryRequest()
					p.nc.Close()
				case <-t.Context().Done():
					return
				}
			}
		}()
		c := nd.client(t)
		c.send(cmd("GET " + keyOn(1, 2, "far")))
		if got := c.reply(); !strings.HasPrefix(got, "-CLUSTERDOWN ") {
			t.Errorf("got %q", got)
		}
	})
}

// TestHeldRequestsAreNotOvertaken has a request held, and the next for its key arrive in the very batch in which the node may
// serve again.
func TestHeldRequestsAreNotOvertaken(t *testing.T) {
	nd, _, nodes := played(t, testSettings)
	in := nodes[1].dialAs(t, nd)
	key := keyOn(0, 2, "k")
	nd.setLease(0)
	in.ask(bus.Header{ID: 1, Epoch: 1, Hops: 1}, cmd("SET "+key+" first"))
	waitFor(t, "it to be held", func() bool { return nd.count(stats.Holding) == 1 })

	l := nd.loops[0]
	begun, goOn := make(chan struct{}), make(chan struct{})
	l.ev.Post(func() { close(begun); <-goOn })
	<-begun
	nd.mu.Lock()
	nd.lease = 1 << 62
	nd.mu.Unlock()
	in.ask(bus.Header{ID: 2, Epoch: 1, Hops: 1}, cmd("APPEND "+key+" second"))
	in.ask(bus.Header{ID: 3, Epoch: 1, Hops: 1}, cmd("SET "+keyOn(0, 2, "other")+" v"))
	in.ask(bus.Header{ID: 4, Epoch: 1, Hops: 1}, cmd("DEL "+keyOn(0, 2, "x")+" "+key))
	in.ask(bus.Header{ID: 5, Epoch: 1, Hops: 1}, cmd("GET "+key))
	waitFor(t, "the bytes to arrive", func() bool { return unread(t, nd, l) })
	close(goOn)
	replies := map[uint32]string{}
	for range 5 {
		id, reply := in.answered()
		replies[id] = reply
	}
	for id, want := range map[uint32]string{1: "+OK\r\n", 2: ":11\r\n", 3: "+OK\r\n", 4: ":1\r\n", 5: "$-1\r\n"} {
		if replies[id] != want {
			t.Errorf("request %d: %q, want %q", id, replies[id], want)
		}
	}
	onLoop(t, l, func() {
		if h := l.router.Holding(); h.Slots != 0 || h.Bytes != 0 {
			t.Errorf("left over: %+v", h)
		}
	})
}

// unread gives what was written to a loopback socket the time to be readable there; the loop itself cannot be asked.
func unread(*testing.T, *testNode, *loop) bool {
	time.Sleep(time.Millisecond)
	return true
}

func TestLargeFramesCostTheirSenderAlone(t *testing.T) {
	slowUnderRace(t)
	whole := request.MaxFrame
	t.Cleanup(func() { request.MaxFrame = whole }) // after the nodes have stopped
	request.MaxFrame = 64 << 10
	nodes := startNodes(t, 2, 1)
	c := nodes[0].client(t)
	far, near := keyOn(1, 2, "far"), keyOn(0, 2, "near")
	big := strings.Repeat("x", 100<<10)
	c.send(encode("SET", near, big), cmd("STRLEN "+far), encode("SET", far, big), cmd("STRLEN "+far), encode("MSET", far, big, near, "v"),
		encode("MSET", far, "v", near, big))
	for _, want := range []string{"+OK|", ":0|", "-" + request.ErrTooLarge + "|", ":0|", "-" + request.ErrTooLarge + "|", "+OK|"} {
		c.wantReply(want)
	}
	d := nodes[1].client(t)
	d.send(encode("SET", far, big), cmd("GET "+near), cmd("MGET "+far+" "+near), cmd("STRLEN "+near))
	for _, want := range []string{"+OK|", "-" + request.ErrReplyTooLarge + "|", "-" + request.ErrReplyTooLarge + "|", ":102400|"} {
		d.wantReply(want)
	}
	c.send(cmd("MGET "+far+" "+far), cmd("GET "+far), cmd("PING"))
	for _, want := range []string{"-" + request.ErrReplyTooLarge + "|", "-" + request.ErrReplyTooLarge + "|", "+PONG|"} {
		c.wantReply(want)
	}
	for _, nd := range nodes {
		if lost := nd.count(stats.Held); lost != 0 {
			t.Errorf("%d requests were held: a link was lost", lost)
		}
	}
}

// TestFullLink fills a link: sessions wait, none is lost, and what is in flight stays bounded.
func TestFullLink(t *testing.T) {
	heavy(t)
	nd, links, nodes := played(t, testSettings)
	peer := awaitLink(t, nd, links, nodes[1])
	far := keyOn(1, 2, "far")
	const sessions, each = 10, 8000
	var all []*tclient
	for range sessions {
		c := nd.client(t)
		c.want("PING", "+PONG|")
		all = append(all, c)
	}
	onSession(t, nd, func(s *session.Session) { s.MayOwe(session.MaxPlaces) }) // as after many short replies
	for _, c := range all {
		go c.send(strings.Repeat(cmd("GET "+far), each))
	}
	waitFor(t, "the link to be full", func() bool { return nd.count(stats.Parked) > 0 })
	if n := nd.count(stats.InFlight); n > proxy.MaxInflight+sessions {
		t.Errorf("%d in flight", n)
	}
	other := nd.client(t)
	other.want("PING", "+PONG|")
	go func() {
		for range sessions * each {
			h, _, err := peer.tryRequest()
			if err != nil {
				t.Error(err)
				return
			}
			peer.answer(h.ID, ":1\r\n")
		}
	}()
	for _, c := range all {
		for range each {
			c.wantReply(":1|")
		}
	}
}

// TestFullLinkByBytes does the same with a few large values, and has the node keep no memory of them.
func TestFullLinkByBytes(t *testing.T) {
	slowUnderRace(t)
	nd, links, nodes := played(t, testSettings)
	peer := awaitLink(t, nd, links, nodes[1])
	far := keyOn(1, 2, "far")
	nd.speak(5) // clients send on behind long writes
	c := nd.client(t)
	const n = 12
	go c.send(strings.Repeat(encode("SET", far, strings.Repeat("x", 8<<20)), n))
	waitFor(t, "the link to be full", func() bool { return nd.count(stats.Parked) > 0 })
	for range n {
		h, _ := peer.request()
		peer.answer(h.ID, "+OK\r\n")
	}
	for range n {
		c.wantReply("+OK|")
	}
	onLoop(t, nd.loops[0], func() {
		requests, bytes, kept := nd.loops[0].links.At(1).InFlight()
		if kept > proxy.ChunkBytes {
			t.Errorf("a chunk of %d bytes is kept", kept)
		}
		if bytes != 0 || requests != 0 {
			t.Errorf("%d bytes, %d requests in flight", bytes, requests)
		}
	})
}

// TestVirtualNodeHeldForDown: the cluster's word cuts a link that hangs.
func TestVirtualNodeHeldForDown(t *testing.T) {
	virtually(t, func(t *testing.T) {
		nd, links, nodes := playedWith(t, control.DefaultNodeTimeout, testSettings)
		peer := awaitLink(t, nd, links, nodes[1])
		c := nd.client(t)
		far := keyOn(1, 2, "far")
		c.send(cmd("GET "+far), cmd("SET "+keyOn(1, 2, "other")+" v"))
		peer.expect("GET " + far)
		nodes[1].bus.Handle(bus.KindProxy, nil)
		nd.setHold(100 * time.Millisecond)
		nd.setView(func(v *control.View) { v.Nodes[nodes[1].id] = control.NodeView{State: control.StateDown} })
		if got := c.reply(); !strings.HasPrefix(got, "-CLUSTERDOWN ") {
			t.Errorf("the read: %q", got)
		}
		c.wantReply("-" + request.ErrLostWrite + "|")
		if got := c.do("GET " + far); !strings.HasPrefix(got, "-CLUSTERDOWN ") {
			t.Errorf("another read: %q", got)
		}
	})
}

// TestVirtualNodeLosesItsSlots: the link to a node that has been silent for a while is cut once others have its slots, whatever the leader says of it. What it was sent
// goes to them. One that was asked just now is waited for.
func TestVirtualNodeLosesItsSlots(t *testing.T) {
	virtually(t, func(t *testing.T) {
		nd, links, nodes := playedWith(t, control.DefaultNodeTimeout, testSettings)
		peer := awaitLink(t, nd, links, nodes[1])
		c := nd.client(t)
		far, silence := keyOn(1, 2, "far"), nd.copies.Options().NodeTimeout/proxy.FallenSilence
		l := nd.loops[0]
		waitOnLoop := func(what string, cond func() bool) {
			waitFor(t, what, func() (ok bool) {
				onLoop(t, l, func() { ok = cond() })
				return ok
			})
		}
		take := func(primary ring.Index) {
			m := change(nodes, func(m *ring.Map) {
				for s := range m.Slots {
					m.Slots[s].Primary, m.Slots[s].Epoch = primary, m.Epoch
				}
			})
			waitOnLoop("the loop to have the map", func() bool { return l.view.Map.Epoch == m.Epoch })
		}
		c.send(cmd("GET " + far))
		get := peer.expect("GET " + far)
		take(0)
		peer.answer(get.ID, "$1\r\nv\r\n")
		c.wantReply("$1|v|")

		take(1)
		c.send(cmd("GET " + far))
		peer.expect("GET " + far)
		asked := clock.Mono()
		waitOnLoop("the peer to have been silent for long", func() bool { return l.ev.Mono()-asked > silence })
		take(0)
		onLoop(t, l, func() { // in a later batch than the one that brought the map
			if requests, _, _ := l.links.At(1).InFlight(); requests != 0 {
				t.Error("the request still waits for the silent node")
			}
		})
		c.wantReply("$-1|")
	})
}

// TestVirtualLostDial: a connection that could not be taken over, as where descriptors have run out, is dialled anew.
func TestVirtualLostDial(t *testing.T) {
	virtually(t, func(t *testing.T) {
		var dials atomic.Int32
		nodes := startSomeWith(t, 2, 0, 1, testSettings, func([]*testNode) {})
		links := nodes[1].play(t)
		nodes[0].dial = func(ctx context.Context, addr string, id ring.NodeID) (net.Conn, error) {
			if dials.Add(1) == 1 {
				a, b := net.Pipe()
				b.Close()
				return a, nil
			}
			nc, _, err := bus.Dial(ctx, addr, bus.KindProxy, nodes[0].bus.Identity(), string(id))
			return nc, err
		}
		nodes[0].serve(t, 1, testSettings)
		awaitLink(t, nodes[0], links, nodes[1])
	})
}

// TestNodeLeaves: the link to a node that left the cluster goes, and what was on it goes to the new owner.
func TestNodeLeaves(t *testing.T) {
	nd, links, nodes := played(t, testSettings)
	peer := awaitLink(t, nd, links, nodes[1])
	c := nd.client(t)
	far := keyOn(1, 2, "far")
	c.send(cmd("GET "+far), cmd("PING"))
	peer.expect("GET " + far)
	change(nodes, func(m *ring.Map) {
		m.Nodes = m.Nodes[:1]
		for s := range m.Slots {
			m.Slots[s].Primary = 0
		}
	})
	c.wantReply("$-1|")
	c.wantReply("+PONG|")
	onLoop(t, nd.loops[0], func() {
		if n := nd.loops[0].links.Len(); n != 0 {
			t.Errorf("%d links are left", n)
		}
	})
}
