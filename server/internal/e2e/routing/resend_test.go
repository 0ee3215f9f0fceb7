package routing

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/internal/writeid"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/ring/control"
	"github.com/ringcache/ringcache/server/internal/dispatch/proxy"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
	"github.com/ringcache/ringcache/server/internal/nodetest"
	"github.com/ringcache/ringcache/server/internal/storage/replicator"
	"github.com/ringcache/ringcache/server/resp"
)

// TestWaitOnReplacedLink: a request that waits for a key comes again on another connection before the end of the first is seen here. What is pushed then goes to the newer.
func TestWaitOnReplacedLink(t *testing.T) {
	nodes := nodetest.StartPartial(t, 2, 1, 1, nodetest.DefaultSettings())
	nd := nodes[0]
	key := nodetest.KeyOn(0, 2, "k")
	older, newer := nodes[1].DialPeer(t, nd), nodes[1].DialPeer(t, nd)
	id := writeid.ID{Origin: 9, Number: 1, Low: 1}
	older.SendWithID(bus.Header{ID: 1, Hops: 1, Epoch: 1, Conn: 1}, id, nodetest.Cmd("TAKE "+key+" 0"))
	nodetest.WaitForWaiters(t, nd, 1)
	newer.SendWithID(bus.Header{ID: 1, Hops: 1, Epoch: 1, Conn: 2, Flags: bus.FlagRepeat}, id, nodetest.Cmd("TAKE "+key+" 0"))
	newer.SendRequest(bus.Header{ID: 2, Hops: 1, Epoch: 1}, nodetest.Cmd("SET "+key+" v"))
	for range 2 {
		if id, reply := newer.ReadReply(); id == 1 && reply != strings.ReplaceAll(nodetest.TakeReply(key, "v"), "|", "\r\n") {
			t.Errorf("got %q", reply)
		}
	}
	nd.Client(t).Want("EXISTS "+key, ":0|")
}

// TestReplacedLinkWaitsNowhere: the same where the request has been passed on, and waits at a third node.
func TestReplacedLinkWaitsNowhere(t *testing.T) {
	nd, links, nodes := nodetest.StartWithFakePeer(t, nodetest.DefaultSettings())
	owner := nodetest.AwaitPeer(t, nd, links, nodes[1])
	older, newer := nodes[1].DialPeer(t, nd), nodes[1].DialPeer(t, nd)
	line := "TAKE " + nodetest.KeyOn(1, 2, "far") + " 0"
	id := writeid.ID{Origin: 9, Number: 1, Low: 1}
	older.SendWithID(bus.Header{ID: 1, Hops: 1, Epoch: 1, Conn: 1}, id, nodetest.Cmd(line))
	first := owner.Expect(line)
	newer.SendWithID(bus.Header{ID: 1, Hops: 1, Epoch: 1, Conn: 2, Flags: bus.FlagRepeat}, id, nodetest.Cmd(line))
	cancelled := false
	for range 2 {
		h, _ := owner.ReadRequest()
		cancelled = cancelled || h.Type == bus.FrameCancel && h.ID == first.ID
	}
	if !cancelled {
		t.Error("the older goes on waiting")
	}
}

// TestMovedRequestKeepsItsName: an owner that must not look whether a request has been served sends it back to the node that has passed it on. That sends it on under the same id.
func TestMovedRequestKeepsItsName(t *testing.T) {
	nd, links, nodes := nodetest.StartWithFakePeer(t, nodetest.DefaultSettings())
	owner, asker := nodetest.AwaitPeer(t, nd, links, nodes[1]), nodes[1].DialPeer(t, nd)
	line := "TAKE " + nodetest.KeyOn(1, 2, "far") + " 0"
	id := writeid.ID{Origin: 7, Number: 1, Low: 1}
	asker.SendWithID(bus.Header{ID: 1, Hops: 1, Epoch: 1, Conn: 1, Flags: bus.FlagRepeat}, id, nodetest.Cmd(line))
	owner.SendMoved(owner.Expect(line).ID, nodetest.Cmd(line))
	h := owner.Expect(line)
	if owner.LastID != id || h.Flags&bus.FlagRepeat == 0 {
		t.Errorf("it is sent on as %v, not %v; flags %b", owner.LastID, id, h.Flags)
	}
	owner.SendReply(h.ID, ":1\r\n")
	if _, reply := asker.ReadReply(); reply != ":1\r\n" {
		t.Errorf("got %q", reply)
	}
}

