package routing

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
	"github.com/ringcache/ringcache/server/internal/node"
	"github.com/ringcache/ringcache/server/internal/nodetest"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
)

func TestLostLink(t *testing.T) {
	nodetest.Raced(t)
	nd, links, nodes := nodetest.StartWithFakePeer(t, nodetest.DefaultSettings())
	peer := nodetest.AwaitPeer(t, nd, links, nodes[1])
	c := nd.Client(t)
	far, near, other := nodetest.KeyOn(1, 2, "far"), nodetest.KeyOn(0, 2, "near"), nodetest.KeyOn(1, 2, "other")
	c.Send(nodetest.Cmd("GET "+far), nodetest.Cmd("SET "+far+" v"), nodetest.Cmd("SET "+near+" n"), nodetest.Cmd("STRLEN "+far), nodetest.Cmd("GET "+near), nodetest.Cmd("INCR "+other),
		nodetest.Cmd("GET "+other))
	peer.Expect("GET " + far)
	set := peer.Expect("SET " + far + " v")
	peer.Expect("STRLEN " + far)
	peer.Expect("INCR " + other)
	peer.Expect("GET " + other)
	peer.SendReply(set.ID, "+OK\r\n") // answered out of order
	nodetest.WaitFor(t, "the reply to arrive", func() bool { return nd.Count(stats.InFlight) == 4 })
	incr := peer.IDs["INCR "+other]
	peer.Conn.Close()
	peer = nodetest.AcceptPeer(t, links)
	size := peer.Expect("STRLEN " + far)
	if h := peer.Expect("INCR " + other); h.Flags&bus.FlagRetry == 0 || peer.LastID.Origin != incr.Origin || peer.LastID.Number != incr.Number {
		t.Errorf("%v came again as %v, flags %x", incr, peer.LastID, h.Flags)
	} else {
		peer.SendReply(h.ID, ":1\r\n")
	}
	peer.SendReply(peer.Expect("GET "+other).ID, "$1\r\n1\r\n")
	peer.SendReply(size.ID, ":7\r\n")
	// The first read cannot be retried, because it would see the completed write.
	for _, want := range []string{"-" + request.ErrLostRead + "|", "+OK|", "+OK|", ":7|", "$1|n|", ":1|", "$1|1|"} {
		c.WantReply(want)
	}

	// A read is not retried if it could see a later write by the same client.
	d := nd.Client(t)
	c.Send(nodetest.Cmd("GET "+far), nodetest.Cmd("MGET "+other+" "+near), nodetest.Cmd("SET "+far+" w"))
	d.Send(nodetest.Cmd("GET " + far))
	for range 4 {
		peer.ReadRequest()
	}
	peer.Conn.Close()
	peer = nodetest.AcceptPeer(t, links)
	for range 3 {
		switch h, body := peer.ReadRequest(); {
		case strings.Contains(body, "SET"):
			peer.SendReply(h.ID, "+OK\r\n")
		case strings.Contains(body, "MGET"):
			peer.SendReply(h.ID, "*1\r\n$1\r\no\r\n")
		default:
			peer.SendReply(h.ID, "$1\r\nw\r\n")
		}
	}
	for _, want := range []string{"-" + request.ErrLostRead + "|", "*2|$1|o|$1|n|", "+OK|"} {
		c.WantReply(want)
	}
	d.WantReply("$1|w|")
}

