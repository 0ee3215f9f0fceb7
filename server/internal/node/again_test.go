package node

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
	"github.com/ringcache/ringcache/server/internal/storage/replicator"
	"github.com/ringcache/ringcache/server/resp"
)

// TestWaitOnReplacedLink: a request that waits for a key comes again on another connection before the end of the first is seen here. What is pushed then goes to the newer.
func TestWaitOnReplacedLink(t *testing.T) {
	nodes := startSome(t, 2, 1, 1, testSettings)
	nd := nodes[0]
	key := keyOn(0, 2, "k")
	older, newer := nodes[1].dialAs(t, nd), nodes[1].dialAs(t, nd)
	id := writeid.ID{Origin: 9, Number: 1, Low: 1}
	older.numbered(bus.Header{ID: 1, Hops: 1, Epoch: 1, Conn: 1}, id, cmd("TAKE "+key+" 0"))
	waitWaiters(t, nd, 1)
	newer.numbered(bus.Header{ID: 1, Hops: 1, Epoch: 1, Conn: 2, Flags: bus.FlagRepeat}, id, cmd("TAKE "+key+" 0"))
	newer.ask(bus.Header{ID: 2, Hops: 1, Epoch: 1}, cmd("SET "+key+" v"))
	for range 2 {
		if id, reply := newer.answered(); id == 1 && reply != strings.ReplaceAll(taken(key, "v"), "|", "\r\n") {
			t.Errorf("got %q", reply)
		}
	}
	nd.client(t).want("EXISTS "+key, ":0|")
}

// TestReplacedLinkWaitsNowhere: the same where the request has been passed on, and waits at a third node.
func TestReplacedLinkWaitsNowhere(t *testing.T) {
	nd, links, nodes := played(t, testSettings)
	owner := awaitLink(t, nd, links, nodes[1])
	older, newer := nodes[1].dialAs(t, nd), nodes[1].dialAs(t, nd)
	line := "TAKE " + keyOn(1, 2, "far") + " 0"
	id := writeid.ID{Origin: 9, Number: 1, Low: 1}
	older.numbered(bus.Header{ID: 1, Hops: 1, Epoch: 1, Conn: 1}, id, cmd(line))
	first := owner.expect(line)
	newer.numbered(bus.Header{ID: 1, Hops: 1, Epoch: 1, Conn: 2, Flags: bus.FlagRepeat}, id, cmd(line))
	cancelled := false
	for range 2 {
		h, _ := owner.request()
		cancelled = cancelled || h.Type == bus.FrameCancel && h.ID == first.ID
	}
	if !cancelled {
		t.Error("the older goes on waiting")
	}
}

// TestMovedRequestKeepsItsName: an owner that must not look whether a request has been served sends it back to the node that has passed it on. That sends it on under the same id.
func TestMovedRequestKeepsItsName(t *testing.T) {
	nd, links, nodes := played(t, testSettings)
	owner, asker := awaitLink(t, nd, links, nodes[1]), nodes[1].dialAs(t, nd)
	line := "TAKE " + keyOn(1, 2, "far") + " 0"
	id := writeid.ID{Origin: 7, Number: 1, Low: 1}
	asker.numbered(bus.Header{ID: 1, Hops: 1, Epoch: 1, Conn: 1, Flags: bus.FlagRepeat}, id, cmd(line))
	owner.moved(owner.expect(line).ID, cmd(line))
	h := owner.expect(line)
	if owner.id != id || h.Flags&bus.FlagRepeat == 0 {
		t.Errorf("it is sent on as %v, not %v; flags %b", owner.id, id, h.Flags)
	}
	owner.answer(h.ID, ":1\r\n")
	if _, reply := asker.answered(); reply != ":1\r\n" {
		t.Errorf("got %q", reply)
	}
}

// TestVirtualMovedAtOnce: an owner that cannot serve yet sends waiting requests back as fast as they come. They are not sent again at once.
func TestVirtualMovedAtOnce(t *testing.T) {
	virtually(t, func(t *testing.T) {
		nd, links, nodes := played(t, testSettings)
		owner, asker := awaitLink(t, nd, links, nodes[1]), nodes[1].dialAs(t, nd)
		line := "TAKE " + keyOn(1, 2, "far") + " 0"
		asker.numbered(bus.Header{ID: 1, Hops: 1, Epoch: 1, Conn: 1}, writeid.ID{Origin: 7, Number: 1, Low: 1}, cmd(line))
		began := time.Now()
		for range 10 {
			owner.moved(owner.expect(line).ID, cmd(line))
		}
		if took := time.Since(began); took < 200*time.Millisecond {
			t.Errorf("it was sent ten times in %v", took)
		}
	})
}

