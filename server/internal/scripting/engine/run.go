package engine

import (
	"context"
	"errors"
	"fmt"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/ringcache/ringcache/internal/decimal"
	"github.com/ringcache/ringcache/server/resp"
	"github.com/ringcache/ringcache/server/script/lua"
)

// Caller runs the commands that a script calls.
type Caller interface {
	// Call runs a command, and returns its reply or error in RESP version proto. It must not modify args, which
	// are valid only during the call, or as [RetainArgs] returns them. The reply must stay valid until the next call.
	// If Call triggers the run's [Stopper], the script ends at once and cannot catch that. With coroutines, calls come
	// from several goroutines, but never concurrently.
	Call(args [][]byte, proto int) []byte
	// Allowed reports whether the user may run a command, for redis.acl_check_cmd, and whether there is such a command.
	Allowed(args [][]byte) (allowed, known bool)
}

// RetainArgs returns the arguments of a [Caller.Call] in memory that outlasts the call. It copies only those that may
// be numbers: the others are Lua strings, which never change.
func RetainArgs(args [][]byte) [][]byte {
	args = slices.Clone(args)
	for i, arg := range args {
		if len(arg) <= decimal.MaxLen {
			args[i] = slices.Clone(arg)
		}
	}
	return args
}

// Request holds the arguments and limits of one run.
type Request struct {
	Keys, Args [][]byte
	Immutable  bool // the bytes of Keys and Args never change, not even after the run, so they need no copy
	Proto      int  // RESP version of the reply
	Caller     Caller
	Stopper    *Stopper // may be nil

	// A run is aborted if it takes longer than Budget (0 = unlimited), or if its values or reply exceed Memory bytes (0
	// = the engine's limit). OverBudget is then set, and the reply is meaningless. Caller may set it to abort the run.
	Budget     time.Duration
	Memory     int
	OverBudget bool
	// Extend, if not nil, may raise both limits once the run has reached one. See [lua.State.Extend].
	Extend func() (budget time.Duration, memory int)
	// ReplyUnused tells Caller that the script ignores the reply to the current call, unless that is an error.
	ReplyUnused bool
	// If *Speculative is true at the end of a run with a Budget that has called redis.log, the run is over budget.
	Speculative *bool
	// Quota, if not nil, limits the values of all runs that share it. Memory must then be 0.
	Quota *lua.Quota
}

// ErrKilled is the error of a script that SCRIPT KILL has stopped.
var ErrKilled = errors.New("Script killed by user with SCRIPT KILL...") //nolint:staticcheck // Redis's words

// Stopper interrupts a single run. The zero value is ready to use.
type Stopper struct {
	mu sync.Mutex
	st *lua.State
	by error
}

// Stop ends the run within about a millisecond, or as soon as it begins. The text of the error is in the reply. After
// the run, it does nothing. A command that the script has called is not interrupted.
func (s *Stopper) Stop(why error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.by = why; s.st != nil {
		s.st.Stop(why.Error())
	}
}

func (s *Stopper) attach(st *lua.State) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.st = st; s.by != nil && st != nil {
		st.Stop(s.by.Error())
	}
}

// state is a Lua state plus the data of the Redis API.
type state struct {
	*lua.State
	engine  *Engine
	request *Request
	proto   int // RESP version that redis.call uses
	json    jsonConfig
	keys    *lua.Table // KEYS
	args    *lua.Table // ARGV
	argv    [][]byte
	numbers []byte    // backs the numbers in argv
	held    []logLine // redis.log lines, buffered while the run may still be restarted

	// The remaining fields are set only if the state belongs to a function library.
	library   *Library
	loading   *registration        // non-nil only while the library's body runs
	callbacks map[string]lua.Value // by the function's name; nil until the body has run
	size      int                  // bytes that the pool counts for the state
}

func newState(e *Engine) *state {
	return &state{State: e.eval.NewState(e.options.Memory), engine: e, json: defaultJSON}
}

var (
	textKeys = lua.Constant("KEYS")
	textArgv = lua.Constant("ARGV")
)

