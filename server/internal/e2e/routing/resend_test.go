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
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/dispatch/proxy"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
	"github.com/ringcache/ringcache/server/internal/nodetest"
	"github.com/ringcache/ringcache/server/internal/storage/replicator"
	"github.com/ringcache/ringcache/server/resp"
)

// TestWaitOnReplacedLink resends a blocking command before the old link's end is noticed. The retry must be served.
func TestWaitOnReplacedLink(t *testing.T) {
	nodes := nodetest.StartPartial(t, 2, 1, 1, nodetest.DefaultSettings())
	nd := nodes[0]
	key := nodetest.KeyOn(0, 2, "k")
	older, newer := nodes[1].DialPeer(t, nd), nodes[1].DialPeer(t, nd)
	id := writeid.ID{Origin: 9, Number: 1, Low: 1}
	older.SendWithID(bus.Header{ID: 1, Hops: 1, Epoch: 1, Conn: 1}, id, nodetest.Cmd("TAKE "+key+" 0"))
	nodetest.WaitForWaiters(t, nd, 1)
	newer.SendWithID(bus.Header{ID: 1, Hops: 1, Epoch: 1, Conn: 2, Flags: bus.FlagRetry}, id, nodetest.Cmd("TAKE "+key+" 0"))
	newer.SendRequest(bus.Header{ID: 2, Hops: 1, Epoch: 1}, nodetest.Cmd("SET "+key+" v"))
	for range 2 {
		if id, reply := newer.ReadReply(); id == 1 && reply != strings.ReplaceAll(nodetest.TakeReply(key, "v"), "|", "\r\n") {
			t.Errorf("got %q", reply)
		}
	}
	nd.Client(t).Want("EXISTS "+key, ":0|")
}

// TestReplacedLinkCancelsForwardedWait checks that a retry cancels the original if that is blocked on a third node.
func TestReplacedLinkCancelsForwardedWait(t *testing.T) {
	nd, links, nodes := nodetest.StartWithFakePeer(t, nodetest.DefaultSettings())
	primary := nodetest.AwaitPeer(t, nd, links, nodes[1])
	older, newer := nodes[1].DialPeer(t, nd), nodes[1].DialPeer(t, nd)
	line := "TAKE " + nodetest.KeyOn(1, 2, "far") + " 0"
	id := writeid.ID{Origin: 9, Number: 1, Low: 1}
	older.SendWithID(bus.Header{ID: 1, Hops: 1, Epoch: 1, Conn: 1}, id, nodetest.Cmd(line))
	first := primary.Expect(line)
	newer.SendWithID(bus.Header{ID: 1, Hops: 1, Epoch: 1, Conn: 2, Flags: bus.FlagRetry}, id, nodetest.Cmd(line))
	cancelled := false
	for range 2 {
		h, _ := primary.ReadRequest()
		cancelled = cancelled || h.Type == bus.FrameCancel && h.ID == first.ID
	}
	if !cancelled {
		t.Error("the older goes on waiting")
	}
}

// TestMovedRequestKeepsID checks that an intermediate node resends a bounced request under the same write ID.
func TestMovedRequestKeepsID(t *testing.T) {
	nd, links, nodes := nodetest.StartWithFakePeer(t, nodetest.DefaultSettings())
	primary, origin := nodetest.AwaitPeer(t, nd, links, nodes[1]), nodes[1].DialPeer(t, nd)
	line := "TAKE " + nodetest.KeyOn(1, 2, "far") + " 0"
	id := writeid.ID{Origin: 7, Number: 1, Low: 1}
	origin.SendWithID(bus.Header{ID: 1, Hops: 1, Epoch: 1, Conn: 1, Flags: bus.FlagRetry}, id, nodetest.Cmd(line))
	primary.SendMoved(primary.Expect(line).ID, nodetest.Cmd(line))
	h := primary.Expect(line)
	if primary.LastID != id || h.Flags&bus.FlagRetry == 0 {
		t.Errorf("it is sent on as %v, not %v; flags %b", primary.LastID, id, h.Flags)
	}
	primary.SendReply(h.ID, ":1\r\n")
	if _, reply := origin.ReadReply(); reply != ":1\r\n" {
		t.Errorf("got %q", reply)
	}
}

