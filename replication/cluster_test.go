package replication

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/writeid"
	"github.com/ringcache/ringcache/replication/txn"
	"github.com/ringcache/ringcache/ring"
)

const testTimeout = time.Second

// testNode wires up the package as a server does, on one goroutine.
type testNode struct {
	id          ring.NodeID
	incarnation uint64
	up          bool
	buffer      int
	ks          *keyspace
	pos         *Positions
	req         *DedupTable
	recv        *Inbound
	m           *ring.Map
	out         map[ring.NodeID]*testLink // streams to others
}

// testLink is a Sender and its simulated connection, with the bytes in flight and each end's unconsumed input.
type testLink struct {
	s        *Sender
	to       *testNode
	r        *Receiver // nil: there is no connection
	down, up []byte
	restR    []byte
	restS    []byte
	sent     int // bytes returned by Take
}

func nodeID(i int) ring.NodeID { return ring.NodeID(fmt.Sprintf("%040x", i+1)) }

// testCluster is a set of nodes, each of which adopts the cluster map only when the test says so.
type testCluster struct {
	t           testing.TB
	now         time.Duration
	nodes       []*testNode
	m           *ring.Map
	reportsMaps bool // replicas send Map frames
	older       bool // replicas do not support transaction frames
	lazy        bool // result of SenderOptions.LazyInSync
	lacksMemory bool // negated result of SenderOptions.MayKeep
	misses      int  // calls of SenderOptions.OnMiss

	gained func(n *testNode, slot uint16, c txn.SlotState) // if set, called on promotion
}

func newCluster(t testing.TB, nodes int) *testCluster {
	c := &testCluster{t: t, now: time.Hour, m: ring.NewMap()}
	for i := range nodes {
		n := &testNode{id: nodeID(i), buffer: 1 << 20}
		c.nodes = append(c.nodes, n)
		c.commit(ring.AddNode{Node: ring.Node{ID: n.id, Addr: "127.0.0.1:7000", Bus: "127.0.0.1:17000", Incarnation: 1}})
		c.start(n)
	}
	return c
}

func (c *testCluster) commit(changes ...ring.Change) {
	c.t.Helper()
	m, err := c.m.Apply(changes...)
	if err != nil {
		c.t.Fatal(err)
	}
	c.m = m
}

// assign makes the first node the slots' primary, and all others their in-sync replicas.
func (c *testCluster) assign(slots ...uint16) {
	var others []ring.NodeID
	for _, n := range c.nodes[1:] {
		others = append(others, n.id)
	}
	for _, slot := range slots {
		c.commit(ring.SetSlots{Slots: one(slot), Primary: c.nodes[0].id, Add: others, InSync: others})
	}
}

func one(slot uint16) []ring.SlotRange { return []ring.SlotRange{{Start: slot, End: slot}} }

// start starts a new, empty incarnation of a node.
func (c *testCluster) start(n *testNode) {
	n.incarnation++
	n.up, n.m = true, nil
	n.ks, n.pos, n.req, n.recv = newKeyspace(c.t), new(Positions), new(DedupTable), new(Inbound)
	n.out = map[ring.NodeID]*testLink{}
	for _, to := range c.nodes {
		if to != n {
			c.sender(n, to)
			if l := to.out[n.id]; l != nil {
				c.disconnect(l, true)
			} else if to.up {
				c.sender(to, n)
			}
		}
	}
}

// startFromJournal is start for a node that has loaded all that its earlier process had.
func (c *testCluster) startFromJournal(n *testNode) {
	ks, pos, req := n.ks, n.pos, n.req
	c.start(n)
	n.ks, n.pos, n.req = ks, pos, req
	for slot := range ks.slots {
		if ks.slots[slot] != nil {
			pos.Demote(uint16(slot))
			pos.slots[slot].following = 0
		}
	}
	for _, l := range n.out {
		c.sender(n, l.to)
	}
}

func (c *testCluster) sender(n, to *testNode) {
	n.out[to.id] = &testLink{to: to, s: NewSender(SenderOptions{
		Self: n.id, Peer: to.id, Incarnation: n.incarnation, Buffer: n.buffer, NodeTimeout: testTimeout,
		Source: n.ks, Positions: n.pos, Dedup: n.req, Transactions: func() bool { return !c.older },
		LazyInSync: func() bool { return c.lazy }, OnMiss: func() { c.misses++ },
		MayKeep: func(int) bool { return !c.lacksMemory },
	})}
}

