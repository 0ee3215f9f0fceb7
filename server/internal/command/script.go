package command

import (
	"errors"
	"time"

	"github.com/ringcache/ringcache/server/internal/scripting/engine"
	"github.com/ringcache/ringcache/server/internal/scripting/registry"
	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/resp"
)

// Scripts on the primary.
//
// A script runs atomically on an event loop, under the latches of its keys, and its commands run on the same Ctx. If it
// exceeds its budget (see script_budget.go) or needs a key that it cannot latch immediately, it is rolled back and
// restarted as a long-running script (see script_long.go).

// scriptRun is the state of a running script or function. Each Ctx reuses one.
type scriptRun struct {
	c       *Ctx
	request engine.Request
	db      int // the script's selected database
	out     []byte
	monitor MonitorLines // calls recorded while MONITOR is active
	access  scriptAccess
	wide    wideScript

	extendFunc func() (time.Duration, int) // the method value of extend, cached to avoid allocations

	micros      int64 // the first result of TIME, or 0
	readOnly    bool
	compat      bool // the script declares no flags
	allowOOM    bool
	admitted    bool                                                // see [Ctx.growthLimit]
	wrote       bool                                                // the script has called a write command
	remoteCall  func(row *Row, args [][]byte, db, proto int) []byte // runs keyed commands of a long-running script
	undoLog     UndoLog
	ownsUndoLog bool // undoLog is in use, rather than that of an enclosing transaction
	effects     int  // number of effects buffered before the script began
	oom         bool // maxmemory was exceeded; valid if oomKnown
	oomKnown    bool
	latchedAll  bool // the script may use all slots
}

var errNoScript = errors.New("NOSCRIPT No matching script. Please use EVAL.") //nolint:staticcheck // Redis's words

// findScript compiles the call's source, or resolves its SHA1 digest with lookup. The error is sent to the client.
func findScript(reg *registry.Registry, row *Row, args [][]byte, lookup func([]byte) *engine.Script) (*engine.Script, error) {
	if !row.HasSHA() {
		return reg.Compile(args[1])
	}
	if s := lookup(args[1]); s != nil {
		return s, nil
	}
	return nil, errNoScript
}

// slowToCompile reports whether findScript would take too long for an event loop.
func slowToCompile(reg *registry.Registry, row *Row, args [][]byte) bool {
	if row.HasSHA() {
		return reg.SlowDigest(args[1])
	}
	return reg.SlowSource(args[1])
}

// eval implements EVAL, EVALSHA and their _RO variants.
func eval(c *Ctx) {
	if c.Scripts == nil {
		c.Out.Error(errTooLong)
		return
	}
	if slowToCompile(c.Scripts, c.Row, c.Args) {
		restartAsLongScript(c)
		return
	}
	s, err := findScript(c.Scripts, c.Row, c.Args, c.Scripts.Script)
	// The script may have been removed mid-transaction. The long-running path pins its scripts.
	if c.txnScripts.active && errors.Is(err, errNoScript) {
		restartAsLongScript(c)
		return
	}
	if err != nil {
		c.Out.Error(OneLine(err.Error()))
		return
	}
	// A batch neither uses nor sets the hint, or one preempted run would cost many calls a round trip each.
	batched := c.batch.active
	if alone := !c.nested() && !batched; alone && s.IsLong() || c.txnScripts.overBudget() {
		c.needsTxn = true
		return
	}
	r := beginScript(c, s.Flags)
	if r == nil {
		return
	}
	outer := enterScriptMode(c)
	reply := c.Scripts.Run(outer.out.B, s, &r.request)
	if slow := endScript(c, r, &outer, reply); !batched {
		r.updateHint(&s.SlowHint, slow)
	}
}

// savedCall holds the fields of a Ctx that a script's commands overwrite.
type savedCall struct {
	row  *Row
	args [][]byte
	db   int
	slot uint16
	out  resp.Writer
	conn Conn
	mode mode
}

// enterScriptMode prepares c for a script's commands, and returns the state for exitScriptMode.
func enterScriptMode(c *Ctx) savedCall {
	o := savedCall{c.Row, c.Args, c.DB, c.Slot, c.Out, c.Conn, c.mode}
	c.Conn, c.mode = nil, modeScript
	return o
}

func exitScriptMode(c *Ctx, o *savedCall) {
	c.Row, c.Args, c.DB, c.Slot, c.Out, c.Conn, c.mode = o.row, o.args, o.db, o.slot, o.out, o.conn, o.mode
	c.eff.changed, c.eff.byValue = false, true
}

// Errors for scripts whose flags forbid the call.
const (
	errWritesInRO = "ERR Can not execute a script with write flag using *_ro command."
	errFlagOOM    = "OOM allow-oom flag is not set on the script, can not run it when used memory > 'maxmemory'"
)

