package executor

import (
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
	e.view.RemoveUnserved(&served)
	l.ctx.Load(r.Caller, nil, nil, 0, nil)
	l.onWorker(func(c *command.Ctx) {
		c.Owned = served.Has
		ok = l.read.Work(c, l.r.Raw)
	}, func() {
		e.view.RecheckLease()
		switch l.ctx.Owned = e.view.Local; {
		case l.read.Needs > 0:
			e.runLongRead(l.r, l.read.Needs)
		case ok && e.view.Map == m && l.read.Validate(&l.ctx):
			e.deliver(l, l.r.Tag, []byte("+OK\r\n"))
		case l.read.NoMemory:
			request.Fail(l.ReplySink, l.r.Tag, request.ErrNoMemoryForReply)
		default:
			e.AbandonLongRead(&l.r)
		}
	})
}

// AbandonLongRead routes r as an ordinary MGET, because one of its slots is locked or has moved, or r is invalid.
func (e *Executor) AbandonLongRead(r *request.Request) {
	r.Contended = true
	e.dispatchAgain(r, nil)
}

func (l *longRead) Complete(tag uint32, status []byte) {
	e, c := l.exec, &l.ctx
	if resp.IsError(status) { // the slots have a new primary
		e.router.Hold(&l.r, e.view.HoldDeadline())
		e.req.Wake = true
		return
	}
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