func (c *testCluster) stop(n *testNode) {
	n.up = false
	for _, l := range n.out {
		c.disconnect(l, true)
	}
	for _, from := range c.nodes {
		if l := from.out[n.id]; l != nil {
			c.disconnect(l, true)
		}
	}
}

// setMap does what a server does for each stream.
func (l *testLink) setMap(m *ring.Map) {
	l.s.SetPeer(m.Node(m.IndexOf(l.to.id)).Incarnation)
	l.s.SetMap(m)
}

// adopt switches a node to the newest map, in the same order as a server.
func (c *testCluster) adopt(n *testNode) {
	was := n.m
	if was == nil {
		was = ring.NewMap()
	}
	n.m = c.m
	for slot := range n.ks.slots {
		if n.ks.slots[slot] != nil && was.ID(was.Slots[slot].Primary) == n.id && was.Slots[slot].Epoch != n.m.Slots[slot].Epoch {
			n.ks.Lock(uint16(slot))
			n.recv.Unfollow(n.pos.Demote(uint16(slot)), uint16(slot))
			n.ks.Unlock(uint16(slot))
		}
	}
	n.recv.SetMap(n.m, n.id)
	for _, l := range n.out {
		l.setMap(n.m)
	}
	for _, from := range c.nodes {
		if l := from.out[n.id]; l != nil && l.r != nil && c.reportsMaps {
			l.up = l.r.ReportMap(l.up)
		}
	}
	self := n.m.IndexOf(n.id)
	for slot := range n.ks.slots {
		s := &n.m.Slots[slot]
		if n.ks.slots[slot] != nil && s.Primary != self && s.ReplicaAt(self) < 0 {
			n.ks.Lock(uint16(slot))
			n.ks.Clear(uint16(slot))
			n.pos.Clear(uint16(slot))
			n.req.Forget(uint16(slot))
			n.ks.Unlock(uint16(slot))
		}
		if n.ks.slots[slot] != nil && s.Primary == self && was.Slots[slot].Epoch != s.Epoch {
			n.ks.Lock(uint16(slot))
			resetTerm := uint64(0)
			if s.Fresh {
				resetTerm = s.Epoch
			}
			if state := n.pos.Promote(uint16(slot), resetTerm); c.gained != nil {
				c.gained(n, uint16(slot), state)
			}
			n.ks.Unlock(uint16(slot))
		}
	}
}

func (c *testCluster) adoptAll() {
	for _, n := range c.nodes {
		if n.up {
			c.adopt(n)
		}
	}
}

func (c *testCluster) dial(n *testNode, l *testLink) {
	if l.r != nil || !n.up {
		return
	}
	if !l.to.up {
		l.s.Closed(c.now, true)
		return
	}
	l.r = NewReceiver(ReceiverOptions{
		Self: l.to.id, Peer: n.id, Incarnation: l.to.incarnation, Target: l.to.ks, Positions: l.to.pos, Dedup: l.to.req, Inbound: l.to.recv,
	})
	l.s.Open(c.now)
}

func (c *testCluster) disconnect(l *testLink, refused bool) {
	l.r, l.down, l.up, l.restR, l.restS = nil, nil, nil, nil, nil
	l.s.Closed(c.now, refused)
}

// take moves the sender's pending bytes onto the wire.
func (c *testCluster) take(l *testLink, limit int) {
	if l.r != nil {
		was := len(l.down)
		l.down = l.s.Take(l.down, limit)
		l.sent += len(l.down) - was
	}
}

// deliver gives the receiver n bytes of what is on the wire.
func (c *testCluster) deliver(l *testLink, n int) {
	if l.r == nil {
		return
	}
	n = min(n, len(l.down))
	p := slices.Concat(l.restR, l.down[:n])
	l.down = l.down[n:]
	rest, out, err := l.r.Receive(p, nil, c.now)
	l.restR = slices.Clone(rest)
	l.up = append(l.up, out...)
	if err == nil {
		l.up = l.r.ReportUnfollowed(l.up)
	}
	if c.reportsMaps && err == nil {
		l.up = l.r.ReportMap(l.up)
	}
	c.closeOn(l, err)
}