// TestVirtualMovedRequestBacksOff checks that retries back off if a primary that cannot serve yet keeps bouncing a
// request.
func TestVirtualMovedRequestBacksOff(t *testing.T) {
	nodetest.InVirtualTime(t, func(t *testing.T) {
		nd, links, nodes := nodetest.StartWithFakePeer(t, nodetest.DefaultSettings())
		primary, origin := nodetest.AwaitPeer(t, nd, links, nodes[1]), nodes[1].DialPeer(t, nd)
		line := "TAKE " + nodetest.KeyOn(1, 2, "far") + " 0"
		origin.SendWithID(bus.Header{ID: 1, Hops: 1, Epoch: 1, Conn: 1}, writeid.ID{Origin: 7, Number: 1, Low: 1}, nodetest.Cmd(line))
		began := time.Now()
		for range 10 {
			primary.SendMoved(primary.Expect(line).ID, nodetest.Cmd(line))
		}
		if took := time.Since(began); took < 200*time.Millisecond {
			t.Errorf("it was sent ten times in %v", took)
		}
	})
}

// TestOffloadedRetryKeepsIDOpen retries a write on the client's own node. Its ID must stay open while a worker runs it.
func TestOffloadedRetryKeepsIDOpen(t *testing.T) {
	nd, links, nodes := nodetest.StartWithFakePeer(t, nodetest.DefaultSettings())
	primary := nodetest.AwaitPeer(t, nd, links, nodes[1])
	const size = 20000
	tag := "{" + nodetest.KeyOn(1, 2, "far") + "}"
	slot := nodetest.SlotOf(tag)
	c := nd.Client(t)
	nodetest.ChangeMap(nodes, func(m *ring.Map) { m.Slots[slot].Primary, m.Slots[slot].Epoch = 0, m.Epoch })
	c.Want("RPUSH "+tag+strings.Repeat(" 5 3", size/2), fmt.Sprint(":", size, "|"))
	nodetest.ChangeMap(nodes, func(m *ring.Map) { nodetest.SetReplica(m, slot, 1, 0) })
	l := nd.Loops[0]
	nodetest.OnLoop(t, l, func() {
		take := l.Executor.Ctx.ReserveOffload
		l.Executor.Ctx.ReserveOffload = func(bytes int64) command.Admission {
			l.Events.Post(func() { // before the worker finishes, a later write from this node is replicated back to it
				id := l.Proxy.NewID(false)
				l.Proxy.Finish(nodetest.DiscardSink{}, 0, id, nil)
				nd.Replicator.RecordReply(writeid.ID{Origin: id.Origin, Number: id.Number, Low: id.Low}, slot+1, []byte("+OK\r\n"))
			})
			return take(bytes)
		}
	})
	line := "SORT " + tag + " STORE " + tag + "d"
	c.Send(nodetest.Cmd(line))
	primary.Expect(line)
	nodetest.ChangeMap(nodes, func(m *ring.Map) { m.Slots[slot] = ring.Slot{Epoch: m.Epoch, Next: ring.None} })
	primary.Conn.Close()
	c.WantReply(fmt.Sprint(":", size, "|"))
	nodetest.OnLoop(t, l, func() {
		if !nodetest.AllSettled(l) {
			t.Error("its write ID is still open")
		}
	})
}