// beginScript checks the script's flags and sets up its state. It returns nil after an error reply, or if the script
// must restart as a long-running one.
func beginScript(c *Ctx, flags engine.Flags) *scriptRun {
	// Deduplication records are per slot. For a script without keys only a distributed transaction can find them, since
	// it checks every slot that it locks.
	if c.Request.Origin != 0 && len(c.latchedSlots) == 0 {
		restartAsLongScript(c)
		return nil
	}
	if c.script == nil {
		c.script = &scriptRun{c: c}
		c.script.extendFunc = c.script.extend
	}
	r := c.script
	numkeys, _ := store.ParseInt(c.Args[2])
	keys := c.Args[3 : 3+numkeys]
	compat, reads := flags&engine.Compat != 0, flags&engine.NoWrites != 0
	ro := c.Row.Has(ReadOnly)
	*r = scriptRun{
		c: c, db: c.DB, out: r.out[:0], undoLog: r.undoLog, compat: compat, readOnly: ro || reads, allowOOM: flags&engine.AllowOOM != 0,
		extendFunc: r.extendFunc,
		request:    engine.Request{Keys: keys, Args: c.Args[3+numkeys:], Proto: c.Out.Proto, Caller: r, Budget: scriptTime, Memory: scriptMemory},
	}
	r.admitted = r.allowOOM || c.nested()
	switch {
	case !r.resolveUser():
		c.Out.Error(errScriptUser)
		return nil
	case compat || reads:
	case ro:
		c.Out.Error(errWritesInRO)
		return nil
	case scriptRefusal(c) != "":
		c.Out.Error(scriptRefusal(c))
		return nil
	case !r.allowOOM && r.outOfMemory():
		c.Out.Error(errFlagOOM)
		return nil
	}
	if r.beginWide(); !c.Row.Has(Write) {
		return r
	}
	if !c.nested() && c.Request.Origin == 0 {
		bufferEffects(c, c.latches)
	}
	if r.ownsUndoLog = c.UndoLog == nil; r.ownsUndoLog {
		c.UndoLog = &r.undoLog
		if c.Dedup != nil {
			r.effects = c.Dedup.BufferedEffects()
		}
	}
	return r
}

// errTooLong is the reply to a script that exceeds its budget in a transaction that cannot restart.
const errTooLong = "ERR script ran too long inside a transaction; run it outside MULTI"

// restartAsLongScript sets the outcome NeedsTransaction, if a restart is possible. Roll back any changes first.
func restartAsLongScript(c *Ctx) {
	if c.nested() && !c.txnScripts.active {
		c.Out.Error(errTooLong)
		return
	}
	c.needsTxn = true
}

// endScript commits the script and keeps its reply. If it exceeded its budget, endScript rolls back and returns true.
func endScript(c *Ctx, r *scriptRun, outer *savedCall, reply []byte) (long bool) {
	start := len(outer.out.B)
	exitScriptMode(c, outer)
	c.Out.B = reply
	if long = r.request.OverBudget; !long {
		if r.remoteCall == nil {
			r.publishToMonitor()
		}
		r.logDenials()
	}
	if r.ownsUndoLog {
		r.finish(long)
	}
	switch {
	case !long:
		if c.Stats != nil {
			c.Stats.SetErrorPropagated(PropagatesError(reply[start:], r.out))
		}
	default:
		c.Out.B = c.Out.B[:start]
		restartAsLongScript(c)
	}
	r.request = engine.Request{}
	if cap(r.out) > maxKeptCall {
		r.out = nil
	}
	return long
}

// finish rolls back or commits the script's changes. The caller must hold the latches of all keys touched.
func (r *scriptRun) finish(undo bool) {
	c := r.c
	c.UndoLog, r.ownsUndoLog = nil, false
	r.undoLog.finish(c, undo)
	if undo && c.Dedup != nil {
		c.Dedup.TruncateEffects(r.effects)
	}
}

// maxKeptCall is the largest redis.call reply buffer that is kept for reuse, in bytes.
const maxKeptCall = 64 << 10

// time returns the result of TIME in microseconds, which is frozen for the duration of a script.
func (r *scriptRun) time(now int64) int64 {
	if r.micros == 0 {
		r.micros = now
	}
	return r.micros
}

// outOfMemory reports whether the script must not allocate. Under latches it uses the result from before they were
// taken, because evicting would deadlock.
func (r *scriptRun) outOfMemory() bool {
	switch {
	case r.oomKnown:
	case r.c.latches != 0:
		r.oom = r.c.outOfMemory
	default:
		r.oom = r.c.OutOfMemory()
	}
	r.oomKnown = true
	return r.oom
}

// HasSource reports whether the command's first argument is a script's source.
func (r *Row) HasSource() bool { return r.Has(scripted) && !r.Has(bySHA) && !r.CallsFunction() }

// HasSHA reports whether the command's first argument is a script's SHA1 digest.
func (r *Row) HasSHA() bool { return r.Has(bySHA) }

// ScriptReady reports whether the call's script or function is available, and starts fetching it if not. since is when
// the call began to wait, or 0. lost is when the node last lost its lease.
func (r *Row) ScriptReady(reg *registry.Registry, args [][]byte, since, lost time.Duration) bool {
	switch {
	case r.Has(bySHA):
		return reg.ReadyDigest(args[1], since)
	case r.CallsFunction():
		return reg.ReadyFunctions(lost)
	}
	return reg.ReadySource(args[1], since)
}