// TestVirtualMovedAtOnce: an owner that cannot serve yet sends waiting requests back as fast as they come. They are not sent again at once.
func TestVirtualMovedAtOnce(t *testing.T) {
	nodetest.InVirtualTime(t, func(t *testing.T) {
		nd, links, nodes := nodetest.StartWithFakePeer(t, nodetest.DefaultSettings())
		owner, asker := nodetest.AwaitPeer(t, nd, links, nodes[1]), nodes[1].DialPeer(t, nd)
		line := "TAKE " + nodetest.KeyOn(1, 2, "far") + " 0"
		asker.SendWithID(bus.Header{ID: 1, Hops: 1, Epoch: 1, Conn: 1}, writeid.ID{Origin: 7, Number: 1, Low: 1}, nodetest.Cmd(line))
		began := time.Now()
		for range 10 {
			owner.SendMoved(owner.Expect(line).ID, nodetest.Cmd(line))
		}
		if took := time.Since(began); took < 200*time.Millisecond {
			t.Errorf("it was sent ten times in %v", took)
		}
	})
}

// TestRepeatIsPrepared: a write comes back to its client's own node, which has its keys by then, and has a worker prepare it. It is not over before it is done.
func TestRepeatIsPrepared(t *testing.T) {
	nd, links, nodes := nodetest.StartWithFakePeer(t, nodetest.DefaultSettings())
	owner := nodetest.AwaitPeer(t, nd, links, nodes[1])
	const size = 20000
	tag := "{" + nodetest.KeyOn(1, 2, "far") + "}"
	slot := nodetest.SlotOf(tag)
	c := nd.Client(t)
	nodetest.ChangeMap(nodes, func(m *ring.Map) { m.Slots[slot].Primary, m.Slots[slot].Epoch = 0, m.Epoch })
	c.Want("RPUSH "+tag+strings.Repeat(" 5 3", size/2), fmt.Sprint(":", size, "|"))
	nodetest.ChangeMap(nodes, func(m *ring.Map) { nodetest.SetReplica(m, slot, 1, 0) })
	l := nd.Loops[0]
	nodetest.OnLoop(t, l, func() {
		take := l.Executor.Ctx.Beside
		l.Executor.Ctx.Beside = func(room int64) bool {
			l.Events.Post(func() { // before the worker is through: this node gets the effect of a later write of its own, as a replica of its owner
				id := l.Proxy.NewID(false)
				l.Proxy.Finish(nodetest.DiscardSink{}, 0, id, nil)
				nd.Replicator.Remember(writeid.ID{Origin: id.Origin, Number: id.Number, Low: id.Low}, slot+1, []byte("+OK\r\n"))
			})
			return take(room)
		}
	})
	line := "SORT " + tag + " STORE " + tag + "d"
	c.Send(nodetest.Cmd(line))
	owner.Expect(line)
	nodetest.ChangeMap(nodes, func(m *ring.Map) { m.Slots[slot] = ring.Slot{Epoch: m.Epoch, Next: ring.None} })
	owner.Conn.Close()
	c.WantReply(fmt.Sprint(":", size, "|"))
	nodetest.OnLoop(t, l, func() {
		if !nodetest.AllSettled(l) {
			t.Error("its number is open still")
		}
	})
}

