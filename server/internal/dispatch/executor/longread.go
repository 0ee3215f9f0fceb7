package executor

import (
	"time"

	"github.com/ringcache/ringcache/internal/longcopy"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
	"github.com/ringcache/ringcache/server/resp"
)

// longRead is the job of a command.LongRead. As a reply sink, it waits at the replication barrier in place of the
// reply, which a worker assembles afterwards.
type longRead struct {
	*job
	request.ReplySink
	read command.LongRead
	size int64 // the share of the work budget that the values have needed
}

// RunLongRead runs an MGET off the event loop. r must own its bytes, and needs no Args.
func (e *Executor) RunLongRead(r *request.Request) { e.runLongRead(*r, 2*int64(len(r.Raw))) }

// runLongRead waits for that many bytes of the work budget. It starts over if the values turn out to need more.
func (e *Executor) runLongRead(r request.Request, bytes int64) {
	if r.Sink.Gone() {
		return
	}
	if !e.reserve(bytes) {
		e.enqueue(r.Sink, bytes, false, func() { e.runLongRead(r, bytes) })
		return
	}
	l := &longRead{job: e.newJob(SlowData, &r), ReplySink: r.Sink}
	l.ctx.HoldBudget(bytes)
	m, served, ok := e.view.Map, *ring.EverySlot(), false
	stillServed := func(slot uint16) bool {
		return served.Has(slot) && e.view.Local(slot) && e.view.Map.Slots[slot].Epoch == m.Slots[slot].Epoch
	}
	e.view.RemoveUnserved(&served)
	l.ctx.Load(r.Caller, nil, nil, 0, nil)
	l.onWorker(func(c *command.Ctx) {
		c.Owned = served.Has
		ok = l.read.Work(c, l.r.Raw)
		l.size = c.BudgetHeld()
	}, func() {
		e.view.RecheckLease()
		l.ctx.Owned = stillServed
		alone := len(e.view.Map.Nodes) == 1 // a single node's MGET is atomic, as in Redis
		switch ok = ok && l.read.Validate(&l.ctx, alone); {
		case ok && (l.read.Missing == 0 || !alone && l.read.Missing < command.OffloadThreshold):
			e.deliver(l, l.r.Tag, []byte("+OK\r\n"))
		case ok:
			e.router.RestartLongRead(&l.r, l.read.AppendMissing(nil, 1))
		case l.read.Needs > 0:
			e.runLongRead(l.r, l.read.Needs)
		case l.read.NoMemory:
			request.Fail(l.ReplySink, l.r.Tag, request.ErrNoMemoryForReply)
		default:
			e.AbandonLongRead(&l.r)
		}
	})
}

// AbandonLongRead routes r as an ordinary MGET, which reports why r is invalid, or can be held.
func (e *Executor) AbandonLongRead(r *request.Request) {
	r.Contended = true
	e.dispatchAgain(r, nil)
}

// Complete is called when the barrier opens. It requests the missing keys, if there are any.
func (l *longRead) Complete(tag uint32, status []byte) {
	switch e := l.exec; {
	case resp.IsError(status): // the slots have a new primary
		e.router.RestartLongRead(&l.r, nil)
	case l.read.Missing > 0:
		e.shared.WorkBudget.Charge(l.size) // the values stay in memory
		l.ctx.HoldBudget(l.size)
		m, rest := &missingKeys{longRead: l}, l.r
		m.timer = time.AfterFunc(maxMissingWait, func() { l.post(m.dropValues) })
		rest.Raw, rest.Sink = l.read.AppendMissing(nil, l.read.Missing), m
		rest.Args = request.Parse(rest.Raw)
		e.router.DispatchOrHold(rest)
	default:
		l.finish(tag)
	}
}

// missingKeys is the reply sink of the ordinary MGET for the keys that a long read could not read.
type missingKeys struct {
	*longRead
	timer             *time.Timer
	answered, dropped bool
}

// maxMissingWait is how long a long read keeps its values and its budget while it waits for the missing keys. Without a
// limit it could deadlock: their MGET may be held behind a request that waits in the work queue for that budget.
const maxMissingWait = 250 * time.Millisecond

func (m *missingKeys) dropValues() {
	if !m.answered {
		m.read, m.dropped = command.LongRead{}, true
		m.ctx.ReleaseBudget()
	}
}

// Gone is always false, so that Complete gets to release the budget.
func (*missingKeys) Gone() bool { return false }

func (m *missingKeys) Complete(tag uint32, reply []byte) {
	m.timer.Stop()
	switch m.answered = true; {
	case resp.IsError(reply):
		m.ctx.ReleaseBudget()
		m.ReplySink.Complete(tag, reply)
	case m.dropped:
		m.exec.router.RestartLongRead(&m.r, nil)
	default:
		m.read.Rest = longcopy.Append(nil, reply)
		m.finish(tag)
	}
}

// finish assembles the reply on a worker, and delivers it.
func (l *longRead) finish(tag uint32) {
	e, c := l.exec, &l.ctx
	e.shared.Tasks[SlowData].Add(1)
	l.onWorker(l.read.Finish, func() {
		e.counters.Count[stats.Executed]++
		e.counters.Commands.Begin(c.Row)
		e.counters.Commands.End(c.Row, c.Out.B)
		shown := command.SlowlogArgsOfRaw(l.r.Raw)
		e.counters.Commands.RecordWithLogArgs(c.Row, shown, l.took)
		e.recordCost(&stats.Cost{Row: c.Row, Args: c.Args, Shown: shown, In: len(l.r.Raw), Out: len(c.Out.B), Took: l.took}, l.id())
		e.counters.RecordOffloaded(c, c.Row, len(l.r.Raw), len(c.Out.B), l.took)
		request.CompleteImmutable(l.ReplySink, tag, c.Out.B)
	})
}
