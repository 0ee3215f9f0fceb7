package executor

import (
	"bytes"
	"sync/atomic"
	"time"

	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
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

// begin acquires a permit, or returns false if none is free.
func (t *Tasks) begin(kind int) bool {
	if n := &t[kind]; n.Add(1) > MaxSlowTasks {
		n.Add(-1)
		return false
	}
	return true
}

// Running returns the number of tasks of all kinds.
func (t *Tasks) Running() (n int64) {
	for i := range t {
		n += t[i].Load()
	}
	return n
}

// RunSlow runs r on its own goroutine, so that it does not stall the event loop.
func (e *Executor) RunSlow(r *request.Request, slot uint16) request.Verdict {
	n := e.shared
	kind := slowKind(r.Row)
	if c, ok := r.Sink.(interface{ Standalone() bool }); r.Row.QueriesPeers(r.Args, ok && c.Standalone()) {
		kind = slowBroadcasts
	}
	if !n.Tasks.begin(kind) {
		return request.LinkFull
	}
	e.counters.Count[stats.Executed]++
	e.counters.Commands.Publish() // the command may show or reset the statistics of earlier ones
	m, self, settled := e.view.Map, e.view.Self, n.Ownership.Replicator.AppliedEpoch()
	j := e.newJob(kind, r)
	ctx := &j.ctx
	ctx.Load(r.Caller, nil, nil, slot, nil) // the worker parses the arguments
	ctx.Waiters, ctx.NoBlock, ctx.WriteGuard = n.Waiters, true, e.WriteGuard()
	ctx.Owned = func(slot uint16) bool { return m.Slots[slot].Primary == self && m.Slots[slot].Epoch <= settled }
	var wp *workerPart
	if r.Part {
		wp = &workerPart{shared: n, startMap: m}
		e.cover(&wp.coverage, r.Cover)
		ctx.Owned, ctx.StillOwned, ctx.DeferSlot, ctx.ResetOwned, ctx.OnlyPart = wp.owned, wp.stillOwned, wp.skip, wp.restart, isOnlyPart(r.Sink)
	}
	if c, ok := r.Sink.(localClient); ok {
		ctx.Conn = c.WorkerConn()
	}
	if r.ID.Origin != 0 {
		ctx.Request, ctx.Dedup = r.ID, n.Ownership.Replicator.NewDedup(peerConnOf(r.Sink))
	}
	e.ServeReady()
	j.r.Raw = bytes.Clone(r.Raw)
	var args [][]byte
	row := r.Row
	j.onWorker(func(c *command.Ctx) {
		if args = request.Parse(j.r.Raw); args == nil {
			c.Out.Error(resp.ErrInternal)
			return
		}
		c.Args = args
		if j.locked = c.Execute(row) == command.Locked; j.r.Part {
			wp.finish(c)
		}
	}, func() {
		if j.locked {
			e.router.Hold(&j.r, e.view.HoldDeadline())
			return
		}
		j.after(ctx.TakeReplyDelay(), func() {
			reply := ctx.Out.B
			e.Record(row, args, reply, j.took, j.id())
			e.counters.RecordOffloaded(ctx, row, len(j.r.Raw), len(reply), j.took)
			if j.r.Part || request.SeesKeys(row) {
				e.deliver(j.r.Sink, j.r.Tag, reply)
			} else {
				j.r.Sink.Complete(j.r.Tag, reply)
			}
			e.takeReady(ctx)
		})
	})
	return request.Finished
}

// after runs fn after d, which counts as work. It checks every second that the client is still connected.
func (j *job) after(d time.Duration, fn func()) {
	if wait := min(d, time.Second); d <= 0 {
		fn()
	} else if j.took += wait; !j.r.Sink.Gone() {
		time.AfterFunc(wait, func() { j.post(func() { j.after(d-wait, fn) }) })
	}
}

// Offload runs work for the request by on a worker, and afterwards the callback then on the event loop.
func (e *Executor) Offload(by request.ID, work func(c *command.Ctx), then func()) {
	e.shared.Tasks[SlowData].Add(1) // exempt from MaxSlowTasks, because the input has already been fetched
	e.newJob(SlowData, &request.Request{Sink: by.Sink, Tag: by.Tag}).onWorker(work, then)
}