// TestRepeatHasTwoOwners: the keys of a write that is not cut have two owners when it is sent again. It may have been done.
func TestRepeatHasTwoOwners(t *testing.T) {
	var links <-chan *nodetest.PeerConn
	nodes := nodetest.StartWith(t, 2, 1, 1, nodetest.DefaultSettings(), func(nodes []*nodetest.Node) { nodes[0].OldProtocol, links = true, nodes[1].FakePeer(t) })
	nd := nodes[0]
	owner := nodetest.AwaitPeer(t, nd, links, nodes[1])
	a, b := nodetest.KeyOn(1, 2, "a"), nodetest.KeyOn(1, 2, "b")
	c := nd.Client(t)
	line := "MSETNX " + a + " 1 " + b + " 2"
	c.Send(nodetest.Cmd(line))
	owner.Expect(line)
	nodetest.ChangeMap(nodes, func(m *ring.Map) { m.Slots[nodetest.SlotOf(a)].Primary, m.Slots[nodetest.SlotOf(a)].Epoch = 0, m.Epoch })
	owner.Conn.Close()
	c.WantReply("-" + request.ErrLostWrite + "|")
	c.Send(nodetest.Cmd(line))
	if reply := c.Reply(); !strings.HasPrefix(reply, "-CROSSSLOT ") {
		t.Errorf("a new one: %q", reply)
	}
}

// TestRepeatDoneInPart: a write that is not cut was done in some of its slots when its owner fell silent, as the next one knows. It is not answered as if all had been done.
func TestRepeatDoneInPart(t *testing.T) {
	nodes := nodetest.StartPartial(t, 2, 1, 1, nodetest.DefaultSettings())
	nd := nodes[0]
	o := &nodetest.WriteOrigin{PeerConn: nodes[1].DialPeer(t, nd), ConnID: 1}
	a, b := nodetest.KeyOn(0, 2, "a"), nodetest.KeyOn(0, 2, "b")
	nd.Replicator.Remember(writeid.ID{Origin: 7, Number: 1, Low: 1}, nodetest.SlotOf(a), []byte(":1\r\n"))
	for range 2 {
		if reply := o.Call(1, 1, bus.FlagRepeat, "MSETNX "+a+" 1 "+b+" 2"); reply != "-"+replicator.ErrDoneInPart+"\r\n" {
			t.Errorf("got %q", reply)
		}
	}
}

// TestGateOfWhoIsDeposedInPart: a DEL of another node's client is known for each slot, and its reply waits for replicas in one that goes to another node. It is asked for again.
func TestGateOfWhoIsDeposedInPart(t *testing.T) {
	nodes := nodetest.Start(t, 2, 1)
	key, other := nodetest.KeysOnFirstNode(2)[0], nodetest.KeysOnFirstNode(2)[1]
	c := nodes[0].Client(t)
	c.Want("SET "+other+" v", "+OK|")
	f := nodetest.WithFakeReplica(t, nodes, nodetest.SlotOf(key))
	far := nodes[1].Client(t)
	f.LastSeq.Store(10)
	far.Send(nodetest.Cmd("DEL " + key + " " + other))
	if !far.Silent() {
		t.Fatal("a reply did not wait for the replica")
	}
	nodetest.ChangeMap(nodes, func(m *ring.Map) {
		m.Slots[nodetest.SlotOf(key)] = ring.Slot{Primary: 1, Epoch: m.Epoch, Next: ring.None}
	})
	f.InSync.Store(false)
	far.WantReply(":1|")
}