// Run runs a script, and appends its reply to dst. When ctx ends, so does the run, with the text of [context.Cause].
func (e *Engine) Run(ctx context.Context, dst []byte, s *Script, r *Request) []byte {
	return e.run(ctx, dst, r, s.SHA, nil, func(st *state, c *lua.Call) lua.Value {
		st.json = defaultJSON
		if r.Immutable {
			st.keys, st.args = st.SharedStrings(st.keys, r.Keys), st.SharedStrings(st.args, r.Args)
		} else {
			st.keys, st.args = st.Strings(st.keys, r.Keys), st.Strings(st.args, r.Args)
		}
		st.SetGlobal(textKeys, st.keys.Value())
		st.SetGlobal(textArgv, st.args.Value())
		return c.Invoke(st.NewMain(s.code).Value())
	})
}

// run calls f with a Lua state, one of library l if that is not nil, and encodes its result. name appears in errors.
func (e *Engine) run(ctx context.Context, dst []byte, r *Request, name string, l *Library, f func(*state, *lua.Call) lua.Value) (reply []byte) {
	w := resp.Writer{B: dst, Proto: r.Proto}
	own, err := e.acquire(ctx) // needed for a library too, to limit concurrent runs
	if err != nil {
		w.Error("ERR " + err.Error())
		return w.B
	}
	st, reusable := own, false
	if l != nil {
		st = l.borrow(e)
	}
	defer func() {
		if p := recover(); p != nil { // an engine bug: fail the script and discard the state
			e.options.Log(levelWarning, fmt.Sprintf("script %s: %v\n%s", name, p, debug.Stack()))
			e.discardState()
			w.B = dst
			w.Error("ERR internal error")
			reply = w.B
			return
		}
		if reusable {
			l.loader.pool.put(st)
		}
		e.idle <- own
	}()
	defer st.Clean()
	st.request, st.proto, st.Host, st.Extend = r, 2, st, r.Extend
	st.Ready(r.Budget, r.Memory)
	if r.Quota != nil {
		st.UseQuota(r.Quota)
	}
	stopper := r.Stopper
	if ctx.Done() != nil {
		if stopper == nil {
			stopper = &Stopper{}
		}
		defer context.AfterFunc(ctx, func() { stopper.Stop(context.Cause(ctx)) })()
	}
	if stopper != nil {
		stopper.attach(st.State)
		defer stopper.attach(nil)
	}
	_, err = st.Run(func(c *lua.Call) lua.Value {
		// Encode inside the run, where its limits apply: a few nested tables can expand to a huge reply.
		reply = st.reply(c, w, f(st, c))
		return lua.Nil
	})
	interrupted := false
	if err != nil {
		var e *lua.Error
		interrupted = errors.As(err, &e) && e.Stopped
		r.OverBudget = interrupted && e.Over
		if !r.OverBudget {
			w.Error(errorText(name, err))
		}
		reply = w.B
	}
	// An idle state would pin these values. The reply is complete by now, and an error may have been KEYS or ARGV.
	st.trim()
	for _, t := range [...]*lua.Table{st.keys, st.args} {
		if t != nil {
			t.Reset()
		}
	}
	if st.held != nil {
		st.logHeld()
	}
	// An interrupted function may have left the library's variables half updated.
	reusable = l != nil && !interrupted && st.park()
	return reply
}

// errorText formats a script's error as a Redis error reply.
func errorText(name string, err error) string {
	var e *lua.Error
	if !errors.As(err, &e) {
		return "ERR " + err.Error()
	}
	text := "ERR " + e.Error()
	if t := e.Value.Table(); t != nil {
		text = "ERR unknown error"
		if s, ok := t.GetStr(textErr).Str(); ok {
			text = s
		}
	}
	if e.Source != "" {
		text = fmt.Sprintf("%s script: %s, on %s:%d.", text, name, e.Source, e.Line)
	} else {
		text = fmt.Sprintf("%s script: %s", text, name)
	}
	text, _, _ = strings.Cut(text, "\x00")
	return text
}