// TestWritesAreResent checks that unanswered writes are resent in order on a new link, flagged as retries if the peer
// may have read them.
func TestWritesAreResent(t *testing.T) {
	nd, links, nodes := nodetest.StartWithFakePeer(t, nodetest.DefaultSettings())
	peer := nodetest.AwaitPeer(t, nd, links, nodes[1])
	c := nd.Client(t)
	far := nodetest.KeyOn(1, 2, "far")
	const n = 40
	var first writeid.ID
	big := strings.Repeat("x", 1<<20-1<<10) // the session would wait for a longer write
	go func() {
		for i := range n {
			c.Send(nodetest.Encode("SETRANGE", far, fmt.Sprint(i), big))
		}
	}()
	nodetest.WaitFor(t, "all to be on the way", func() bool { return nd.Count(stats.InFlight) == n })
	peer.Conn.Close()
	peer = nodetest.AcceptPeer(t, links)
	sent := 0
	for i := range n {
		h, body := peer.ReadRequest()
		if h.Flags&bus.FlagRetry != 0 {
			if sent++; sent != i+1 {
				t.Errorf("request %d was on its way before, %d only of those in front of it", i, sent-1)
			}
		}
		if i == 0 {
			first = peer.LastID
		}
		if peer.LastID.Origin != first.Origin || peer.LastID.Number != first.Number+uint64(i) || peer.LastID.Low > peer.LastID.Number {
			t.Errorf("request %d has the id %v", i, peer.LastID)
		}
		if want := nodetest.Encode("SETRANGE", far, fmt.Sprint(i), big); body != want {
			t.Fatalf("request %d is %.60q", i, body)
		}
		peer.SendReply(h.ID, fmt.Sprintf(":%d\r\n", i))
	}
	if sent <= 0 || sent == n {
		t.Errorf("%d writes count as sent", sent)
	}
	for i := range n {
		c.WantReply(fmt.Sprintf(":%d|", i))
	}
}

// TestLostPart checks that a sub-request of a cluster-wide command is resent to the same node after a lost link.
func TestLostPart(t *testing.T) {
	nd, links, nodes := nodetest.StartWithFakePeer(t, nodetest.DefaultSettings())
	peer := nodetest.AwaitPeer(t, nd, links, nodes[1])
	c := nd.Client(t)
	c.Want("SET "+nodetest.KeyOn(0, 2, "near")+" v", "+OK|")

	c.Send(nodetest.Cmd("DBSIZE"))
	peer.Expect("DBSIZE")
	peer.Conn.Close()
	peer = nodetest.AcceptPeer(t, links)
	h := peer.Expect("DBSIZE")
	if h.Flags&bus.FlagPart == 0 {
		t.Error("the second time it is not a part")
	}
	peer.SendReply(h.ID, ":41\r\n")
	c.WantReply(":42|")

	// A write carries an ID, for deduplication.
	c.Send(nodetest.Cmd("FLUSHALL"), nodetest.Cmd("PING"))
	first := peer.Expect("FLUSHALL")
	id := peer.LastID
	if id.Origin == 0 || first.Flags&bus.FlagRetry != 0 {
		t.Errorf("FLUSHALL has the id %v, flags %b", id, first.Flags)
	}
	peer.Conn.Close()
	peer = nodetest.AcceptPeer(t, links)
	h = peer.Expect("FLUSHALL")
	if peer.LastID.Origin != id.Origin || peer.LastID.Number != id.Number || h.Flags&bus.FlagPart == 0 || h.Flags&bus.FlagRetry == 0 {
		t.Errorf("the second time FLUSHALL has the id %v, flags %b; before %v", peer.LastID, h.Flags, id)
	}
	peer.SendReply(h.ID, "+OK\r\n")
	c.WantReply("+OK|")
	c.WantReply("+PONG|")
	nodetest.OnLoop(t, nd.Loops[0], func() {
		if !nodetest.AllSettled(nd.Loops[0]) {
			t.Error("a write ID is still open")
		}
	})

	// The node is gone, and its slots are this node's by the time the part is tried again.
	c.Want("SET "+nodetest.KeyOn(0, 2, "near")+" v", "+OK|")
	c.Send(nodetest.Cmd("DBSIZE"))
	peer.Expect("DBSIZE")
	nodes[1].Bus.Handle(bus.KindProxy, nil)
	peer.Conn.Close()
	nodetest.WaitFor(t, "the part to be held", func() bool { return nd.Count(stats.Holding) == 1 })
	nodetest.ChangeMap(nodes, func(m *ring.Map) {
		for s := range m.Slots {
			m.Slots[s].Primary = 0
		}
	})
	c.WantReply(":1|")
}