// deliverBack gives the sender up to n bytes of responses.
func (c *testCluster) deliverBack(l *testLink, n int) {
	if l.r == nil {
		return
	}
	n = min(n, len(l.up))
	p := slices.Concat(l.restS, l.up[:n])
	l.up = l.up[n:]
	rest, err := l.s.Receive(p, c.now)
	l.restS = slices.Clone(rest)
	c.closeOn(l, err)
}

// closeOn closes a connection after an error, and fails the test if that is a protocol violation.
func (c *testCluster) closeOn(l *testLink, err error) {
	c.t.Helper()
	if err == nil {
		return
	}
	if text := err.Error(); !strings.HasPrefix(text, ErrReplaced.Error()) && err != ErrOverflow && err != ErrSilent {
		c.t.Fatalf("a connection breaks: %v", err)
	}
	c.disconnect(l, false)
}

// settle runs everything until nothing is left to do.
func (c *testCluster) settle() {
	c.t.Helper()
	for range 10000 {
		idle := true
		for _, n := range c.nodes {
			for _, l := range n.out {
				if !n.up {
					continue
				}
				if l.s.Broken() != nil {
					c.disconnect(l, false)
				}
				c.dial(n, l)
				if l.s.NeedsSync() {
					l.s.Sync(c.now, 1<<14)
				}
				c.take(l, 1<<20)
				if len(l.down)+len(l.up) > 0 || l.r != nil && (l.s.NeedsSync() || l.r.HelloPending()) {
					idle = false
				}
				c.deliver(l, len(l.down))
				c.deliverBack(l, len(l.up))
			}
		}
		if idle {
			return
		}
	}
	c.t.Fatal("it does not settle")
}

// advance advances the clock, ticking all senders.
func (c *testCluster) advance(d time.Duration) {
	for ; d > 0; d -= testTimeout / 10 {
		c.now += testTimeout / 10
		for _, n := range c.nodes {
			for _, l := range n.out {
				if n.up {
					l.s.Tick(c.now)
				}
			}
		}
	}
}

// run executes a command at a node, and returns the links that its reply waits for, with their offsets.
func (n *testNode) run(slot uint16, db int, id writeid.ID, w ...string) map[*testLink]awaitedAck {
	n.ks.Lock(slot)
	defer n.ks.Unlock(slot)
	syncing := false
	for _, l := range n.out {
		syncing = syncing || l.s.Syncing(slot)
	}
	var run []byte
	effects := n.ks.effects(slot, db, syncing, w...)
	for i, e := range effects {
		n.pos.Next(slot, n.m.Slots[slot].Epoch)
		if i == len(effects)-1 {
			run = AppendEffect(run, slot, db, words(e...), id, []byte("+"+w[len(w)-1]))
		} else {
			run = AppendEffect(run, slot, db, words(e...), writeid.ID{}, nil)
		}
	}
	Chain(run)
	n.req.Record(id, slot, []byte("+"+w[len(w)-1]))
	for _, l := range n.out {
		l.s.Append(slot, run)
		if w[0] == "SWAPDB" {
			l.s.Restart(slot)
		}
	}
	return n.waits(slot)
}

// awaitedAck is the offset that one replica must acknowledge before a reply is sent.
type awaitedAck struct {
	slot uint16
	last uint64
}

// waits returns the acknowledgements that a reply about the slot needs now.
func (n *testNode) waits(slot uint16) map[*testLink]awaitedAck {
	waits := map[*testLink]awaitedAck{}
	for _, l := range n.out {
		if l.s.Waits(slot) {
			waits[l] = awaitedAck{slot, l.s.Last(slot)}
		}
	}
	return waits
}

func released(waits map[*testLink]awaitedAck) bool {
	for l, w := range waits {
		if acked := l.s.Acked(); l.s.Waits(w.slot) && (acked < w.last || l.s.Unverified(w.slot)) {
			return false
		}
	}
	return true
}

// equal checks that two nodes have the same position and data in a slot.
func (c *testCluster) equal(slot uint16, a, b *testNode) {
	c.t.Helper()
	if pa, pb := a.pos.Get(slot), b.pos.Get(slot); !pa.same(pb) {
		c.t.Fatalf("slot %d: positions %v and %v", slot, pa, pb)
	}
	if x, y := a.ks.text(slot), b.ks.text(slot); x != y {
		c.t.Fatalf("slot %d:\n%s\nis not\n%s", slot, x, y)
	}
}