// TestRepeatIsPrepared: a write comes back to its client's own node, which has its keys by then, and has a worker prepare it. It is not over before it is done.
func TestRepeatIsPrepared(t *testing.T) {
	nd, links, nodes := played(t, testSettings)
	owner := awaitLink(t, nd, links, nodes[1])
	const size = 20000
	tag := "{" + keyOn(1, 2, "far") + "}"
	slot := slotOf(tag)
	c := nd.client(t)
	change(nodes, func(m *ring.Map) { m.Slots[slot].Primary, m.Slots[slot].Epoch = 0, m.Epoch })
	c.want("RPUSH "+tag+strings.Repeat(" 5 3", size/2), fmt.Sprint(":", size, "|"))
	change(nodes, func(m *ring.Map) { giveCopy(m, slot, 1, 0) })
	l := nd.loops[0]
	onLoop(t, l, func() {
		take := l.own.Ctx.Beside
		l.own.Ctx.Beside = func(room int64) bool {
			l.ev.Post(func() { // before the worker is through: this node gets the effect of a later write of its own, as a replica of its owner
				id := l.links.NewID(false)
				l.links.Finish(nobody{}, 0, id, nil)
				nd.copies.Remember(writeid.ID{Origin: id.Origin, Number: id.Number, Low: id.Low}, slot+1, []byte("+OK\r\n"))
			})
			return take(room)
		}
	})
	line := "SORT " + tag + " STORE " + tag + "d"
	c.send(cmd(line))
	owner.expect(line)
	change(nodes, func(m *ring.Map) { m.Slots[slot] = ring.Slot{Epoch: m.Epoch, Next: ring.None} })
	owner.nc.Close()
	c.wantReply(fmt.Sprint(":", size, "|"))
	onLoop(t, l, func() {
		if !l.allSettled() {
			t.Error("its number is open still")
		}
	})
}

// TestRepeatHasTwoOwners: the keys of a write that is not cut have two owners when it is sent again. It may have been done.
func TestRepeatHasTwoOwners(t *testing.T) {
	var links <-chan *peerLink
	nodes := startSomeWith(t, 2, 1, 1, testSettings, func(nodes []*testNode) { nodes[0].old, links = true, nodes[1].play(t) })
	nd := nodes[0]
	owner := awaitLink(t, nd, links, nodes[1])
	a, b := keyOn(1, 2, "a"), keyOn(1, 2, "b")
	c := nd.client(t)
	line := "MSETNX " + a + " 1 " + b + " 2"
	c.send(cmd(line))
	owner.expect(line)
	change(nodes, func(m *ring.Map) { m.Slots[slotOf(a)].Primary, m.Slots[slotOf(a)].Epoch = 0, m.Epoch })
	owner.nc.Close()
	c.wantReply("-" + request.ErrLostWrite + "|")
	c.send(cmd(line))
	if reply := c.reply(); !strings.HasPrefix(reply, "-CROSSSLOT ") {
		t.Errorf("a new one: %q", reply)
	}
}

// TestRepeatDoneInPart: a write that is not cut was done in some of its slots when its owner fell silent, as the next one knows. It is not answered as if all had been done.
func TestRepeatDoneInPart(t *testing.T) {
	nodes := startSome(t, 2, 1, 1, testSettings)
	nd := nodes[0]
	o := &testOrigin{peerLink: nodes[1].dialAs(t, nd), conn: 1}
	a, b := keyOn(0, 2, "a"), keyOn(0, 2, "b")
	nd.copies.Remember(writeid.ID{Origin: 7, Number: 1, Low: 1}, slotOf(a), []byte(":1\r\n"))
	for range 2 {
		if reply := o.call(1, 1, bus.FlagRepeat, "MSETNX "+a+" 1 "+b+" 2"); reply != "-"+replicator.ErrDoneInPart+"\r\n" {
			t.Errorf("got %q", reply)
		}
	}
}

