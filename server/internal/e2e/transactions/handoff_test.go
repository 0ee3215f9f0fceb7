package transactions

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
	"github.com/ringcache/ringcache/server/internal/nodetest"
)

// handOverWithoutLease has node 0 hand off the slot of "from" without a lease. Its next lease arrives with the final
// map, which node 2 lacks. Node 0's driver must not reclaim the slot under the previous map, or node 2 would read and
// write a replica.
func handOverWithoutLease(t *testing.T, nodes []*nodetest.Node) *ring.Map {
	old, slot := nodes[0], nodetest.SlotOf("from")
	old.SetLease(0)
	nodetest.ChangeMap(nodes, func(m *ring.Map) { m.Slots[slot].Next = 1 })
	nodetest.WaitFor(t, "the slot to be released", func() bool { released, _ := old.HandoffDecision(slot); return released })
	m := nodetest.ChangeMap(nodes[1:2], func(m *ring.Map) { nodetest.SetReplica(m, slot, 1, 0) })
	old.Mu.Lock()
	old.CurrentMap, old.Lease = m, 1<<62
	old.Mu.Unlock()
	old.SetMap(m)
	nodetest.WaitFor(t, "the replicas to sync", func() bool { return nodes[1].ReplicaIsLive(old, slot) })
	return m
}

// multiByOldMap sends a transaction that node 2 coordinates, and gives that node the map m a little later.
func multiByOldMap(t *testing.T, nodes []*nodetest.Node, m *ring.Map, lines ...string) *nodetest.Client {
	c := nodes[2].Client(t)
	c.Send(nodetest.Cmd("MULTI"), nodetest.Cmd("EXISTS "+nodetest.KeyOn(2, 3, "home")))
	for _, line := range lines {
		c.Send(nodetest.Cmd(line))
	}
	c.Send(nodetest.Cmd("EXEC"))
	for range 2 + len(lines) {
		c.Reply()
	}
	c.Silent() // used as a short delay
	nodes[2].SetMap(m)
	return c
}

func TestNoWriteAfterHandoffWithoutLease(t *testing.T) {
	nodes, _ := startProxied(t, layouts[2], [2]string{"from", "to"}, nodetest.ShortNodeTimeout)
	nodes[2].Client(t).Want("SET from 5", "+OK|")
	c := multiByOldMap(t, nodes, handOverWithoutLease(t, nodes), "INCR from")
	c.WantReply("*2|:0|:6|")
	c.Want("GET from", "$1|6|")
}

// TestNoReadAfterHandoffWithoutLease reads while the old primary, now a replica, has not applied an SMOVE. A read there
// would find the member in both sets.
func TestNoReadAfterHandoffWithoutLease(t *testing.T) {
	nodes, _ := startProxied(t, layouts[2], [2]string{"from", "to"}, nodetest.ShortNodeTimeout)
	back := &streamProxy{allowed: -1}
	back.healed = sync.NewCond(back)
	nodes[0].Bus.Handle(bus.KindReplication, func(nc net.Conn, from bus.Peer) { nodes[0].AcceptStream(back.serve(t, nc), from) })
	defer func() {
		back.allow(-1)
		nodes[1].Close()
		back.open.Wait()
	}()
	mover := nodes[1].Client(t)
	mover.Want("SADD from a b", ":2|")
	m := handOverWithoutLease(t, nodes)
	back.allow(2) // the transaction ID and the prepare record
	mover.Want("SMOVE from to a", ":1|")
	c := multiByOldMap(t, nodes, m, "SISMEMBER from a", "SISMEMBER to a")
	back.allow(-1)
	c.WantReply("*3|:0|:0|:1|")
}

// TestReleaseComesLate cancels a handoff just before the release. The node must keep the slot for transactions,
// including one that has prepared there since.
func TestReleaseComesLate(t *testing.T) {
	for _, again := range []bool{false, true} { // whether a second handoff has started
		nodes, proxies := startProxied(t, layouts[2], [2]string{"from", "to"}, nodetest.ShortNodeTimeout)
		nd, slot, c := nodes[0], nodetest.SlotOf("from"), nodes[0].Client(t)
		c.Want("MSET from 5 to 5", "+OK|")
		var late []uint16
		release, due := nd.Ownership.OnRelease, make(chan struct{})
		nd.Ownership.OnRelease = func(slots []uint16) {
			if late != nil {
				release(slots)
				return
			}
			late = slots
			close(due)
		}
		nodetest.ChangeMap(nodes, func(m *ring.Map) { m.Slots[slot].Next = 1 })
		<-due
		nodetest.ChangeMap(nodes, func(m *ring.Map) { m.Slots[slot].Next = ring.None })
		proxies[1].allow(0)
		c.Send(nodetest.Cmd("MULTI"), nodetest.Cmd("DECR from"), nodetest.Cmd("INCR to"), nodetest.Cmd("EXEC"))
		for range 3 {
			c.Reply()
		}
		nodetest.WaitFor(t, "the prepare records to be sent", proxies[1].isCut)
		if again {
			nodetest.ChangeMap(nodes, func(m *ring.Map) { m.Slots[slot].Next = 1 })
		}
		release(late)
		if again {
			nodetest.ChangeMap(nodes, func(m *ring.Map) { m.Slots[slot].Next = ring.None })
		}
		proxies[1].allow(-1)
		c.WantReply("*2|:4|:6|")
		if !again {
			release(late) // no transaction has the slot locked now
		}
		c.WantMulti("*2|:3|:7|", "DECR from", "INCR to")
	}
}

