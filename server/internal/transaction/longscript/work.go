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

// Maker makes the works of scripts. A node has one. All fields must be set.
type Maker struct {
	Works   *planner.Maker
	Scripts *registry.Registry
	Node    command.Node
	GoOn    func(id writeid.ID)   // says that a work can tell more
	Owner   func(slot uint16) int // who has a slot, by the newest map
	Go      func(func())
	Closed  <-chan struct{} // when the node ends: nobody answers scripts then
}

// Work is a script that runs beside the event loops. It is a txn.Work.
type Work struct {
	// Good is command.Ctx.Good, for any goroutine. It may be set before the work begins.
	Good func(slot uint16) bool

	m       *Maker
	row     *command.Row      // of the request
	list    []command.Planned // the commands of a transaction, or the one that calls a script
	exec    bool
	caller  command.Caller
	slots   []uint16
	id      writeid.ID
	run     *run // the attempt that is under way
	running *registry.Running
}

// New makes the work of a call of a script, or of a transaction with such calls, which has taken a place. It keeps args. slots are those of its keys, or any one that this
// node has.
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

// Name implements together.Named.
func (w *Work) Name(id writeid.ID) { w.id = id }

var (
	errAgain = errors.New("the transaction begins again")
	errOver  = errors.New("the script was interrupted, and all that it has done was taken back")
)

// Begin implements txn.Work: the script begins anew.
func (w *Work) Begin() {
	if w.run != nil {
		w.run.giveUp(errAgain)
	}
	r := &run{w: w, replies: make(chan []byte, 1), over: make(chan struct{})}
	w.run = r
	if w.running == nil {
		w.running = w.m.Scripts.Begin(w.called())
	}
	w.running.Pause() // until Next: a later attempt first waits for its slots
	w.running.Attempt(&r.stopper)
	w.m.Go(r.do)
}

// End implements together.Ended.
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

// called is the first script that is called.
func (w *Work) called() (function bool, args [][]byte) {
	for _, p := range w.list {
		if p.Row != nil && p.Row.RunsScript() {
			return p.Row.CallsFunction(), p.Args
		}
	}
	return false, nil
}

// run is one attempt to run the script.
type run struct {
	w       *Work
	stopper engine.Stopper
	kept    *registry.Kept // only the script looks at it
	replies chan []byte    // to what the script has called
	over    chan struct{}  // closed when the attempt is given up
	once    sync.Once
	hasAll  bool          // the transaction has all slots; only the script looks at it
	shown   command.Lines // what scripts have called; the same, until done is set
	errors  [][]byte      // replies of scripts that no owner has counted; the same

	sync.Mutex          // guards what follows
	call       txn.Work // what the script has called
	begun      bool
	steps      int // of the call
	writes     writes
	ended      bool
	done       bool // its goroutine is through
	reply      []byte
	undo       bool // nothing of the script may remain
}

// giveUp ends an attempt whose transaction is over, or begins again.
func (r *run) giveUp(why error) {
	r.once.Do(func() {
		close(r.over)
		r.stopper.Stop(why)
	})
}

// show gives the monitors what the scripts of the last attempt have called, and counts their errors.
func (r *run) show() {
	r.Lock()
	defer r.Unlock()
	if !r.done {
		return
	}
	r.shown.Show(r.w.m.Node.News())
	if stats := r.w.m.Works.Stats; stats != nil && !r.undo {
		for _, reply := range r.errors {
			stats.Reject(nil, reply)
		}
	}
}

var noMemory = failed(resp.ErrOOM)

// next returns the next steps of what the script has called.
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
	// Redis asks for memory before a transaction, and before the first write of a script. An owner may refuse a later write, and that would leave a part done.
	full := undo && bytes.Equal(reply, noMemory) && (r.writes.any() || r.w.exec)
	if full {
		reply = failed(r.w.row.Refusal(resp.ErrOOM))
	}
	if full || undo && r.steps > 1 { // a part of the command may have been done
		return r.takeBack(reply)
	}
	r.writes.endCall(!undo)
	r.replies <- reply // there is room: the script waits for it
	return txn.Later
}

