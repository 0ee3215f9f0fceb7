package nodetest

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/internal/feature"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/ring/control"
	"github.com/ringcache/ringcache/server/internal/node"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
	"github.com/ringcache/ringcache/server/internal/scripting/registry"
	"github.com/ringcache/ringcache/server/internal/storage/maxmemory"
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// Node is a real node with a fake control plane. There is no Raft and no gossip: the test sets the slot map, the lease
// and the view. The fields from Dial to DepartFunc must be set before the node starts; see [StartWith].
type Node struct {
	*node.Server
	node.Components
	Network  bus.Network
	ID       ring.NodeID
	Addr     string
	Keyspace *store.Keyspace
	Bus      *bus.Listener
	Dial     bus.Dialer // nil = bus.Dial
	Logger   *slog.Logger

	// nil disables remote eviction
	RemoteEvict func(context.Context, ring.NodeID, maxmemory.RemoteEvictionRequest) (maxmemory.RemoteEvictionReply, error)

	// nil keeps scripts local
	QueryScripts func(context.Context, ring.NodeID, *registry.Request) (*registry.Response, error)

	OldProtocol bool                     // report protocol level 1 for the cluster
	Replicate   bool                     // open real replication streams
	NodeTimeout time.Duration            // --node-timeout; 0 = longer than any test waits
	KeptLinks   int                      // by default, only the first loop stays connected
	LongReply   int                      // replaces command.Limits.LongReply unless it is 0
	DepartFunc  func() control.Departure // nil lets the node stop immediately

	beforeBacklog func() // see replicator.Options

	// LongCommands is the number of LINGER commands that are running.
	LongCommands atomic.Int32

	Mu            sync.Mutex // guards what follows
	CurrentMap    *ring.Map
	Lease         time.Duration
	CurrentView   *control.View
	ProtocolLevel int // 0 = the newest
	subs          []func(*ring.Map)

	Released, refused map[uint16]bool
}

// Map implements node.Cluster.
func (n *Node) Map() *ring.Map {
	n.Mu.Lock()
	defer n.Mu.Unlock()
	return n.CurrentMap
}

// LeaseUntil implements node.Cluster.
func (n *Node) LeaseUntil() time.Duration {
	n.Mu.Lock()
	defer n.Mu.Unlock()
	return n.Lease
}

// View implements node.Cluster.
func (n *Node) View() *control.View {
	n.Mu.Lock()
	defer n.Mu.Unlock()
	return n.CurrentView
}

// Subscribe implements node.Cluster.
func (n *Node) Subscribe(fn func(*ring.Map)) {
	n.Mu.Lock()
	n.subs = append(n.subs, fn)
	n.Mu.Unlock()
}

// Kick implements node.Cluster.
func (n *Node) Kick() {}

// Level implements node.Cluster.
func (n *Node) Level() int {
	n.Mu.Lock()
	defer n.Mu.Unlock()
	switch {
	case n.OldProtocol:
		return 1
	case n.ProtocolLevel > 0:
		return n.ProtocolLevel
	}
	return feature.Current
}

// Failover implements node.Cluster.
func (n *Node) Failover(_ context.Context, id ring.NodeID) (control.Handover, error) {
	return n.handover(id)
}

// Rebalance implements node.Cluster.
func (n *Node) Rebalance(context.Context, control.RebalanceRequest) (control.RebalancePlan, error) {
	return control.RebalancePlan{}, errors.New("not implemented")
}

// Replicas implements node.Cluster.
func (n *Node) Replicas() int { return 0 }

// PlanRecovery implements node.Cluster.
func (n *Node) PlanRecovery(context.Context) (control.Recovery, error) {
	return control.Recovery{}, errors.New("not implemented")
}

// Recover implements node.Cluster.
func (n *Node) Recover(context.Context, string) (control.Recovery, error) {
	return control.Recovery{}, errors.New("not implemented")
}

// Remove implements node.Cluster.
func (n *Node) Remove(context.Context, ring.NodeID) error { return errors.New("not implemented") }

// Depart implements node.Cluster.
func (n *Node) Depart(context.Context, time.Duration) control.Departure {
	if n.DepartFunc == nil {
		return control.Departure{Safe: true}
	}
	return n.DepartFunc()
}

// CancelDeparture implements node.Cluster.
func (n *Node) CancelDeparture() {}

// ExpectFullStop implements node.Cluster.
func (n *Node) ExpectFullStop() {}

// RequireLevel implements node.Cluster.
func (n *Node) RequireLevel(int) {}

// PreservedRelease implements node.Cluster.
func (n *Node) PreservedRelease() (release, obstacle string) { return "", "" }

// IsCurrentIncarnation implements node.Cluster. No other node confirms.
func (n *Node) IsCurrentIncarnation(context.Context, ring.NodeID) (bool, error) { return false, nil }

