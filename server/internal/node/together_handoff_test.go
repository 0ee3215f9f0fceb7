package node

import (
	"net"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/ring"
)

// handOverWithoutLease has node 0 hand the slot of "from" over while it has no lease. Its next lease comes together with the map that ends the handoff, and which node 2 does not
// have yet. The transactions of node 0 must not take the slot back by the map before, which they have not followed. Else node 2 would read and write a replica.
func handOverWithoutLease(t *testing.T, nodes []*testNode) *ring.Map {
	old, slot := nodes[0], slotOf("from")
	old.setLease(0)
	change(nodes, func(m *ring.Map) { m.Slots[slot].Next = 1 })
	waitFor(t, "the slot to be released", func() bool { released, _ := old.decided(slot); return released })
	m := change(nodes[1:2], func(m *ring.Map) { giveCopy(m, slot, 1, 0) })
	old.mu.Lock()
	old.m, old.lease = m, 1<<62
	old.mu.Unlock()
	old.setMap(m)
	waitFor(t, "the copies to be equal", func() bool { return nodes[1].copyIsLive(old, slot) })
	return m
}

// multiByOldMap sends a transaction whose home is node 2, and gives that node a map a while later.
func multiByOldMap(t *testing.T, nodes []*testNode, m *ring.Map, lines ...string) *tclient {
	c := nodes[2].client(t)
	c.send(cmd("MULTI"), cmd("EXISTS "+keyOn(2, 3, "home")))
	for _, line := range lines {
		c.send(cmd(line))
	}
	c.send(cmd("EXEC"))
	for range 2 + len(lines) {
		c.reply()
	}
	c.silent() // takes a while
	nodes[2].setMap(m)
	return c
}

func TestNoWriteAfterHandoffWithoutLease(t *testing.T) {
	nodes, _ := startCut(t, layouts[2], [2]string{"from", "to"}, askAgain)
	nodes[2].client(t).want("SET from 5", "+OK|")
	c := multiByOldMap(t, nodes, handOverWithoutLease(t, nodes), "INCR from")
	c.wantReply("*2|:0|:6|")
	c.want("GET from", "$1|6|")
}

// TestNoReadAfterHandoffWithoutLease: the replica has not applied its part of SMOVE yet. Who read there would find the member in both sets.
func TestNoReadAfterHandoffWithoutLease(t *testing.T) {
	nodes, _ := startCut(t, layouts[2], [2]string{"from", "to"}, askAgain)
	back := &cutter{allowed: -1}
	back.healed = sync.NewCond(back)
	nodes[0].bus.Handle(bus.KindReplication, func(nc net.Conn, from bus.Peer) { nodes[0].AcceptStream(back.serve(t, nc), from) })
	defer func() {
		back.allow(-1)
		nodes[1].Close()
		back.open.Wait()
	}()
	mover := nodes[1].client(t)
	mover.want("SADD from a b", ":2|")
	m := handOverWithoutLease(t, nodes)
	back.allow(2) // the name of the transaction, and the part
	mover.want("SMOVE from to a", ":1|")
	c := multiByOldMap(t, nodes, m, "SISMEMBER from a", "SISMEMBER to a")
	back.allow(-1)
	c.wantReply("*3|:0|:0|:1|")
}

// TestReleaseComesLate: a handoff is called off in the moment before its slot is released. The node stays primary. So it keeps the slot for transactions, also for one that
// has a part there by now.
func TestReleaseComesLate(t *testing.T) {
	for _, again := range []bool{false, true} { // the handoff has begun anew
		nodes, cutters := startCut(t, layouts[2], [2]string{"from", "to"}, askAgain)
		nd, slot, c := nodes[0], slotOf("from"), nodes[0].client(t)
		c.want("MSET from 5 to 5", "+OK|")
		var late []uint16
		release, due := nd.serving.Released, make(chan struct{})
		nd.serving.Released = func(slots []uint16) {
			if late != nil {
				release(slots)
				return
			}
			late = slots
			close(due)
		}
		change(nodes, func(m *ring.Map) { m.Slots[slot].Next = 1 })
		<-due
		change(nodes, func(m *ring.Map) { m.Slots[slot].Next = ring.None })
		cutters[1].allow(0)
		c.send(cmd("MULTI"), cmd("DECR from"), cmd("INCR to"), cmd("EXEC"))
		for range 3 {
			c.reply()
		}
		waitFor(t, "the parts to be on their way", cutters[1].isCut)
		if again {
			change(nodes, func(m *ring.Map) { m.Slots[slot].Next = 1 })
		}
		release(late)
		if again {
			change(nodes, func(m *ring.Map) { m.Slots[slot].Next = ring.None })
		}
		cutters[1].allow(-1)
		c.wantReply("*2|:4|:6|")
		if !again {
			release(late) // no transaction has the slot now
		}
		c.wantMulti("*2|:3|:7|", "DECR from", "INCR to")
	}
}