// TestGateOfWhoIsDeposedInPart: a DEL of another node's client is known for each slot, and its reply waits for replicas in one that goes to another node. It is asked for again.
func TestGateOfWhoIsDeposedInPart(t *testing.T) {
	nodes := startNodes(t, 2, 1)
	key, other := owned(2)[0], owned(2)[1]
	c := nodes[0].client(t)
	c.want("SET "+other+" v", "+OK|")
	f := withFollower(t, nodes, slotOf(key))
	far := nodes[1].client(t)
	f.last.Store(10)
	far.send(cmd("DEL " + key + " " + other))
	if !far.silent() {
		t.Fatal("a reply did not wait for the replica")
	}
	change(nodes, func(m *ring.Map) { m.Slots[slotOf(key)] = ring.Slot{Primary: 1, Epoch: m.Epoch, Next: ring.None} })
	f.waits.Store(false)
	far.wantReply(":1|")
}

// TestWaitsThroughTwoFailures: a client waits for a key whose owner fails, and for an hour at the next one. That time is none for which its request was held.
func TestWaitsThroughTwoFailures(t *testing.T) {
	nd, links, nodes := played(t, testSettings)
	line := "TAKE " + keyOn(1, 2, "far") + " 0"
	owner := awaitLink(t, nd, links, nodes[1])
	c := nd.client(t)
	c.send(cmd(line))
	owner.expect(line)
	owner.nc.Close()
	owner = accept(t, links)
	owner.expect(line)
	l := nd.loops[0]
	onLoop(t, l, func() {
		for p := range l.req.Waits.All() {
			p.(*proxy.Wait).Backdate(time.Hour)
		}
	})
	nodes[1].bus.Handle(bus.KindProxy, nil)
	owner.nc.Close()
	waitFor(t, "the link to be lost", func() bool { return nd.links.Peer(nodes[1].id).Links.Load() == 0 })
	onLoop(t, l, func() {
		if h := l.router.Holding(); h.Requests != 1 || h.Until <= l.ev.Mono() || h.Until > l.ev.Mono()+testSettings.Hold {
			t.Errorf("it is not held as long as others: %+v", h)
		}
	})
}

// TestRefusedInPart: an MSET was refused, and the next owner knows that of some slots only. It is refused in all. One of which a part had been done before is not answered as if
// nothing had been.
func TestRefusedInPart(t *testing.T) {
	nodes := startSome(t, 2, 1, 1, testSettings)
	nd := nodes[0]
	o := &testOrigin{peerLink: nodes[1].dialAs(t, nd), conn: 1}
	a, b := keyOn(0, 2, "a"), keyOn(0, 2, "b")
	const refusal = "-" + resp.ErrOOM + "\r\n"
	repeat := func(number uint64, want string) {
		t.Helper()
		if reply := o.call(number, 1, bus.FlagRepeat, "MSET "+a+" 1 "+b+" 2"); reply != want {
			t.Errorf("%d: got %q", number, reply)
		}
	}
	nd.copies.Remember(writeid.ID{Origin: 7, Number: 1, Low: 1}, slotOf(a), []byte(refusal))
	repeat(1, refusal)
	for i, slot := range []uint16{slotOf(a), slotOf(b)} {
		id := writeid.ID{Origin: 7, Number: uint64(i) + 2, Low: 1}
		nd.copies.Remember(id, slot, []byte("+OK\r\n"))
		nd.copies.Remember(id, slotOf(a)+slotOf(b)-slot, []byte(refusal))
		repeat(id.Number, "-"+replicator.ErrDoneInPart+"\r\n")
	}
	set := testSettings
	set.MinReplicas = 1 // there are none: what is left of it is refused
	nd.Apply(set)
	nd.copies.Remember(writeid.ID{Origin: 7, Number: 4, Low: 1}, slotOf(a), []byte("+OK\r\n"))
	repeat(4, "-"+replicator.ErrDoneInPart+"\r\n")
	repeat(4, "-"+replicator.ErrDoneInPart+"\r\n")
	nd.client(t).want("EXISTS "+a+" "+b, ":0|")
}

