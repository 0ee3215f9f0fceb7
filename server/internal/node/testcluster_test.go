package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"sync"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/ring/control"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
	"github.com/ringcache/ringcache/server/internal/scripting/registry"
	"github.com/ringcache/ringcache/server/internal/storage/maxmemory"
	"github.com/ringcache/ringcache/server/internal/storage/replicator"
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// testNode is a server with a map that the test gives it: no Raft, no gossip, a lease that the test holds.
type testNode struct {
	*Server
	id     ring.NodeID
	addr   string
	ks     *store.Keyspace
	bus    *bus.Listener
	dial   bus.Dialer // nil = bus.Dial
	logger *slog.Logger

	askRelief func(context.Context, ring.NodeID, maxmemory.ReliefRequest) (maxmemory.ReliefReply, error) // nil: nobody is asked

	askScripts func(context.Context, ring.NodeID, *registry.Question) (*registry.Answer, error) // nil: scripts stay at this node

	old     bool                     // it takes the others for nodes of protocol level 1
	copying bool                     // streams to replicas are made
	timeout time.Duration            // --node-timeout; 0 = longer than any test waits
	depart  func() control.Departure // nil: it may end at once

	mu    sync.Mutex // guards what follows
	m     *ring.Map
	lease time.Duration
	view  *control.View
	level int // 0 = the newest
	subs  []func(*ring.Map)

	released, refused map[uint16]bool
}

// count is a figure of the node, as its loops have shown it at the end of their last batches.
func (n *testNode) count(f stats.Figure) int64 { return n.usage.Totals()[f] }

func (n *testNode) Map() *ring.Map {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.m
}

func (n *testNode) LeaseUntil() time.Duration {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.lease
}

func (n *testNode) View() *control.View {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.view
}

func (n *testNode) Subscribe(fn func(*ring.Map)) {
	n.mu.Lock()
	n.subs = append(n.subs, fn)
	n.mu.Unlock()
}

func (n *testNode) Kick() {}

func (n *testNode) Level() int {
	n.mu.Lock()
	defer n.mu.Unlock()
	switch {
	case n.old:
		return 1
	case n.level > 0:
		return n.level
	}
	return 11
}

// speak has the node take the cluster for one of a protocol level.
func (n *testNode) speak(level int) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.level = level
}

// Answer ignores a release by an older map, as the control plane does: the slot may have got keys since.
func (n *testNode) Answer(epoch uint64, released, refused []uint16) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, slot := range released {
		n.released[slot] = n.released[slot] || epoch >= n.m.Epoch
	}
	for _, slot := range refused {
		n.refused[slot] = true
	}
}

func (n *testNode) Failover(_ context.Context, id ring.NodeID) (control.Handover, error) {
	return n.handover(id)
}

func (n *testNode) Rebalance(context.Context, control.RebalanceRequest) (control.RebalancePlan, error) {
	return control.RebalancePlan{}, errors.New("not here")
}

func (n *testNode) Replicas() int { return 0 }

func (n *testNode) PlanRecovery(context.Context) (control.Recovery, error) {
	return control.Recovery{}, errors.New("not here")
}

func (n *testNode) Recover(context.Context, string) (control.Recovery, error) {
	return control.Recovery{}, errors.New("not here")
}

func (n *testNode) Remove(context.Context, ring.NodeID) error { return errors.New("not here") }

func (n *testNode) Depart(context.Context, time.Duration) control.Departure {
	if n.depart == nil {
		return control.Departure{Safe: true}
	}
	return n.depart()
}

func (n *testNode) Stay() {}

func (n *testNode) CancelRebalance(context.Context) error { return errors.New("not here") }

func (n *testNode) Drain(_ context.Context, id ring.NodeID, _ bool) (control.Handover, error) {
	return n.handover(id)
}

// handover hands over what is there of a node that the map has.
func (n *testNode) handover(id ring.NodeID) (h control.Handover, err error) {
	at := n.Map().IndexOf(id)
	if at == ring.None {
		return h, errors.New("control: the node is not in the map")
	}
	return control.Handover{Slots: n.Map().Counts()[at].Primaries, Stuck: 1}, nil
}

// setMap publishes m as the cluster would.
func (n *testNode) setMap(m *ring.Map) {
	n.mu.Lock()
	n.m = m
	subs := n.subs
	n.mu.Unlock()
	for _, fn := range subs {
		fn(m)
	}
}

// setLease gives the node a lease, and tells it what the control plane does with each, or takes it away.
func (n *testNode) setLease(until time.Duration) {
	n.mu.Lock()
	n.lease = until
	n.mu.Unlock()
	if until > 0 {
		n.Heard(control.Report{})
	}
}

// setHold has requests wait for so long from the next batch on.
func (n *testNode) setHold(d time.Duration) {
	set := *n.settings.Load()
	set.Hold = d
	n.Apply(set)
}

// setView publishes the view that edit makes of the present one.
func (n *testNode) setView(edit func(*control.View)) {
	n.mu.Lock()
	v := *n.view
	v.Nodes = maps.Clone(v.Nodes)
	edit(&v)
	n.view = &v
	n.mu.Unlock()
	n.serving.WakeAll()
}

type noConfig struct{}

func (noConfig) Get(string) [][2]string { return nil }
func (noConfig) Set([][2]string) error  { return nil }

// testSettings hold requests for longer than any wait of a test: a machine that stalls for seconds makes no error of one, and a
// wake-up that is lost shows as a wait that did not end. Tests of what happens after --hold set their own.
var testSettings = Settings{
	MaxClients: 10_000, Hold: 2 * patience, BusyAfter: 2 * patience.Milliseconds(), QueryBuffer: 1 << 30, MaxBulk: 512 << 20, OutputHard: 1 << 30,
}

