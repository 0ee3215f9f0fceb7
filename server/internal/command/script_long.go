package command

import (
	"bytes"
	"slices"
	"time"

	"github.com/ringcache/ringcache/server/internal/scripting/engine"
	"github.com/ringcache/ringcache/server/internal/scripting/registry"
	"github.com/ringcache/ringcache/server/resp"
)

// Long-running scripts.
//
// A script that is too slow for an event loop, or whose keys span several primaries, runs as a transaction, without
// latches. Its commands go to the primaries, which hold slot locks until it ends (see package longscript).

// CallFunc runs commands with keys for a script, and returns the raw reply.
type CallFunc func(row *Row, args [][]byte, db, proto int) []byte

// PinScripts retains the scripts that the commands call, so that they cannot disappear mid-transaction.
func PinScripts(reg *registry.Registry, list []Planned) *registry.Snapshot {
	var digests [][]byte
	for _, p := range list {
		if p.Row != nil && p.Row.Has(bySHA) {
			digests = append(digests, p.Args[1])
		}
	}
	return reg.Snapshot(digests)
}

// ReplayableScript returns the script of a call if it is at hand and suits [LongScript.Inline], or nil.
func ReplayableScript(reg *registry.Registry, row *Row, args [][]byte) *engine.Script {
	if row.CallsFunction() || slowToCompile(reg, row, args) {
		return nil
	}
	if s, err := findScript(reg, row, args, reg.Script); err == nil && s.Replayable {
		return s
	}
	return nil
}

// LongScript holds what outlasts one run of a long-running script.
type LongScript struct {
	Script  *engine.Script // if nil, the script or function is looked up in Pinned
	Pinned  *registry.Snapshot
	Stopper *engine.Stopper
	Slots   []uint16 // those of its keys, which are checked against min-replicas-to-write
	// Inline gives the run the budget of an event loop. It is stopped beyond that, before it would have any effect but
	// through its CallFunc, and when that returns nil.
	Inline bool
	// Speculative says that the inline run has a guessed reply. It then counts as stopped if it has anything to log.
	Speculative bool
	Monitor     MonitorLines // receives the calls while MONITOR is active
	Micros      int64        // the result of TIME, once there is one
}

// RunLongScript runs the script call in c.Row and c.Args. It returns the reply, or nil if an inline run was stopped.
// The bytes of c.Args must never change, because the script's strings refer to them.
func (c *Ctx) RunLongScript(l *LongScript, call CallFunc) []byte {
	c.runLongScript(l, call)
	reply := c.Out.B
	if c.Args, c.Out.B = nil, nil; len(reply) == 0 {
		return nil
	}
	return reply
}

func (c *Ctx) runLongScript(l *LongScript, call CallFunc) {
	var err error
	var fn *engine.Function
	s := l.Script
	switch c.pos, err = c.Row.KeyPositions(c.Args, c.pos[:0]); {
	case err != nil || s != nil:
	case c.Row.CallsFunction():
		fn = l.Pinned.Find(c.Args[1])
	default:
		s, err = findScript(c.Scripts, c.Row, c.Args, l.Pinned.Script)
	}
	var r *scriptRun
	switch c.latchedSlots = l.Slots; {
	case err != nil:
		c.Out.Error(OneLine(err.Error()))
	case s != nil:
		r = beginScript(c, s.Flags)
	case fn != nil:
		r = beginScript(c, fn.Flags)
	default:
		c.Out.Error(errNoFunction)
	}
	if r == nil {
		return
	}
	r.remoteCall, r.request.Stopper, r.monitor, r.micros = call, l.Stopper, l.Monitor, l.Micros
	r.oomKnown = true // the primaries check their own memory
	if !l.Inline {
		r.request.Budget, r.request.Memory, r.request.Immutable = 0, 0, true
	}
	outer := enterScriptMode(c)
	var reply []byte
	switch {
	case l.Inline:
		l.Speculative, r.request.Speculative = false, &l.Speculative
		reply = c.Scripts.Run(nil, s, &r.request)
		r.request.OverBudget = r.request.OverBudget || l.Speculative && len(r.access.denials) > 0
	case s != nil:
		reply = c.Scripts.RunLong(nil, s, &r.request)
	default:
		reply = c.Scripts.CallLong(nil, fn, &r.request)
	}
	endScript(c, r, &outer, reply)
	l.Monitor, l.Micros, r.remoteCall = r.monitor, r.micros, nil
}

