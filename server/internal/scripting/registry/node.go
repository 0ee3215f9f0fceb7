// Package registry has the scripts and functions that clients have loaded. They belong to the whole cluster: what is loaded through one node works through all.
//
//   - A script is named by the sum of its source, and never changes. Who gets one gives it to all nodes (sources.go). A node that does not know a sum asks the
//     others before it says so (ready.go).
//   - Libraries of functions change. The primary of slot 0 makes all changes, one after the other, and gives each node the new state before it answers (functions.go).
//   - A node that has started, or has been without a lease, may have missed something. It asks the others before it runs functions (sync.go).
//     Each node also compares its state with that of another one every few seconds.
//
// A [Registry] also runs scripts. It has two engines, so that scripts that take long never keep event loops from running theirs.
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

// Cluster is what a [Registry] needs to know of the others. Any goroutine calls its methods.
type Cluster interface {
	Others() []ring.NodeID               // the nodes besides this one that are not down
	Home() (id ring.NodeID, term uint64) // who changes functions, and a number that grows when somebody else does; "": nobody, for now
	// Ask has [Registry.Answer] called at another node.
	Ask(ctx context.Context, to ring.NodeID, q *Question) (*Answer, error)
}

// Options are what a [Registry] is made of.
type Options struct {
	Self     ring.NodeID
	Cluster  Cluster // nil: the node is alone
	Loops    int     // event loops that run scripts
	Context  context.Context
	Go       func(func())  // has something done beside the event loops
	Wake     func()        // has event loops look again at what [Registry.Ready] has made wait
	Patience time.Duration // for how long a node that does not answer is waited for: then it has no lease
	Logger   *slog.Logger  // takes what scripts log; nil: nobody does
}

// Registry has the scripts and functions of one node.
type Registry struct {
	opt        Options
	quick      *engine.Engine // for event loops
	patient    *engine.Engine // for goroutines of their own
	places     atomic.Int32   // that scripts have which run beside the event loops
	running    running
	sources    sources
	asked      asked
	functions  atomic.Pointer[Functions]
	order      order
	checks     chan struct{} // has an element for each library that is being checked
	installing sync.Mutex    // one state of the libraries after the other
	synced     atomic.Int64  // on the clock of clock.Mono: when the last sync began that has succeeded; 0 = none
	gathered   atomic.Int64  // the same for the first part of a sync, which is about functions
	syncing    atomic.Bool
	behind     atomic.Bool  // something may have been missed
	leased     atomic.Int64 // on the clock of clock.Mono: until when the node had its lease when it last got one
	compared   atomic.Int64 // on the clock of clock.Mono: when it has begun last to compare its state with that of another node
}

// Places is how many scripts may run beside the event loops at a time. Each may take 256 MB.
const Places = 12

// loadStates are for libraries that register their functions: one for installing them, and the others for checks.
const loadStates = 4

// quickMemory is how much memory a run on an event loop may take if it has no smaller limit, in bytes.
const quickMemory = 64 << 20

// New makes a Node.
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

// Counts is how much a node has loaded.
type Counts struct {
	Scripts, Functions, Libraries int
	Bytes                         int // of their sources
}

// Counts says how much the node has loaded now.
func (n *Registry) Counts() Counts {
	f := n.functions.Load()
	n.sources.RLock()
	defer n.sources.RUnlock()
	return Counts{Scripts: len(n.sources.list), Functions: len(f.byName), Libraries: len(f.Libraries), Bytes: n.sources.bytes + f.bytes}
}

// levels are those of redis.log.
var levels = []slog.Level{slog.LevelDebug, slog.LevelDebug, slog.LevelInfo, slog.LevelWarn}

func (n *Registry) log(level int, text string) {
	if log := n.opt.Logger; log != nil && log.Enabled(n.opt.Context, levels[level]) {
		// Logger.Log would look up its caller, which is a good part of the cost of a line. A line that fails is no fault of the script.
		_ = log.Handler().Handle(n.opt.Context, slog.NewRecord(time.Now(), levels[level], "a script logs: "+text, 0))
	}
}

// Run runs a script on an event loop, and appends its reply to dst.
func (n *Registry) Run(dst []byte, s *engine.Script, r *engine.Request) []byte {
	return n.quick.Run(context.Background(), dst, s, r)
}

// RunApart is Run on a goroutine of its own. There may be [Places] such runs at a time.
func (n *Registry) RunApart(dst []byte, s *engine.Script, r *engine.Request) []byte {
	return n.patient.Run(n.opt.Context, dst, s, r)
}

// CallApart is RunApart for a function.
func (n *Registry) CallApart(dst []byte, fn *engine.Function, r *engine.Request) []byte {
	return n.patient.Call(n.opt.Context, dst, fn, r)
}

// Call is Run for a function.
func (n *Registry) Call(dst []byte, fn *engine.Function, r *engine.Request) []byte {
	return n.quick.Call(context.Background(), dst, fn, r)
}

// others asks all other nodes at once, and waits until each has answered or has no lease any more. It calls take for each answer, one at a time, and returns how many
// there were, of so many nodes.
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

// ask asks one node. What that node would not ask for by itself is sent until it answers, is down, or ctx ends.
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