// startNodes starts n servers joined by real links, with slots dealt out in turn: slot s belongs to node s%n.
func startNodes(tb testing.TB, n, loops int) []*testNode {
	tb.Helper()
	return startSome(tb, n, n, loops, testSettings)
}

// startSome is startNodes for a cluster of n nodes of which only the first `real` run: of the others there is a bus listener, with
// which a test plays the node by itself.
func startSome(tb testing.TB, n, real, loops int, settings Settings) []*testNode {
	tb.Helper()
	return startSomeWith(tb, n, real, loops, settings, func([]*testNode) {})
}

// startImpatient is startSome with the default node timeout, for tests that wait for a retry or for a node to give up.
// Other tests have one that never passes, so that a stall of the machine changes nothing.
func startImpatient(tb testing.TB, n, real, loops int, settings Settings) []*testNode {
	tb.Helper()
	return startSomeWith(tb, n, real, loops, settings, func(nodes []*testNode) {
		for _, nd := range nodes {
			nd.timeout = control.DefaultNodeTimeout
		}
	})
}

// startSomeWith calls ready before any of the nodes runs.
func startSomeWith(tb testing.TB, n, real, loops int, settings Settings, ready func([]*testNode)) []*testNode {
	tb.Helper()
	nodes := make([]*testNode, n)
	m := ring.NewMap()
	m.Epoch, m.ClusterID, m.HashKey = 1, "test", ring.HashKey{1, 2}
	view := &control.View{Nodes: map[ring.NodeID]control.NodeView{}}
	for i := range nodes {
		id := ring.NodeID(fmt.Sprintf("%040x", i+1))
		who := bus.Identity{ClusterID: func() string { return "test" }, NodeID: string(id), Network: testNetwork()}
		ln, err := bus.Listen(anyPort, who, slog.New(slog.DiscardHandler))
		if err != nil {
			tb.Fatal(err)
		}
		tb.Cleanup(ln.Close)
		nodes[i] = &testNode{id: id, bus: ln, released: map[uint16]bool{}, refused: map[uint16]bool{}, m: m, lease: 1 << 62, view: view}
		m.Nodes = append(m.Nodes, ring.Node{ID: id, Addr: "127.0.0.1:1", Bus: ln.Addr().String(), Weight: 1})
		view.Nodes[id] = control.NodeView{State: control.StateUp}
	}
	for s := range m.Slots {
		m.Slots[s].Primary = ring.Index(s % n)
		m.Slots[s].Epoch = 1
	}
	ready(nodes)
	for _, nd := range nodes[:real] {
		nd.serve(tb, loops, settings)
	}
	for _, nd := range nodes[:real] {
		nd.waitLinks(tb, real)
	}
	return nodes
}

// serve starts the server of a node.
func (n *testNode) serve(tb testing.TB, loops int, settings Settings) {
	tb.Helper()
	streams := replicator.Options{Self: n.id, NodeTimeout: cmp.Or(n.timeout, 2*patience)}
	if n.copying {
		streams.Buffer = 64 << 20
		streams.Dial = func(ctx context.Context, addr string, id ring.NodeID) (net.Conn, error) {
			nc, _, err := bus.Dial(ctx, addr, bus.KindReplication, n.bus.Identity(), string(id))
			return nc, err
		}
	}
	sink := replicator.New(streams)
	n.ks = store.New(store.Options{Hash: n.Map().HashKey.Func(), Sink: sink})
	dial := n.dial
	if dial == nil {
		dial = func(ctx context.Context, addr string, id ring.NodeID) (net.Conn, error) {
			nc, _, err := bus.Dial(ctx, addr, bus.KindProxy, n.bus.Identity(), string(id))
			return nc, err
		}
	}
	srv, err := New(Options{
		Self: ring.Node{ID: n.id, Addr: "127.0.0.1:1"}, Loops: loops, Table: command.NewTable(testRows()...), Keyspace: n.ks, Copies: sink, Cluster: n,
		Config: noConfig{}, Settings: settings, Stop: func(bool) <-chan struct{} { return nil }, CallOff: func() bool { return false },
		Dial: dial, DialTogether: func(ctx context.Context, addr string, id ring.NodeID) (net.Conn, error) {
			nc, _, err := bus.Dial(ctx, addr, bus.KindTogether, n.bus.Identity(), string(id))
			return nc, err
		},
		DialNews: func(ctx context.Context, addr string, id ring.NodeID) (net.Conn, error) {
			nc, _, err := bus.Dial(ctx, addr, bus.KindNews, n.bus.Identity(), string(id))
			return nc, err
		},
		AskRelief: n.askRelief, AskScripts: n.askScripts, Logger: n.logger,
	})
	if err != nil {
		tb.Fatal(err)
	}
	n.Server = srv
	tb.Cleanup(srv.Close)
	srv.serving.Follow(n.Map()) // as subscribing promises
	n.bus.Handle(bus.KindProxy, srv.AcceptLink)
	n.bus.Handle(bus.KindTogether, srv.AcceptTogether)
	n.bus.Handle(bus.KindNews, srv.AcceptNews)
	if n.copying {
		n.bus.Handle(bus.KindReplication, srv.AcceptStream)
	}
	addr, err := n.listen()
	if err != nil {
		tb.Fatal(err)
	}
	n.addr = addr.String()
}

// waitLinks returns once all loops have their links to the first `real` nodes of the map.
func (n *testNode) waitLinks(tb testing.TB, real int) {
	tb.Helper()
	for _, other := range n.Map().Nodes[:real] {
		if other.ID != n.id {
			p := n.links.Peer(other.ID)
			waitFor(tb, "the links to stand", func() bool { return p.Links.Load() == int64(len(n.loops)) })
		}
	}
}