// ReplyUnused reports whether the script that runs ignores the reply to its current call, unless that is an error.
func (c *Ctx) ReplyUnused() bool { return c.script.request.ReplyUnused }

// PropagatesError reports whether a script's reply is the error of a command that it called.
func PropagatesError(reply, called []byte) bool {
	return resp.IsError(called) && bytes.HasPrefix(reply, bytes.TrimRight(called, "\r\n"))
}

// AllowsOOM reports whether the script that runs has the flag allow-oom.
func (c *Ctx) AllowsOOM() bool { return c.script.allowOOM }

// HasFlags reports whether the script that runs declares flags, as one with a shebang or a function does.
func (c *Ctx) HasFlags() bool { return !c.script.compat }

// WithoutDenyOOM changes a [Queue.Request] so that a primary accepts it at maxmemory. That invalidates the queue.
func WithoutDenyOOM(request []byte) []byte {
	at := len(request) - len(trimArrayHeader(request))
	if !bytes.HasPrefix(request[at:], allocatesName) {
		return request
	}
	return slices.Replace(request, at, at+len(allocatesName), writesName...)
}

var allocatesName, writesName = encodedName(execAllocates), encodedName(execWrites)

func encodedName(kind internalKind) []byte {
	w := resp.Writer{}
	w.BulkString(internalNames[kind])
	return w.B
}

// AllocatesUnbounded reports whether a short call can allocate any amount of memory.
func (r *Row) AllocatesUnbounded(args [][]byte) bool {
	amplifies := r.Has(Amplifies) && r.HasUnboundedWork(args)
	return amplifies || r.Has(DenyOOM) && (r.ExtraBytes != nil || r.Has(StoresResult))
}

// txnScriptState lets a transaction on an event loop roll back: see transaction_undo.go.
type txnScriptState struct {
	needsTurn bool   // see multiMustWait
	counted   []*Row // the successful calls, which a rollback removes from the statistics

	undoLog UndoLog
	active  bool
	effects int
	began   time.Time

	required   bool  // the transaction cannot go on without the log
	overflowed bool  // a command did not run, because the log does not fit
	claimed    int64 // the log's share of ReplyMemory.claimed

	functions *registry.Functions // snapshot from the start of the transaction
}

// overBudget reports whether the transaction has run too long to start another script.
func (s *txnScriptState) overBudget() bool { return s.active && time.Since(s.began) > txnScriptTime }

// HasScripts reports whether a transaction calls scripts.
func (t *Table) HasScripts(args [][]byte) bool {
	p := readPlan(args)
	if len(p.plan) == 0 || p.plan[0]&planUndeclaredKeys == 0 {
		return false
	}
	for p.next() {
		if row := t.plannedRow(&p); !p.watched() && row != nil && row.Has(scripted) {
			return true
		}
	}
	return false
}

// CallsScripts reports whether a request is a script, or a transaction that calls one.
func (t *Table) CallsScripts(row *Row, args [][]byte) bool {
	return row.RunsScript() || row.IsTransaction() && t.HasScripts(args)
}

// WatchCheckRequest returns a request that only checks the transaction's watched keys, or nil if there are none.
func WatchCheckRequest(list []Planned) []byte {
	var q Queue
	for _, p := range list {
		if p.Row == nil {
			q.WatchEncoded(p.Args[0], p.Args[1], p.DB)
		}
	}
	if q.Empty() {
		return nil
	}
	return q.Request()
}
