// Package registry stores the scripts and functions that clients have loaded. They are cluster-wide: what is loaded
// through one node works on all. It must not make an event loop wait for a peer or a long compilation.
//   - A script is immutable and named by its SHA1 digest. SCRIPT LOAD broadcasts it (sources.go). A node asks its peers
//     for an unknown digest before it replies NOSCRIPT (ready.go).
//   - After a start or a lost lease, a node copies the scripts from a peer (sync.go).
//   - Function libraries are mutable (functions.go), and are stored in the cluster's catalogue (catalog.go). While a
//     node of 0.2.0 remains, they use that version's protocol instead (legacy.go).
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
	"github.com/ringcache/ringcache/server/internal/storage/overhead"
	"github.com/ringcache/ringcache/server/script/lua"
)

// Cluster connects a [Registry] to the other nodes. It must be safe for concurrent use.
type Cluster interface {
	Others() []ring.NodeID                      // the other nodes that are not down
	Coordinator() (id ring.NodeID, term uint64) // see legacy.go; "" if there is none
	// Call invokes [Registry.Handle] on a node, which may be this one.
	Call(ctx context.Context, to ring.NodeID, q *Request) (*Response, error)
}

// Options configures a [Registry].
type Options struct {
	Self    ring.NodeID
	Cluster Cluster           // nil: the node is alone
	Catalog Catalog           // nil: libraries are kept in memory
	Loops   int               // event loops that run scripts
	Memory  int64             // bytes that the process may use; 0 = unknown
	Account *overhead.Account // counts sources and compiled code; may be nil
	Context context.Context
	Go      func(func())  // starts a background goroutine
	Wake    func()        // makes event loops retry commands for which a Ready method returned false
	Timeout time.Duration // for requests to peers; after it, an unresponsive node has lost its lease
	Logger  *slog.Logger  // receives redis.log output; may be nil
}

// Registry has the scripts and functions of one node.
type Registry struct {
	opt        Options
	inline     *engine.Engine // runs scripts on the event loops
	background *engine.Engine // runs long-running scripts, and loads libraries
	quota      *lua.Quota     // memory of all long-running scripts; nil on a large machine
	permits    chan struct{}  // semaphore for long-running scripts
	running    running
	sources    sources
	lookups    lookups
	functions  atomic.Pointer[Functions]
	required   atomic.Pointer[ring.Section] // the last section that Follow has confirmed
	legacy     legacyState
	checks     chan struct{} // semaphore for concurrent library checks
	installing sync.Mutex    // serializes updates of functions
	synced     atomic.Int64  // clock.Mono start time of the last successful sync, or 0
	syncing    atomic.Bool
	behind     atomic.Bool  // this node may have missed a change, and must sync
	leased     atomic.Int64 // clock.Mono expiry of the last lease
}

// MaxLongScripts limits concurrent long-running scripts. See memoryLimits for their memory.
const MaxLongScripts = 12

// loadStates is the number of Lua states for loading libraries: one for installing, the rest for checks.
const loadStates = 4

// inlineMemory is the most memory, in bytes, that a script may use on an event loop.
const inlineMemory = 64 << 20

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
	each, quota := memoryLimits(opt.Memory)
	reg := &Registry{opt: opt, quota: quota, permits: make(chan struct{}, MaxLongScripts), checks: make(chan struct{}, loadStates-1)}
	account := opt.Account.OrUnshared()
	reg.inline = engine.New(engine.Options{
		States: max(1, opt.Loops), Memory: inlineMemory, Scripts: account.CacheBytes, Charge: account.Add, Log: reg.log,
	})
	reg.background = engine.New(engine.Options{States: MaxLongScripts + loadStates, Memory: each, Pooled: each / 2, Log: reg.log})
	if opt.Cluster == nil {
		reg.opt.Catalog = &localCatalog{follow: reg.Follow}
	}
	reg.running.list = map[*Running]bool{}
	reg.sources.list, reg.sources.memory = map[string]source{}, account
	reg.lookups.list = map[string]*lookup{}
	reg.functions.Store(&Functions{byName: map[string]*engine.Function{}})
	return reg
}

