package nodetest

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/ring/control"
	"github.com/ringcache/ringcache/server/internal/command/admin"
	"github.com/ringcache/ringcache/server/internal/command/all"
	"github.com/ringcache/ringcache/server/internal/node"
	"github.com/ringcache/ringcache/server/internal/storage/replicator"
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// DefaultSettings returns the settings of most tests. Requests are held for longer than [Timeout], so a stalled machine
// causes no error, and a lost wake-up shows as a wait that times out. Tests of --hold set their own value.
func DefaultSettings() node.Settings {
	return node.Settings{
		MaxClients: 10_000, Hold: 2 * Timeout, BusyAfter: 2 * Timeout.Milliseconds(), QueryBuffer: 1 << 30, MaxBulk: 512 << 20, OutputHard: 1 << 30,
		BatchDelay: 150 * time.Microsecond,
	}
}

// Start starts n nodes with real connections between them. Node s%n is the primary of slot s.
func Start(tb testing.TB, n, loops int) []*Node {
	tb.Helper()
	return StartPartial(tb, n, n, loops, DefaultSettings())
}

// StartPartial is like [Start], but only the first `real` nodes run. The others have just a bus listener, for
// [Node.FakePeer].
func StartPartial(tb testing.TB, n, real, loops int, settings node.Settings) []*Node {
	tb.Helper()
	return StartWith(tb, n, real, loops, settings, func([]*Node) {})
}

// StartWithNodeTimeout is like [StartPartial] with the default node timeout, for tests that wait for a retry or a
// timeout. In other tests the node timeout never expires, so that a stalled machine changes nothing.
func StartWithNodeTimeout(tb testing.TB, n, real, loops int, settings node.Settings) []*Node {
	tb.Helper()
	return StartWith(tb, n, real, loops, settings, func(nodes []*Node) {
		for _, nd := range nodes {
			nd.NodeTimeout = control.DefaultNodeTimeout
		}
	})
}

// StartWith is like [StartPartial], but calls ready before any node runs.
func StartWith(tb testing.TB, n, real, loops int, settings node.Settings, ready func([]*Node)) []*Node {
	tb.Helper()
	skipUnlessRaced(tb)
	nodes := make([]*Node, n)
	m := ring.NewMap()
	m.Epoch, m.ClusterID, m.HashKey = 1, "test", ring.HashKey{1, 2}
	view := &control.View{Nodes: map[ring.NodeID]control.NodeView{}}
	network := NewNetwork()
	for i := range nodes {
		id := ring.NodeID(fmt.Sprintf("%040x", i+1))
		who := bus.Identity{ClusterID: func() string { return "test" }, NodeID: string(id), Network: network}
		ln, err := bus.Listen(AnyPort, who, slog.New(slog.DiscardHandler))
		if err != nil {
			tb.Fatal(err)
		}
		tb.Cleanup(ln.Close)
		nodes[i] = &Node{ID: id, Network: network, Bus: ln, Released: map[uint16]bool{}, refused: map[uint16]bool{}, CurrentMap: m, Lease: 1 << 62, CurrentView: view}
		m.Nodes = append(m.Nodes, ring.Node{ID: id, Addr: "127.0.0.1:1", Bus: ln.Addr().String(), Weight: 1})
		view.Nodes[id] = control.NodeView{State: control.StateUp}
	}
	for s := range m.Slots {
		m.Slots[s].Primary = ring.Index(s % n)
		m.Slots[s].Epoch = 1
	}
	ready(nodes)
	for _, nd := range nodes[:real] {
		nd.Serve(tb, loops, settings)
	}
	tb.Cleanup(func() { announceLeaving(nodes) }) // runs before the nodes stop
	for _, nd := range nodes[:real] {
		nd.WaitForPeers(tb, real)
	}
	// A peer that refused the first dial counts as gone, and subscriptions would not wait for it.
	WaitForBrokers(tb, slices.DeleteFunc(slices.Clone(nodes[:real]), func(nd *Node) bool { return !nd.Broker.Supported() }))
	return nodes
}

