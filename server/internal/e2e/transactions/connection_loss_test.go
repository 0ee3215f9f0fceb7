package transactions

import (
	"bufio"
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/nodetest"
)

// streamProxy sits in a replication stream, and can cut it after a given number of frames.
type streamProxy struct {
	sync.Mutex
	healed    *sync.Cond
	allowed   int // frames that may still pass; negative means unlimited
	seen      int // frames received since the last allow
	forwarded int // how many of those were forwarded
	ackLimit  int // if nonzero, acknowledgements are dropped after this many frames
	cut       bool
	lost      bool    // the primary is dead: held frames are discarded
	open      running // connections from which the replica may still apply frames
}

// running counts goroutines. Unlike sync.WaitGroup it allows Go during Wait, since a primary can connect at any time.
type running struct {
	mu    sync.Mutex
	n     int
	ended chan struct{} // closed when none is left
}

func (r *running) Go(fn func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.n++; r.n == 1 {
		r.ended = make(chan struct{})
	}
	go func() {
		fn()
		r.mu.Lock()
		defer r.mu.Unlock()
		if r.n--; r.n == 0 {
			close(r.ended)
		}
	}()
}

func (r *running) Wait() {
	r.mu.Lock()
	ended := r.ended
	r.mu.Unlock()
	if ended != nil {
		<-ended
	}
}

// framePing is the type of frames that carry nothing.
const framePing = 11

// serve proxies a connection frame by frame, and returns the replica's end.
func (c *streamProxy) serve(t testing.TB, from net.Conn) net.Conn {
	network := nodetest.NewNetwork()
	ln, err := network.Listen(nodetest.AnyPort)
	if err != nil {
		t.Error(err)
		return from
	}
	defer ln.Close()
	to, err := network.Dial(context.Background(), ln.Addr().String())
	if err != nil {
		t.Error(err)
		return from
	}
	end, err := ln.Accept()
	if err != nil {
		t.Error(err)
		return from
	}
	c.open.Go(func() {
		defer to.(interface{ CloseWrite() error }).CloseWrite()
		for rd := bufio.NewReader(from); ; {
			head, err := rd.Peek(8)
			if err != nil {
				return
			}
			frame := make([]byte, len(head)+int(binary.LittleEndian.Uint32(head)))
			if _, err := io.ReadFull(rd, frame); err != nil || frame[4] != framePing && !c.admit() {
				return
			}
			to.Write(frame)
		}
	})
	c.open.Go(func() {
		defer from.Close()
		defer to.Close()
		for answer := make([]byte, 1<<10); ; {
			n, err := to.Read(answer)
			if err != nil { // the replica closes when it has read everything
				return
			}
			if c.passesAcks() {
				from.Write(answer[:n])
			}
		}
	})
	return end
}

// admit blocks until a frame may pass, or returns false if it never will.
func (c *streamProxy) admit() bool {
	c.Lock()
	defer c.Unlock()
	for c.seen++; c.allowed == 0; c.healed.Wait() {
		if c.cut = true; c.lost {
			return false
		}
	}
	c.allowed--
	c.forwarded++
	return true
}

// allow lets the given number of further frames pass, or all if it is negative.
func (c *streamProxy) allow(frames int) {
	c.Lock()
	defer c.Unlock()
	c.allowed, c.seen, c.forwarded, c.cut = frames, 0, 0, false
	c.healed.Broadcast()
}

// dropAcksAfter discards the replica's acknowledgements once more than the given number of frames have passed.
func (c *streamProxy) dropAcksAfter(frames int) {
	c.Lock()
	defer c.Unlock()
	c.ackLimit = frames
}

func (c *streamProxy) passesAcks() bool {
	c.Lock()
	defer c.Unlock()
	return c.ackLimit == 0 || c.forwarded <= c.ackLimit
}

func (c *streamProxy) passed() int {
	c.Lock()
	defer c.Unlock()
	return c.forwarded
}

