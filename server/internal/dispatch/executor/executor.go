package executor

import (
	"time"

	"github.com/ringcache/ringcache/internal/clock"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/dispatch/ownership"
	"github.com/ringcache/ringcache/server/internal/dispatch/proxy"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
	"github.com/ringcache/ringcache/server/internal/netloop"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
	"github.com/ringcache/ringcache/server/internal/push/broker"
	"github.com/ringcache/ringcache/server/internal/storage/journal"
	"github.com/ringcache/ringcache/server/internal/storage/replicator"
	"github.com/ringcache/ringcache/server/resp"
)

// Executor runs the commands of one event loop. Unless noted otherwise, only that loop's goroutine may use it.
type Executor struct {
	shared   *Shared
	loop     *netloop.Loop
	counters *stats.Counters
	req      *request.Loop
	repl     *replicator.Loop
	view     *ownership.View
	proxy    *proxy.Proxy
	broker   *broker.Loop
	router   dispatcher

	Ctx       command.Ctx  // context of the current command
	running   *command.Row // the current command, or nil
	requester requester    // sender of the last command that did not run directly from a session
	dedup     *replicator.Dedup
	out       []byte // scratch: replies to sinks

	part       coverage               // slots that the current cluster-wide command runs on or skips
	partHas    func(slot uint16) bool // method values of part, cached to avoid allocations
	partSkip   func(slot uint16)
	writeGuard command.WriteGuard // uses the batch's view

	readable   func(slot uint16) bool // the method value of isReadable, cached to avoid allocations
	freshSince time.Duration          // monotonic: replica reads need a stream confirmed after this

	barriers barrierQueues
	awaited  awaited // valid while there are barriers

	blocked   blockedState
	reads     incrementalReads
	queued    queuedHere
	Lookahead Lookahead
	timing    timing

	needs dependencies // of the current reply, from NeedsAcks until it is held
}

// BeginBatch sets the time and the write guard for the commands of a batch.
func (e *Executor) BeginBatch() {
	e.Ctx.Now, e.queued.began = e.loop.Now(), false
	diskRefuses := e.view.Journal == journal.Failed || e.view.Pressure&journal.RefuseGrowth != 0
	if e.Ctx.WriteGuard = nil; e.view.Settings.MinReplicas > 0 || diskRefuses {
		e.Ctx.WriteGuard = e.writeGuard
	}
}

// EndBatch forgets the last command, whose buffers would stay alive until the next one.
func (e *Executor) EndBatch() { e.Ctx.Args, e.Ctx.Out.B = nil, nil }

// Execute runs the call in e.Ctx, and records its statistics unless it must run again (Locked or NeedsTransaction).
// bytes is the size of the request, or 0 if it is unknown.
func (e *Executor) Execute(row *command.Row, bytes int) (outcome command.Outcome) {
	c, st, began := &e.Ctx, e.counters.Commands, e.timing.from
	e.timing.from = 0
	if len(e.blocked.toServe) > 0 {
		e.ServeReady()
		began = 0
	}
	start := len(c.Out.B)
	e.running = row
	e.counters.Count[stats.Executed]++
	st.Begin(row)
	if began == 0 {
		began = clock.Tick()
	}
	if row.Route == command.AllPrimaries {
		outcome = e.executePart(row)
	} else {
		outcome = c.Execute(row)
	}
	e.running = nil
	e.timing.ended = clock.Tick()
	took := e.timing.ended.Since(began)
	total, out := took+e.timing.before, len(c.Out.B)-start
	b := c.Out.B
	succeeded := outcome == command.Done && len(b) > start && b[start] != '-'
	if !succeeded || !st.TryRecordFast(row, total) {
		e.count(row, outcome, b[start:], took)
	}
	if row.Keyed() {
		e.counters.RecordCommand(c, row, bytes, out+c.ZeroCopyBytes(), int(took))
	}
	if (bytes == 0 || st.WantsCost(bytes+out)) && outcome == command.Done {
		e.recordOwnCost(row, out, total)
	}
	if len(c.Ready) > 0 {
		e.takeReady(c)
	}
	return outcome
}