// TestTooManyToRemember: an origin has had more done than is remembered, and gets the reply to none. What is sent again and not known any more is not done again: the same client
// may have written since.
func TestTooManyToRemember(t *testing.T) {
	nodes := startSome(t, 2, 1, 1, testSettings)
	nd := nodes[0]
	o := &testOrigin{peerLink: nodes[1].dialAs(t, nd), conn: 1}
	key := keyOn(0, 2, "k")
	o.call(1, 1, 0, "MSET "+key+" first")
	o.call(2, 1, 0, "MSET "+key+" second")
	for slot := range uint32(1 << 18) { // as much as an MSET of 262,144 keys does, or many of some hundred
		nd.copies.Remember(writeid.ID{Origin: 7, Number: 3, Low: 1}, uint16(slot%ring.Slots), []byte("+OK\r\n"))
	}
	if reply := o.call(1, 1, bus.FlagRepeat, "MSET "+key+" first"); reply != "-"+request.ErrLostWrite+"\r\n" {
		t.Errorf("got %q", reply)
	}
	nd.client(t).want("GET "+key, "$6|second|")
	if reply := o.call(4, 1, bus.FlagRepeat, "MSET "+key+" fourth"); reply != "+OK\r\n" {
		t.Errorf("one that had not come before: %q", reply)
	}
	if reply := o.call(2, 1, bus.FlagRepeat, "TAKE "+key+" 0"); reply != strings.ReplaceAll(taken(key, "fourth"), "|", "\r\n") {
		t.Errorf("one that has waited since then: %q", reply)
	}
}

// TestWaitsTwice: a request has come by a third node, which has fallen silent, and again by its client's own. Whichever copy is served, who asks gets the reply.
func TestWaitsTwice(t *testing.T) {
	nodes := startSome(t, 2, 1, 1, testSettings)
	nd := nodes[0]
	key := keyOn(0, 2, "k")
	third, again, direct := nodes[1].dialAs(t, nd), nodes[1].dialAs(t, nd), nodes[1].dialAs(t, nd)
	id := writeid.ID{Origin: 9, Number: 1, Low: 1}
	for i, link := range []*peerLink{third, again, direct} {
		h := bus.Header{ID: 1, Hops: 2, Epoch: 1, Flags: bus.FlagRepeat}
		if link == direct {
			h.Hops, h.Conn = 1, 1
		}
		link.numbered(h, id, cmd("TAKE "+key+" 0"))
		waitWaiters(t, nd, i+1)
	}
	again.nc.Close() // the end of that link is seen
	waitWaiters(t, nd, 2)
	c := nd.client(t)
	c.want("SET "+key+" v", "+OK|")
	if _, reply := direct.answered(); reply != strings.ReplaceAll(taken(key, "v"), "|", "\r\n") {
		t.Errorf("got %q", reply)
	}
	c.want("EXISTS "+key, ":0|")
}

// TestWaiterOfDownNode: what waits here for a client of a node that the cluster holds for down gets nothing.
func TestWaiterOfDownNode(t *testing.T) {
	nodes := startSome(t, 2, 1, 1, testSettings)
	nd := nodes[0]
	key := keyOn(0, 2, "k")
	link := nodes[1].dialAs(t, nd)
	link.numbered(bus.Header{ID: 1, Hops: 1, Epoch: 1, Conn: 1}, writeid.ID{Origin: 9, Number: 1, Low: 1}, cmd("TAKE "+key+" 0"))
	waitWaiters(t, nd, 1)
	nd.setView(func(v *control.View) { v.Nodes[nodes[1].id] = control.NodeView{State: control.StateDown} })
	waitWaiters(t, nd, 0)
	c := nd.client(t)
	c.want("SET "+key+" v", "+OK|")
	c.want("EXISTS "+key, ":1|")
}

// TestVirtualMovedInVain: an owner that cannot serve sends a waiting request back again and again. It is given up when it has been held for as long as others are.
func TestVirtualMovedInVain(t *testing.T) {
	virtually(t, func(t *testing.T) {
		nd, links, nodes := played(t, testSettings)
		nd.setHold(300 * time.Millisecond)
		owner, asker := awaitLink(t, nd, links, nodes[1]), nodes[1].dialAs(t, nd)
		line := "TAKE " + keyOn(1, 2, "far") + " 0"
		asker.numbered(bus.Header{ID: 1, Hops: 1, Epoch: 1, Conn: 1}, writeid.ID{Origin: 7, Number: 1, Low: 1}, cmd(line))
		ended := make(chan struct{})
		go func() {
			defer close(ended)
			for {
				h, raw, err := owner.tryRequest()
				if err != nil {
					return
				}
				b := bus.AppendHeader(nil, bus.Header{Bytes: uint32(len(raw)), ID: h.ID, Type: bus.FrameReply, Flags: bus.FlagMoved})
				if _, err := owner.nc.Write(append(b, raw...)); err != nil {
					return
				}
			}
		}()
		if _, reply := asker.answered(); !strings.HasPrefix(reply, "-CLUSTERDOWN ") {
			t.Errorf("got %q", reply)
		}
		owner.nc.Close()
		<-ended
	})
}

