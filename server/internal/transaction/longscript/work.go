package longscript

import (
	"bytes"
	"errors"
	"sync"

	"github.com/ringcache/ringcache/internal/longcopy"
	"github.com/ringcache/ringcache/internal/writeid"
	"github.com/ringcache/ringcache/replication/txn"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/scripting/engine"
	"github.com/ringcache/ringcache/server/internal/scripting/registry"
	"github.com/ringcache/ringcache/server/internal/transaction/planner"
	"github.com/ringcache/ringcache/server/resp"
)

// Runner creates the [Work] of scripts. A node has one. All fields are required.
type Runner struct {
	Planner *planner.Planner
	Scripts *registry.Registry
	Node    command.Node
	Resume  func(id writeid.ID)   // tells the driver that the work has more steps
	Primary func(slot uint16) int // node index of a slot's primary in the newest map
	Go      func(func())
	Closed  <-chan struct{} // closed at shutdown, after which scripts get no replies
}

// Work is the txn.Work of a long-running script, or of a MULTI that calls scripts.
type Work struct {
	// HasReplicas, if set before Begin, reports whether a slot has enough replicas for writes. It must be safe for
	// concurrent use.
	HasReplicas func(slot uint16) bool

	runner  *Runner
	row     *command.Row
	list    []command.Planned // the commands of a transaction, or the one that calls a script
	exec    bool
	caller  command.Caller
	slots   []uint16
	id      writeid.ID
	attempt *attempt // the current attempt
	running *registry.Running
}

