// Package clusterview implements CLIENT, SLOWLOG, COMMANDLOG, HOTKEYS, LATENCY, CONFIG SET, SAVE and the INFO
// statistics across the cluster, and serves the "slowlog", "clients" and "commands" views.
//
// Each node keeps its own data. The node that gets the command queries the others by RPC and merges the replies,
// skipping nodes that are down, hung or too old. Calls block, so only [Collector.Paused] may run on an event loop.
package clusterview

import (
	"context"
	"log/slog"
	"time"

	"github.com/ringcache/ringcache/internal/rpc"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/command/admin"
	"github.com/ringcache/ringcache/server/internal/observe/slowlog"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
)

// Local gives access to this node's own state.
type Local interface {
	Clients() []command.ClientInfo // ascending by id
	KillClients(match func(*command.ClientInfo) bool, self uint64) int
	UnblockClient(id uint64, asError bool) bool
	ConfigSet(pairs [][2]string) error
	// ConfigSetCluster is ConfigSet with the cluster-wide settings changed on all nodes. localOnly reports that
	// older nodes prevented this, so that only this node has changed.
	ConfigSetCluster(pairs [][2]string) (localOnly bool, err error)
	ConfigResetStat()
	Stats() stats.Snapshot
	Usage() *stats.Usage
	Persistence() stats.Persistence
	// RequestSnapshot has the journal compacted, and returns a number for AwaitSnapshot.
	RequestSnapshot(kind admin.SnapshotKind) (number uint64, err error)
	// AwaitSnapshot waits until a snapshot has ended, and returns its error, or until ctx ends.
	AwaitSnapshot(ctx context.Context, number uint64) (ended bool, err error)
	// ApplyPause makes all event loops adopt [Collector.Paused], and waits until they have.
	ApplyPause()
	// AwaitRequests waits up to limit for in-flight client requests to finish.
	AwaitRequests(limit time.Duration)
}

// Options configures a [Collector]. All fields are required.
type Options struct {
	Context  context.Context // ends when the server closes
	RPC      *rpc.Registry
	Local    Local
	Slow     *slowlog.Log
	Profiler *stats.Profiler
	Logger   *slog.Logger
}

// Collector serves this node's data and gathers that of the others. It is safe for concurrent use.
type Collector struct {
	opt    Options
	dedup  dedupCache
	pause  pause
	totals totals
}

// New returns a Collector and registers its RPC handlers and views.
func New(opt Options) *Collector {
	n := &Collector{opt: opt}
	n.handleClients()
	n.handleHotKeys()
	n.handlePause()
	n.handlePersistence()
	n.handleSettings()
	n.handleSlow()
	n.handleTotals()
	n.handleUsage()
	rpc.HandleView(opt.RPC, "slowlog", n.slowView)
	rpc.HandleView(opt.RPC, "clients", n.clientsView)
	rpc.HandleView(opt.RPC, "commands", n.commandsView)
	return n
}

// Scope returns an admin.Scope for all nodes, or only for this node if local is set.
func (col *Collector) Scope(local bool) admin.Scope { return scope{col, local} }

// scope implements admin.Scope.
type scope struct {
	*Collector
	local bool
}

func (s scope) members() []rpc.Member {
	if s.local {
		return []rpc.Member{s.opt.RPC.Self()}
	}
	return s.opt.RPC.Members()
}

const maxConcurrent = 64

// fanOut calls fn concurrently for every node in s and returns the results.
func fanOut[A any](s scope, fn func(rpc.Member) (A, error)) []rpc.Result[A] {
	return rpc.Collect(s.members(), maxConcurrent, fn)
}

// queryAll sends q to every node in s. The Value of a node that did not reply is zero.
func queryAll[A any](s scope, topic string, q any) []rpc.Result[A] {
	return fanOut(s, func(m rpc.Member) (A, error) { return rpc.Ask[A](s.opt.Context, s.opt.RPC, m, topic, q) })
}

// handleQuery registers fn as the handler of a read-only topic.
func handleQuery[Q, A any](n *Collector, topic string, fn func(Q) A) {
	rpc.HandleTopic(n.opt.RPC, topic, func(_ context.Context, _ ring.NodeID, q Q) (A, error) { return fn(q), nil })
}

// none is an empty request or reply.
type none struct{}
