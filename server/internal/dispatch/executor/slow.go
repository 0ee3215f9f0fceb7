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
	slowInfo       = iota // local information: INFO, CLUSTER SLOTS
	slowAdmin             // may wait for the leader or for shutdown: CLUSTER DRAIN, SHUTDOWN
	SlowData              // reads keys: KEYS, LCS
	slowUploads           // large values that arrive at the client's pace
	slowBroadcasts        // may wait for a hung node: INFO commandstats
	slowKinds
)

func slowKind(row *command.Row) int {
	switch {
	case request.SeesKeys(row):
		return SlowData
	case row.Has(command.Admin):
		return slowAdmin
	}
	return slowInfo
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
func (e *Executor) RunSlow(r *request.Request, part bool, slot uint16) request.Verdict {
	n := e.shared
	kind := slowKind(r.Row)
	if c, ok := r.Sink.(interface{ Standalone() bool }); r.Row.QueriesPeers(r.Args, ok && c.Standalone()) {
		kind = slowBroadcasts
	}
	if !n.Tasks.beginKind(kind) {
		return request.LinkFull
	}
	e.counters.Count[stats.Executed]++
	e.counters.Commands.Publish() // the command may show or reset the statistics of earlier ones
	m, self, settled := e.view.Map, e.view.Self, n.Ownership.Replicator.AppliedEpoch()
	ctx := e.Ctx.Fork(n.WorkBudget)
	ctx.Load(r.Caller, nil, nil, slot, nil) // the worker parses the arguments
	ctx.Row, ctx.Now, ctx.Waiters, ctx.NoBlock = r.Row, e.loop.Now(), n.Waiters, true
	ctx.Owned = func(slot uint16) bool { return m.Slots[slot].Primary == self && m.Slots[slot].Epoch <= settled }
	var wp *workerPart
	if part {
		wp = &workerPart{shared: n, startMap: m}
		e.cover(&wp.coverage, r.Cover)
		ctx.Owned, ctx.StillOwned, ctx.DeferSlot, ctx.ResetOwned, ctx.OnlyPart = wp.owned, wp.stillOwned, wp.skip, wp.restart, isOnlyPart(r.Sink)
	}
	if least := e.view.Settings.MinReplicas; least > 0 {
		ctx.HasMinReplicas = func(slot uint16) bool { return hasInSync(m, slot, least) }
	}
	if c, ok := r.Sink.(localClient); ok {
		ctx.Conn = c.WorkerConn()
	}
	if r.ID.Origin != 0 {
		ctx.Request, ctx.Dedup = r.ID, n.Ownership.Replicator.NewDedup(peerConnOf(r.Sink))
	}
	if len(e.blocked.toServe) > 0 {
		e.serveReady()
	}
	raw := append([]byte(nil), r.Raw...)
	row, sink, tag, retry := r.Row, r.Sink, r.Tag, *r
	retry.Args, retry.Slots = nil, nil
	n.Go(func() {
		began, done := time.Now(), false
		defer func() {
			if !done {
				n.Panicked(&ctx, request.ID{Sink: sink, Tag: tag})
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
				wp.finish(&ctx)
			}
		}
		done = true
		ctx.ReleaseBudget()
		if outcome == command.Locked {
			n.Tasks[kind].Add(-1)
			retry.Raw = raw
			e.loop.PostWait(n.Context, func() {
				e.router.Hold(&retry, e.view.HoldDeadline(e.loop.Mono(), 0))
			})
			return
		}
		n.Tasks[kind].Add(-1) // before waking the loop, which may start another task
		asleep := ctx.TakeReplyDelay()
		took := time.Since(began) + asleep
		n.postAfter(e.loop, asleep, sink, func() {
			reply := ctx.Out.B
			e.record(row, cmd.Args, reply, took, request.ID{Sink: sink, Tag: tag})
			e.counters.RecordOffloaded(&ctx, row, len(raw), len(reply), took)
			if part || request.SeesKeys(row) {
				e.deliver(sink, tag, reply)
			} else {
				sink.Complete(tag, reply)
			}
			e.takeReady(&ctx)
			e.req.Wake = true
		})
	})
	return request.Finished
}

// disconnectPollInterval is how often postAfter checks that the client is still connected.
const disconnectPollInterval = time.Second

// postAfter runs fn on the event loop after d, unless sink goes away meanwhile. It uses a timer, not a goroutine.
func (sh *Shared) postAfter(ev *netloop.Loop, d time.Duration, sink request.ReplySink, fn func()) {
	if d <= 0 {
		ev.PostWait(sh.Context, fn)
		return
	}
	now := min(d, disconnectPollInterval)
	time.AfterFunc(now, func() {
		ev.PostWait(sh.Context, func() {
			switch {
			case sink.Gone():
			case d > now:
				sh.postAfter(ev, d-now, sink, fn)
			default:
				fn()
			}
		})
	})
}

// Offload runs work on a worker, and afterwards the callback then on the event loop.
func (e *Executor) Offload(work func(c *command.Ctx), then func()) {
	n := e.shared
	ctx := e.Ctx.Fork(n.WorkBudget)
	ctx.Now = e.loop.Now()
	n.Tasks[SlowData].Add(1) // exempt from MaxSlowTasks, because the input has already been fetched
	n.Go(func() {
		work(&ctx)
		ctx.ReleaseBudget()
		n.Tasks[SlowData].Add(-1)
		e.loop.PostWait(n.Context, func() {
			then()
			e.req.Wake = true
		})
	})
}
