package longscript

import (
	"bytes"
	"errors"
	"sync"
	"sync/atomic"

	"github.com/ringcache/ringcache/internal/writeid"
	"github.com/ringcache/ringcache/replication/txn"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/scripting/engine"
	"github.com/ringcache/ringcache/server/internal/scripting/registry"
	"github.com/ringcache/ringcache/server/internal/transaction/planner"
	"github.com/ringcache/ringcache/server/resp"
)

// Runner creates the [Work] of scripts. A node has one.
type Runner struct {
	Planner *planner.Planner
	Scripts *registry.Registry
	Node    command.Node
	Resume  func(id writeid.ID)   // tells the driver that the work has more steps
	Primary func(slot uint16) int // node index of a slot's primary in the newest map
	Go      func(func())
	Closed  <-chan struct{} // closed at shutdown, after which scripts get no replies
	CanPeek func() bool     // whether all nodes support command.PeekRequest; if nil, scripts wait for each call

	inlineCtx *command.Ctx // driver only
	history   history      // driver only
	costs     costs
}

// Work is the txn.Work of a long-running script, or of a MULTI that calls scripts.
type Work struct {
	WriteGuard command.WriteGuard // may be set before Begin; must be safe for concurrent use

	runner  *Runner
	row     *command.Row
	list    []command.Planned // the commands of a transaction, or the one that calls a script
	exec    bool
	caller  command.Caller
	slots   []uint16
	id      writeid.ID
	attempt *attempt // the current attempt
	running *registry.Running
	script  *engine.Script // set if attempts start inline
	plain   bool           // the script runs on a goroutine, and waits for each call
	heavy   bool

	guessedWrong bool   // later attempts guess no replies
	unchecked    []call // the replay log up to the last guess, until a batch returns
}

// New returns the work for a request, and retains args, whose bytes must never change. slots are those of the declared
// keys, or else any local slot.
func (r *Runner) New(row *command.Row, args [][]byte, caller command.Caller, slots []uint16) *Work {
	caller.ExtendedInfo = false // scripts read the replies, not the client's library
	w := &Work{runner: r, row: row, slots: slots, exec: row.IsTransaction(), caller: caller, plain: r.CanPeek == nil || !r.CanPeek()}
	w.plain = w.plain || caller.Importer // predictions would miss overdue keys
	if w.exec {
		w.list, _ = r.Planner.Table.Plan(nil, args)
	} else {
		w.list = []command.Planned{{Row: row, Args: args, DB: uint8(caller.DB), Proto: caller.Proto}}
		w.script = command.ReplayableScript(r.Scripts, row, args)
	}
	return w
}

// Slots implements txn.Work.
func (w *Work) Slots() []uint16 { return w.slots }

// SetID implements driver.IDSetter.
func (w *Work) SetID(id writeid.ID) { w.id = id }

var (
	errRestarted = errors.New("the transaction was restarted")
	// The Go client matches "script was interrupted".
	errInterrupted = errors.New("the script was interrupted and rolled back")
)

// Begin implements txn.Work. It restarts the script.
func (w *Work) Begin() {
	a := w.newAttempt(!w.plain && w.script != nil && !w.script.Replays.IsLong())
	if w.running == nil {
		w.running = w.runner.Scripts.Begin(w.firstScript())
	}
	w.running.Attempt(&a.stopper)
}

func (w *Work) newAttempt(inline bool) *attempt {
	if w.attempt != nil {
		w.attempt.cancel(errRestarted)
	}
	a := &attempt{w: w, plain: w.plain, inline: inline}
	a.script = command.LongScript{Script: w.script, Stopper: &a.stopper, Slots: w.slots}
	w.attempt = a
	return a
}

// SetTime implements txn.Timed.
func (w *Work) SetTime(unixMillis int64) { w.attempt.now = unixMillis }

// End implements driver.Ender.
func (w *Work) End() {
	if w.release(); w.attempt != nil {
		w.attempt.report()
	}
}

// release stops and unregisters the script.
func (w *Work) release() {
	// A wrong guess may have led to a busy or unavailable slot. No reply corrects it, so it would fail each later run.
	for i := range w.unchecked {
		delete(w.runner.history, w.unchecked[i].site)
	}
	if w.attempt != nil {
		w.attempt.cancel(errInterrupted)
	}
	if w.running != nil {
		w.runner.Scripts.End(w.running)
	}
}