// TestRetrySpansTwoPrimaries retries an unsplittable write whose keys now have two primaries. Its outcome is unknown.
func TestRetrySpansTwoPrimaries(t *testing.T) {
	var links <-chan *nodetest.PeerConn
	nodes := nodetest.StartWith(t, 2, 1, 1, nodetest.DefaultSettings(), func(nodes []*nodetest.Node) { nodes[0].OldProtocol, links = true, nodes[1].FakePeer(t) })
	nd := nodes[0]
	primary := nodetest.AwaitPeer(t, nd, links, nodes[1])
	a, b := nodetest.KeyOn(1, 2, "a"), nodetest.KeyOn(1, 2, "b")
	c := nd.Client(t)
	line := "MSETNX " + a + " 1 " + b + " 2"
	c.Send(nodetest.Cmd(line))
	primary.Expect(line)
	nodetest.ChangeMap(nodes, func(m *ring.Map) { m.Slots[nodetest.SlotOf(a)].Primary, m.Slots[nodetest.SlotOf(a)].Epoch = 0, m.Epoch })
	primary.Conn.Close()
	c.WantReply("-" + request.ErrLostWrite + "|")
	c.Send(nodetest.Cmd(line))
	if reply := c.Reply(); !strings.HasPrefix(reply, "-CROSSSLOT ") {
		t.Errorf("a new one: %q", reply)
	}
}

// TestRetryPartiallyApplied checks that retrying an unsplittable write that reached only some slots does not report
// success.
func TestRetryPartiallyApplied(t *testing.T) {
	nodes := nodetest.StartPartial(t, 2, 1, 1, nodetest.DefaultSettings())
	nd := nodes[0]
	o := &nodetest.WriteOrigin{PeerConn: nodes[1].DialPeer(t, nd), ConnID: 1}
	a, b := nodetest.KeyOn(0, 2, "a"), nodetest.KeyOn(0, 2, "b")
	nd.Replicator.RecordReply(writeid.ID{Origin: 7, Number: 1, Low: 1}, nodetest.SlotOf(a), []byte(":1\r\n"))
	for range 2 {
		if reply := o.Call(1, 1, bus.FlagRetry, "MSETNX "+a+" 1 "+b+" 2"); reply != "-"+replicator.ErrPartiallyApplied+"\r\n" {
			t.Errorf("got %q", reply)
		}
	}
}

