package control

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/internal/test/testenv/memnet"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/ring/control/internal/controller"
)

// testTimeout is the NodeTimeout of clusters in tests: the default, for which failover times are promised.
const testTimeout = DefaultNodeTimeout

// waitTimeout bounds every wait for a condition. It is far above what a healthy cluster needs.
const waitTimeout = time.Minute

// State of the test that runs in [runVirtual].
var (
	testNet *memnet.Network
	testIDs *rand.Rand // node ids decide the placement of slots, so they are seeded
)

// runVirtual runs fn in virtual time on an in-memory network. Such tests cannot be parallel.
func runVirtual(t *testing.T, fn func(*testing.T)) {
	t.Helper()
	testenv.SkipUnderRace(t, "the tests that call runVirtualRaced run the same goroutines")
	runVirtualRaced(t, fn)
}

// runVirtualRaced is [runVirtual] for the few clusters that also run under the race detector, at seconds each.
func runVirtualRaced(t *testing.T, fn func(*testing.T)) {
	t.Helper()
	memnet.Test(t, func(t *testing.T, n *memnet.Network) {
		testNet, testIDs = n, testenv.Rand(t)
		fn(t)
	})
}

// testNode is a control plane with its bus and a fake server, which only tracks the slots that hold keys.
type testNode struct {
	identify func(*Dir) bus.Identity // if nil, the identity uses testSecret
	network  bus.Network             // if nil, testNet
	t        *testing.T
	dir      string
	port     int // client port; nothing listens there
	join     []string
	tune     func(*Config)

	skipDuplicateCheck bool
	starved            atomic.Pointer[chan struct{}] // reports wait until it is closed

	node *Plane
	bus  *bus.Listener

	mu   sync.Mutex
	keys map[uint16]bool
	held map[uint16]bool // released: not served until the map changes
}

func addrOf(port int) string { return net.JoinHostPort("127.0.0.1", strconv.Itoa(port)) }

func newTestNode(t *testing.T, join ...string) *testNode {
	return &testNode{
		t: t, dir: filepath.Join(testenv.FastDir(t), "node"), port: testNet.FreePort(), join: join,
		keys: map[uint16]bool{}, held: map[uint16]bool{},
	}
}

func (x *testNode) addr() string { return addrOf(x.port) }

var testSecret = []byte("a secret of tests")

// start opens the directory, the bus and the control plane.
func (x *testNode) start() error {
	_, missing := os.Stat(x.dir)
	d, err := OpenDir(x.dir)
	if err != nil {
		return err
	}
	if missing != nil {
		d.node.ID = ring.NodeID(fmt.Sprintf("%016x%016x%08x", testIDs.Uint64(), testIDs.Uint64(), testIDs.Uint32()))
		if err := d.write(nodeFile, d.node); err != nil {
			return errors.Join(err, d.Close())
		}
	}
	var log *slog.Logger
	if os.Getenv("CONTROL_LOG") != "" {
		log = slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelDebug})).With("port", x.port)
	}
	id := bus.Identity{ClusterID: d.ClusterID, NodeID: string(d.NodeID()), Secret: testSecret}
	if x.identify != nil {
		id = x.identify(d)
	}
	if id.Network = x.network; id.Network == nil {
		id.Network = testNet
	}
	if !x.skipDuplicateCheck {
		if err := d.CheckDuplicate(context.Background(), id, x.join, 0); err != nil {
			_ = d.Close()
			return err
		}
	}
	b, err := bus.Listen(addrOf(x.port+BusOffset), id, log)
	if err != nil {
		_ = d.Close()
		return err
	}
	cfg := Config{
		Self: ring.Node{Addr: x.addr(), Bus: addrOf(x.port + BusOffset), Weight: 1},
		Dir:  d, Join: x.join, NodeTimeout: testTimeout, Bus: b, Logger: log, Report: x.report,
		LostSlotsAfter: DefaultLostSlotsAfter,
	}
	if x.tune != nil {
		x.tune(&cfg)
	}
	n, err := Start(cfg)
	if err != nil {
		b.Close()
		return err
	}
	x.node, x.bus = n, b
	n.Subscribe(x.follow)
	return nil
}

// follow replies to handoffs as a server would.
func (x *testNode) follow(m *ring.Map) {
	self := m.IndexOf(x.node.Self())
	x.mu.Lock()
	defer x.mu.Unlock()
	clear(x.held)
	var released, refused []uint16
	for i := range m.Slots {
		s := &m.Slots[i]
		if self == ring.None || s.Primary != self || s.Next == ring.None {
			continue
		}
		if x.keys[uint16(i)] && !s.IsInSync(s.Next) {
			refused = append(refused, uint16(i))
		} else {
			x.held[uint16(i)] = true
			released = append(released, uint16(i))
		}
	}
	x.node.ReplyToHandoffs(m.Epoch, released, refused)
}