// TestBlockedCommandReturnsToOrigin checks that a command blocked on a lost node blocks again on the client's own node,
// if that is the new primary.
func TestBlockedCommandReturnsToOrigin(t *testing.T) {
	nd, links, nodes := nodetest.StartWithFakePeer(t, nodetest.DefaultSettings())
	peer := nodetest.AwaitPeer(t, nd, links, nodes[1])
	writer := nd.Client(t)
	var waiting []*nodetest.Client
	keys := []string{nodetest.KeyOn(1, 2, "first"), nodetest.KeyOn(1, 2, "second")}
	for i, key := range keys {
		c := nd.Client(t)
		c.Send(nodetest.Cmd("TAKE " + key + " 0"))
		peer.Expect("TAKE " + key + " 0")
		nodetest.ChangeMap(nodes, func(m *ring.Map) {
			m.Slots[nodetest.SlotOf(key)].Primary, m.Slots[nodetest.SlotOf(key)].Epoch = 0, m.Epoch
		})
		peer.Conn.Close()
		nodetest.WaitForWaiters(t, nd, i+1)
		peer = nodetest.AcceptPeer(t, links)
		waiting = append(waiting, c)
	}
	for i := range slices.Backward(keys) { // serve the later one first, so that the earlier one has the older write ID
		writer.Want("SET "+keys[i]+" v", "+OK|")
		if got := waiting[i].Reply(); !strings.Contains(got, "|v|") {
			t.Errorf("who waited for %s got %q", keys[i], got)
		}
	}
}

// TestVirtualPoisonReadIsAbandoned checks that a read that kills its connection every time is not retried forever.
func TestVirtualPoisonReadIsAbandoned(t *testing.T) {
	nodetest.InVirtualTime(t, func(t *testing.T) {
		settings := nodetest.DefaultSettings()
		settings.Hold = 300 * time.Millisecond
		nd, links, nodes := nodetest.StartWithFakePeer(t, settings)
		_ = nodes
		go func() {
			for {
				select {
				case p := <-links:
					_, _, _ = p.TryReadRequest()
					p.Conn.Close()
				case <-t.Context().Done():
					return
				}
			}
		}()
		c := nd.Client(t)
		c.Send(nodetest.Cmd("GET " + nodetest.KeyOn(1, 2, "far")))
		if got := c.Reply(); !strings.HasPrefix(got, "-CLUSTERDOWN ") {
			t.Errorf("got %q", got)
		}
	})
}

// TestHeldRequestsAreNotOvertaken holds a request, and sends more for its key in the batch that regains the lease.
func TestHeldRequestsAreNotOvertaken(t *testing.T) {
	nd, _, nodes := nodetest.StartWithFakePeer(t, nodetest.DefaultSettings())
	in := nodes[1].DialPeer(t, nd)
	key := nodetest.KeyOn(0, 2, "k")
	nd.SetLease(0)
	in.SendRequest(bus.Header{ID: 1, Epoch: 1, Hops: 1}, nodetest.Cmd("SET "+key+" first"))
	nodetest.WaitFor(t, "it to be held", func() bool { return nd.Count(stats.Holding) == 1 })

	l := nd.Loops[0]
	begun, resume := make(chan struct{}), make(chan struct{})
	l.Events.Post(func() { close(begun); <-resume })
	<-begun
	nd.Mu.Lock()
	nd.Lease = 1 << 62
	nd.Mu.Unlock()
	in.SendRequest(bus.Header{ID: 2, Epoch: 1, Hops: 1}, nodetest.Cmd("APPEND "+key+" second"))
	in.SendRequest(bus.Header{ID: 3, Epoch: 1, Hops: 1}, nodetest.Cmd("SET "+nodetest.KeyOn(0, 2, "other")+" v"))
	in.SendRequest(bus.Header{ID: 4, Epoch: 1, Hops: 1}, nodetest.Cmd("DEL "+nodetest.KeyOn(0, 2, "x")+" "+key))
	in.SendRequest(bus.Header{ID: 5, Epoch: 1, Hops: 1}, nodetest.Cmd("GET "+key))
	nodetest.WaitFor(t, "the bytes to arrive", func() bool { return pauseForLoopback(t, nd, l) })
	close(resume)
	replies := map[uint32]string{}
	for range 5 {
		id, reply := in.ReadReply()
		replies[id] = reply
	}
	for id, want := range map[uint32]string{1: "+OK\r\n", 2: ":11\r\n", 3: "+OK\r\n", 4: ":1\r\n", 5: "$-1\r\n"} {
		if replies[id] != want {
			t.Errorf("request %d: %q, want %q", id, replies[id], want)
		}
	}
	nodetest.OnLoop(t, l, func() {
		if h := l.Router.HoldStats(); h.Slots != 0 || h.Bytes != 0 {
			t.Errorf("left over: %+v", h)
		}
	})
}

