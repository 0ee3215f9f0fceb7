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

// MaxSlowTasks bounds the slow commands of one kind that run at once beside the loops; further ones wait in their sessions.
const MaxSlowTasks = 64

// Tasks counts the commands that run beside the loops, by kind. No kind takes the places of another: however many clients search the
// keys or wait for the leader, INFO and CLUSTER SLOTS answer.
type Tasks [slowKinds]atomic.Int64

const (
	slowViews   = iota // what the node knows: INFO, CLUSTER SLOTS
	slowOrders         // what administers, and may wait for the leader or for the end: CLUSTER DRAIN, SHUTDOWN
	SlowData           // what reads keys: KEYS, LCS
	slowSenders        // long values that clients are sending, which may take them as long as they like
	slowSurveys        // what may wait for a node that hangs: INFO commandstats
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

// begin takes a place for row, or answers false where there is none.
func (t *Tasks) begin(row *command.Row) bool { return t.beginKind(slowKind(row)) }

func (t *Tasks) beginKind(kind int) bool {
	if n := &t[kind]; n.Add(1) > MaxSlowTasks {
		n.Add(-1)
		return false
	}
	return true
}

func (t *Tasks) end(row *command.Row) { t[slowKind(row)].Add(-1) }

// Running is how many there are of all kinds.
func (t *Tasks) Running() (n int64) {
	for i := range t {
		n += t[i].Load()
	}
	return n
}

// RunSlow executes r on a goroutine of its own, so that no loop stops for it.
func (l *Executor) RunSlow(r *request.Request, part bool, slot uint16) request.Verdict {
	n := l.n
	kind := slowKind(r.Row)
	if c, ok := r.To.(interface{ Standalone() bool }); r.Row.Surveys(r.Args, ok && c.Standalone()) {
		kind = slowSurveys
	}
	if !n.Tasks.beginKind(kind) {
		return request.LinkFull
	}
	l.usage.Count[stats.Executed]++
	l.usage.Commands.Publish() // it may show or reset the counts of the commands before it
	m, self, settled := l.view.Map, l.view.Self, n.Serving.Copies.Settled()
	ctx := l.Ctx.Fork(n.Workroom)
	ctx.Load(r.Caller, nil, nil, slot, nil) // the worker parses the arguments
	ctx.Row, ctx.Now, ctx.Waiters, ctx.NoBlock = r.Row, l.ev.Now(), n.Waiters, true
	ctx.Owned = func(slot uint16) bool { return m.Slots[slot].Primary == self && m.Slots[slot].Epoch <= settled }
	var far *farPart
	if part {
		far = &farPart{n: n, begun: m}
		l.cover(&far.coverage, r.Cover)
		ctx.Owned, ctx.Still, ctx.Leave, ctx.Anew, ctx.Alone = far.owned, far.still, far.leave, far.anew, isAlone(r.To)
	}
	if least := l.view.Settings.MinReplicas; least > 0 {
		ctx.Good = func(slot uint16) bool { return enough(m, slot, least) }
	}
	if c, ok := r.To.(farClient); ok {
		ctx.Conn = c.FarConn()
	}
	if r.ID.Origin != 0 {
		ctx.Request, ctx.Once = r.ID, n.Serving.Copies.Once(callerOf(r.To))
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
		ctx.LeaveRoom()
		if outcome == command.Locked {
			n.Tasks[kind].Add(-1)
			again.Raw = raw
			l.ev.PostWait(n.Context, func() {
				l.onward.Hold(&again, l.view.HoldFor(l.ev.Mono(), 0))
			})
			return
		}
		n.Tasks[kind].Add(-1) // before the loop is told, which then may start another
		asleep := ctx.Asleep()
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

// sleepLook is how often it is looked whether the client still is there whose reply sleeps.
const sleepLook = time.Second

// postAfter has the loop run fn after some time, unless whom it is for has gone. A timer is all that waits.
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

// WorkBeside has a worker do what a command has left to do that has been given a place before, and then tells the loop.
func (l *Executor) WorkBeside(work func(c *command.Ctx), then func()) {
	n := l.n
	ctx := l.Ctx.Fork(n.Workroom)
	ctx.Now = l.ev.Now()
	n.Tasks[SlowData].Add(1) // not refused here: what it was asked for has been fetched
	n.Go(func() {
		work(&ctx)
		ctx.LeaveRoom()
		n.Tasks[SlowData].Add(-1)
		l.ev.PostWait(n.Context, func() {
			then()
			l.req.Wake = true
		})
	})
}