// Counts describes the scripts and functions on a node.
type Counts struct {
	Scripts, Functions, Libraries int
}

// Counts returns the current counts.
func (reg *Registry) Counts() Counts {
	f := reg.functions.Load()
	reg.sources.RLock()
	defer reg.sources.RUnlock()
	return Counts{Scripts: len(reg.sources.list), Functions: len(f.byName), Libraries: len(f.Libraries)}
}

// levels maps the levels of redis.log to slog.
var levels = []slog.Level{slog.LevelDebug, slog.LevelDebug, slog.LevelInfo, slog.LevelWarn}

func (reg *Registry) log(level int, text string) {
	if log := reg.opt.Logger; log != nil && log.Enabled(reg.opt.Context, levels[level]) {
		// Bypass Logger.Log, whose caller lookup is expensive. A logging error must not fail the script.
		_ = log.Handler().Handle(reg.opt.Context, slog.NewRecord(time.Now(), levels[level], "a script logs: "+text, 0))
	}
}

// Run runs a script on an event loop, and appends its reply to dst.
func (reg *Registry) Run(dst []byte, s *engine.Script, r *engine.Request) []byte {
	return reg.inline.Run(context.Background(), dst, s, r)
}

// RunLong is like Run, for a background goroutine. At most [MaxLongScripts] may run at a time.
func (reg *Registry) RunLong(dst []byte, s *engine.Script, r *engine.Request) []byte {
	r.Quota = reg.quota
	return reg.background.Run(reg.opt.Context, dst, s, r)
}

// CallLong is like RunLong, for a function.
func (reg *Registry) CallLong(dst []byte, fn *engine.Function, r *engine.Request) []byte {
	r.Quota = reg.quota
	return reg.background.Call(reg.opt.Context, dst, fn, r)
}

// Call is Run for a function.
func (reg *Registry) Call(dst []byte, fn *engine.Function, r *engine.Request) []byte {
	return reg.inline.Call(context.Background(), dst, fn, r)
}

// broadcast sends q to all other nodes concurrently, and calls handle for each response, one at a time. It returns the
// numbers of responses and of nodes once each node has responded or timed out.
func (reg *Registry) broadcast(ctx context.Context, q *Request, handle func(*Response)) (answered, total int) {
	if reg.opt.Cluster == nil {
		return 0, 0
	}
	nodes := reg.opt.Cluster.Others()
	ask := func(ctx context.Context, id ring.NodeID) (*Response, error) { return reg.call(ctx, id, q) }
	rpc.Broadcast(ctx, nodes, rpc.Limits{Timeout: reg.opt.Timeout}, ask, func(_ int, a *Response, err error) {
		if err == nil && a != nil {
			answered++
			handle(a)
		}
	})
	return answered, len(nodes)
}

// call sends q to one node. Library updates and flushes, which the node would not fetch by itself, are retried until it
// responds, is down, or ctx is done.
func (reg *Registry) call(ctx context.Context, to ring.NodeID, q *Request) (a *Response, err error) {
	retry(ctx, func() bool {
		a, err = reg.opt.Cluster.Call(ctx, to, q)
		return err == nil || q.Functions == nil && q.Flushes == 0 || errors.Is(err, ErrOldNodes) || !slices.Contains(reg.opt.Cluster.Others(), to)
	})
	return a, err
}

// retryAfter is the delay before a failed request to another node is retried.
const retryAfter = 50 * time.Millisecond

// retry calls try until it returns true, and reports whether it did before ctx ended.
func retry(ctx context.Context, try func() bool) bool {
	for !try() {
		select {
		case <-ctx.Done():
			return false
		case <-time.After(retryAfter):
		}
	}
	return true
}