func (c *streamProxy) isCut() bool {
	c.Lock()
	defer c.Unlock()
	return c.cut
}

// lose ends the stream of a primary that has died, and returns when the replica has applied what has passed.
func (c *streamProxy) lose() {
	c.Lock()
	c.allowed, c.lost = 0, true
	c.healed.Broadcast()
	c.Unlock()
	c.open.Wait()
}

// layout says which nodes have the slots of two keys. Node 0 dies.
type layout struct {
	name             string
	primary, replica [2]ring.Index
}

// oneStream reports whether both slots share a replication stream.
func (l layout) oneStream() bool { return l.primary[0] == l.primary[1] && l.replica[0] == l.replica[1] }

var layouts = []layout{
	{"one primary and two replicas", [2]ring.Index{0, 0}, [2]ring.Index{1, 2}},
	{"one primary and one replica", [2]ring.Index{0, 0}, [2]ring.Index{1, 1}},
	{"the coordinator dies", [2]ring.Index{0, 1}, [2]ring.Index{1, 2}},
	{"a participant dies", [2]ring.Index{1, 0}, [2]ring.Index{2, 1}},
}

// twoSlots is a write that changes the keys "from" and "to", or reads one and changes the other.
type twoSlots struct {
	name            string
	before, write   []string // the last command of write gets the reply
	push            string   // wakes the write, if it blocks
	reply, probe    string   // probe is run on both keys afterwards
	absent, applied string   // the replies to probe without and with the write
}

const (
	moveScript   = "redis.call('DECR',KEYS[1]);return(redis.call('INCR',KEYS[2]))"
	hiddenScript = "redis.call('DECR',KEYS[1]);return(redis.call('INCR','to'))"
)

var writesInTwoSlots = []twoSlots{
	{"MULTI", []string{"SET from 5", "SET to 5"}, []string{"MULTI", "DECR from", "INCR to", "EXEC"}, "", "*2|:4|:6|", "GET", "$1|5|$1|5|", "$1|4|$1|6|"},
	{"a script", []string{"SET from 5", "SET to 5"}, []string{"EVAL " + moveScript + " 2 from to"}, "", ":6|", "GET", "$1|5|$1|5|", "$1|4|$1|6|"},
	{"a key that is not declared", []string{"SET from 5", "SET to 5"}, []string{"EVAL " + hiddenScript + " 1 from"}, "", ":6|", "GET", "$1|5|$1|5|", "$1|4|$1|6|"},
	{"LMOVE", []string{"RPUSH from a b", "RPUSH to c d"}, []string{"LMOVE from to LEFT LEFT"}, "", "$1|a|", "LLEN", ":2|:2|", ":1|:3|"},
	{"SMOVE", []string{"SADD from a b", "SADD to c d"}, []string{"SMOVE from to a"}, "", ":1|", "SCARD", ":2|:2|", ":1|:3|"},
	{"RENAME", []string{"SET from a", "SET to b"}, []string{"RENAME from to"}, "", "+OK|", "GET", "$1|a|$1|b|", "$-1|$1|a|"},
	{"SUNIONSTORE", []string{"SADD from a", "SADD to c d"}, []string{"SUNIONSTORE from from to"}, "", ":3|", "SCARD", ":1|:2|", ":3|:2|"},
	{"BLMOVE", []string{"RPUSH from a", "LPOP from", "RPUSH to c"}, []string{"BLMOVE from to LEFT LEFT 0"}, "RPUSH from a", "$1|a|", "LLEN", ":1|:1|", ":0|:2|"},
}

