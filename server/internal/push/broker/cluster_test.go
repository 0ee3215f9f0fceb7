package broker

import (
	"context"
	"io"
	"log/slog"
	"net"
	"strconv"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/feature"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/netloop"
)

// testTimeout bounds every wait in a test.
const testTimeout = time.Minute

// neverTimeout is a node timeout that does not expire during a test.
const neverTimeout = time.Hour

// testCluster is nodes in one process, with connections over loopback through a relay that can break them.
type testCluster struct {
	t       testing.TB
	timeout time.Duration
	m       atomic.Pointer[ring.Map]
	ln      net.Listener
	relays  sync.WaitGroup

	sync.Mutex
	nodes map[ring.NodeID]*testNode
	conns []net.Conn
	cut   map[ring.NodeID]bool // nodes whose dials fail, and that cannot be dialled
	slow  atomic.Bool          // throttles the reading of subscriptions
}

// sourceConn reads what a node sends to its source.
type sourceConn struct {
	net.Conn
	slow *atomic.Bool
}

// Read is limited to 100 KB/s while slow is set.
func (c sourceConn) Read(p []byte) (int, error) {
	if c.slow.Load() {
		time.Sleep(10 * time.Millisecond)
		p = p[:min(len(p), 1000)]
	}
	return c.Conn.Read(p)
}

// testNode is a node with two event loops.
type testNode struct {
	*Broker
	loops [2]*testLoop
	stop  func()
}

// testLoop is an event loop that records the events it consumes.
type testLoop struct {
	Loop
	inBatch  bool
	received []string // event bodies, or "lost ID" and "back ID"
}

func newTestCluster(t testing.TB, timeout time.Duration, ids ...ring.NodeID) *testCluster {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { ln.Close() })
	c := &testCluster{t: t, timeout: timeout, ln: ln, nodes: map[ring.NodeID]*testNode{}, cut: map[ring.NodeID]bool{}}
	t.Cleanup(func() { c.breakAll(); c.relays.Wait() })
	c.setMembers(ids...)
	return c
}

func mapOf(ids ...ring.NodeID) *ring.Map {
	m := new(ring.Map)
	for _, id := range ids {
		m.Nodes = append(m.Nodes, ring.Node{ID: id})
	}
	return m
}

// setMembers replaces the cluster map. ids must be sorted.
func (c *testCluster) setMembers(ids ...ring.NodeID) {
	c.m.Store(mapOf(ids...))
	c.Lock()
	defer c.Unlock()
	for _, n := range c.nodes {
		n.Refresh()
	}
}

// options returns options for a broker whose dials are refused, and a function that stops it.
func options(id ring.NodeID, timeout time.Duration, m func() *ring.Map) (Options, func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	return Options{
		Warmed: func() {},
		Self:   id, NodeTimeout: timeout, Context: ctx, Go: wg.Go, Logger: slog.New(slog.DiscardHandler), Map: m,
		Level: func() int { return feature.Broker }, Down: func(ring.NodeID) bool { return false },
		Dial: func(context.Context, string, ring.NodeID) (net.Conn, error) { return nil, syscall.ECONNREFUSED },
	}, func() { cancel(); wg.Wait() }
}

func (c *testCluster) start(id ring.NodeID) *testNode {
	opt, stop := options(id, c.timeout, c.m.Load)
	opt.Dial = func(_ context.Context, _ string, to ring.NodeID) (net.Conn, error) { return c.dial(id, to) }
	n := &testNode{Broker: New(opt)}
	n.stop = sync.OnceFunc(func() {
		c.Lock()
		delete(c.nodes, id)
		c.Unlock()
		stop()
	})
	for i := range n.loops {
		n.loops[i] = startLoop(c.t, n.Broker)
	}
	c.Lock()
	c.nodes[id] = n
	c.Unlock()
	c.t.Cleanup(n.stop)
	n.Start()
	return n
}

// startAll starts all members, and waits until their streams are connected.
func (c *testCluster) startAll() (nodes []*testNode) {
	for _, n := range c.m.Load().Nodes {
		nodes = append(nodes, c.start(n.ID))
	}
	for _, n := range nodes {
		for _, other := range nodes {
			eventually(c.t, "nodes to connect", func() bool { return n.StreamsFrom(other.opt.Self) && n.Ready() })
		}
	}
	return nodes
}

func (c *testCluster) dial(from, to ring.NodeID) (net.Conn, error) {
	c.Lock()
	defer c.Unlock()
	n := c.nodes[to]
	switch {
	case c.cut[from] || c.cut[to]:
		return nil, io.ErrUnexpectedEOF
	case n == nil:
		return nil, syscall.ECONNREFUSED
	}
	near, in, err := c.connect()
	if err != nil {
		return nil, err
	}
	out, far, err := c.connect()
	if err != nil {
		return nil, err
	}
	c.conns = append(c.conns, in, out)
	c.relays.Go(func() { io.Copy(out, sourceConn{in, &c.slow}); out.Close() })
	c.relays.Go(func() { io.Copy(in, out); in.Close() })
	n.opt.Go(func() { n.Accept(far, from) })
	return near, nil
}