// TestWaitsThroughTwoFailures: a client waits for a key whose owner fails, and for an hour at the next one. That time is none for which its request was held.
func TestWaitsThroughTwoFailures(t *testing.T) {
	nd, links, nodes := nodetest.StartWithFakePeer(t, nodetest.DefaultSettings())
	line := "TAKE " + nodetest.KeyOn(1, 2, "far") + " 0"
	owner := nodetest.AwaitPeer(t, nd, links, nodes[1])
	c := nd.Client(t)
	c.Send(nodetest.Cmd(line))
	owner.Expect(line)
	owner.Conn.Close()
	owner = nodetest.AcceptPeer(t, links)
	owner.Expect(line)
	l := nd.Loops[0]
	nodetest.OnLoop(t, l, func() {
		for p := range l.Requests.Waits.All() {
			p.(*proxy.Wait).Backdate(time.Hour)
		}
	})
	nodes[1].Bus.Handle(bus.KindProxy, nil)
	owner.Conn.Close()
	nodetest.WaitFor(t, "the link to be lost", func() bool { return nd.Proxy.Peer(nodes[1].ID).Links.Load() == 0 })
	nodetest.OnLoop(t, l, func() {
		if h := l.Router.Holding(); h.Requests != 1 || h.Until <= l.Events.Mono() || h.Until > l.Events.Mono()+nodetest.DefaultSettings().Hold {
			t.Errorf("it is not held as long as others: %+v", h)
		}
	})
}

// TestRefusedInPart: an MSET was refused, and the next owner knows that of some slots only. It is refused in all. One of which a part had been done before is not answered as if
// nothing had been.
func TestRefusedInPart(t *testing.T) {
	nodes := nodetest.StartPartial(t, 2, 1, 1, nodetest.DefaultSettings())
	nd := nodes[0]
	o := &nodetest.WriteOrigin{PeerConn: nodes[1].DialPeer(t, nd), ConnID: 1}
	a, b := nodetest.KeyOn(0, 2, "a"), nodetest.KeyOn(0, 2, "b")
	const refusal = "-" + resp.ErrOOM + "\r\n"
	repeat := func(number uint64, want string) {
		t.Helper()
		if reply := o.Call(number, 1, bus.FlagRepeat, "MSET "+a+" 1 "+b+" 2"); reply != want {
			t.Errorf("%d: got %q", number, reply)
		}
	}
	nd.Replicator.Remember(writeid.ID{Origin: 7, Number: 1, Low: 1}, nodetest.SlotOf(a), []byte(refusal))
	repeat(1, refusal)
	for i, slot := range []uint16{nodetest.SlotOf(a), nodetest.SlotOf(b)} {
		id := writeid.ID{Origin: 7, Number: uint64(i) + 2, Low: 1}
		nd.Replicator.Remember(id, slot, []byte("+OK\r\n"))
		nd.Replicator.Remember(id, nodetest.SlotOf(a)+nodetest.SlotOf(b)-slot, []byte(refusal))
		repeat(id.Number, "-"+replicator.ErrDoneInPart+"\r\n")
	}
	set := nodetest.DefaultSettings()
	set.MinReplicas = 1 // there are none: what is left of it is refused
	nd.Apply(set)
	nd.Replicator.Remember(writeid.ID{Origin: 7, Number: 4, Low: 1}, nodetest.SlotOf(a), []byte("+OK\r\n"))
	repeat(4, "-"+replicator.ErrDoneInPart+"\r\n")
	repeat(4, "-"+replicator.ErrDoneInPart+"\r\n")
	nd.Client(t).Want("EXISTS "+a+" "+b, ":0|")
}