// TestCutBetweenFrames cuts replication at each frame of a two-slot write, and kills a primary. If the client was on
// that node, the write must be atomic. Otherwise the client must get its reply, and the write must apply once.
func TestCutBetweenFrames(t *testing.T) {
	nodetest.SkipHeavy(t)
	const frames = 3     // per slot: transaction ID, prepare record and outcome
	turn, every := 0, 29 // a prime, so that the sample includes every kind of case
	if testenv.Soak() {
		every = 1
	}
	for _, l := range layouts {
		var cuts [][2]int
		for i := range (frames + 1) * (frames + 1) {
			if !l.oneStream() {
				cuts = append(cuts, [2]int{i / (frames + 1), i % (frames + 1)})
			} else if i < 2*frames { // a shared stream carries the ID only once
				cuts = append(cuts, [2]int{i, i})
			}
		}
		for _, w := range writesInTwoSlots {
			for _, cut := range cuts {
				for _, via := range []int{0, 2} {
					if turn++; turn%every == 0 {
						t.Run(fmt.Sprintf("%s/%s/%v through %d", l.name, w.name, cut, via), func(t *testing.T) { cutWrite(t, l, &w, cut, via, false) })
					}
				}
			}
		}
	}
}

// startProxied starts three nodes with a streamProxy for each key's slot. timeout is node 0's node timeout.
func startProxied(t testing.TB, l layout, keys [2]string, timeout time.Duration) (nodes []*nodetest.Node, proxies [2]*streamProxy) {
	return startProxiedWith(t, l, keys, timeout, nodetest.ShortNodeTimeout)
}

// startProxiedWith is like startProxied, with a node timeout for the other nodes.
func startProxiedWith(t testing.TB, l layout, keys [2]string, timeout, others time.Duration) (nodes []*nodetest.Node, proxies [2]*streamProxy) {
	nodes = nodetest.StartWith(t, 3, 3, 1, nodetest.DefaultSettings(), func(nodes []*nodetest.Node) {
		for _, nd := range nodes {
			nd.Replicate, nd.NodeTimeout = true, others
		}
		nodes[0].NodeTimeout = timeout
	})
	for i := range proxies {
		c := &streamProxy{allowed: -1}
		c.healed = sync.NewCond(c)
		if proxies[i] = c; l.oneStream() {
			proxies[0] = c
		}
		replica := nodes[l.replica[i]]
		replica.Bus.Handle(bus.KindReplication, func(nc net.Conn, from bus.Peer) { replica.AcceptStream(c.serve(t, nc), from) })
		t.Cleanup(func() {
			c.allow(-1)
			nodes[l.primary[i]].Close()
			c.open.Wait()
		})
	}
	nodetest.ChangeMap(nodes, func(m *ring.Map) {
		for i, key := range keys {
			nodetest.SetReplica(m, nodetest.SlotOf(key), l.primary[i], l.replica[i])
		}
	})
	for i, key := range keys {
		nodetest.WaitFor(t, "the replica to sync", func() bool { return nodes[l.primary[i]].ReplicaIsLive(nodes[l.replica[i]], nodetest.SlotOf(key)) })
	}
	return nodes, proxies
}

// killFirst has node 0 die, and its replicas take over.
func killFirst(nodes []*nodetest.Node, proxies [2]*streamProxy, l layout, keys [2]string) {
	nodes[0].SetLease(0)
	nodes[0].Bus.Close()
	nodes[0].Close()
	for i, c := range proxies {
		if l.primary[i] == 0 {
			c.lose()
		} else {
			c.allow(-1)
		}
	}
	nodetest.ChangeMap(nodes[1:], func(m *ring.Map) {
		for i, key := range keys {
			if l.primary[i] == 0 {
				m.Slots[nodetest.SlotOf(key)] = ring.Slot{Primary: l.replica[i], Next: ring.None, Epoch: m.Epoch}
			}
		}
	})
}

