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
// All runs together hold States * Memory bytes at most, and as much again for their replies. The process may take twice that,
// until Go has collected the garbage. The stack of a run takes up to 64 MB.
type Options struct {
	States  int // how many scripts may run at once; 16 by default
	Memory  int // how many bytes the values of one run may take, and its reply as many; 256 MB by default
	Scripts int // how many bytes of sources are kept compiled; 2 MB by default
	// Log takes what scripts log with redis.log, and faults of the engine itself. Levels go from 0, for debugging, to 3, for
	// warnings. It is called while the script runs.
	Log func(level int, text string)
}

const levelWarning = 3

// MaxSource is how long a script or a library may be, in bytes. Compiled, it takes up to 100 times as much. That takes about a
// second.
const MaxSource = 1 << 20

// Engine runs scripts. Any number of goroutines may use it at once.
type Engine struct {
	options Options
	eval    *lua.World // what scripts see
	call    *lua.World // what functions of libraries see
	load    *lua.World // what libraries see while they register their functions
	idle    chan *state
	pool    pool // of the libraries that this engine has loaded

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
	byDefault(&options.Memory, 256<<20)
	byDefault(&options.Scripts, 2<<20)
	if options.Log == nil {
		options.Log = func(int, string) {}
	}
	e := &Engine{options: options, idle: make(chan *state, options.States)}
	e.eval, e.call, e.load = newWorlds()
	e.pool.idle = map[*Library][]*list.Element{}
	e.mu.bySource, e.mu.bySHA = map[string]*Script{}, map[string]*Script{}
	return e
}

// take waits for a state that nobody uses, and makes one as long as there may be more.
func (e *Engine) take(ctx context.Context) (*state, error) {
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

// lose allows another state in the place of a broken one.
func (e *Engine) lose() {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.mu.made--
}

// Compile returns the script with that source, which it compiles if it is not known yet. The error is a reply, without its
// '-'.
func (e *Engine) Compile(source []byte) (*Script, error) {
	if len(source) > MaxSource {
		return nil, fmt.Errorf("ERR Error compiling script (new function): it is longer than %d bytes", MaxSource)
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
	for sha, old := range e.mu.bySHA { // which ones go is left to chance: whoever loaded them keeps the sources
		if e.mu.bytes+len(source) <= e.options.Scripts {
			break
		}
		e.forget(sha, old)
	}
	e.mu.bySource[s.Source], e.mu.bySHA[s.SHA] = s, s
	e.mu.bytes += len(source)
	return s, nil
}

// Known returns the script with that source if it is compiled, or nil.
func (e *Engine) Known(source []byte) *Script {
	e.mu.RLock()
	defer e.mu.RUnlock()
	return e.mu.bySource[string(source)]
}

// forget drops a script. e.mu must be locked.
func (e *Engine) forget(sha string, s *Script) {
	delete(e.mu.bySHA, sha)
	delete(e.mu.bySource, s.Source)
	e.mu.bytes -= len(s.Source)
}

// Script returns the compiled script with that SHA1 sum in lower-case hex digits, or nil if it is not there. It may be gone
// although it was compiled.
func (e *Engine) Script(sha []byte) *Script {
	e.mu.RLock()
	defer e.mu.RUnlock()
	return e.mu.bySHA[string(sha)]
}

// Flush forgets all compiled scripts. Runs that are under way go on.
func (e *Engine) Flush() {
	e.mu.Lock()
	defer e.mu.Unlock()
	clear(e.mu.bySource)
	clear(e.mu.bySHA)
	e.mu.bytes = 0
}
