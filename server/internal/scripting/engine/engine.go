package engine

import (
	"container/list"
	"context"
	"fmt"
	"sync"

	"github.com/ringcache/ringcache/server/script/lua"
)

// Options are the limits of an [Engine]. The zero value of a field means its default.
//
// All runs together hold States * Memory bytes at most, and as much again for their replies. The process may take twice
// that, until Go has collected the garbage. The stack of a run takes up to 64 MB.
type Options struct {
	States int // how many scripts may run at once; 16 by default
	Memory int // bytes for one run's values, and again for its reply; 256 MB by default
	Pooled int // bytes for the idle states of libraries; 128 MB by default
	// Scripts returns the bytes for the cache of compiled scripts; 64 MB by default. The newest script always stays.
	Scripts func() int
	// Charge is told by how many bytes that cache has grown or shrunk.
	Charge func(bytes int)
	// Log receives redis.log output and engine panics, while the script runs. Levels are 0 (debug) to 3 (warning).
	Log func(level int, text string)
}

// DefaultMemory is the default of [Options.Memory].
const DefaultMemory = 256 << 20

const defaultScripts = 64 << 20

const levelWarning = 3

// MaxSource limits a script or library, in bytes. Compiling that much takes about 1 s and up to 100 times the memory.
const MaxSource = 1 << 20

var errLongSource = fmt.Errorf("ERR Error compiling script (new function): the source is longer than %d bytes", MaxSource)

// Engine runs scripts. It is safe for concurrent use.
type Engine struct {
	options Options
	eval    *lua.World // globals for scripts
	call    *lua.World // globals for functions
	load    *lua.World // globals while a library registers its functions
	idle    chan *state
	pool    pool // idle states of the libraries that this engine has loaded

	mu struct {
		sync.RWMutex
		made     int
		bytes    int
		bySource map[string]*Script
		bySHA    map[string]*Script
	}
}

// New makes an Engine.
func New(options Options) *Engine {
	byDefault := func(v *int, otherwise int) {
		if *v <= 0 {
			*v = otherwise
		}
	}
	byDefault(&options.States, 16)
	byDefault(&options.Memory, DefaultMemory)
	byDefault(&options.Pooled, maxPooled)
	if options.Scripts == nil {
		options.Scripts = func() int { return defaultScripts }
	}
	if options.Charge == nil {
		options.Charge = func(int) {}
	}
	if options.Log == nil {
		options.Log = func(int, string) {}
	}
	e := &Engine{options: options, idle: make(chan *state, options.States)}
	e.eval, e.call, e.load = newEnvironments()
	e.pool.limit = options.Pooled
	e.pool.idle = map[*Library][]*list.Element{}
	e.mu.bySource, e.mu.bySHA = map[string]*Script{}, map[string]*Script{}
	return e
}

// acquire returns an idle state, creates one if under the limit, or waits for one.
func (e *Engine) acquire(ctx context.Context) (*state, error) {
	select {
	case st := <-e.idle:
		return st, nil
	default:
	}
	e.mu.Lock()
	more := e.mu.made < e.options.States
	if more {
		e.mu.made++
	}
	e.mu.Unlock()
	if more {
		return newState(e), nil
	}
	select {
	case st := <-e.idle:
		return st, nil
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
}

// discardState accounts for a broken state, so that acquire can replace it.
func (e *Engine) discardState() {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.mu.made--
}

// Compile returns the compiled script, from the cache if possible. The error is a client reply without the '-'.
func (e *Engine) Compile(source []byte) (*Script, error) {
	if len(source) > MaxSource {
		return nil, errLongSource
	}
	e.mu.RLock()
	s := e.mu.bySource[string(source)]
	e.mu.RUnlock()
	if s != nil {
		return s, nil
	}
	s, err := Compile(string(source))
	if err != nil {
		return nil, err
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	if known := e.mu.bySource[s.Source]; known != nil {
		return known, nil
	}
	limit := e.options.Scripts()
	for sha, old := range e.mu.bySHA { // evict at random; the caller keeps the sources
		if e.mu.bytes+s.Bytes() <= limit {
			break
		}
		e.evict(sha, old)
	}
	e.mu.bySource[s.Source], e.mu.bySHA[s.SHA] = s, s
	e.charge(s.Bytes())
	return s, nil
}

// charge records the growth of the cache. The caller must hold e.mu.
func (e *Engine) charge(bytes int) {
	e.mu.bytes += bytes
	e.options.Charge(bytes)
}

// Known returns the cached script with the given source, or nil.
func (e *Engine) Known(source []byte) *Script {
	e.mu.RLock()
	defer e.mu.RUnlock()
	return e.mu.bySource[string(source)]
}

// evict removes a script from the cache. The caller must hold e.mu.
func (e *Engine) evict(sha string, s *Script) {
	delete(e.mu.bySHA, sha)
	delete(e.mu.bySource, s.Source)
	e.charge(-s.Bytes())
}

// Script returns the cached script with the given lower-case hex SHA1 digest, or nil if it is unknown or evicted.
func (e *Engine) Script(sha []byte) *Script {
	e.mu.RLock()
	defer e.mu.RUnlock()
	return e.mu.bySHA[string(sha)]
}

// Flush empties the cache of compiled scripts. Running scripts are unaffected.
func (e *Engine) Flush() {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.mu.bySource, e.mu.bySHA = map[string]*Script{}, map[string]*Script{}
	e.charge(-e.mu.bytes)
}