// Next implements txn.Work.
func (w *Work) Next(results [][]byte) []txn.Step { return w.attempt.next(results) }

// Heavy implements txn.Weighed.
func (w *Work) Heavy() bool { return w.heavy }

// Reply implements txn.Work.
func (w *Work) Reply() (reply []byte, undo bool) { return w.attempt.reply, w.attempt.undo }

// Script implements txn.Scripted.
func (w *Work) Script() (function, ok bool) {
	function, _ = w.firstScript()
	return function, true
}

// Queued reports whether the script waits for a permit, so that it cannot be busy by itself.
func (w *Work) Queued() bool { return w.attempt.queued.Load() }

func (w *Work) firstScript() (function bool, args [][]byte) {
	for _, p := range w.list {
		if p.Row != nil && p.Row.RunsScript() {
			return p.Row.CallsFunction(), p.Args
		}
	}
	return false, nil
}

// attempt is one execution of a Work. Its script runs inline, on its own goroutine, or first one and then the other.
type attempt struct {
	w         *Work
	now       int64 // the attempt's time, unix ms
	plain     bool  // see Work.plain
	inline    bool  // the script runs in the driver's rounds
	stopper   engine.Stopper
	replies   chan []byte   // replies to the script's commands; nil without a goroutine
	cancelled chan struct{} // closed by cancel; nil without a goroutine
	queued    atomic.Bool   // the goroutine waits for a permit
	once      sync.Once
	membership
	cost runCost

	// These fields belong to the script until it is done.
	script    command.LongScript
	replay    replayLog
	predictor *predictor // nil inline, and in a plain attempt
	batch     batch      // but see pending.flushes
	allLocked bool       // all slots are locked
	errors    [][]byte   // script errors that no primary has counted

	sync.Mutex // guards the fields below
	pending    pending
	writes     writes
	shares     [][]uint16 // see planner.SetAllLocked
	ended      bool
	done       bool // the script has finished
	reply      []byte
	undo       bool // the attempt must be rolled back
	wrong      bool // the script has gone on with a wrong assumption, and must restart
}

// cancel stops the attempt because its transaction has ended or restarts.
func (a *attempt) cancel(why error) {
	a.once.Do(func() {
		if a.cancelled != nil {
			close(a.cancelled)
		}
		a.stopper.Stop(why)
	})
}

// report sends the final attempt's commands to MONITOR clients, and counts its errors.
func (a *attempt) report() {
	a.Lock()
	defer a.Unlock()
	if !a.done || a.batch.guesses {
		return
	}
	a.script.Monitor.Publish(a.w.runner.Node.Broker())
	if stats := a.w.runner.Planner.Stats; stats != nil && !a.undo {
		for _, reply := range a.errors {
			stats.Reject(nil, reply)
		}
	}
}

// run is the attempt's goroutine.
func (a *attempt) run() {
	w := a.w
	reply, undo := errorReply("ERR "+errInterrupted.Error()), true
	if w.runner.Scripts.WaitPermit(a.cancelled) {
		a.queued.Store(false)
		w.running.Resume(&a.stopper)
		reply, undo = a.runAll()
		w.runner.Scripts.ReleasePermit()
	}
	select {
	case <-a.cancelled: // the script may be incomplete, yet its transaction could continue once the lease returns
		reply, undo = errorReply("ERR "+errInterrupted.Error()), true
	case <-w.runner.Closed: // shutdown also stops scripts, and the driver may run a little longer
		reply, undo = errorReply("ERR "+errInterrupted.Error()), true
	default:
	}
	a.Lock()
	a.end(reply, undo)
	a.Unlock()
	w.runner.Resume(w.id)
}

// end records the script's result, and passes its last batch to the driver. The caller must hold the mutex.
func (a *attempt) end(reply []byte, undo bool) {
	if a.done = true; a.ended {
		return
	}
	a.ended, a.reply, a.undo = true, reply, undo
	if !a.shared {
		if why := a.w.running.Killed(); why != nil {
			a.reply, a.undo = a.w.killed(reply, why), true
		}
	}
	if !a.undo {
		a.wrong = a.replay.at < len(a.replay.log)
		a.pending = pending{flushes: !a.batch.empty(), final: !a.batch.predicts}
	}
}

// killed returns the reply to a killed request. Its results are rolled back, so only the kill error may be shown.
func (w *Work) killed(reply []byte, why error) []byte {
	if resp.IsError(reply) && bytes.Contains(reply, []byte(why.Error())) {
		return reply
	}
	return errorReply(w.row.Refusal("ERR " + why.Error()))
}