// pauseForLoopback gives written bytes time to become readable. The stalled loop cannot be queried.
func pauseForLoopback(*testing.T, *nodetest.Node, *node.LoopComponents) bool {
	time.Sleep(time.Millisecond)
	return true
}

func TestOversizedFrameFailsOnlyItsRequest(t *testing.T) {
	settings := nodetest.DefaultSettings()
	settings.MaxFrame = 64 << 10
	nodes := nodetest.StartPartial(t, 2, 2, 1, settings)
	c := nodes[0].Client(t)
	far, near := nodetest.KeyOn(1, 2, "far"), nodetest.KeyOn(0, 2, "near")
	big := strings.Repeat("x", 100<<10)
	c.Send(nodetest.Encode("SET", near, big), nodetest.Cmd("STRLEN "+far), nodetest.Encode("SET", far, big), nodetest.Cmd("STRLEN "+far), nodetest.Encode("MSET", far, big, near, "v"),
		nodetest.Encode("MSET", far, "v", near, big))
	for _, want := range []string{"+OK|", ":0|", "-" + request.ErrTooLarge + "|", ":0|", "-" + request.ErrTooLarge + "|", "+OK|"} {
		c.WantReply(want)
	}
	d := nodes[1].Client(t)
	d.Send(nodetest.Encode("SET", far, big), nodetest.Cmd("GET "+near), nodetest.Cmd("MGET "+far+" "+near), nodetest.Cmd("STRLEN "+near))
	for _, want := range []string{"+OK|", "-" + request.ErrReplyTooLarge + "|", "-" + request.ErrReplyTooLarge + "|", ":102400|"} {
		d.WantReply(want)
	}
	c.Send(nodetest.Cmd("MGET "+far+" "+far), nodetest.Cmd("GET "+far), nodetest.Cmd("PING"))
	for _, want := range []string{"-" + request.ErrReplyTooLarge + "|", "-" + request.ErrReplyTooLarge + "|", "+PONG|"} {
		c.WantReply(want)
	}
	for _, nd := range nodes {
		if lost := nd.Count(stats.Held); lost != 0 {
			t.Errorf("%d requests were held: a link was lost", lost)
		}
	}
}