func (x *testNode) report() Report {
	if gate := x.starved.Load(); gate != nil {
		<-*gate
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	r := Report{PID: x.port, Keys: int64(len(x.keys)), HasJoin: len(x.join) > 0}
	for slot := range x.keys {
		r.NonEmpty.Add(slot)
	}
	return r
}

func (x *testNode) setKeys(slots ...uint16) {
	x.mu.Lock()
	defer x.mu.Unlock()
	for _, s := range slots {
		x.keys[s] = true
	}
}

func (x *testNode) mustStart() *testNode {
	x.t.Helper()
	if err := x.start(); err != nil {
		x.t.Fatal(err)
	}
	x.t.Cleanup(x.stop)
	return x
}

// stop shuts the node down gracefully.
func (x *testNode) stop() {
	if x.node == nil {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), 5*waitTimeout)
	defer cancel()
	if err := x.node.Stop(ctx); err != nil {
		x.t.Errorf("stopping: %v", err)
	}
	x.bus.Close()
	x.node = nil
}

// kill simulates a crash by closing the bus first.
func (x *testNode) kill() {
	x.bus.Close()
	if err := x.node.shutdown(false); err != nil {
		x.t.Errorf("stopping: %v", err)
	}
	x.node = nil
}

func (x *testNode) leased() bool { return x.node.LeaseUntil() > Mono() }

func (x *testNode) slots() int {
	m, n := x.node.Map(), 0
	self := m.IndexOf(x.node.Self())
	for i := range m.Slots {
		if self != ring.None && m.Slots[i].Primary == self {
			n++
		}
	}
	return n
}

// wait polls until the condition holds.
func wait(t *testing.T, what string, cond func() bool) time.Duration {
	t.Helper()
	return waitFor(t, waitTimeout, what, cond)
}

func waitFor(t *testing.T, limit time.Duration, what string, cond func() bool) time.Duration {
	t.Helper()
	begin := time.Now()
	for !cond() {
		if time.Since(begin) > limit {
			t.Fatalf("after %v still not: %s", limit, what)
		}
		<-time.After(min(time.Millisecond+time.Since(begin)/50, testTimeout/10)) // conditions may scan all slots
	}
	return time.Since(begin)
}

func ready(t *testing.T, nodes ...*testNode) {
	t.Helper()
	for i, x := range nodes {
		select {
		case <-x.node.Ready():
		case <-time.After(waitTimeout):
			t.Fatalf("node %d is not ready after %v", i, waitTimeout)
		}
	}
}

// form starts n nodes as one cluster and waits until all have leases and the voters are what they should be.
func form(t *testing.T, n int) []*testNode {
	t.Helper()
	nodes := []*testNode{newTestNode(t).mustStart()}
	for len(nodes) < n {
		nodes = append(nodes, newTestNode(t, nodes[0].addr()).mustStart())
	}
	ready(t, nodes...)
	settled(t, nodes...)
	return nodes
}

// settled waits until every node has the same map with all of them, a lease, and the voters the cluster should have.
func settled(t *testing.T, nodes ...*testNode) {
	t.Helper()
	defer logState(t, nodes...)
	wait(t, "one map, leases and voters everywhere", func() bool { return areSettled(nodes...) })
}

func areSettled(nodes ...*testNode) bool {
	m := nodes[0].node.Map()
	for _, x := range nodes {
		if x.node.Map().Epoch != m.Epoch || len(m.Nodes) != len(nodes) || !x.leased() {
			return false
		}
	}
	if leading(nodes...) == nil {
		return false
	}
	for _, x := range nodes { // followers may lag behind the leader's configuration
		voters := 0
		for _, srv := range x.node.cons.Load().GetConfiguration().Configuration().Servers {
			if srv.Suffrage == raft.Voter {
				voters++
			}
		}
		if voters != min(controller.MaxVoters, (len(nodes)-1)|1) {
			return false
		}
	}
	return true
}

// leading returns the leader, or nil.
func leading(nodes ...*testNode) *testNode {
	for _, x := range nodes {
		if x.node != nil && x.node.lead.Load() != nil {
			return x
		}
	}
	return nil
}

func without(nodes []*testNode, gone *testNode) []*testNode {
	var out []*testNode
	for _, x := range nodes {
		if x != gone {
			out = append(out, x)
		}
	}
	return out
}