func (a *attempt) runAll() (reply []byte, undo bool) {
	w := a.w
	a.script.Pinned = command.PinScripts(w.runner.Scripts, w.list)
	if !a.plain {
		a.predictor = &predictor{copies: map[string]*keyCopy{}}
		defer a.predictor.discard()
	}
	if !w.exec {
		return a.runScript(w.runner.newCtx(), &w.list[0]), false
	}
	if marks := command.WatchCheckRequest(w.list); marks != nil {
		// Any reply but an empty array means that a watched key has changed, or that the check failed.
		if reply := a.checkWatched(marks); len(reply) < 2 || reply[0] != '*' || reply[1] != '0' {
			return reply, true
		}
	}
	out, count, refused := resp.Writer{}, 0, false
	for i := range w.list {
		p := &w.list[i]
		switch {
		case p.Row == nil:
			continue
		case refused && p.Row.Has(command.Write): // it might delete what the client has not got
			return errorReply(w.row.Refusal(command.ErrNoMemoryForReply)), true
		case p.Row.Has(command.ReadOnly) && w.runner.Planner.Table.IsLongReply(len(out.B)):
			out.Error(command.ErrLongTransaction)
		case p.Row.RunsScript() && w.runner.Planner.Table.IsLongReply(len(out.B)):
			// a script may write, so it cannot be skipped like a read
			return errorReply(w.row.Refusal(command.ErrLongTransaction)), true
		default:
			reply := a.runCommand(p)
			out.Raw(reply)
			refused = refused || string(reply) == command.NoMemoryReply
		}
		count++
	}
	out.InsertArray(0, count)
	return out.B, false
}

// runCommand runs a command of a MULTI.
func (a *attempt) runCommand(p *command.Planned) []byte {
	if !p.Row.RunsScript() {
		return a.execute(&call{Planned: *p})
	}
	a.script.Micros = 0
	reply := a.runScript(a.w.runner.newCtx(), p)
	a.flush()
	a.Lock()
	a.writes.endScript()
	a.Unlock()
	return reply
}

func (r *Runner) newCtx() *command.Ctx {
	ctx := command.NewCtx(command.Env{KS: r.Planner.Keyspace, SlotOf: ring.SlotOf, Table: r.Planner.Table, Node: r.Node, Scripts: r.Scripts, NoBlock: true})
	return &ctx
}

// runScript runs a script once, and returns its reply, or nil if an inline run was stopped.
func (a *attempt) runScript(ctx *command.Ctx, p *command.Planned) []byte {
	ctx.Load(p.Caller(a.w.caller), nil, p.Args, 0, nil)
	ctx.Row, ctx.Now, ctx.WriteGuard = p.Row, a.now, a.w.WriteGuard
	if a.predictor != nil {
		a.predictor.ahead.follow(&nameList{names: p.Args[3:]})
	}
	// An error in a skipped reply restarts the script, which the variables of a function's library would show.
	maySkip := !a.plain && !p.Row.CallsFunction()
	var last []byte // the last reply from a primary
	a.script.Inline = a.inline
	reply := ctx.RunLongScript(&a.script, func(row *command.Row, args [][]byte, db, proto int) []byte {
		c := call{Planned: command.Planned{Row: row, Args: row.ArgsFromScript(args), DB: uint8(db), Proto: uint8(proto)}, by: byScript, unused: maySkip && ctx.ReplyUnused()}
		if ctx.AllowsOOM() {
			c.by = byScriptWithOOM
		} else if ctx.HasFlags() {
			c.by = byScriptWithFlags
		}
		last = a.execute(&c)
		return last
	})
	if resp.IsError(reply) && !command.PropagatesError(reply, last) {
		a.errors = append(a.errors, reply)
	}
	return reply
}

// checkWatched asks the primaries whether watched keys have changed.
func (a *attempt) checkWatched(marks []byte) []byte {
	var rd resp.Reader
	rd.Feed(marks)
	cmd, ok, err := rd.Next()
	if !ok || err != nil {
		return errorReply(resp.ErrInternal)
	}
	return a.execute(&call{Planned: command.Planned{Row: a.w.runner.Planner.Table.LookupInternal(cmd.Args), Args: cmd.Args, Proto: a.w.caller.Proto}})
}