// connect returns both ends of a new connection.
func (c *testCluster) connect() (dialed, accepted net.Conn, err error) {
	if dialed, err = net.Dial("tcp", c.ln.Addr().String()); err == nil {
		accepted, err = c.ln.Accept()
	}
	return dialed, accepted, err
}

// breakAll closes all connections. Until the next call, the nodes that it names get no new ones.
func (c *testCluster) breakAll(cut ...ring.NodeID) {
	c.Lock()
	defer c.Unlock()
	for _, nc := range c.conns {
		nc.Close()
	}
	c.conns = nil
	clear(c.cut)
	for _, id := range cut {
		c.cut[id] = true
	}
}

// startLoop adds a loop to b, which runs until b stops. Only a posted function makes it call Begin and Work, so that a
// lost wake-up hangs the test.
func startLoop(t testing.TB, b *Broker) *testLoop {
	l := new(testLoop)
	b.probeTimeout = testTimeout
	group, err := netloop.New(netloop.Options{Loops: 1, Logger: b.opt.Logger, BatchEnd: l.endBatch})
	if err != nil {
		t.Fatal(err)
	}
	b.opt.Go(func() { <-b.opt.Context.Done(); group.Close() })
	ev := group.Loops()[0]
	b.AddLoop(&l.Loop, func(fn func()) bool { return ev.Post(func() { l.beginBatch(); fn() }) })
	l.ServeConns(ev, func() {})
	l.SetConsumer(l, Channel, Change, Monitor)
	return l
}

func (l *testLoop) beginBatch() {
	if !l.inBatch {
		l.inBatch = true
		l.Begin()
	}
}

func (l *testLoop) endBatch(*netloop.Loop) {
	if l.inBatch {
		l.inBatch = false
		if l.Work(); l.Unfinished() {
			l.post(func() {})
		}
	}
}

// stall blocks the loop until the result is called, or the test ends.
func (l *testLoop) stall(t testing.TB) (release func()) {
	resume := make(chan struct{})
	release = sync.OnceFunc(func() { close(resume) })
	t.Cleanup(release)
	l.do(t, func(done func()) { done(); <-resume })
	return release
}

// do has the loop call a function, and waits until that calls done.
func (l *testLoop) do(t testing.TB, fn func(done func())) {
	t.Helper()
	ended := make(chan struct{})
	l.post(func() { fn(func() { close(ended) }) })
	select {
	case <-ended:
	case <-time.After(testTimeout):
		t.Fatal("timed out waiting for the loop")
	}
}

// subscribe changes a subscriber count, and waits until all nodes know it.
func (l *testLoop) subscribe(t testing.TB, kind Kind, name string, more int) {
	t.Helper()
	l.do(t, func(done func()) { l.AddSubscribers(kind, name, more); l.AfterSync(done) })
}

// subscribeMany subscribes to count channels, and waits until all nodes know them.
func (l *testLoop) subscribeMany(t testing.TB, count int) {
	t.Helper()
	l.do(t, func(done func()) {
		for i := range count {
			l.AddSubscribers(Channel, strconv.Itoa(i), 1)
		}
		l.AfterSync(done)
	})
}

// publish does what PUBLISH does, with several messages.
func (l *testLoop) publish(t testing.TB, channel string, bodies ...string) (clients int) {
	t.Helper()
	l.do(t, func(done func()) {
		l.CoalesceWrites()
		for _, body := range bodies {
			clients = l.broker.Publish(&Event{Kind: Channel, Name: []byte(channel), Body: []byte(body)})
		}
		if l.MustDeferReply() {
			l.DeferReply(funcSink(done), 0, nil)
		} else {
			done()
		}
	})
	return clients
}

// drain waits until the inbox is delivered, and returns the events received since the last call.
func (l *testLoop) drain(t testing.TB) (received []string) {
	t.Helper()
	l.do(t, func(done func()) { l.AfterDelivery(func() { received, l.received = l.received, nil; done() }) })
	return received
}

func (l *testLoop) Consume(ev *Event, _ *int) bool {
	switch ev.Kind {
	case StreamLost:
		l.received = append(l.received, "lost "+string(ev.Name))
	case StreamRestored:
		l.received = append(l.received, "back "+string(ev.Name))
	default:
		l.received = append(l.received, string(ev.Body))
	}
	return true
}

func (l *testLoop) Flush(*int) bool { return true }

func eventually(t testing.TB, what string, ok func() bool) {
	t.Helper()
	for until := time.Now().Add(testTimeout); !ok(); time.Sleep(time.Millisecond) {
		if time.Now().After(until) {
			t.Fatal("timed out waiting for", what)
		}
	}
}
