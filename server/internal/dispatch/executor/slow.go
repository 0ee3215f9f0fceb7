package executor

import (
	"sync/atomic"
	"time"

	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
	"github.com/ringcache/ringcache/server/internal/netloop"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
	"github.com/ringcache/ringcache/server/resp"
)

// MaxSlowTasks limits the concurrent background commands of each kind. Further ones wait.
const MaxSlowTasks = 64

// Tasks counts background commands by kind. Each kind has its own permits, so a flood of KEYS cannot starve INFO.
type Tasks [slowKinds]atomic.Int64

const (
	slowViews   = iota // local information: INFO, CLUSTER SLOTS
	slowOrders         // may wait for the leader or for shutdown: CLUSTER DRAIN, SHUTDOWN
	SlowData           // reads keys: KEYS, LCS
	slowSenders        // large values that arrive at the client's pace
	slowSurveys        // may wait for a hung node: INFO commandstats
	slowKinds
)

func slowKind(row *command.Row) int {
	switch {
	case request.SeesKeys(row):
		return SlowData
	case row.Has(command.Admin):
		return slowOrders
	}
	return slowViews
}

// begin acquires a permit for row, or returns false if none is free.
func (t *Tasks) begin(row *command.Row) bool { return t.beginKind(slowKind(row)) }

func (t *Tasks) beginKind(kind int) bool {
	if n := &t[kind]; n.Add(1) > MaxSlowTasks {
		n.Add(-1)
		return false
	}
	return true
}

func (t *Tasks) end(row *command.Row) { t[slowKind(row)].Add(-1) }

// Running returns the number of tasks of all kinds.
func (t *Tasks) Running() (n int64) {
	for i := range t {
		n += t[i].Load()
	}
	return n
}

// RunSlow runs r on its own goroutine, so that it does not stall the event loop.
func (l *Executor) RunSlow(r *request.Request, part bool, slot uint16) request.Verdict {
	n := l.n
	kind := slowKind(r.Row)
	if c, ok := r.To.(interface{ Standalone() bool }); r.Row.QueriesPeers(r.Args, ok && c.Standalone()) {
		kind = slowSurveys
	}
	if !n.Tasks.beginKind(kind) {
		return request.LinkFull
	}
	l.usage.Count[stats.Executed]++
	l.usage.Commands.Publish() // the command may show or reset the statistics of earlier ones
	m, self, settled := l.view.Map, l.view.Self, n.Serving.Copies.Settled()
	ctx := l.Ctx.Fork(n.Workroom)
	ctx.Load(r.Caller, nil, nil, slot, nil) // the worker parses the arguments
	ctx.Row, ctx.Now, ctx.Waiters, ctx.NoBlock = r.Row, l.ev.Now(), n.Waiters, true
	ctx.Owned = func(slot uint16) bool { return m.Slots[slot].Primary == self && m.Slots[slot].Epoch <= settled }
	var far *farPart
	if part {
		far = &farPart{n: n, begun: m}
		l.cover(&far.coverage, r.Cover)
		ctx.Owned, ctx.StillOwned, ctx.DeferSlot, ctx.ResetOwned, ctx.OnlyPart = far.owned, far.still, far.leave, far.anew, isAlone(r.To)
	}
	if least := l.view.Settings.MinReplicas; least > 0 {
		ctx.HasMinReplicas = func(slot uint16) bool { return enough(m, slot, least) }
	}
	if c, ok := r.To.(farClient); ok {
		ctx.Conn = c.FarConn()
	}
	if r.ID.Origin != 0 {
		ctx.Request, ctx.Dedup = r.ID, n.Serving.Copies.Once(callerOf(r.To))
	}
	if len(l.waiting.toServe) > 0 {
		l.serveReady()
	}
	raw := append([]byte(nil), r.Raw...)
	row, to, tag, again := r.Row, r.To, r.Tag, *r
	again.Args, again.Slots = nil, nil
	n.Go(func() {
		began, done := time.Now(), false
		defer func() {
			if !done {
				n.Panicked(&ctx, request.ID{To: to, Tag: tag})
			}
		}()
		var rd resp.Reader
		rd.SetLimits(request.BusLimits)
		rd.Feed(raw)
		cmd, ok, err := rd.Next()
		outcome := command.Done
		if err != nil || !ok {
			ctx.Out.Error(resp.ErrInternal)
		} else {
			ctx.Args = cmd.Args
			if outcome = ctx.Execute(row); part {
				far.finish(&ctx)
			}
		}
		done = true
		ctx.ReleaseBudget()
		if outcome == command.Locked {
			n.Tasks[kind].Add(-1)
			again.Raw = raw
			l.ev.PostWait(n.Context, func() {
				l.onward.Hold(&again, l.view.HoldFor(l.ev.Mono(), 0))
			})
			return
		}
		n.Tasks[kind].Add(-1) // before waking the loop, which may start another task
		asleep := ctx.TakeReplyDelay()
		took := time.Since(began) + asleep
		n.postAfter(l.ev, asleep, to, func() {
			reply := ctx.Out.B
			l.record(row, cmd.Args, reply, took, request.ID{To: to, Tag: tag})
			l.usage.RanBeside(&ctx, row, len(raw), len(reply), took)
			if part || request.SeesKeys(row) {
				l.deliver(to, tag, reply)
			} else {
				to.Complete(tag, reply)
			}
			l.takeReady(&ctx)
			l.req.Wake = true
		})
	})
	return request.Finished
}

// disconnectPollInterval is how often postAfter checks that the client is still connected.
const sleepLook = time.Second

// postAfter runs fn on the event loop after d, unless sink goes away meanwhile. It uses a timer, not a goroutine.
func (n *Shared) postAfter(ev *netloop.Loop, d time.Duration, to request.ReplySink, fn func()) {
	if d <= 0 {
		ev.PostWait(n.Context, fn)
		return
	}
	now := min(d, sleepLook)
	time.AfterFunc(now, func() {
		ev.PostWait(n.Context, func() {
			switch {
			case to.Gone():
			case d > now:
				n.postAfter(ev, d-now, to, fn)
			default:
				fn()
			}
		})
	})
}

// Offload runs work on a worker, and afterwards the callback then on the event loop.
func (l *Executor) WorkBeside(work func(c *command.Ctx), then func()) {
	n := l.n
	ctx := l.Ctx.Fork(n.Workroom)
	ctx.Now = l.ev.Now()
	n.Tasks[SlowData].Add(1) // exempt from MaxSlowTasks, because the input has already been fetched
	n.Go(func() {
		work(&ctx)
		ctx.ReleaseBudget()
		n.Tasks[SlowData].Add(-1)
		l.ev.PostWait(n.Context, func() {
			then()
			l.req.Wake = true
		})
	})
}
