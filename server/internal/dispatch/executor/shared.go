// Package executor runs commands for the slots that this node serves. With synchronous replication, it releases no
// reply before the in-sync replicas have the data that the reply depends on. It never blocks the event loop, and hands
// requests that it cannot finish back to package router.
//
// [Executor.Execute] runs one command at a time. These files cover what can happen next:
//
//	barrier.go      the reply waits for replicas
//	blocking.go     the command waits for a key, as BLPOP does
//	job.go          the command takes long, and
//	queue.go          it waits for a permit and memory
//	incremental.go    a large reply is built between other requests
//	offload.go        a worker does the expensive part
//	slow.go           a worker runs all of it
//	presend.go        a large argument is sent to the replicas first
//	longreply.go    a long reply is sent without a copy
//	multislot.go    a multi-slot write must run as a transaction
package executor

import (
	"context"
	"log/slog"
	"sync/atomic"

	"github.com/ringcache/ringcache/internal/feature"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/dispatch/ownership"
	"github.com/ringcache/ringcache/server/internal/dispatch/proxy"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
	"github.com/ringcache/ringcache/server/internal/ledger"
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
	Context        context.Context // cancelled when the server closes
	Go             func(func())    // starts a background goroutine
	Logger         *slog.Logger
	Ownership      *ownership.Manager
	Map            func() *ring.Map       // returns the newest cluster map
	Level          func() int             // protocol level of the cluster; 0 = unknown
	JournalOK      func(ring.NodeID) bool // reports whether another node's journal works
	Keyspace       *store.Keyspace
	Table          *command.Table
	Commands       command.Node                        // node services that command handlers use
	ReplicaFull    *atomic.Pointer[ring.SlotSet]       // passed on to command.Env
	RemoteEviction func() bool                         // passed on to command.Env
	Panicked       func(c *command.Ctx, by request.ID) // replies to a request whose worker panicked
	Ledger         *ledger.Ledger
	SlowLog        *slowlog.Log
	Scripts        *registry.Registry

	Waiters    *command.Waiters    // commands blocked on keys
	WorkBudget *command.WorkBudget // memory for offloaded work
	Tasks      Tasks
	queue      workQueue
}

// Init creates Waiters and WorkBudget.
func (sh *Shared) Init() {
	sh.Waiters = command.NewWaiters(sh.Keyspace, command.DefaultWaitLimits)
	sh.WorkBudget = newWorkBudget(sh.Ledger, sh.Ownership.Settings)
}

// Deps are the components of the same event loop that an Executor uses.
type Deps struct {
	Loop        *netloop.Loop
	Counters    *stats.Counters
	Request     *request.Loop
	Replication *replicator.Loop
	View        *ownership.View
	Proxy       *proxy.Proxy
	Broker      *broker.Loop
	Router      dispatcher
}

// AddLoop initializes the Executor of an event loop.
func (sh *Shared) AddLoop(e *Executor, deps Deps) {
	e.shared, e.loop, e.counters, e.req, e.repl, e.view, e.proxy, e.router = sh, deps.Loop, deps.Counters, deps.Request, deps.Replication, deps.View, deps.Proxy, deps.Router
	e.broker = deps.Broker
	e.dedup = sh.Ownership.Replicator.NewDedup(nil)
	e.writeGuard = func(row *command.Row, slot uint16) string { return e.writeLimits().refusal(row, slot) }
	e.readable, e.Lookahead.e = e.isReadable, e
	e.partHas, e.partSkip = e.part.cover.Has, e.part.skip

	env := command.Env{
		KS: sh.Keyspace, SlotOf: ring.SlotOf, Table: sh.Table, Node: sh.Commands, RemoteEviction: sh.RemoteEviction, ReplicaFull: sh.ReplicaFull,
		Waiters: sh.Waiters, Loop: e, DeliverWaiter: e.postServed, Watcher: sh.Ownership.Replicator, Stats: deps.Counters.Commands,
	}
	// A blocked command that is woken never offloads its work. Its keys may be in a slot that has just been released.
	env.Dedup, env.Owned = sh.Ownership.Replicator.NewDedup(nil), e.view.Local
	e.blocked.ctx = command.NewCtx(env)

	env.Dedup, env.Owned, env.MemberRan = e.dedup, e.view.Owned, e.recordMember
	env.ReserveOffload, env.StampOf, env.Scripts, env.Serves = e.admit, sh.Ownership.Replicator.StampOf, sh.Scripts, e.scriptMayAccess
	env.ReplyCopies = e.replyCopies
	env.SingleNode = func() bool { return len(e.view.Map.Nodes) == 1 }
	env.MayRestart = func() bool { return sh.Level() >= feature.Scripts }
	env.SkipHints = func() bool { return sh.Level() >= feature.OneRound }
	e.Ctx = command.NewCtx(env)
}

// Level returns the protocol level of the cluster, or feature.Baseline if it is unknown.
func (e *Executor) Level() int { return e.shared.Level() }
