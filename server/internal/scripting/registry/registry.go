// Package registry stores the scripts and functions that clients have loaded. They are cluster-wide: what is loaded
// through one node works on all. It must not make an event loop wait for a peer or a long compilation.
//   - A script is immutable and named by its SHA1 digest. SCRIPT LOAD broadcasts it (sources.go). A node asks its peers
//     for an unknown digest before it replies NOSCRIPT (ready.go).
//   - Function libraries are mutable. The primary of slot 0, the coordinator, serializes all changes and broadcasts the
//     new state before it replies (functions.go).
//   - After a start or a lost lease, a node syncs with its peers before it runs functions. As anti-entropy, it also
//     compares versions with a random peer every few seconds (sync.go).
//
// A [Registry] also runs scripts. It has two engines, so that long-running scripts cannot starve the event loops'.
package registry

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringcache/ringcache/internal/rpc"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/scripting/engine"
)

// Cluster connects a [Registry] to the other nodes. It must be safe for concurrent use.
type Cluster interface {
	Others() []ring.NodeID               // the other nodes that are not down
	Home() (id ring.NodeID, term uint64) // "" if there is none; term grows with each new coordinator
	// Call invokes [Registry.Handle] on another node.
	Ask(ctx context.Context, to ring.NodeID, q *Question) (*Answer, error)
}

// Options configures a [Registry].
type Options struct {
	Self     ring.NodeID
	Cluster  Cluster // nil: the node is alone
	Loops    int     // event loops that run scripts
	Context  context.Context
	Go       func(func())  // starts a background goroutine
	Wake     func()        // makes event loops retry commands for which a Ready method returned false
	Patience time.Duration // for requests to peers; after it, an unresponsive node has lost its lease
	Logger   *slog.Logger  // receives redis.log output; may be nil
}

// Registry has the scripts and functions of one node.
type Registry struct {
	opt        Options
	quick      *engine.Engine // for event loops
	patient    *engine.Engine // for background goroutines
	places     atomic.Int32   // held by long-running scripts
	running    running
	sources    sources
	asked      asked
	functions  atomic.Pointer[Functions]
	order      order
	checks     chan struct{} // semaphore for concurrent library checks
	installing sync.Mutex    // serializes updates of functions
	synced     atomic.Int64  // clock.Mono start time of the last successful sync, or 0
	gathered   atomic.Int64  // like synced, for only the functions phase of a sync
	syncing    atomic.Bool
	behind     atomic.Bool  // a change may have been missed
	leased     atomic.Int64 // clock.Mono expiry of the last lease
	compared   atomic.Int64 // clock.Mono start time of the last anti-entropy round
}

// MaxLongScripts limits concurrent long-running scripts. Each may use 256 MB.
const Places = 12

// loadStates is the number of Lua states for loading libraries: one for installing, the rest for checks.
const loadStates = 4

// inlineMemory is the most memory, in bytes, that a script may use on an event loop.
const quickMemory = 64 << 20

// New returns an empty registry.
func New(opt Options) *Registry {
	if opt.Go == nil {
		opt.Go = func(f func()) { go f() }
	}
	if opt.Context == nil {
		opt.Context = context.Background()
	}
	if opt.Wake == nil {
		opt.Wake = func() {}
	}
	n := &Registry{opt: opt, checks: make(chan struct{}, loadStates-1)}
	n.quick = engine.New(engine.Options{States: max(1, opt.Loops), Memory: quickMemory, Log: n.log})
	n.patient = engine.New(engine.Options{States: Places + loadStates, Log: n.log})
	n.running.list = map[*Running]bool{}
	n.sources.list = map[string]source{}
	n.asked.list = map[string]*search{}
	n.functions.Store(&Functions{byName: map[string]*engine.Function{}})
	return n
}

// Counts describes the scripts and functions on a node.
type Counts struct {
	Scripts, Functions, Libraries int
	Bytes                         int // total size of their sources
}

// Counts returns the current counts.
func (n *Registry) Counts() Counts {
	f := n.functions.Load()
	n.sources.RLock()
	defer n.sources.RUnlock()
	return Counts{Scripts: len(n.sources.list), Functions: len(f.byName), Libraries: len(f.Libraries), Bytes: n.sources.bytes + f.bytes}
}

// levels maps the levels of redis.log to slog.
var levels = []slog.Level{slog.LevelDebug, slog.LevelDebug, slog.LevelInfo, slog.LevelWarn}

func (n *Registry) log(level int, text string) {
	if log := n.opt.Logger; log != nil && log.Enabled(n.opt.Context, levels[level]) {
		// Bypass Logger.Log, whose caller lookup is expensive. A logging error must not fail the script.
		_ = log.Handler().Handle(n.opt.Context, slog.NewRecord(time.Now(), levels[level], "a script logs: "+text, 0))
	}
}

// Run runs a script on an event loop, and appends its reply to dst.
func (n *Registry) Run(dst []byte, s *engine.Script, r *engine.Request) []byte {
	return n.quick.Run(context.Background(), dst, s, r)
}

// RunLong is like Run, for a background goroutine. At most [MaxLongScripts] may run at a time.
func (n *Registry) RunApart(dst []byte, s *engine.Script, r *engine.Request) []byte {
	return n.patient.Run(n.opt.Context, dst, s, r)
}

// CallLong is like RunLong, for a function.
func (n *Registry) CallApart(dst []byte, fn *engine.Function, r *engine.Request) []byte {
	return n.patient.Call(n.opt.Context, dst, fn, r)
}

// Call is Run for a function.
func (n *Registry) Call(dst []byte, fn *engine.Function, r *engine.Request) []byte {
	return n.quick.Call(context.Background(), dst, fn, r)
}

// broadcast sends q to all other nodes concurrently, and calls handle for each response, one at a time. It returns the
// numbers of responses and of nodes once each node has responded or timed out.
func (n *Registry) others(ctx context.Context, q *Question, take func(*Answer)) (answered, of int) {
	if n.opt.Cluster == nil {
		return 0, 0
	}
	nodes := n.opt.Cluster.Others()
	ask := func(ctx context.Context, id ring.NodeID) (*Answer, error) { return n.ask(ctx, id, q) }
	rpc.Broadcast(ctx, nodes, rpc.Limits{Timeout: n.opt.Patience}, ask, func(_ int, a *Answer, err error) {
		if err == nil && a != nil {
			answered++
			take(a)
		}
	})
	return answered, len(nodes)
}

// call sends q to one node. Library updates and flushes, which the node would not fetch by itself, are retried until it
// responds, is down, or ctx is done.
func (n *Registry) ask(ctx context.Context, to ring.NodeID, q *Question) (*Answer, error) {
	for {
		a, err := n.opt.Cluster.Ask(ctx, to, q)
		if err == nil || q.Functions == nil && q.Flushes == 0 || errors.Is(err, ErrOldNodes) || !slices.Contains(n.opt.Cluster.Others(), to) {
			return a, err
		}
		select {
		case <-ctx.Done():
			return nil, err
		case <-time.After(retryAfter):
		}
	}
}