// New returns the work for a request, and retains args. slots are those of the declared keys, or else any local slot.
func (r *Runner) New(row *command.Row, args [][]byte, caller command.Caller, slots []uint16) *Work {
	w := &Work{runner: r, row: row, slots: slots, exec: row.IsTransaction(), caller: caller}
	if w.exec {
		w.list, _ = r.Planner.Table.Plan(nil, args)
	} else {
		w.list = []command.Planned{{Row: row, Args: args, DB: uint8(caller.DB), Proto: caller.Proto}}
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
	if w.attempt != nil {
		w.attempt.cancel(errRestarted)
	}
	r := &attempt{w: w, replies: make(chan []byte, 1), cancelled: make(chan struct{})}
	w.attempt = r
	if w.running == nil {
		w.running = w.runner.Scripts.Begin(w.firstScript())
	}
	w.running.Pause() // waiting for locks and a permit does not count as run time
	w.running.Attempt(&r.stopper)
}

// SetTime implements txn.Timed.
func (w *Work) SetTime(unixMillis int64) { w.attempt.now = unixMillis }

// End implements driver.Ender.
func (w *Work) End() {
	if w.attempt != nil {
		w.attempt.cancel(errInterrupted)
		w.attempt.report()
	}
	if w.running != nil {
		w.runner.Scripts.End(w.running)
	}
}

// Next implements txn.Work.
func (w *Work) Next(results [][]byte) []txn.Step {
	if a := w.attempt; !a.started {
		a.started = true
		w.runner.Go(a.run)
	}
	return w.attempt.next(results)
}

// Reply implements txn.Work.
func (w *Work) Reply() (reply []byte, undo bool) { return w.attempt.reply, w.attempt.undo }

// Script implements txn.Scripted.
func (w *Work) Script() (function, ok bool) {
	function, _ = w.firstScript()
	return function, true
}

func (w *Work) firstScript() (function bool, args [][]byte) {
	for _, p := range w.list {
		if p.Row != nil && p.Row.RunsScript() {
			return p.Row.CallsFunction(), p.Args
		}
	}
	return false, nil
}

// attempt is one execution of a Work, on its own goroutine.
type attempt struct {
	w            *Work
	started      bool  // the goroutine has been started; driver only
	now          int64 // the attempt's time, unix ms
	stopper      engine.Stopper
	pinned       *registry.Snapshot // the scripts pinned for this attempt; script goroutine only
	replies      chan []byte        // replies to the script's commands
	cancelled    chan struct{}      // closed by cancel
	once         sync.Once
	allLocked    bool                 // all slots are locked; script goroutine only
	monitorLines command.MonitorLines // MONITOR output; script goroutine only until done
	errors       [][]byte             // script errors that no primary has counted; script goroutine only until done

	sync.Mutex          // guards the fields below
	call       txn.Work // the command that the script waits for
	begun      bool
	steps      int // steps issued for call
	writes     writes
	ended      bool
	done       bool // the script goroutine has finished
	reply      []byte
	undo       bool // the attempt must be rolled back
}

// cancel stops the attempt because its transaction has ended or restarts.
func (a *attempt) cancel(why error) {
	a.once.Do(func() {
		close(a.cancelled)
		a.stopper.Stop(why)
	})
}

// report sends the final attempt's commands to MONITOR clients, and counts its errors.
func (a *attempt) report() {
	a.Lock()
	defer a.Unlock()
	if !a.done {
		return
	}
	a.monitorLines.Publish(a.w.runner.Node.Broker())
	if stats := a.w.runner.Planner.Stats; stats != nil && !a.undo {
		for _, reply := range a.errors {
			stats.Reject(nil, reply)
		}
	}
}

var noMemory = errorReply(resp.ErrOOM)

// next returns the next steps of the script's current command.
func (a *attempt) next(results [][]byte) []txn.Step {
	a.Lock()
	defer a.Unlock()
	switch {
	case a.ended:
		return nil
	case a.call == nil:
		return txn.Later
	case !a.begun:
		a.begun, a.steps, results = true, 0, nil
		a.call.Begin()
	}
	steps := a.call.Next(results)
	if a.steps += len(steps); len(steps) > 0 {
		if a.writes.admit(steps, a.w.runner.Primary) {
			return steps
		}
		a.call = nil
		return a.abort(errorReply(a.w.row.Refusal(errWritten)))
	}
	reply, undo := a.call.Reply()
	a.call = nil
	// Redis checks maxmemory only before a transaction or a script's first write. Here a primary may refuse a later
	// write, so roll back rather than leave a partial result.
	full := undo && bytes.Equal(reply, noMemory) && (a.writes.any() || a.w.exec)
	if full {
		reply = errorReply(a.w.row.Refusal(resp.ErrOOM))
	}
	if full || undo && a.steps > 1 { // the command may be partly applied
		return a.abort(reply)
	}
	a.writes.endCall(!undo)
	a.replies <- reply // never blocks: the script waits for this one reply
	return txn.Later
}

// abort ends the attempt with a rollback.
func (a *attempt) abort(reply []byte) []txn.Step {
	a.ended, a.undo, a.reply = true, true, reply
	a.stopper.Stop(errInterrupted)
	return nil
}

// run is the attempt's goroutine.
func (a *attempt) run() {
	w := a.w
	reply, undo := errorReply("ERR "+errInterrupted.Error()), true
	if w.runner.Scripts.WaitPermit(a.cancelled) {
		w.running.Resume()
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
	if a.done = true; !a.ended {
		a.ended, a.reply, a.undo = true, reply, undo
		if why := w.running.Killed(); why != nil {
			a.reply, a.undo = w.killed(reply, why), true
		}
	}
	a.Unlock()
	w.runner.Resume(w.id)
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
	a.pinned = command.PinScripts(w.runner.Scripts, w.list)
	if !w.exec {
		return a.runCommand(&w.list[0]), false
	}
	if marks := command.WatchCheckRequest(w.list); marks != nil {
		// Any reply but an empty array means that a watched key has changed, or that the check failed.
		if reply := a.checkWatched(marks); len(reply) < 2 || reply[0] != '*' || reply[1] != '0' {
			return reply, true
		}
	}
	out, count := resp.Writer{}, 0
	for i := range w.list {
		p := &w.list[i]
		switch {
		case p.Row == nil:
			continue
		case p.Row.Has(command.ReadOnly) && w.runner.Planner.Table.IsLongReply(len(out.B)):
			out.Error(command.ErrLongTransaction)
		case p.Row.RunsScript() && w.runner.Planner.Table.IsLongReply(len(out.B)):
			// a script may write, so it cannot be skipped like a read
			return errorReply(w.row.Refusal(command.ErrLongTransaction)), true
		default:
			out.Raw(a.runCommand(p))
		}
		count++
	}
	out.InsertArray(0, count)
	return out.B, false
}

func (a *attempt) runCommand(p *command.Planned) []byte {
	if !p.Row.RunsScript() {
		return a.execute(p.Row, p.Args, int(p.DB), int(p.Proto), byTransaction)
	}
	m := a.w.runner
	ctx := command.NewCtx(command.Env{
		KS: m.Planner.Keyspace, SlotOf: ring.SlotOf, Table: m.Planner.Table, Node: m.Node, Scripts: m.Scripts,
		HasMinReplicas: a.w.HasReplicas, NoBlock: true,
	})
	ctx.Load(p.Caller(a.w.caller), nil, p.Args, 0, nil)
	ctx.Row, ctx.Now = p.Row, a.now
	if _, err := p.Row.KeyPositions(p.Args, nil); err != nil {
		return errorReply(err.Error())
	}
	var last []byte // the last reply from a primary
	ctx.RunLongScript(a.pinned, &a.stopper, a.w.slots, &a.monitorLines, func(row *command.Row, args [][]byte, db, proto int) []byte {
		by := byScript
		if ctx.AllowsOOM() {
			by = byScriptWithOOM
		} else if ctx.HasFlags() {
			by = byScriptWithFlags
		}
		last = a.execute(row, row.ArgsFromScript(args), db, proto, by)
		return last
	})
	if resp.IsError(ctx.Out.B) && !command.PropagatesError(ctx.Out.B, last) {
		a.errors = append(a.errors, ctx.Out.B)
	}
	a.Lock()
	a.writes.endScript()
	a.Unlock()
	return ctx.Out.B
}

// checkWatched asks the primaries whether watched keys have changed.
func (a *attempt) checkWatched(marks []byte) []byte {
	var rd resp.Reader
	rd.Feed(marks)
	cmd, ok, err := rd.Next()
	if !ok || err != nil {
		return errorReply(resp.ErrInternal)
	}
	return a.execute(a.w.runner.Planner.Table.LookupInternal(cmd.Args), cmd.Args, 0, int(a.w.caller.Proto), byTransaction)
}

// execute passes one command to the driver, and waits for its reply.
func (a *attempt) execute(row *command.Row, args [][]byte, db, proto int, by caller) []byte {
	select {
	case <-a.cancelled: // submit nothing more: the driver would block on a reply that nobody receives
		return errorReply(errInterrupted.Error())
	default:
	}
	m := a.w.runner
	client := a.w.caller
	client.DB, client.Proto = db, uint8(proto)
	call, err := m.Planner.New(row, clone(args), client, m.Primary)
	if err != nil {
		return errorReply(err.Error())
	}
	if a.allLocked {
		planner.SetAllLocked(call)
	}
	a.Lock()
	a.call, a.begun = call, false
	a.writes.beginCall(row, by)
	a.Unlock()
	m.Resume(a.w.id)
	select {
	case reply := <-a.replies:
		a.allLocked = a.allLocked || row.Route == command.AllPrimaries && !resp.IsError(reply)
		return reply
	case <-a.cancelled:
		return errorReply(errInterrupted.Error()) // the script has been stopped
	case <-m.Closed:
		a.cancel(errInterrupted)
		return errorReply(errInterrupted.Error())
	}
}

func errorReply(text string) []byte {
	w := resp.Writer{}
	w.Error(text)
	return w.B
}

func clone(args [][]byte) [][]byte {
	size := 0
	for _, arg := range args {
		size += len(arg)
	}
	all, own := longcopy.Alloc(size), make([][]byte, len(args))
	for i, arg := range args {
		at := len(all)
		all = longcopy.Append(all, arg)
		own[i] = all[at:len(all):len(all)]
	}
	return own
}