// TestReleasedSlotGetsNoEntry: a map about something else comes after the leader has been told that a slot is released. The slot still has the outcome of a transaction. It must
// not forget that now: the leader may give it away at any moment, and the next primary would lack the entry.
func TestReleasedSlotGetsNoEntry(t *testing.T) {
	nodes, cutters := startCut(t, layouts[2], [2]string{"from", "to"}, askAgain)
	nd, slot, c := nodes[0], slotOf("from"), nodes[0].client(t)
	plain := func(n *testNode) bool {
		n.ks.LockSlot(slot)
		defer n.ks.UnlockSlot(slot)
		return n.copies.Plain(slot)
	}
	c.want("MSET from 5 to 5", "+OK|")
	waitFor(t, "the outcome to be forgotten", func() bool { return plain(nd) && plain(nodes[1]) })
	cutters[1].allow(2) // the outcome does not come to the replica of the other slot, so this one has to keep it
	c.wantMulti("*2|:4|:6|", "DECR from", "INCR to")

	release, given := nd.serving.Released, make(chan struct{})
	defer close(given)
	var told atomic.Bool
	nd.serving.Released = func(slots []uint16) {
		if told.Load() { // the leader is faster than the second release
			<-given
		}
		release(slots)
	}
	change(nodes, func(m *ring.Map) { m.Slots[slot].Next = 1 })
	waitFor(t, "the slot to be released", func() bool { released, _ := nd.decided(slot); return released })
	told.Store(true)
	cutters[0].allow(0)
	cutters[1].allow(-1)
	change(nodes, func(*ring.Map) {})
	c.silent() // takes a while
	change(nodes, func(m *ring.Map) { giveCopy(m, slot, 1, 0) })
	cutters[0].allow(-1)
	waitFor(t, "the copies to be equal", func() bool { return nodes[1].copyIsLive(nd, slot) })
	c.wantMulti("*2|:3|:7|", "DECR from", "INCR to")
}

// TestTransactionIsPassedOnToItsHome: the client's node has an old map, so a transaction comes to its home by way of a third node. It need not go further, and waits for no map.
func TestTransactionIsPassedOnToItsHome(t *testing.T) {
	nodes := startNodes(t, 3, 1)
	a, b := keyOn(0, 3, "a"), keyOn(0, 3, "b")
	change(nodes[:2], func(m *ring.Map) { m.Slots[slotOf(a)] = ring.Slot{Primary: 1, Next: ring.None, Epoch: m.Epoch} })
	nodes[2].client(t).wantMulti("*2|:1|:1|", "INCR "+a, "INCR "+b)
}

// TestVirtualHandoffWaitsForLateMessages: a transaction ends after the handoff of its slot has begun, and the node of a subscriber is behind for a while. The old primary stops as soon as
// it may. The subscriber must get all messages of the transaction, and before those of the next primary.
func TestVirtualHandoffWaitsForLateMessages(t *testing.T) {
	virtually(t, func(t *testing.T) {
		const timeout, messages = 8 * time.Second, 8
		nodes, cutters := startCutWith(t, layouts[1], [2]string{"from", "to"}, timeout, patience)
		old, slot, c := nodes[0], slotOf("from"), nodes[1].client(t)
		sub := nodes[2].subscriber(t, "from")
		waitFor(t, "the wishes to be known", old.news.Ready)
		body := func(i int) string { return strconv.Itoa(i) + strings.Repeat("x", 256<<10) }

		cutters[0].allow(0)
		c.send(cmd("MULTI"), cmd("INCR from"), cmd("INCR to"))
		for i := range messages {
			c.send(encode("PUBLISH", "from", body(i)))
		}
		c.send(cmd("EXEC"))
		waitFor(t, "the parts to be on their way", cutters[0].isCut)
		change(nodes, func(m *ring.Map) { m.Slots[slot].Next = 1 })

		behind := make(chan struct{})
		goOn := sync.OnceFunc(func() { close(behind) })
		defer goOn()
		nodes[2].loops[0].ev.Post(func() { <-behind })
		cutters[0].allow(-1)
		// That is twice as long as a node waits at the last moment of a handoff.
		defer time.AfterFunc(timeout/4, goOn).Stop()
		waitFor(t, "the slot to be released", func() bool { released, _ := old.decided(slot); return released })
		change(nodes[:2], func(m *ring.Map) { m.Slots[slot] = ring.Slot{Primary: 1, Next: ring.None, Epoch: m.Epoch} })
		old.Close()
		nodes[1].client(t).send(cmd("PUBLISH from last"))
		goOn()
		for i := range messages {
			if got := sub.reply(); got != pushed("*", "message", "from", body(i)) {
				t.Fatalf("message %d is %.50q", i, got)
			}
		}
		sub.wantReply(pushed("*", "message", "from", "last"))
	})
}