// TestBarrierLossRetriesPart checks that a forwarded DEL is retried if one of its slots moves while it waits for a
// replica.
func TestBarrierLossRetriesPart(t *testing.T) {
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

// TestWaitsThroughTwoFailures checks that an hour spent blocked between two failures does not count against --hold.
func TestWaitsThroughTwoFailures(t *testing.T) {
	nd, links, nodes := nodetest.StartWithFakePeer(t, nodetest.DefaultSettings())
	line := "TAKE " + nodetest.KeyOn(1, 2, "far") + " 0"
	primary := nodetest.AwaitPeer(t, nd, links, nodes[1])
	c := nd.Client(t)
	c.Send(nodetest.Cmd(line))
	primary.Expect(line)
	primary.Conn.Close()
	primary = nodetest.AcceptPeer(t, links)
	primary.Expect(line)
	l := nd.Loops[0]
	nodetest.OnLoop(t, l, func() {
		for p := range l.Requests.Waits.All() {
			p.(*proxy.Wait).Backdate(time.Hour)
		}
	})
	nodes[1].Bus.Handle(bus.KindProxy, nil)
	primary.Conn.Close()
	nodetest.WaitFor(t, "the link to be lost", func() bool { return nd.Proxy.Peer(nodes[1].ID).Links.Load() == 0 })
	nodetest.OnLoop(t, l, func() {
		if h := l.Router.HoldStats(); h.Requests != 1 || h.Until <= l.Events.Mono() || h.Until > l.Events.Mono()+nodetest.DefaultSettings().Hold {
			t.Errorf("it is not held as long as others: %+v", h)
		}
	})
}

// TestRetryOfPartlyRejectedWrite retries an MSET whose rejection is recorded in only some slots. It must be rejected in
// all, or be reported as partial if a slot has applied it.
func TestRetryOfPartlyRejectedWrite(t *testing.T) {
	nodes := nodetest.StartPartial(t, 2, 1, 1, nodetest.DefaultSettings())
	nd := nodes[0]
	o := &nodetest.WriteOrigin{PeerConn: nodes[1].DialPeer(t, nd), ConnID: 1}
	a, b := nodetest.KeyOn(0, 2, "a"), nodetest.KeyOn(0, 2, "b")
	const refusal = "-" + resp.ErrOOM + "\r\n"
	repeat := func(number uint64, want string) {
		t.Helper()
		if reply := o.Call(number, 1, bus.FlagRetry, "MSET "+a+" 1 "+b+" 2"); reply != want {
			t.Errorf("%d: got %q", number, reply)
		}
	}
	nd.Replicator.RecordReply(writeid.ID{Origin: 7, Number: 1, Low: 1}, nodetest.SlotOf(a), []byte(refusal))
	repeat(1, refusal)
	for i, slot := range []uint16{nodetest.SlotOf(a), nodetest.SlotOf(b)} {
		id := writeid.ID{Origin: 7, Number: uint64(i) + 2, Low: 1}
		nd.Replicator.RecordReply(id, slot, []byte("+OK\r\n"))
		nd.Replicator.RecordReply(id, nodetest.SlotOf(a)+nodetest.SlotOf(b)-slot, []byte(refusal))
		repeat(id.Number, "-"+replicator.ErrPartiallyApplied+"\r\n")
	}
	set := nodetest.DefaultSettings()
	set.MinReplicas = 1 // there are no replicas, so the remaining slots are rejected
	nd.Apply(set)
	nd.Replicator.RecordReply(writeid.ID{Origin: 7, Number: 4, Low: 1}, nodetest.SlotOf(a), []byte("+OK\r\n"))
	repeat(4, "-"+replicator.ErrPartiallyApplied+"\r\n")
	repeat(4, "-"+replicator.ErrPartiallyApplied+"\r\n")
	nd.Client(t).Want("EXISTS "+a+" "+b, ":0|")
}

// TestRetryAfterDedupOverflow overflows the deduplication records. A retry whose record was evicted must not run, since
// the client may have written since.
func TestRetryAfterDedupOverflow(t *testing.T) {
	nodes := nodetest.StartPartial(t, 2, 1, 1, nodetest.DefaultSettings())
	nd := nodes[0]
	o := &nodetest.WriteOrigin{PeerConn: nodes[1].DialPeer(t, nd), ConnID: 1}
	key := nodetest.KeyOn(0, 2, "k")
	o.Call(1, 1, 0, "MSET "+key+" first")
	o.Call(2, 1, 0, "MSET "+key+" second")
	for slot := range uint32(1 << 18) { // like one MSET of 262,144 keys, or many smaller ones
		nd.Replicator.RecordReply(writeid.ID{Origin: 7, Number: 3, Low: 1}, uint16(slot%ring.Slots), []byte("+OK\r\n"))
	}
	if reply := o.Call(1, 1, bus.FlagRetry, "MSET "+key+" first"); reply != "-"+request.ErrLostWrite+"\r\n" {
		t.Errorf("got %q", reply)
	}
	nd.Client(t).Want("GET "+key, "$6|second|")
	if reply := o.Call(4, 1, bus.FlagRetry, "MSET "+key+" fourth"); reply != "+OK\r\n" {
		t.Errorf("one that had not come before: %q", reply)
	}
	if reply := o.Call(2, 1, bus.FlagRetry, "TAKE "+key+" 0"); reply != strings.ReplaceAll(nodetest.TakeReply(key, "fourth"), "|", "\r\n") {
		t.Errorf("one that has waited since then: %q", reply)
	}
}

// TestDuplicateWaitersGetReply blocks the same request through a silent intermediate node and directly. Whichever
// duplicate is served, the client's node must get the reply.
func TestDuplicateWaitersGetReply(t *testing.T) {
	nodes := nodetest.StartPartial(t, 2, 1, 1, nodetest.DefaultSettings())
	nd := nodes[0]
	key := nodetest.KeyOn(0, 2, "k")
	third, again, direct := nodes[1].DialPeer(t, nd), nodes[1].DialPeer(t, nd), nodes[1].DialPeer(t, nd)
	id := writeid.ID{Origin: 9, Number: 1, Low: 1}
	for i, link := range []*nodetest.PeerConn{third, again, direct} {
		h := bus.Header{ID: 1, Hops: 2, Epoch: 1, Flags: bus.FlagRetry}
		if link == direct {
			h.Hops, h.Conn = 1, 1
		}
		link.SendWithID(h, id, nodetest.Cmd("TAKE "+key+" 0"))
		nodetest.WaitForWaiters(t, nd, i+1)
	}
	again.Conn.Close() // the node notices the end of this link only
	nodetest.WaitForWaiters(t, nd, 2)
	c := nd.Client(t)
	c.Want("SET "+key+" v", "+OK|")
	if _, reply := direct.ReadReply(); reply != strings.ReplaceAll(nodetest.TakeReply(key, "v"), "|", "\r\n") {
		t.Errorf("got %q", reply)
	}
	c.Want("EXISTS "+key, ":0|")
}

// TestWaiterOfDownNode checks that the blocked commands from a node are cancelled when it is declared down.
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

// TestVirtualMovedRequestTimesOut checks that a blocking request that its primary keeps bouncing fails after --hold.
func TestVirtualMovedRequestTimesOut(t *testing.T) {
	nodetest.InVirtualTime(t, func(t *testing.T) {
		nd, links, nodes := nodetest.StartWithFakePeer(t, nodetest.DefaultSettings())
		nd.SetHold(300 * time.Millisecond)
		primary, origin := nodetest.AwaitPeer(t, nd, links, nodes[1]), nodes[1].DialPeer(t, nd)
		line := "TAKE " + nodetest.KeyOn(1, 2, "far") + " 0"
		origin.SendWithID(bus.Header{ID: 1, Hops: 1, Epoch: 1, Conn: 1}, writeid.ID{Origin: 7, Number: 1, Low: 1}, nodetest.Cmd(line))
		ended := make(chan struct{})
		go func() {
			defer close(ended)
			for {
				h, raw, err := primary.TryReadRequest()
				if err != nil {
					return
				}
				b := bus.AppendHeader(nil, bus.Header{Bytes: uint32(len(raw)), ID: h.ID, Type: bus.FrameReply, Flags: bus.FlagMoved})
				if _, err := primary.Conn.Write(append(b, raw...)); err != nil {
					return
				}
			}
		}()
		if _, reply := origin.ReadReply(); !strings.HasPrefix(reply, "-CLUSTERDOWN ") {
			t.Errorf("got %q", reply)
		}
		primary.Conn.Close()
		<-ended
	})
}

// TestDuplicateWaiterOnOrigin blocks a request on the client's node both directly and through a silent peer. The direct
// one must get the value, since the other's reply would never be read.
func TestDuplicateWaiterOnOrigin(t *testing.T) {
	nd, links, nodes := nodetest.StartWithFakePeer(t, nodetest.DefaultSettings())
	primary := nodetest.AwaitPeer(t, nd, links, nodes[1])
	key := nodetest.KeyOn(1, 2, "k")
	line := "TAKE " + key + " 0"
	c := nd.Client(t)
	c.Send(nodetest.Cmd(line))
	primary.Expect(line)
	nodetest.ChangeMap(nodes, func(m *ring.Map) {
		m.Slots[nodetest.SlotOf(key)].Primary, m.Slots[nodetest.SlotOf(key)].Epoch = 0, m.Epoch
	})
	back := nodes[1].DialPeer(t, nd)
	back.SendWithID(bus.Header{ID: 1, Hops: 2, Epoch: 2, Flags: bus.FlagRetry}, primary.LastID, nodetest.Cmd(line))
	nodetest.WaitForWaiters(t, nd, 1)
	primary.Conn.Close()
	nodetest.WaitForWaiters(t, nd, 2)
	nd.Client(t).Want("SET "+key+" v", "+OK|")
	c.WantReply(nodetest.TakeReply(key, "v"))
}

// TestForwardedWaiterOfDownNode checks that a command blocked on a third node is cancelled when its origin is down.
func TestForwardedWaiterOfDownNode(t *testing.T) {
	var links <-chan *nodetest.PeerConn
	nodes := nodetest.StartWith(t, 3, 1, 1, nodetest.DefaultSettings(), func(nodes []*nodetest.Node) { links = nodes[1].FakePeer(t) })
	nd := nodes[0]
	primary, origin := nodetest.AwaitPeer(t, nd, links, nodes[1]), nodes[2].DialPeer(t, nd)
	line := "TAKE " + nodetest.KeyOn(1, 3, "far") + " 0"
	origin.SendWithID(bus.Header{ID: 1, Hops: 1, Epoch: 1, Conn: 1}, writeid.ID{Origin: 9, Number: 1, Low: 1}, nodetest.Cmd(line))
	first := primary.Expect(line)
	nd.SetView(func(v *control.View) { v.Nodes[nodes[2].ID] = control.NodeView{State: control.StateDown} })
	if h, _ := primary.ReadRequest(); h.Type != bus.FrameCancel || h.ID != first.ID {
		t.Errorf("the primary got %+v", h)
	}
}

// TestLateDuplicateOnOrigin has the old primary forward a request that the client's node has already served itself. The
// duplicate must take nothing, since its reply would never be read.
func TestLateDuplicateOnOrigin(t *testing.T) {
	nd, links, nodes := nodetest.StartWithFakePeer(t, nodetest.DefaultSettings())
	primary := nodetest.AwaitPeer(t, nd, links, nodes[1])
	key := nodetest.KeyOn(1, 2, "k")
	line := "TAKE " + key + " 0"
	c, other := nd.Client(t), nd.Client(t)
	c.Send(nodetest.Cmd(line))
	primary.Expect(line)
	nodetest.ChangeMap(nodes, func(m *ring.Map) {
		m.Slots[nodetest.SlotOf(key)].Primary, m.Slots[nodetest.SlotOf(key)].Epoch = 0, m.Epoch
	})
	primary.Conn.Close()
	nodetest.WaitForWaiters(t, nd, 1)
	other.Want("SET "+key+" v", "+OK|")
	c.WantReply(nodetest.TakeReply(key, "v"))
	other.Want("SET "+key+" w", "+OK|")
	back := nodes[1].DialPeer(t, nd)
	back.SendWithID(bus.Header{ID: 1, Hops: 2, Epoch: 2, Flags: bus.FlagRetry}, primary.LastID, nodetest.Cmd(line))
	if _, reply := back.ReadReply(); !strings.HasPrefix(reply, "-ERR ") {
		t.Errorf("the late copy got %q", reply)
	}
	other.Want("EXISTS "+key, ":1|")
}

// TestLateDuplicateOnSuccessor is like TestLateDuplicateOnOrigin, after the key has moved on to a replica.
func TestLateDuplicateOnSuccessor(t *testing.T) {
	var links <-chan *nodetest.PeerConn
	nodes := nodetest.StartWith(t, 3, 2, 1, nodetest.DefaultSettings(), func(nodes []*nodetest.Node) {
		links = nodes[2].FakePeer(t)
		nodes[0].Replicate, nodes[1].Replicate = true, true
		nodes[1].Dial = func(ctx context.Context, addr string, id ring.NodeID) (net.Conn, error) {
			if id == nodes[2].ID {
				return nil, errors.New("the test plays the primary for one node")
			}
			nc, _, err := bus.Dial(ctx, addr, bus.KindProxy, nodes[1].Bus.Identity(), string(id))
			return nc, err
		}
	})
	nd := nodes[0]
	primary := nodetest.AwaitPeer(t, nd, links, nodes[2])
	key := nodetest.KeyOn(2, 3, "k")
	line := "TAKE " + key + " 0"
	c, other := nd.Client(t), nd.Client(t)
	c.Send(nodetest.Cmd(line))
	primary.Expect(line)
	nodetest.ChangeMap(nodes, func(m *ring.Map) { nodetest.SetReplica(m, nodetest.SlotOf(key), 0, 1) })
	nodetest.WaitFor(t, "the replica to sync", func() bool { return nd.ReplicaIsLive(nodes[1], nodetest.SlotOf(key)) })
	primary.Conn.Close()
	nodetest.WaitForWaiters(t, nd, 1)
	other.Want("SET "+key+" v", "+OK|")
	c.WantReply(nodetest.TakeReply(key, "v"))
	other.Want("SET "+key+" w", "+OK|")
	nodetest.ChangeMap(nodes, func(m *ring.Map) { nodetest.SetReplica(m, nodetest.SlotOf(key), 1, 0) })
	late := nodes[2].DialPeer(t, nodes[1])
	late.SendWithID(bus.Header{ID: 1, Hops: 2, Epoch: 3, Flags: bus.FlagRetry}, primary.LastID, nodetest.Cmd(line))
	if _, reply := late.ReadReply(); !strings.HasPrefix(reply, "-ERR ") {
		t.Errorf("the late copy got %q", reply)
	}
	other.Want("EXISTS "+key, ":1|")
}

// TestLateDuplicateAfterBounce is like TestLateDuplicateOnOrigin, after a second primary has bounced the request.
func TestLateDuplicateAfterBounce(t *testing.T) {
	var first, second <-chan *nodetest.PeerConn
	nodes := nodetest.StartWith(t, 3, 1, 1, nodetest.DefaultSettings(), func(nodes []*nodetest.Node) { first, second = nodes[1].FakePeer(t), nodes[2].FakePeer(t) })
	nd := nodes[0]
	silent, primary := nodetest.AwaitPeer(t, nd, first, nodes[1]), nodetest.AwaitPeer(t, nd, second, nodes[2])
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
	h := primary.Expect(line)
	give(0)
	primary.SendMoved(h.ID, nodetest.Cmd(line))
	nodetest.WaitForWaiters(t, nd, 1)
	other.Want("SET "+key+" v", "+OK|")
	c.WantReply(nodetest.TakeReply(key, "v"))
	other.Want("SET "+key+" w", "+OK|")
	late := nodes[1].DialPeer(t, nd)
	late.SendWithID(bus.Header{ID: 1, Hops: 2, Epoch: 3, Flags: bus.FlagRetry}, silent.LastID, nodetest.Cmd(line))
	if _, reply := late.ReadReply(); !strings.HasPrefix(reply, "-ERR ") {
		t.Errorf("the late copy got %q", reply)
	}
	other.Want("EXISTS "+key, ":1|")
}

// TestHeldForDownNode checks that a held request is dropped when its origin is declared down.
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
	onLoopSoon("the request to be held", func() bool { return l.Router.HoldStats().Requests == 1 })
	nd.SetView(func(v *control.View) { v.Nodes[nodes[1].ID] = control.NodeView{State: control.StateDown} })
	onLoopSoon("the request to be given up", func() bool { return l.Router.HoldStats().Requests == 0 })
	nodetest.ChangeMap(nodes, func(m *ring.Map) {
		m.Slots[nodetest.SlotOf(key)].Primary, m.Slots[nodetest.SlotOf(key)].Epoch = 0, m.Epoch
	})
	c := nd.Client(t)
	c.Want("SET "+key+" v", "+OK|")
	c.Want("EXISTS "+key, ":1|")
}