// announceLeaving tells each node that all nodes are leaving. A node that loses a connection unexpectedly schedules a
// warning some node timeouts later, and that timer would keep the stopped node in memory for the rest of the run.
func announceLeaving(nodes []*Node) {
	view := &control.View{Nodes: map[ring.NodeID]control.NodeView{}}
	for _, nd := range nodes {
		view.Nodes[nd.ID] = control.NodeView{State: control.StateUp, Leaving: true}
	}
	for _, nd := range nodes {
		nd.Mu.Lock()
		nd.CurrentView = view
		nd.Mu.Unlock()
	}
}

// Serve starts the node.
func (n *Node) Serve(tb testing.TB, loops int, settings node.Settings) {
	tb.Helper()
	streams := replicator.Options{Self: n.ID, NodeTimeout: cmp.Or(n.NodeTimeout, 2*Timeout), BeforeBacklog: n.beforeBacklog}
	if n.Replicate {
		streams.Buffer = 64 << 20
		streams.Dial = func(ctx context.Context, addr string, id ring.NodeID) (net.Conn, error) {
			nc, _, err := bus.Dial(ctx, addr, bus.KindReplication, n.Bus.Identity(), string(id))
			return nc, err
		}
	}
	sink := replicator.New(streams)
	n.Keyspace = store.New(store.Options{Hash: n.Map().HashKey.Func(), Sink: sink})
	dial := n.Dial
	if dial == nil {
		dial = func(ctx context.Context, addr string, id ring.NodeID) (net.Conn, error) {
			nc, _, err := bus.Dial(ctx, addr, bus.KindProxy, n.Bus.Identity(), string(id))
			return nc, err
		}
	}
	table := all.NewTable(admin.Rows(), testRows(&n.LongCommands)...)
	table.Limits.LongReply = cmp.Or(n.LongReply, table.Limits.LongReply)
	srv, err := node.New(node.Options{
		Self: ring.Node{ID: n.ID, Addr: "127.0.0.1:1"}, Loops: loops, KeptLinks: n.KeptLinks, Table: table, Keyspace: n.Keyspace, Replicator: sink, Cluster: n,
		Config: EmptyConfig{}, Settings: settings, Stop: func(bool) <-chan struct{} { return nil }, AbortShutdown: func() bool { return false },
		Dial: dial, DialTransactions: func(ctx context.Context, addr string, id ring.NodeID) (net.Conn, error) {
			nc, _, err := bus.Dial(ctx, addr, bus.KindTxn, n.Bus.Identity(), string(id))
			return nc, err
		},
		DialEvents: func(ctx context.Context, addr string, id ring.NodeID) (net.Conn, error) {
			nc, _, err := bus.Dial(ctx, addr, bus.KindEvents, n.Bus.Identity(), string(id))
			return nc, err
		},
		RemoteEvict: n.RemoteEvict, CallScripts: n.QueryScripts, Logger: n.Logger,
	})
	if err != nil {
		tb.Fatal(err)
	}
	n.Server, n.Components = srv, srv.Components()
	tb.Cleanup(srv.Close)
	n.Ownership.ApplyMap(n.Map()) // the real Subscribe delivers the current map too
	n.Bus.Handle(bus.KindProxy, srv.AcceptLink)
	n.Bus.Handle(bus.KindTxn, srv.AcceptTransactions)
	n.Bus.Handle(bus.KindEvents, srv.AcceptEvents)
	if n.Replicate {
		n.Bus.Handle(bus.KindReplication, srv.AcceptStream)
	}
	addr, err := n.listen()
	if err != nil {
		tb.Fatal(err)
	}
	n.Addr = addr.String()
}

// WaitForPeers returns once the node is connected to the first `real` nodes of the map.
func (n *Node) WaitForPeers(tb testing.TB, real int) {
	tb.Helper()
	for _, other := range n.Map().Nodes[:real] {
		if other.ID != n.ID {
			p := n.Proxy.Peer(other.ID)
			WaitFor(tb, "the links to connect", func() bool { return p.Links.Load() > 0 })
		}
	}
}