// TestTooManyToRemember: an origin has had more done than is remembered, and gets the reply to none. What is sent again and not known any more is not done again: the same client
// may have written since.
func TestTooManyToRemember(t *testing.T) {
	nodes := nodetest.StartPartial(t, 2, 1, 1, nodetest.DefaultSettings())
	nd := nodes[0]
	o := &nodetest.WriteOrigin{PeerConn: nodes[1].DialPeer(t, nd), ConnID: 1}
	key := nodetest.KeyOn(0, 2, "k")
	o.Call(1, 1, 0, "MSET "+key+" first")
	o.Call(2, 1, 0, "MSET "+key+" second")
	for slot := range uint32(1 << 18) { // as much as an MSET of 262,144 keys does, or many of some hundred
		nd.Replicator.Remember(writeid.ID{Origin: 7, Number: 3, Low: 1}, uint16(slot%ring.Slots), []byte("+OK\r\n"))
	}
	if reply := o.Call(1, 1, bus.FlagRepeat, "MSET "+key+" first"); reply != "-"+request.ErrLostWrite+"\r\n" {
		t.Errorf("got %q", reply)
	}
	nd.Client(t).Want("GET "+key, "$6|second|")
	if reply := o.Call(4, 1, bus.FlagRepeat, "MSET "+key+" fourth"); reply != "+OK\r\n" {
		t.Errorf("one that had not come before: %q", reply)
	}
	if reply := o.Call(2, 1, bus.FlagRepeat, "TAKE "+key+" 0"); reply != strings.ReplaceAll(nodetest.TakeReply(key, "fourth"), "|", "\r\n") {
		t.Errorf("one that has waited since then: %q", reply)
	}
}

// TestWaitsTwice: a request has come by a third node, which has fallen silent, and again by its client's own. Whichever copy is served, who asks gets the reply.
func TestWaitsTwice(t *testing.T) {
	nodes := nodetest.StartPartial(t, 2, 1, 1, nodetest.DefaultSettings())
	nd := nodes[0]
	key := nodetest.KeyOn(0, 2, "k")
	third, again, direct := nodes[1].DialPeer(t, nd), nodes[1].DialPeer(t, nd), nodes[1].DialPeer(t, nd)
	id := writeid.ID{Origin: 9, Number: 1, Low: 1}
	for i, link := range []*nodetest.PeerConn{third, again, direct} {
		h := bus.Header{ID: 1, Hops: 2, Epoch: 1, Flags: bus.FlagRepeat}
		if link == direct {
			h.Hops, h.Conn = 1, 1
		}
		link.SendWithID(h, id, nodetest.Cmd("TAKE "+key+" 0"))
		nodetest.WaitForWaiters(t, nd, i+1)
	}
	again.Conn.Close() // the end of that link is seen
	nodetest.WaitForWaiters(t, nd, 2)
	c := nd.Client(t)
	c.Want("SET "+key+" v", "+OK|")
	if _, reply := direct.ReadReply(); reply != strings.ReplaceAll(nodetest.TakeReply(key, "v"), "|", "\r\n") {
		t.Errorf("got %q", reply)
	}
	c.Want("EXISTS "+key, ":0|")
}

// TestWaiterOfDownNode: what waits here for a client of a node that the cluster holds for down gets nothing.
func TestWaiterOfDownNode(t *testing.T) {
	nodes := nodetest.StartPartial(t, 2, 1, 1, nodetest.DefaultSettings())
	nd := nodes[0]
	key := nodetest.KeyOn(0, 2, "k")
	link := nodes[1].DialPeer(t, nd)
	link.SendWithID(bus.Header{ID: 1, Hops: 1, Epoch: 1, Conn: 1}, writeid.ID{Origin: 9, Number: 1, Low: 1}, nodetest.Cmd("TAKE "+key+" 0"))
	nodetest.WaitForWaiters(t, nd, 1)
	nd.SetView(func(v *control.View) { v.Nodes[nodes[1].ID] = control.NodeView{State: control.StateDown} })
	nodetest.WaitForWaiters(t, nd, 0)
	c := nd.Client(t)
	c.Want("SET "+key+" v", "+OK|")
	c.Want("EXISTS "+key, ":1|")
}

