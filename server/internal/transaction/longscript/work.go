package longscript

import (
	"bytes"
	"errors"
	"sync"
	"time"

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
type Maker struct {
	Works   *planner.Maker
	Scripts *registry.Registry
	Node    command.Node
	GoOn    func(id writeid.ID)   // tells the driver that the work has more steps
	Owner   func(slot uint16) int // node index of a slot's primary in the newest map
	Go      func(func())
	Closed  <-chan struct{} // closed at shutdown, after which scripts get no replies
}

// Work is the txn.Work of a long-running script, or of a MULTI that calls scripts.
type Work struct {
	// HasReplicas, if set before Begin, reports whether a slot has enough replicas for writes. It must be safe for
	// concurrent use.
	Good func(slot uint16) bool

	m       *Maker
	row     *command.Row
	list    []command.Planned // the commands of a transaction, or the one that calls a script
	exec    bool
	caller  command.Caller
	slots   []uint16
	id      writeid.ID
	run     *run // the current attempt
	running *registry.Running
}

// New returns the work for a request, and retains args. The caller must hold a script permit from the registry, which
// End releases. slots are those of the declared keys, or else any local slot.
func (m *Maker) New(row *command.Row, args [][]byte, caller command.Caller, slots []uint16) *Work {
	w := &Work{m: m, row: row, slots: slots, exec: row.IsTransaction(), caller: caller}
	if w.exec {
		w.list, _ = m.Works.Table.Plan(nil, args)
	} else {
		w.list = []command.Planned{{Row: row, Args: args, DB: uint8(caller.DB), Proto: caller.Proto}}
	}
	return w
}

// Slots implements txn.Work.
func (w *Work) Slots() []uint16 { return w.slots }

// SetID implements driver.IDSetter.
func (w *Work) Name(id writeid.ID) { w.id = id }

var (
	errAgain = errors.New("the transaction begins again")
	errOver  = errors.New("the script was interrupted, and all that it has done was taken back")
)

// Begin implements txn.Work. It restarts the script.
func (w *Work) Begin() {
	if w.run != nil {
		w.run.giveUp(errAgain)
	}
	r := &run{w: w, replies: make(chan []byte, 1), over: make(chan struct{})}
	w.run = r
	if w.running == nil {
		w.running = w.m.Scripts.Begin(w.called())
	}
	w.running.Pause() // waiting for locks does not count as run time; Next resumes
	w.running.Attempt(&r.stopper)
	w.m.Go(r.do)
}

// End implements driver.Ender.
func (w *Work) End() {
	if w.run != nil {
		w.run.giveUp(errOver)
		w.run.show()
	}
	if w.running != nil {
		w.m.Scripts.End(w.running)
	}
	w.m.Scripts.LeavePlace()
}

// Next implements txn.Work.
func (w *Work) Next(results [][]byte) []txn.Step {
	w.running.Resume()
	return w.run.next(results)
}

// Reply implements txn.Work.
func (w *Work) Reply() (reply []byte, undo bool) { return w.run.reply, w.run.undo }

// Script implements txn.Scripted.
func (w *Work) Script() (function, ok bool) {
	function, _ = w.called()
	return function, true
}

func (w *Work) called() (function bool, args [][]byte) {
	for _, p := range w.list {
		if p.Row != nil && p.Row.RunsScript() {
			return p.Row.CallsFunction(), p.Args
		}
	}
	return false, nil
}

// attempt is one execution of a Work, on its own goroutine.
type run struct {
	w       *Work
	stopper engine.Stopper
	kept    *registry.Kept // script goroutine only
	replies chan []byte    // replies to the script's commands
	over    chan struct{}  // closed by cancel
	once    sync.Once
	hasAll  bool                 // all slots are locked; script goroutine only
	shown   command.MonitorLines // MONITOR output; script goroutine only until done
	errors  [][]byte             // script errors that no primary has counted; likewise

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
func (r *run) giveUp(why error) {
	r.once.Do(func() {
		close(r.over)
		r.stopper.Stop(why)
	})
}

// report sends the final attempt's commands to MONITOR clients, and counts its errors.
func (r *run) show() {
	r.Lock()
	defer r.Unlock()
	if !r.done {
		return
	}
	r.shown.Publish(r.w.m.Node.Broker())
	if stats := r.w.m.Works.Stats; stats != nil && !r.undo {
		for _, reply := range r.errors {
			stats.Reject(nil, reply)
		}
	}
}

var noMemory = failed(resp.ErrOOM)

// next returns the next steps of the script's current command.
func (r *run) next(results [][]byte) []txn.Step {
	r.Lock()
	defer r.Unlock()
	switch {
	case r.ended:
		return nil
	case r.call == nil:
		return txn.Later
	case !r.begun:
		r.begun, r.steps, results = true, 0, nil
		r.call.Begin()
	}
	steps := r.call.Next(results)
	if r.steps += len(steps); len(steps) > 0 {
		if r.writes.admit(steps, r.w.m.Owner) {
			return steps
		}
		r.call = nil
		return r.takeBack(failed(r.w.row.Refusal(errWritten)))
	}
	reply, undo := r.call.Reply()
	r.call = nil
	// Redis checks maxmemory only before a transaction or a script's first write. Here a primary may refuse a later
	// write, so roll back rather than leave a partial result.
	full := undo && bytes.Equal(reply, noMemory) && (r.writes.any() || r.w.exec)
	if full {
		reply = failed(r.w.row.Refusal(resp.ErrOOM))
	}
	if full || undo && r.steps > 1 { // the command may be partly applied
		return r.takeBack(reply)
	}
	r.writes.endCall(!undo)
	r.replies <- reply // never blocks: the script waits for this one reply
	return txn.Later
}

// abort ends the attempt with a rollback.
func (r *run) takeBack(reply []byte) []txn.Step {
	r.ended, r.undo, r.reply = true, true, reply
	r.stopper.Stop(errOver)
	return nil
}

// run is the attempt's goroutine.
func (r *run) do() {
	w := r.w
	reply, undo := r.all()
	select {
	case <-r.over: // the script may be incomplete, yet its transaction could continue once the lease returns
		reply, undo = failed("ERR "+errOver.Error()), true
	case <-w.m.Closed: // shutdown also stops scripts, and the driver may run a little longer
		reply, undo = failed("ERR "+errOver.Error()), true
	default:
	}
	r.Lock()
	if r.done = true; !r.ended {
		r.ended, r.reply, r.undo = true, reply, undo
		if why := w.running.Killed(); why != nil {
			r.reply, r.undo = w.killed(reply, why), true
		}
	}
	r.Unlock()
	w.m.GoOn(w.id)
}

// killed returns the reply to a killed request. Its results are rolled back, so only the kill error may be shown.
func (w *Work) killed(reply []byte, why error) []byte {
	if resp.IsError(reply) && bytes.Contains(reply, []byte(why.Error())) {
		return reply
	}
	return failed(w.row.Refusal("ERR " + why.Error()))
}

func (r *run) all() (reply []byte, undo bool) {
	w := r.w
	r.kept = command.PinScripts(w.m.Scripts, w.list)
	if !w.exec {
		return r.one(&w.list[0]), false
	}
	if marks := command.WatchCheckRequest(w.list); marks != nil {
		if reply := r.look(marks); len(reply) < 2 || reply[0] != '*' || reply[1] != '0' { // a watched key has changed
			return reply, true
		}
	}
	out, count := resp.Writer{}, 0
	for i := range w.list {
		p := &w.list[i]
		switch {
		case p.Row == nil:
			continue
		case p.Row.Has(command.ReadOnly) && w.m.Works.Table.IsLongReply(len(out.B)):
			out.Error(command.ErrLongTransaction)
		case p.Row.RunsScript() && w.m.Works.Table.IsLongReply(len(out.B)):
			// a script may write, so it cannot be skipped like a read
			return failed(w.row.Refusal(command.ErrLongTransaction)), true
		default:
			out.Raw(r.one(p))
		}
		count++
	}
	out.InsertArray(0, count)
	return out.B, false
}

func (r *run) one(p *command.Planned) []byte {
	if !p.Row.RunsScript() {
		return r.ask(p.Row, p.Args, int(p.DB), int(p.Proto), byTransaction)
	}
	m := r.w.m
	ctx := command.NewCtx(command.Env{
		KS: m.Works.Like, SlotOf: ring.SlotOf, Table: m.Works.Table, Node: m.Node, Scripts: m.Scripts,
		HasMinReplicas: r.w.Good, NoBlock: true,
	})
	ctx.Load(p.Caller(r.w.caller), nil, p.Args, 0, nil)
	ctx.Row, ctx.Now = p.Row, time.Now().UnixMilli()
	if _, err := p.Row.KeyPositions(p.Args, nil); err != nil {
		return failed(err.Error())
	}
	var last []byte // the last reply from a primary
	ctx.RunLongScript(r.kept, &r.stopper, r.w.slots, &r.shown, func(row *command.Row, args [][]byte, db, proto int) []byte {
		by := byScript
		if ctx.AllowsOOM() {
			by = byScriptWithOOM
		} else if ctx.HasFlags() {
			by = byScriptWithFlags
		}
		last = r.ask(row, row.ArgsFromScript(args), db, proto, by)
		return last
	})
	if resp.IsError(ctx.Out.B) && !command.PropagatesError(ctx.Out.B, last) {
		r.errors = append(r.errors, ctx.Out.B)
	}
	r.Lock()
	r.writes.endScript()
	r.Unlock()
	return ctx.Out.B
}

// checkWatched asks the primaries whether watched keys have changed.
func (r *run) look(marks []byte) []byte {
	var rd resp.Reader
	rd.Feed(marks)
	cmd, ok, err := rd.Next()
	if !ok || err != nil {
		return failed(resp.ErrInternal)
	}
	return r.ask(r.w.m.Works.Table.LookupInternal(cmd.Args), cmd.Args, 0, int(r.w.caller.Proto), byTransaction)
}

// execute passes one command to the driver, and waits for its reply.
func (r *run) ask(row *command.Row, args [][]byte, db, proto int, by caller) []byte {
	select {
	case <-r.over: // the driver would block on a reply that is never received
		return failed(errOver.Error())
	default:
	}
	m := r.w.m
	client := r.w.caller
	client.DB, client.Proto = db, uint8(proto) //nolint:gosec // 2 or 3
	call, err := m.Works.New(row, clone(args), client, m.Owner)
	if err != nil {
		return failed(err.Error())
	}
	if r.hasAll {
		planner.HasAll(call)
	}
	r.Lock()
	r.call, r.begun = call, false
	r.writes.beginCall(row, by)
	r.Unlock()
	m.GoOn(r.w.id)
	select {
	case reply := <-r.replies:
		r.hasAll = r.hasAll || row.Route == command.AllPrimaries && !resp.IsError(reply)
		return reply
	case <-r.over:
		return failed(errOver.Error()) // the script has been stopped
	case <-m.Closed:
		r.giveUp(errOver)
		return failed(errOver.Error())
	}
}

func failed(text string) []byte {
	w := resp.Writer{}
	w.Error(text)
	return w.B
}

func clone(args [][]byte) [][]byte {
	size := 0
	for _, arg := range args {
		size += len(arg)
	}
	all, own := longcopy.Room(size), make([][]byte, len(args))
	for i, arg := range args {
		at := len(all)
		all = longcopy.Append(all, arg)
		own[i] = all[at:len(all):len(all)]
	}
	return own
}