// TestWaitsTwiceAtHome: a request has come back to its client's own node by way of another, which has fallen silent, and waits there in its own right as well. That one
// gets what is pushed: nobody reads the reply to the other.
func TestWaitsTwiceAtHome(t *testing.T) {
	nd, links, nodes := played(t, testSettings)
	owner := awaitLink(t, nd, links, nodes[1])
	key := keyOn(1, 2, "k")
	line := "TAKE " + key + " 0"
	c := nd.client(t)
	c.send(cmd(line))
	owner.expect(line)
	change(nodes, func(m *ring.Map) { m.Slots[slotOf(key)].Primary, m.Slots[slotOf(key)].Epoch = 0, m.Epoch })
	back := nodes[1].dialAs(t, nd)
	back.numbered(bus.Header{ID: 1, Hops: 2, Epoch: 2, Flags: bus.FlagRepeat}, owner.id, cmd(line))
	waitWaiters(t, nd, 1)
	owner.nc.Close()
	waitWaiters(t, nd, 2)
	nd.client(t).want("SET "+key+" v", "+OK|")
	c.wantReply(taken(key, "v"))
}

// TestPassedOnForDownNode: what was passed on for a client of a node that is down waits at the third node no more.
func TestPassedOnForDownNode(t *testing.T) {
	var links <-chan *peerLink
	nodes := startSomeWith(t, 3, 1, 1, testSettings, func(nodes []*testNode) { links = nodes[1].play(t) })
	nd := nodes[0]
	owner, asker := awaitLink(t, nd, links, nodes[1]), nodes[2].dialAs(t, nd)
	line := "TAKE " + keyOn(1, 3, "far") + " 0"
	asker.numbered(bus.Header{ID: 1, Hops: 1, Epoch: 1, Conn: 1}, writeid.ID{Origin: 9, Number: 1, Low: 1}, cmd(line))
	first := owner.expect(line)
	nd.setView(func(v *control.View) { v.Nodes[nodes[2].id] = control.NodeView{State: control.StateDown} })
	if h, _ := owner.request(); h.Type != bus.FrameCancel || h.ID != first.ID {
		t.Errorf("the owner got %+v", h)
	}
}

// TestComesHomeLate: a request waits at its client's own node, which has its key by now, and is served. Only then does the node that had the key pass on the copy that it was sent.
// That one takes nothing: nobody reads the reply to it.
func TestComesHomeLate(t *testing.T) {
	nd, links, nodes := played(t, testSettings)
	owner := awaitLink(t, nd, links, nodes[1])
	key := keyOn(1, 2, "k")
	line := "TAKE " + key + " 0"
	c, other := nd.client(t), nd.client(t)
	c.send(cmd(line))
	owner.expect(line)
	change(nodes, func(m *ring.Map) { m.Slots[slotOf(key)].Primary, m.Slots[slotOf(key)].Epoch = 0, m.Epoch })
	owner.nc.Close()
	waitWaiters(t, nd, 1)
	other.want("SET "+key+" v", "+OK|")
	c.wantReply(taken(key, "v"))
	other.want("SET "+key+" w", "+OK|")
	back := nodes[1].dialAs(t, nd)
	back.numbered(bus.Header{ID: 1, Hops: 2, Epoch: 2, Flags: bus.FlagRepeat}, owner.id, cmd(line))
	if _, reply := back.answered(); !strings.HasPrefix(reply, "-ERR ") {
		t.Errorf("the late copy got %q", reply)
	}
	other.want("EXISTS "+key, ":1|")
}