// TestVirtualMovedInVain: an owner that cannot serve sends a waiting request back again and again. It is given up when it has been held for as long as others are.
func TestVirtualMovedInVain(t *testing.T) {
	nodetest.InVirtualTime(t, func(t *testing.T) {
		nd, links, nodes := nodetest.StartWithFakePeer(t, nodetest.DefaultSettings())
		nd.SetHold(300 * time.Millisecond)
		owner, asker := nodetest.AwaitPeer(t, nd, links, nodes[1]), nodes[1].DialPeer(t, nd)
		line := "TAKE " + nodetest.KeyOn(1, 2, "far") + " 0"
		asker.SendWithID(bus.Header{ID: 1, Hops: 1, Epoch: 1, Conn: 1}, writeid.ID{Origin: 7, Number: 1, Low: 1}, nodetest.Cmd(line))
		ended := make(chan struct{})
		go func() {
			defer close(ended)
			for {
				h, raw, err := owner.TryReadRequest()
				if err != nil {
					return
				}
				b := bus.AppendHeader(nil, bus.Header{Bytes: uint32(len(raw)), ID: h.ID, Type: bus.FrameReply, Flags: bus.FlagMoved})
				if _, err := owner.Conn.Write(append(b, raw...)); err != nil {
					return
				}
			}
		}()
		if _, reply := asker.ReadReply(); !strings.HasPrefix(reply, "-CLUSTERDOWN ") {
			t.Errorf("got %q", reply)
		}
		owner.Conn.Close()
		<-ended
	})
}

// TestWaitsTwiceAtHome: a request has come back to its client's own node by way of another, which has fallen silent, and waits there in its own right as well. That one
// gets what is pushed: nobody reads the reply to the other.
func TestWaitsTwiceAtHome(t *testing.T) {
	nd, links, nodes := nodetest.StartWithFakePeer(t, nodetest.DefaultSettings())
	owner := nodetest.AwaitPeer(t, nd, links, nodes[1])
	key := nodetest.KeyOn(1, 2, "k")
	line := "TAKE " + key + " 0"
	c := nd.Client(t)
	c.Send(nodetest.Cmd(line))
	owner.Expect(line)
	nodetest.ChangeMap(nodes, func(m *ring.Map) {
		m.Slots[nodetest.SlotOf(key)].Primary, m.Slots[nodetest.SlotOf(key)].Epoch = 0, m.Epoch
	})
	back := nodes[1].DialPeer(t, nd)
	back.SendWithID(bus.Header{ID: 1, Hops: 2, Epoch: 2, Flags: bus.FlagRepeat}, owner.LastID, nodetest.Cmd(line))
	nodetest.WaitForWaiters(t, nd, 1)
	owner.Conn.Close()
	nodetest.WaitForWaiters(t, nd, 2)
	nd.Client(t).Want("SET "+key+" v", "+OK|")
	c.WantReply(nodetest.TakeReply(key, "v"))
}

// TestPassedOnForDownNode: what was passed on for a client of a node that is down waits at the third node no more.
func TestPassedOnForDownNode(t *testing.T) {
	var links <-chan *nodetest.PeerConn
	nodes := nodetest.StartWith(t, 3, 1, 1, nodetest.DefaultSettings(), func(nodes []*nodetest.Node) { links = nodes[1].FakePeer(t) })
	nd := nodes[0]
	owner, asker := nodetest.AwaitPeer(t, nd, links, nodes[1]), nodes[2].DialPeer(t, nd)
	line := "TAKE " + nodetest.KeyOn(1, 3, "far") + " 0"
	asker.SendWithID(bus.Header{ID: 1, Hops: 1, Epoch: 1, Conn: 1}, writeid.ID{Origin: 9, Number: 1, Low: 1}, nodetest.Cmd(line))
	first := owner.Expect(line)
	nd.SetView(func(v *control.View) { v.Nodes[nodes[2].ID] = control.NodeView{State: control.StateDown} })
	if h, _ := owner.ReadRequest(); h.Type != bus.FrameCancel || h.ID != first.ID {
		t.Errorf("the owner got %+v", h)
	}
}