func cutWrite(t *testing.T, l layout, w *twoSlots, cut [2]int, via int, atomicMultiKey bool) {
	keys := [2]string{"from", "to"}
	nodes, proxies := startProxied(t, l, keys, nodetest.ShortNodeTimeout)
	setAtomic(nodes[via], atomicMultiKey)
	c, other := nodes[via].Client(t), nodes[2].Client(t)
	for _, line := range w.before {
		other.Do(line)
	}
	if w.push != "" {
		cut[0]++
	}
	proxies[1].allow(cut[1])
	proxies[0].allow(cut[0])
	for _, line := range w.write {
		c.Send(nodetest.Cmd(line))
	}
	if w.push != "" {
		nodetest.WaitForWaiters(t, nodes[l.primary[0]], 1)
		other.Do(w.push)
	}
	nodetest.WaitFor(t, "the streams to come to their cuts", func() bool {
		begun, isCut, used := true, false, true
		for i, c := range proxies {
			nodes[l.primary[i]].Ownership.WakeAll() // outcomes are replicated with the next batch
			c.Lock()
			begun, isCut, used = begun && c.seen > 0, isCut || c.cut, used && c.allowed == 0
			c.Unlock()
		}
		return begun && (isCut || used)
	})

	killFirst(nodes, proxies, l, keys)
	allowed := []string{w.applied, w.absent}
	if via != 0 {
		for range w.write[1:] {
			c.Reply()
		}
		c.WantReply(w.reply)
		allowed = allowed[:1]
	}
	got := strings.TrimPrefix(other.Multi(w.probe+" from", w.probe+" to"), "*2|")
	if got != allowed[0] && got != allowed[len(allowed)-1] {
		t.Errorf("%s of both keys is %q, want one of %q", w.probe, got, allowed)
	}
}

// TestHandoffWaitsForLastEntry has a slot discard a transaction's outcome just before its release. The successor must
// get that log entry too, or the two would diverge and need a full sync.
func TestHandoffWaitsForLastEntry(t *testing.T) {
	nodetest.Raced(t)
	nodes, proxies := startProxied(t, layouts[2], [2]string{"from", "to"}, nodetest.ShortNodeTimeout)
	nd, slot, c := nodes[0], nodetest.SlotOf("from"), nodes[0].Client(t)
	c.Want("MSET from 5 to 5", "+OK|")
	proxies[1].allow(2) // the other slot's replica misses the outcome, so this slot must keep it
	c.WantMulti("*2|:4|:6|", "DECR from", "INCR to")

	release, due, forgotten := nd.Ownership.OnRelease, make(chan struct{}), make(chan struct{})
	nd.Ownership.OnRelease = func(slots []uint16) {
		close(due)
		<-forgotten
		release(slots)
	}
	nodetest.ChangeMap(nodes, func(m *ring.Map) { m.Slots[slot].Next = 1 })
	<-due
	proxies[0].allow(0)
	proxies[1].allow(-1)
	nodetest.WaitFor(t, "the outcome to be forgotten", func() bool {
		nd.Keyspace.LockSlot(slot)
		defer nd.Keyspace.UnlockSlot(slot)
		return nd.Replicator.NoTxnState(slot)
	})
	close(forgotten)
	c.Silent() // used as a short delay
	if released, _ := nd.HandoffDecision(slot); released {
		t.Fatal("the slot is released while the next primary lacks an entry")
	}
	proxies[0].allow(-1)
	nodetest.WaitFor(t, "the slot to be released", func() bool { released, _ := nd.HandoffDecision(slot); return released })
	nodetest.ChangeMap(nodes, func(m *ring.Map) { nodetest.SetReplica(m, slot, 1, 0) })
	nodetest.WaitFor(t, "the replicas to sync", func() bool { return nodes[1].ReplicaIsLive(nd, slot) })
}

