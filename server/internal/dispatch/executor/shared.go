// Package executor runs commands for the slots that this node serves. With synchronous replication, it releases no
// reply before the in-sync replicas have the data that the reply depends on. It never blocks the event loop, and hands
// requests that it cannot finish back to package router.
//
// [Executor.Execute] runs one command at a time. These files cover what can happen next:
//
//	barrier.go      the reply waits for replicas
//	blocking.go     the command waits for a key, as BLPOP does
//	incremental.go  a large reply is built between other requests
//	offload.go      a worker does the expensive part of the command
//	slow.go         a worker runs the whole command
//	presend.go      a large argument is sent to the replicas first
//	multislot.go    a multi-slot write must run as a transaction
package executor

import (
	"context"
	"log/slog"

	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/dispatch/ownership"
	"github.com/ringcache/ringcache/server/internal/dispatch/proxy"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
	"github.com/ringcache/ringcache/server/internal/netloop"
	"github.com/ringcache/ringcache/server/internal/observe/slowlog"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
	"github.com/ringcache/ringcache/server/internal/push/broker"
	"github.com/ringcache/ringcache/server/internal/scripting/registry"
	"github.com/ringcache/ringcache/server/internal/storage/replicator"
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// Shared is the state common to a node's executors. Set the fields up to Scripts, then call Init, then AddLoop.
type Shared struct {
	Context  context.Context // cancelled when the server closes
	Go       func(func())    // starts a background goroutine
	Logger   *slog.Logger
	Serving  *ownership.Manager
	Map      func() *ring.Map // returns the newest cluster map
	Level    func() int       // protocol level of the cluster; 0 = unknown
	Keyspace *store.Keyspace
	Table    *command.Table
	Commands command.Node                        // node services that command handlers use
	Relief   func() bool                         // passed on to command.Env
	Panicked func(c *command.Ctx, by request.ID) // replies to a request whose worker panicked
	Slow     *slowlog.Log
	Scripts  *registry.Registry

	Waiters  *command.Waiters    // commands blocked on keys
	Workroom *command.WorkBudget // memory for offloaded work
	Tasks    Tasks
}

// Init creates Waiters and WorkBudget.
func (n *Shared) Init() {
	n.Waiters = command.NewWaiters(n.Keyspace, command.DefaultWaitLimits)
	n.Workroom = newWorkroom(n.Serving.Settings)
}

// Deps are the components of the same event loop that an Executor uses.
type Rooms struct {
	Events  *netloop.Loop
	Usage   *stats.Counters
	Request *request.Loop
	Copies  *replicator.Loop
	Serving *ownership.View
	Links   *proxy.Proxy
	News    *broker.Loop
	Onward  onward
}

// AddLoop initializes the Executor of an event loop.
func (n *Shared) AddLoop(l *Executor, r Rooms) {
	l.n, l.ev, l.usage, l.req, l.copies, l.view, l.links, l.onward = n, r.Events, r.Usage, r.Request, r.Copies, r.Serving, r.Links, r.Onward
	l.Gate, l.news = &Barrier{}, r.News
	l.once = n.Serving.Copies.Once(nil)
	l.good = func(slot uint16) bool { return enough(l.view.Map, slot, l.view.Settings.MinReplicas) }
	l.live = l.liveHere

	env := command.Env{
		KS: n.Keyspace, SlotOf: ring.SlotOf, Table: n.Table, Node: n.Commands, RemoteEviction: n.Relief,
		Waiters: n.Waiters, Loop: l, DeliverWaiter: l.served, Watcher: n.Serving.Copies, Stats: r.Usage.Commands,
	}
	// A blocked command that is woken never offloads its work. Its keys may be in a slot that has just been released.
	env.Dedup, env.Owned = n.Serving.Copies.Once(nil), l.view.Local
	l.waiting.ctx = command.NewCtx(env)

	env.Dedup, env.Owned = l.once, l.view.Owned
	env.ReserveOffload, env.StampOf, env.Scripts, env.Serves = l.mayBeside, n.Serving.Copies.StampOf, n.Scripts, l.mayReach
	l.Ctx = command.NewCtx(env)
}

// Level returns the protocol level of the cluster, or 0 if it is unknown.
func (l *Executor) Level() int { return l.n.Level() }