// TestComesHomeLate: a request waits at its client's own node, which has its key by now, and is served. Only then does the node that had the key pass on the copy that it was sent.
// That one takes nothing: nobody reads the reply to it.
func TestComesHomeLate(t *testing.T) {
	nd, links, nodes := nodetest.StartWithFakePeer(t, nodetest.DefaultSettings())
	owner := nodetest.AwaitPeer(t, nd, links, nodes[1])
	key := nodetest.KeyOn(1, 2, "k")
	line := "TAKE " + key + " 0"
	c, other := nd.Client(t), nd.Client(t)
	c.Send(nodetest.Cmd(line))
	owner.Expect(line)
	nodetest.ChangeMap(nodes, func(m *ring.Map) {
		m.Slots[nodetest.SlotOf(key)].Primary, m.Slots[nodetest.SlotOf(key)].Epoch = 0, m.Epoch
	})
	owner.Conn.Close()
	nodetest.WaitForWaiters(t, nd, 1)
	other.Want("SET "+key+" v", "+OK|")
	c.WantReply(nodetest.TakeReply(key, "v"))
	other.Want("SET "+key+" w", "+OK|")
	back := nodes[1].DialPeer(t, nd)
	back.SendWithID(bus.Header{ID: 1, Hops: 2, Epoch: 2, Flags: bus.FlagRepeat}, owner.LastID, nodetest.Cmd(line))
	if _, reply := back.ReadReply(); !strings.HasPrefix(reply, "-ERR ") {
		t.Errorf("the late copy got %q", reply)
	}
	other.Want("EXISTS "+key, ":1|")
}

// TestComesLateToNextOwner: the same where the keys have gone on to a replica of the client's own node by then.
func TestComesLateToNextOwner(t *testing.T) {
	var links <-chan *nodetest.PeerConn
	nodes := nodetest.StartWith(t, 3, 2, 1, nodetest.DefaultSettings(), func(nodes []*nodetest.Node) {
		links = nodes[2].FakePeer(t)
		nodes[0].Replicate, nodes[1].Replicate = true, true
		nodes[1].Dial = func(ctx context.Context, addr string, id ring.NodeID) (net.Conn, error) {
			if id == nodes[2].ID {
				return nil, errors.New("the test plays the owner for one node")
			}
			nc, _, err := bus.Dial(ctx, addr, bus.KindProxy, nodes[1].Bus.Identity(), string(id))
			return nc, err
		}
	})
	nd := nodes[0]
	owner := nodetest.AwaitPeer(t, nd, links, nodes[2])
	key := nodetest.KeyOn(2, 3, "k")
	line := "TAKE " + key + " 0"
	c, other := nd.Client(t), nd.Client(t)
	c.Send(nodetest.Cmd(line))
	owner.Expect(line)
	nodetest.ChangeMap(nodes, func(m *ring.Map) { nodetest.SetReplica(m, nodetest.SlotOf(key), 0, 1) })
	nodetest.WaitFor(t, "the copy to be equal", func() bool { return nd.ReplicaIsLive(nodes[1], nodetest.SlotOf(key)) })
	owner.Conn.Close()
	nodetest.WaitForWaiters(t, nd, 1)
	other.Want("SET "+key+" v", "+OK|")
	c.WantReply(nodetest.TakeReply(key, "v"))
	other.Want("SET "+key+" w", "+OK|")
	nodetest.ChangeMap(nodes, func(m *ring.Map) { nodetest.SetReplica(m, nodetest.SlotOf(key), 1, 0) })
	late := nodes[2].DialPeer(t, nodes[1])
	late.SendWithID(bus.Header{ID: 1, Hops: 2, Epoch: 3, Flags: bus.FlagRepeat}, owner.LastID, nodetest.Cmd(line))
	if _, reply := late.ReadReply(); !strings.HasPrefix(reply, "-ERR ") {
		t.Errorf("the late copy got %q", reply)
	}
	other.Want("EXISTS "+key, ":1|")
}