// TestFullLink fills a link: sessions wait, none is lost, and what is in flight stays bounded.
func TestFullLink(t *testing.T) {
	nodetest.SkipHeavy(t)
	nd, links, nodes := nodetest.StartWithFakePeer(t, nodetest.DefaultSettings())
	peer := nodetest.AwaitPeer(t, nd, links, nodes[1])
	far := nodetest.KeyOn(1, 2, "far")
	const sessions, each = 10, 8000
	var all []*nodetest.Client
	for range sessions {
		c := nd.Client(t)
		c.Want("PING", "+PONG|")
		all = append(all, c)
	}
	// open the window, as after many short replies
	nodetest.OnSessions(t, nd, func(s *session.Session) { s.SetWindow(session.MaxPending) })
	for _, c := range all {
		go c.Send(strings.Repeat(nodetest.Cmd("GET "+far), each))
	}
	nodetest.WaitFor(t, "the link to be full", func() bool { return nd.Count(stats.Parked) > 0 })
	if n := nd.Count(stats.InFlight); n > proxy.MaxInflight+sessions {
		t.Errorf("%d in flight", n)
	}
	other := nd.Client(t)
	other.Want("PING", "+PONG|")
	go func() {
		for range sessions * each {
			h, _, err := peer.TryReadRequest()
			if err != nil {
				t.Error(err)
				return
			}
			peer.SendReply(h.ID, ":1\r\n")
		}
	}()
	for _, c := range all {
		for range each {
			c.WantReply(":1|")
		}
	}
}

// TestFullLinkByBytes fills a link with a few large values, and checks that their buffers are freed afterwards.
func TestFullLinkByBytes(t *testing.T) {
	nodetest.SkipHeavy(t)
	nd, links, nodes := nodetest.StartWithFakePeer(t, nodetest.DefaultSettings())
	peer := nodetest.AwaitPeer(t, nd, links, nodes[1])
	far := nodetest.KeyOn(1, 2, "far")
	const n = 12
	set := nodetest.Encode("SET", far, strings.Repeat("x", 8<<20))
	var clients []*nodetest.Client // a session waits for each long write
	for i := range n {
		clients = append(clients, nd.Client(t))
		go clients[i].Send(set)
	}
	nodetest.WaitFor(t, "the link to be full", func() bool { return nd.Count(stats.Parked) > 0 })
	for range n {
		h, _ := peer.ReadRequest()
		peer.SendReply(h.ID, "+OK\r\n")
	}
	for _, c := range clients {
		c.WantReply("+OK|")
	}
	nodetest.OnLoop(t, nd.Loops[0], func() {
		requests, bytes, kept := nd.Loops[0].Proxy.At(1).InFlight()
		if kept > proxy.ChunkBytes {
			t.Errorf("a chunk of %d bytes is kept", kept)
		}
		if bytes != 0 || requests != 0 {
			t.Errorf("%d bytes, %d requests in flight", bytes, requests)
		}
	})
}

// TestVirtualLinkToDownNodeIsClosed checks that a hung link is closed once the leader declares its node down.
func TestVirtualLinkToDownNodeIsClosed(t *testing.T) {
	nodetest.InVirtualTime(t, func(t *testing.T) {
		nd, links, nodes := nodetest.StartWithFakePeerTimeout(t, control.DefaultNodeTimeout, nodetest.DefaultSettings())
		peer := nodetest.AwaitPeer(t, nd, links, nodes[1])
		c := nd.Client(t)
		far := nodetest.KeyOn(1, 2, "far")
		c.Send(nodetest.Cmd("GET "+far), nodetest.Cmd("SET "+nodetest.KeyOn(1, 2, "other")+" v"))
		peer.Expect("GET " + far)
		nodes[1].Bus.Handle(bus.KindProxy, nil)
		nd.SetHold(100 * time.Millisecond)
		nd.SetView(func(v *control.View) { v.Nodes[nodes[1].ID] = control.NodeView{State: control.StateDown} })
		if got := c.Reply(); !strings.HasPrefix(got, "-CLUSTERDOWN ") {
			t.Errorf("the read: %q", got)
		}
		c.WantReply("-" + request.ErrLostWrite + "|")
		if got := c.Do("GET " + far); !strings.HasPrefix(got, "-CLUSTERDOWN ") {
			t.Errorf("another read: %q", got)
		}
	})
}