// TestReleasedSlotGetsNoEntry publishes an unrelated map after a slot's release. The slot must not log the removal of a
// transaction's outcome then: it may move at any moment, and the successor would lack that entry.
func TestReleasedSlotGetsNoEntry(t *testing.T) {
	nodes, proxies := startProxied(t, layouts[2], [2]string{"from", "to"}, nodetest.ShortNodeTimeout)
	nd, slot, c := nodes[0], nodetest.SlotOf("from"), nodes[0].Client(t)
	plain := func(n *nodetest.Node) bool {
		n.Keyspace.LockSlot(slot)
		defer n.Keyspace.UnlockSlot(slot)
		return n.Replicator.NoTxnState(slot)
	}
	c.Want("MSET from 5 to 5", "+OK|")
	nodetest.WaitFor(t, "the outcome to be forgotten", func() bool { return plain(nd) && plain(nodes[1]) })
	proxies[1].allow(2) // the other slot's replica misses the outcome, so this slot must keep it
	c.WantMulti("*2|:4|:6|", "DECR from", "INCR to")

	release, given := nd.Ownership.OnRelease, make(chan struct{})
	defer close(given)
	var told atomic.Bool
	nd.Ownership.OnRelease = func(slots []uint16) {
		if told.Load() { // the leader is faster than the second release
			<-given
		}
		release(slots)
	}
	nodetest.ChangeMap(nodes, func(m *ring.Map) { m.Slots[slot].Next = 1 })
	nodetest.WaitFor(t, "the slot to be released", func() bool { released, _ := nd.HandoffDecision(slot); return released })
	told.Store(true)
	proxies[0].allow(0)
	proxies[1].allow(-1)
	nodetest.ChangeMap(nodes, func(*ring.Map) {})
	c.Silent() // used as a short delay
	nodetest.ChangeMap(nodes, func(m *ring.Map) { nodetest.SetReplica(m, slot, 1, 0) })
	proxies[0].allow(-1)
	nodetest.WaitFor(t, "the replicas to sync", func() bool { return nodes[1].ReplicaIsLive(nd, slot) })
	c.WantMulti("*2|:3|:7|", "DECR from", "INCR to")
}

// TestTransactionIsForwardedToCoordinator routes a transaction through a third node because of a stale map. The
// coordinator must run it without waiting for a new map.
func TestTransactionIsForwardedToCoordinator(t *testing.T) {
	nodes := nodetest.Start(t, 3, 1)
	a, b := nodetest.KeyOn(0, 3, "a"), nodetest.KeyOn(0, 3, "b")
	nodetest.ChangeMap(nodes[:2], func(m *ring.Map) {
		m.Slots[nodetest.SlotOf(a)] = ring.Slot{Primary: 1, Next: ring.None, Epoch: m.Epoch}
	})
	nodes[2].Client(t).WantMulti("*2|:1|:1|", "INCR "+a, "INCR "+b)
}

// TestVirtualHandoffWaitsForLateMessages commits during a handoff while a subscriber's node lags, and stops the old
// primary as early as allowed. The subscriber must get all the transaction's messages, before the new primary's.
func TestVirtualHandoffWaitsForLateMessages(t *testing.T) {
	nodetest.InVirtualTime(t, func(t *testing.T) {
		const timeout, messages = 8 * time.Second, 8
		nodes, proxies := startProxiedWith(t, layouts[1], [2]string{"from", "to"}, timeout, nodetest.Timeout)
		old, slot, c := nodes[0], nodetest.SlotOf("from"), nodes[1].Client(t)
		sub := nodes[2].Subscriber(t, "from")
		nodetest.WaitFor(t, "the subscriptions to be known", old.Broker.Ready)
		body := func(i int) string { return strconv.Itoa(i) + strings.Repeat("x", 256<<10) }

		proxies[0].allow(0)
		c.Send(nodetest.Cmd("MULTI"), nodetest.Cmd("INCR from"), nodetest.Cmd("INCR to"))
		for i := range messages {
			c.Send(nodetest.Encode("PUBLISH", "from", body(i)))
		}
		c.Send(nodetest.Cmd("EXEC"))
		nodetest.WaitFor(t, "the prepare records to be sent", proxies[0].isCut)
		nodetest.ChangeMap(nodes, func(m *ring.Map) { m.Slots[slot].Next = 1 })

		behind := make(chan struct{})
		resume := sync.OnceFunc(func() { close(behind) })
		defer resume()
		nodes[2].Loops[0].Events.Post(func() { <-behind })
		proxies[0].allow(-1)
		// Stall for twice the timeout of Broker.Flush.
		defer time.AfterFunc(timeout/4, resume).Stop()
		nodetest.WaitFor(t, "the slot to be released", func() bool { released, _ := old.HandoffDecision(slot); return released })
		nodetest.ChangeMap(nodes[:2], func(m *ring.Map) { m.Slots[slot] = ring.Slot{Primary: 1, Next: ring.None, Epoch: m.Epoch} })
		old.Close()
		nodes[1].Client(t).Send(nodetest.Cmd("PUBLISH from last"))
		resume()
		for i := range messages {
			if got := sub.Reply(); got != nodetest.Push("*", "message", "from", body(i)) {
				t.Fatalf("message %d is %.50q", i, got)
			}
		}
		sub.WantReply(nodetest.Push("*", "message", "from", "last"))
	})
}