// TestComesHomeByNextOwner: the same where the request had gone to another owner before, which has sent it back.
func TestComesHomeByNextOwner(t *testing.T) {
	var first, second <-chan *nodetest.PeerConn
	nodes := nodetest.StartWith(t, 3, 1, 1, nodetest.DefaultSettings(), func(nodes []*nodetest.Node) { first, second = nodes[1].FakePeer(t), nodes[2].FakePeer(t) })
	nd := nodes[0]
	silent, owner := nodetest.AwaitPeer(t, nd, first, nodes[1]), nodetest.AwaitPeer(t, nd, second, nodes[2])
	key := nodetest.KeyOn(1, 3, "k")
	line := "TAKE " + key + " 0"
	c, other := nd.Client(t), nd.Client(t)
	c.Send(nodetest.Cmd(line))
	silent.Expect(line)
	give := func(to ring.Index) {
		nodetest.ChangeMap(nodes, func(m *ring.Map) {
			m.Slots[nodetest.SlotOf(key)].Primary, m.Slots[nodetest.SlotOf(key)].Epoch = to, m.Epoch
		})
	}
	give(2)
	silent.Conn.Close()
	h := owner.Expect(line)
	give(0)
	owner.SendMoved(h.ID, nodetest.Cmd(line))
	nodetest.WaitForWaiters(t, nd, 1)
	other.Want("SET "+key+" v", "+OK|")
	c.WantReply(nodetest.TakeReply(key, "v"))
	other.Want("SET "+key+" w", "+OK|")
	late := nodes[1].DialPeer(t, nd)
	late.SendWithID(bus.Header{ID: 1, Hops: 2, Epoch: 3, Flags: bus.FlagRepeat}, silent.LastID, nodetest.Cmd(line))
	if _, reply := late.ReadReply(); !strings.HasPrefix(reply, "-ERR ") {
		t.Errorf("the late copy got %q", reply)
	}
	other.Want("EXISTS "+key, ":1|")
}

// TestHeldForDownNode: what is held here for a client of a node that the cluster holds for down, until its slot is served, gets nothing then.
func TestHeldForDownNode(t *testing.T) {
	nodes := nodetest.StartPartial(t, 2, 1, 1, nodetest.DefaultSettings())
	nd := nodes[0]
	key, l := nodetest.KeyOn(0, 2, "k"), nd.Loops[0]
	onLoopSoon := func(what string, cond func() bool) {
		t.Helper()
		nodetest.WaitFor(t, what, func() (is bool) {
			nodetest.OnLoop(t, l, func() { is = cond() })
			return is
		})
	}
	nodetest.ChangeMap(nodes, func(m *ring.Map) {
		m.Slots[nodetest.SlotOf(key)].Primary, m.Slots[nodetest.SlotOf(key)].Epoch = ring.None, m.Epoch
	})
	link := nodes[1].DialPeer(t, nd)
	link.SendWithID(bus.Header{ID: 1, Hops: 1, Epoch: 1, Conn: 1}, writeid.ID{Origin: 9, Number: 1, Low: 1}, nodetest.Cmd("TAKE "+key+" 0"))
	onLoopSoon("the request to be held", func() bool { return l.Router.Holding().Requests == 1 })
	nd.SetView(func(v *control.View) { v.Nodes[nodes[1].ID] = control.NodeView{State: control.StateDown} })
	onLoopSoon("the request to be given up", func() bool { return l.Router.Holding().Requests == 0 })
	nodetest.ChangeMap(nodes, func(m *ring.Map) {
		m.Slots[nodetest.SlotOf(key)].Primary, m.Slots[nodetest.SlotOf(key)].Epoch = 0, m.Epoch
	})
	c := nd.Client(t)
	c.Want("SET "+key+" v", "+OK|")
	c.Want("EXISTS "+key, ":1|")
}