// executePart restricts a cluster-wide command to the slots of e.part.
func (e *Executor) executePart(row *command.Row) command.Outcome {
	c, owned := &e.Ctx, e.Ctx.Owned
	c.Owned, c.CoveredSlots, c.DeferSlot = e.partHas, &e.part.cover, e.partSkip
	outcome := c.Execute(row)
	c.Owned, c.CoveredSlots, c.DeferSlot = owned, nil, nil
	return outcome
}

// ExecuteZeroCopy is Execute for a request whose bytes no longer change, so that replication need not copy its value.
func (e *Executor) ExecuteZeroCopy(row *command.Row, raw []byte) command.Outcome {
	e.repl.ShareRequest(raw)
	outcome := e.Execute(row, len(raw))
	e.repl.ShareRequest(nil)
	return outcome
}

// RunNow runs r on this node. It returns MustHold if a slot is locked, or the broker is not ready for a publish.
func (e *Executor) RunNow(r *request.Request, slot uint16) request.Verdict {
	if r.Row.Publishes() {
		if !e.broker.Broker().Ready() {
			return request.MustHold
		}
		e.broker.CoalesceWrites()
	}
	c := &e.Ctx
	c.Load(r.Caller, nil, r.Args, slot, e.out[:0])
	if r.Part {
		c.OnlyPart = isOnlyPart(r.Sink)
	}
	if r.ID.Origin != 0 {
		c.Request, e.dedup.Conn = r.ID, peerConnOf(r.Sink)
		c.Request.AtOrigin = e.dedup.Conn == nil
	}
	e.requester = requester{request.ID{Sink: r.Sink, Tag: r.Tag}, r.Hops, r.Contended, r.OwnsRaw && e.MayPreSend(r.Row, len(r.Raw))}
	var outcome command.Outcome
	switch {
	case r.Row.IsBatch():
		outcome = e.executeBatch(r.Row)
	case e.requester.preSent:
		outcome = e.ExecuteZeroCopy(r.Row, r.Raw)
	default:
		outcome = e.Execute(r.Row, len(r.Raw))
	}
	c.Request = command.RequestID{}
	if c.Prepared != nil {
		c.Prepared = nil // the sink may run commands of its own
	}
	switch outcome {
	case command.Locked:
		return request.MustHold
	case command.NeedsTransaction:
		return request.NeedsTransaction
	case command.Offload:
		e.FinishOffloaded(r.Sink, r.Tag, r)
		return request.Finished
	case command.Blocked:
		e.block(r, c.TakeWaiter())
		return request.Finished
	case command.Done:
	}
	if r.Part {
		c.Out.B = AppendSkipped(c.Out.B, e.part.skipped, e.view.Map)
	}
	if r.Row.Publishes() && e.broker.MustDeferReply() && string(c.Out.B) != noSubscribersReply {
		e.broker.DeferReply(r.Sink, r.Tag, c.Out.B)
		e.out = c.Out.B
		return request.Finished
	}
	e.completeOrHold(r.Sink, r.Tag, c.Out.B, !r.Row.Publishes() && e.needsAcksFor(r, slot))
	return request.Finished
}

// PublishLocked is RunNow for a publish, while this node holds the lock of its channel's slot, which may be remote. The
// sink must run no command.
func (e *Executor) PublishLocked(r *request.Request, slot uint16) (subscribers int64, ran bool) {
	e.Ctx.OwnsSlotLocks = true
	v := e.RunNow(r, slot)
	e.Ctx.OwnsSlotLocks = false
	if v != request.Finished {
		return 0, false
	}
	subscribers, _ = resp.ParseInt(e.Ctx.Out.B) // an error has none
	return subscribers, true
}