// TestComesLateToNextOwner: the same where the keys have gone on to a replica of the client's own node by then.
func TestComesLateToNextOwner(t *testing.T) {
	var links <-chan *peerLink
	nodes := startSomeWith(t, 3, 2, 1, testSettings, func(nodes []*testNode) {
		links = nodes[2].play(t)
		nodes[0].copying, nodes[1].copying = true, true
		nodes[1].dial = func(ctx context.Context, addr string, id ring.NodeID) (net.Conn, error) {
			if id == nodes[2].id {
				return nil, errors.New("the test plays the owner for one node")
			}
			nc, _, err := bus.Dial(ctx, addr, bus.KindProxy, nodes[1].bus.Identity(), string(id))
			return nc, err
		}
	})
	nd := nodes[0]
	owner := awaitLink(t, nd, links, nodes[2])
	key := keyOn(2, 3, "k")
	line := "TAKE " + key + " 0"
	c, other := nd.client(t), nd.client(t)
	c.send(cmd(line))
	owner.expect(line)
	change(nodes, func(m *ring.Map) { giveCopy(m, slotOf(key), 0, 1) })
	waitFor(t, "the copy to be equal", func() bool { return nd.copyIsLive(nodes[1], slotOf(key)) })
	owner.nc.Close()
	waitWaiters(t, nd, 1)
	other.want("SET "+key+" v", "+OK|")
	c.wantReply(taken(key, "v"))
	other.want("SET "+key+" w", "+OK|")
	change(nodes, func(m *ring.Map) { giveCopy(m, slotOf(key), 1, 0) })
	late := nodes[2].dialAs(t, nodes[1])
	late.numbered(bus.Header{ID: 1, Hops: 2, Epoch: 3, Flags: bus.FlagRepeat}, owner.id, cmd(line))
	if _, reply := late.answered(); !strings.HasPrefix(reply, "-ERR ") {
		t.Errorf("the late copy got %q", reply)
	}
	other.want("EXISTS "+key, ":1|")
}

// TestComesHomeByNextOwner: the same where the request had gone to another owner before, which has sent it back.
func TestComesHomeByNextOwner(t *testing.T) {
	var first, second <-chan *peerLink
	nodes := startSomeWith(t, 3, 1, 1, testSettings, func(nodes []*testNode) { first, second = nodes[1].play(t), nodes[2].play(t) })
	nd := nodes[0]
	silent, owner := awaitLink(t, nd, first, nodes[1]), awaitLink(t, nd, second, nodes[2])
	key := keyOn(1, 3, "k")
	line := "TAKE " + key + " 0"
	c, other := nd.client(t), nd.client(t)
	c.send(cmd(line))
	silent.expect(line)
	give := func(to ring.Index) {
		change(nodes, func(m *ring.Map) { m.Slots[slotOf(key)].Primary, m.Slots[slotOf(key)].Epoch = to, m.Epoch })
	}
	give(2)
	silent.nc.Close()
	h := owner.expect(line)
	give(0)
	owner.moved(h.ID, cmd(line))
	waitWaiters(t, nd, 1)
	other.want("SET "+key+" v", "+OK|")
	c.wantReply(taken(key, "v"))
	other.want("SET "+key+" w", "+OK|")
	late := nodes[1].dialAs(t, nd)
	late.numbered(bus.Header{ID: 1, Hops: 2, Epoch: 3, Flags: bus.FlagRepeat}, silent.id, cmd(line))
	if _, reply := late.answered(); !strings.HasPrefix(reply, "-ERR ") {
		t.Errorf("the late copy got %q", reply)
	}
	other.want("EXISTS "+key, ":1|")
}

// TestHeldForDownNode: what is held here for a client of a node that the cluster holds for down, until its slot is served, gets nothing then.
func TestHeldForDownNode(t *testing.T) {
	nodes := startSome(t, 2, 1, 1, testSettings)
	nd := nodes[0]
	key, l := keyOn(0, 2, "k"), nd.loops[0]
	onLoopSoon := func(what string, cond func() bool) {
		t.Helper()
		waitFor(t, what, func() (is bool) {
			onLoop(t, l, func() { is = cond() })
			return is
		})
	}
	change(nodes, func(m *ring.Map) { m.Slots[slotOf(key)].Primary, m.Slots[slotOf(key)].Epoch = ring.None, m.Epoch })
	link := nodes[1].dialAs(t, nd)
	link.numbered(bus.Header{ID: 1, Hops: 1, Epoch: 1, Conn: 1}, writeid.ID{Origin: 9, Number: 1, Low: 1}, cmd("TAKE "+key+" 0"))
	onLoopSoon("the request to be held", func() bool { return l.router.Holding().Requests == 1 })
	nd.setView(func(v *control.View) { v.Nodes[nodes[1].id] = control.NodeView{State: control.StateDown} })
	onLoopSoon("the request to be given up", func() bool { return l.router.Holding().Requests == 0 })
	change(nodes, func(m *ring.Map) { m.Slots[slotOf(key)].Primary, m.Slots[slotOf(key)].Epoch = 0, m.Epoch })
	c := nd.client(t)
	c.want("SET "+key+" v", "+OK|")
	c.want("EXISTS "+key, ":1|")
}
