// Package executor runs commands for the slots that this node serves, and keeps their replies until replicas have what these tell.
//
// [Executor.Execute] has a command run on its event loop, one at a time, and counts it. What comes of a request then is in one of these files:
//
//	gates.go     the reply waits for replicas
//	waits.go     the command waits for a key, as BLPOP does
//	steps.go     the reply is long, and is written between the requests of others
//	beside.go    the rest of the command is large, and a worker does it
//	parts.go     the command may write in several slots, and must not run here
//	timing.go    how long it has taken, for the slow log
//	slow.go      the whole command may take long, and a worker does it
//
// What this node cannot finish by itself goes onward. Package route finds the node that can.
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

// Shared is what the loops of a node have in common to run commands. The fields up to Panicked are set before Init, and Init comes before the first loop.
type Shared struct {
	Context  context.Context // ends when the server closes
	Go       func(func())    // has something done beside the loops
	Logger   *slog.Logger
	Serving  *ownership.Manager
	Map      func() *ring.Map // the newest
	Level    func() int       // protocol level of the cluster; 0 = not known
	Keyspace *store.Keyspace
	Table    *command.Table
	Commands command.Node                        // what commands ask of the node
	Relief   func() bool                         // see [command.Env.Relief]
	Panicked func(c *command.Ctx, by request.ID) // answers a request over which a worker has panicked
	Slow     *slowlog.Log                        // gets what takes long
	Scripts  *registry.Registry                  // what clients have loaded

	Waiters  *command.Waiters  // commands that wait for keys
	Workroom *command.Workroom // room for large work
	Tasks    Tasks             // what runs beside the loops
}

// Init makes the rest of the fields.
func (n *Shared) Init() {
	n.Waiters = command.NewWaiters(n.Keyspace, command.DefaultWaitLimits)
	n.Workroom = newWorkroom(n.Serving.Settings)
}

// Rooms are the parts of an event loop that run commands with this one.
type Rooms struct {
	Events  *netloop.Loop
	Usage   *stats.Counters
	Request *request.Loop
	Copies  *replicator.Loop
	Serving *ownership.View
	Links   *proxy.Proxy
	News    *broker.Loop
	Onward  onward // takes what this node cannot finish by itself
}

// AddLoop has an event loop run commands.
func (n *Shared) AddLoop(l *Executor, r Rooms) {
	l.n, l.ev, l.usage, l.req, l.copies, l.view, l.links, l.onward = n, r.Events, r.Usage, r.Request, r.Copies, r.Serving, r.Links, r.Onward
	l.Gate, l.news = &Barrier{}, r.News
	l.once = n.Serving.Copies.Once(nil)
	l.good = func(slot uint16) bool { return enough(l.view.Map, slot, l.view.Settings.MinReplicas) }
	l.live = l.liveHere

	env := command.Env{
		KS: n.Keyspace, SlotOf: ring.SlotOf, Table: n.Table, Node: n.Commands, Relief: n.Relief,
		Waiters: n.Waiters, Loop: l, Home: l.served, Watcher: n.Serving.Copies, Stats: r.Usage.Commands,
	}
	// A blocked command that is woken never offloads its work. Its keys may be in a slot that has just been released.
	env.Once, env.Owned = n.Serving.Copies.Once(nil), l.view.Local
	l.waiting.ctx = command.NewCtx(env)

	env.Once, env.Owned = l.once, l.view.Owned
	env.Beside, env.StampOf, env.Scripts, env.Serves = l.mayBeside, n.Serving.Copies.StampOf, n.Scripts, l.mayReach
	l.Ctx = command.NewCtx(env)
}

// Level is the protocol level of the cluster; 0 = not known.
func (l *Executor) Level() int { return l.n.Level() }