// CancelRebalance implements node.Cluster.
func (n *Node) CancelRebalance(context.Context) error { return errors.New("not implemented") }

// Drain implements node.Cluster.
func (n *Node) Drain(_ context.Context, id ring.NodeID, _ bool) (control.Handover, error) {
	return n.handover(id)
}

// handover returns a fake result: all of the node's primary slots handed off, and one stuck.
func (n *Node) handover(id ring.NodeID) (h control.Handover, err error) {
	at := n.Map().IndexOf(id)
	if at == ring.None {
		return h, errors.New("the node is not a cluster member")
	}
	return control.Handover{Slots: n.Map().Counts()[at].Primaries, Stuck: 1}, nil
}

// Count returns a statistic, as the loops published it at the end of their last batches.
func (n *Node) Count(f stats.Metric) int64 { return n.Stats.Totals()[f] }

// SetLevel sets the cluster's protocol level, as this node sees it. A running node also hears of its lease, as from the
// control plane: until then its broker does not trust a low level.
func (n *Node) SetLevel(level int) {
	n.Mu.Lock()
	n.ProtocolLevel = level
	n.Mu.Unlock()
	if n.Server != nil {
		n.Broker.LeaseRenewed(n.LeaseUntil())
	}
}

// ReplyToHandoffs implements node.Cluster. Like the real control plane, it ignores a release under an older map,
// because the slot may have received keys since.
func (n *Node) ReplyToHandoffs(epoch uint64, released, refused []uint16) {
	n.Mu.Lock()
	defer n.Mu.Unlock()
	for _, slot := range released {
		n.Released[slot] = n.Released[slot] || epoch >= n.CurrentMap.Epoch
	}
	for _, slot := range refused {
		n.refused[slot] = true
	}
}

// HandoffDecision reports whether the node has released the slot, or refused to.
func (n *Node) HandoffDecision(slot uint16) (released, refused bool) {
	n.Mu.Lock()
	defer n.Mu.Unlock()
	return n.Released[slot], n.refused[slot]
}

// SetMap publishes m and notifies the subscribers, as the control plane does.
func (n *Node) SetMap(m *ring.Map) {
	n.Mu.Lock()
	n.CurrentMap = m
	subs := n.subs
	n.Mu.Unlock()
	for _, fn := range subs {
		fn(m)
	}
}

// SetMapSilently publishes m without notifying the subscribers.
func (n *Node) SetMapSilently(m *ring.Map) {
	n.Mu.Lock()
	defer n.Mu.Unlock()
	n.CurrentMap = m
}

// ChangeMap publishes an edited copy of the current map to all running nodes, and returns it.
func ChangeMap(nodes []*Node, edit func(*ring.Map)) *ring.Map {
	m := *nodes[0].Map()
	m.Nodes = append([]ring.Node(nil), m.Nodes...)
	m.Epoch++
	edit(&m)
	for _, nd := range nodes {
		if nd.Server != nil {
			nd.SetMap(&m)
		}
	}
	return &m
}

// SetLease grants a lease, as the control plane does. Zero revokes it.
func (n *Node) SetLease(until time.Duration) {
	n.Mu.Lock()
	n.Lease = until
	n.Mu.Unlock()
	if until > 0 {
		n.ReportAcked(control.Report{})
	}
}

// SetHold changes the --hold setting from the next batch on.
func (n *Node) SetHold(d time.Duration) {
	n.ChangeSettings(func(s *node.Settings) { s.Hold = d })
}

// ChangeSettings applies an edited copy of the node's settings from the next batch on.
func (n *Node) ChangeSettings(edit func(*node.Settings)) {
	set := *n.Settings.Load()
	edit(&set)
	n.Apply(set)
}

// SetView publishes an edited copy of the current view.
func (n *Node) SetView(edit func(*control.View)) {
	n.Mu.Lock()
	v := *n.CurrentView
	v.Nodes = maps.Clone(v.Nodes)
	edit(&v)
	n.CurrentView = &v
	n.Mu.Unlock()
	n.Ownership.WakeAll()
}

// EmptyConfig is a node.Config without settings.
type EmptyConfig struct{}

// Get implements node.Config.
func (EmptyConfig) Get(string) [][2]string { return nil }

// Set implements node.Config.
func (EmptyConfig) Set([][2]string) error { return nil }

// EvictAnyKey sets the policy allkeys-lru.
func (n *Node) EvictAnyKey() { n.Keyspace.SetEviction(store.AllKeysLRU, 5) }

// SetPolicy sets the eviction policy by its name.
func (n *Node) SetPolicy(tb testing.TB, name string) {
	tb.Helper()
	policy, err := store.ParsePolicy(name)
	if err != nil {
		tb.Fatal(err)
	}
	n.Keyspace.SetEviction(policy, 5)
}