// TestNoPrepareBeforeReplicasAreVerified checks that a new primary admits transactions only after comparing positions
// with its in-sync replicas. An earlier prepare record would make them appear to differ.
func TestNoPrepareBeforeReplicasAreVerified(t *testing.T) {
	nodes, _ := startProxied(t, layouts[2], [2]string{"from", "to"}, nodetest.ShortNodeTimeout)
	old, successor, slot := nodes[0], nodes[1], nodetest.SlotOf("from")
	c := successor.Client(t)
	c.Want("MSET from 5 to 5", "+OK|")
	// the old primary lacks this map, so its replica cannot be verified yet
	m := nodetest.ChangeMap(nodes[1:], func(m *ring.Map) { nodetest.SetReplica(m, slot, 1, 0) })
	coordinatorKey := nodetest.KeyOn(2, 3, "home")
	c.Send(nodetest.Cmd("MULTI"), nodetest.Cmd("INCR "+coordinatorKey), nodetest.Cmd("INCR from"), nodetest.Cmd("EXEC"))
	for range 3 {
		c.Reply()
	}
	if !c.Silent() {
		t.Fatal("the reply has not waited for the replica")
	}
	old.SetMap(m)
	c.WantReply("*2|:1|:6|")
	if !successor.ReplicaIsLive(old, slot) {
		t.Error("the replica has diverged")
	}
}

// TestDeposedDriverServesNothing gives a deposed node a lease for a map that its transaction driver has not seen yet. A
// coordinator with an old map must not read stale values from it.
func TestDeposedDriverServesNothing(t *testing.T) {
	nodetest.Raced(t)
	nodes, _ := startProxied(t, layouts[2], [2]string{"from", "to"}, nodetest.ShortNodeTimeout)
	old, c := nodes[0], nodes[2].Client(t)
	c.Want("SET from 5", "+OK|")
	m := nodetest.ChangeMap(nodes[1:2], func(m *ring.Map) {
		m.Slots[nodetest.SlotOf("from")] = ring.Slot{Primary: 1, Next: ring.None, Epoch: m.Epoch}
	})
	nodes[1].Client(t).Want("INCR from", ":6|")
	old.Mu.Lock()
	old.CurrentMap = m // subscribers are notified later
	old.Mu.Unlock()
	c.Send(nodetest.Cmd("MULTI"), nodetest.Cmd("GET "+nodetest.KeyOn(2, 3, "home")), nodetest.Cmd("GET from"), nodetest.Cmd("EXEC"))
	for range 3 {
		c.Reply()
	}
	c.Silent() // used as a short delay
	old.SetMap(m)
	nodes[2].SetMap(m)
	c.WantReply("*2|$-1|$1|6|")
}

// TestDeposedPrimaryPublishesNothingInDoubt deposes a primary whose prepare record has reached no replica. The
// transaction aborts, and WATCH prevents a retry, so subscribers must get neither its message nor its keyspace events.
func TestDeposedPrimaryPublishesNothingInDoubt(t *testing.T) {
	nodes, proxies := startProxied(t, layouts[2], [2]string{"from", "to"}, nodetest.ShortNodeTimeout)
	old, last := nodes[0], nodetest.KeyOn(0, 3, "last")
	old.SetNotifications("K$")
	sub, c := old.Subscriber(t, "from", "__keyspace@0__:from", last), nodes[2].Client(t)
	c.Want("WATCH from", "+OK|")
	proxies[0].allow(0)
	c.Send(nodetest.Cmd("MULTI"), nodetest.Cmd("INCR from"), nodetest.Cmd("PUBLISH from counted"), nodetest.Cmd("INCR to"), nodetest.Cmd("EXEC"))
	nodetest.WaitFor(t, "the prepare record to be sent", proxies[0].isCut)
	nodetest.ChangeMap(nodes, func(m *ring.Map) {
		m.Slots[nodetest.SlotOf("from")] = ring.Slot{Primary: 1, Next: ring.None, Epoch: m.Epoch}
	})
	for range 4 {
		c.Reply()
	}
	c.WantReply("*-1|")
	c.WantMulti("*2|$-1|$-1|", "GET from", "GET to")
	c.Want("PUBLISH "+last+" end", ":1|")
	sub.WantReply(nodetest.Push("*", "message", last, "end"))
}