// takeBack ends the attempt so that nothing of it remains. There are no further steps.
func (r *run) takeBack(reply []byte) []txn.Step {
	r.ended, r.undo, r.reply = true, true, reply
	r.stopper.Stop(errOver)
	return nil
}

// do runs the script, or the commands of the transaction.
func (r *run) do() {
	w := r.w
	reply, undo := r.all()
	select {
	case <-r.over: // it may have been cut short, and its transaction may go on all the same: when the node has its lease again
		reply, undo = failed("ERR "+errOver.Error()), true
	case <-w.m.Closed: // that stops scripts, too, and the driver may go on for a moment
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

// killed is the reply to a request that was killed, and would have had this one. Other commands of a transaction have their results all the same, and so has a script that
// was just about to end. All of that is taken back, so the client must not get it.
func (w *Work) killed(reply []byte, why error) []byte {
	if resp.IsError(reply) && bytes.Contains(reply, []byte(why.Error())) {
		return reply
	}
	return failed(w.row.Refusal("ERR " + why.Error()))
}

func (r *run) all() (reply []byte, undo bool) {
	w := r.w
	r.kept = command.KeepScripts(w.m.Scripts, w.list)
	if !w.exec {
		return r.one(&w.list[0]), false
	}
	if marks := command.Marks(w.list); marks != nil {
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
		case p.Row.RunsScript() && w.m.Works.Table.IsLongReply(len(out.B)): // it may write, and make a reply of any length
			return failed(w.row.Refusal(command.ErrLongTransaction)), true
		default:
			out.Raw(r.one(p))
		}
		count++
	}
	out.InsertArray(0, count)
	return out.B, false
}

// one runs a command.
func (r *run) one(p *command.Planned) []byte {
	if !p.Row.RunsScript() {
		return r.ask(p.Row, p.Args, int(p.DB), int(p.Proto), byTransaction)
	}
	m := r.w.m
	ctx := command.NewCtx(command.Env{
		KS: m.Works.Like, SlotOf: ring.SlotOf, Table: m.Works.Table, Node: m.Node, Scripts: m.Scripts,
		Good: r.w.Good, NoBlock: true,
	})
	ctx.Load(p.Caller(r.w.caller), nil, p.Args, 0, nil)
	ctx.Row, ctx.Now = p.Row, time.Now().UnixMilli()
	if _, err := p.Row.KeyPositions(p.Args, nil); err != nil {
		return failed(err.Error())
	}
	var last []byte // of an owner
	ctx.RunApart(r.kept, &r.stopper, r.w.slots, &r.shown, func(row *command.Row, args [][]byte, db, proto int) []byte {
		by := byScript
		if ctx.AllowsOOM() {
			by = byScriptWithOOM
		} else if ctx.HasFlags() {
			by = byScriptWithFlags
		}
		last = r.ask(row, row.CalledByScript(args), db, proto, by)
		return last
	})
	if resp.IsError(ctx.Out.B) && !command.PassesOn(ctx.Out.B, last) {
		r.errors = append(r.errors, ctx.Out.B)
	}
	r.Lock()
	r.writes.endScript()
	r.Unlock()
	return ctx.Out.B
}

// look asks whether watched keys have changed.
func (r *run) look(marks []byte) []byte {
	var rd resp.Reader
	rd.Feed(marks)
	cmd, ok, err := rd.Next()
	if !ok || err != nil {
		return failed(resp.ErrInternal)
	}
	return r.ask(r.w.m.Works.Table.LookupInner(cmd.Args), cmd.Args, 0, int(r.w.caller.Proto), byTransaction)
}

// ask has a command done that a script calls, or else one of the transaction.
func (r *run) ask(row *command.Row, args [][]byte, db, proto int, by caller) []byte {
	select {
	case <-r.over: // nobody would take the reply, and the driver would wait to hand it over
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
		r.hasAll = r.hasAll || row.Route == command.Everywhere && !resp.IsError(reply)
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