// TestVirtualNodeLosesItsSlots checks that the link to a long-silent node is closed once its slots have moved, and its
// requests are rerouted. A recent request is still waited for.
func TestVirtualNodeLosesItsSlots(t *testing.T) {
	nodetest.InVirtualTime(t, func(t *testing.T) {
		nd, links, nodes := nodetest.StartWithFakePeerTimeout(t, control.DefaultNodeTimeout, nodetest.DefaultSettings())
		peer := nodetest.AwaitPeer(t, nd, links, nodes[1])
		c := nd.Client(t)
		far, silence := nodetest.KeyOn(1, 2, "far"), nd.Replicator.Options().NodeTimeout/proxy.DeposedSilenceDivisor
		l := nd.Loops[0]
		waitOnLoop := func(what string, cond func() bool) {
			nodetest.WaitFor(t, what, func() (ok bool) {
				nodetest.OnLoop(t, l, func() { ok = cond() })
				return ok
			})
		}
		take := func(primary ring.Index) {
			m := nodetest.ChangeMap(nodes, func(m *ring.Map) {
				for s := range m.Slots {
					m.Slots[s].Primary, m.Slots[s].Epoch = primary, m.Epoch
				}
			})
			waitOnLoop("the loop to have the map", func() bool { return l.Ownership.Map.Epoch == m.Epoch })
		}
		c.Send(nodetest.Cmd("GET " + far))
		get := peer.Expect("GET " + far)
		take(0)
		peer.SendReply(get.ID, "$1\r\nv\r\n")
		c.WantReply("$1|v|")

		take(1)
		c.Send(nodetest.Cmd("GET " + far))
		peer.Expect("GET " + far)
		asked := clock.Mono()
		waitOnLoop("the peer to have been silent for long", func() bool { return l.Events.Mono()-asked > silence })
		take(0)
		nodetest.OnLoop(t, l, func() { // in a later batch than the one that brought the map
			if requests, _, _ := l.Proxy.At(1).InFlight(); requests != 0 {
				t.Error("the request still waits for the silent node")
			}
		})
		c.WantReply("$-1|")
	})
}

// TestVirtualLostDial checks that a link is redialed if the loop cannot adopt its connection, as when out of
// descriptors.
func TestVirtualLostDial(t *testing.T) {
	nodetest.InVirtualTime(t, func(t *testing.T) {
		var dials atomic.Int32
		nodes := nodetest.StartWith(t, 2, 0, 1, nodetest.DefaultSettings(), func([]*nodetest.Node) {})
		links := nodes[1].FakePeer(t)
		nodes[0].Dial = func(ctx context.Context, addr string, id ring.NodeID) (net.Conn, error) {
			if dials.Add(1) == 1 {
				a, b := net.Pipe()
				b.Close()
				return a, nil
			}
			nc, _, err := bus.Dial(ctx, addr, bus.KindProxy, nodes[0].Bus.Identity(), string(id))
			return nc, err
		}
		nodes[0].Serve(t, 1, nodetest.DefaultSettings())
		nodetest.AwaitPeer(t, nodes[0], links, nodes[1])
	})
}

// TestNodeLeaves checks that the link to a removed node is closed, and its requests go to the new primary.
func TestNodeLeaves(t *testing.T) {
	nodetest.Raced(t)
	nd, links, nodes := nodetest.StartWithFakePeer(t, nodetest.DefaultSettings())
	peer := nodetest.AwaitPeer(t, nd, links, nodes[1])
	c := nd.Client(t)
	far := nodetest.KeyOn(1, 2, "far")
	c.Send(nodetest.Cmd("GET "+far), nodetest.Cmd("PING"))
	peer.Expect("GET " + far)
	nodetest.ChangeMap(nodes, func(m *ring.Map) {
		m.Nodes = m.Nodes[:1]
		for s := range m.Slots {
			m.Slots[s].Primary = 0
		}
	})
	c.WantReply("$-1|")
	c.WantReply("+PONG|")
	nodetest.OnLoop(t, nd.Loops[0], func() {
		if n := nd.Loops[0].Proxy.Len(); n != 0 {
			t.Errorf("%d links are left", n)
		}
	})
}