const noSubscribersReply = ":0\r\n"

// completeOrHold delivers the reply b, now or (if held) when the barrier opens, and then reuses b as scratch space.
func (e *Executor) completeOrHold(sink request.ReplySink, tag uint32, b []byte, held bool) {
	e.out = nil // the sink may run commands of its own
	if cap(b) > maxKeptReply {
		e.handOver(sink, tag, b, held)
		return
	}
	if held {
		e.HoldReply(sink, tag, b)
	} else {
		sink.Complete(tag, b)
	}
	if e.out == nil {
		e.out = b
	}
}

// maxKeptReply is the largest Executor.out that is kept for reuse, in bytes.
const maxKeptReply = 1 << 20

// AllLocked reports whether transactions have locked every slot of cover. The caller then retries after an unlock.
func (e *Executor) AllLocked(cover *ring.SlotSet) bool {
	return e.shared.Keyspace.AnyTxnLocked() && e.shared.Keyspace.MarkAllContended(cover)
}

// RunPart runs this node's own part of a cluster-wide command for those of its slots that this node serves.
func (e *Executor) RunPart(r *request.Request) {
	e.cover(&e.part, r.Cover)
	e.RunNow(r, 0)
}

// WriteGuard returns a snapshot of the batch's write guard, for use on any goroutine.
func (e *Executor) WriteGuard() command.WriteGuard {
	if e.Ctx.WriteGuard == nil {
		return nil
	}
	return e.writeLimits().refusal
}

// writeLimits is what decides whether a slot takes writes.
type writeLimits struct {
	m           *ring.Map
	self        ring.Index
	good        *replicator.GoodReplicas
	minReplicas int
	diskFailed  bool
	pressure    journal.Pressure
}

func (e *Executor) writeLimits() writeLimits {
	return writeLimits{e.view.Map, e.view.Self, e.repl.GoodReplicas(), e.view.Settings.MinReplicas, e.view.Journal == journal.Failed, e.view.Pressure}
}

// lacksSpace reports whether the disk is too full for a command. Those that are allowed at maxmemory are the way out.
func (w writeLimits) lacksSpace(row *command.Row) bool {
	switch {
	case w.pressure&journal.RefuseGrowth == 0:
		return false
	case row == nil, row.Has(command.DenyOOM), row.AllSlots():
		return true
	case row.Route == command.AllPrimaries:
		return false
	case row.Has(command.FreesMemory) && !row.IsTransaction():
		return w.pressure&journal.RefuseKeys != 0
	}
	return w.pressure&journal.RefuseUpdates != 0
}

func (w writeLimits) refusal(row *command.Row, slot uint16) string {
	switch {
	case w.diskFailed && w.m.Slots[slot].Primary == w.self:
		return resp.ErrDiskFailed
	case w.lacksSpace(row) && w.m.Slots[slot].Primary == w.self:
		return resp.ErrDiskFull
	case w.good.Of(slot) < w.minReplicas:
		return resp.ErrNoReplicas
	}
	return ""
}

// Running returns the command that was running when the event loop panicked, or nil. The ID is valid only if the
// command did not run directly from a session.
func (e *Executor) Running() (c *command.Ctx, by request.ID) {
	switch w := e.blocked.ctx.Retrying(); {
	case w != nil:
		return &e.blocked.ctx, w.LoopData.(*Waiter).ID
	case e.reads.current != nil:
		return &e.reads.current.ctx, e.reads.current.id()
	case e.running == nil:
		return nil, by
	}
	return &e.Ctx, e.requester.ID
}

// HasMore reports whether the next batch has work even if no request arrives.
func (e *Executor) HasMore() bool {
	if !e.reads.empty() || e.queued.due || e.shared.Waiters.HasReady() {
		return true
	}
	return len(e.blocked.toServe) > 0 && e.mayServeWaiters()
}
