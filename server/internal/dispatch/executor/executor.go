package executor

import (
	"math/bits"
	"sync/atomic"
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
	"github.com/ringcache/ringcache/server/internal/storage/replicator"
)

// Executor runs the commands of one event loop. Unless noted otherwise, only that loop's goroutine may use it.
type Executor struct {
	n      *Shared
	ev     *netloop.Loop
	usage  *stats.Counters
	req    *request.Loop
	copies *replicator.Loop
	view   *ownership.View
	links  *proxy.Proxy
	news   *broker.Loop
	onward onward

	Ctx     command.Ctx  // of the current command
	running *command.Row // the current command, or nil
	asker   asker        // of the last command that did not run directly from a session
	once    *replicator.Once
	out     []byte // scratch: replies to sinks

	part coverage               // of the current cluster-wide command
	good func(slot uint16) bool // checks min-replicas-to-write

	live  func(slot uint16) bool // isReadable, bound once
	fresh time.Duration          // monotonic: replica reads need a stream confirmed after this

	Gate       *Barrier     // of this batch
	gates      []*Barrier   // of earlier batches, oldest first
	gated      atomic.Int32 // len(barriers), for other goroutines
	gatedBytes int          // size of the replies in barriers
	spareGates []*Barrier

	waiting  waiting
	readings readings
	ahead    ahead
	timing   timing
}

// BeginBatch sets the time and the min-replicas-to-write check for the commands of a batch.
func (l *Executor) Begin() {
	l.Ctx.Now = l.ev.Now()
	if l.Ctx.HasMinReplicas = nil; l.view.Settings.MinReplicas > 0 {
		l.Ctx.HasMinReplicas = l.good
	}
}

// Execute runs the call in e.Ctx, and records its statistics unless it must run again (Locked or NeedsTransaction).
// bytes is the size of the request.
func (l *Executor) Execute(row *command.Row, bytes int) (outcome command.Outcome) {
	c, st, began := &l.Ctx, l.usage.Commands, l.timing.from
	l.timing.from = 0
	if len(l.waiting.toServe) > 0 {
		l.serveReady()
		began = 0
	}
	if !l.readings.none() && row.Keyed() {
		l.readBefore(row, c.Slot)
		began = 0
	}
	start := len(c.Out.B)
	l.running = row
	l.usage.Count[stats.Executed]++
	st.Begin(row)
	if began == 0 {
		began = clock.Tick()
	}
	if row.Route == command.AllPrimaries {
		outcome = l.executePart(row)
	} else {
		outcome = c.Execute(row)
	}
	l.running = nil
	l.timing.ended = clock.Tick()
	took := l.timing.ended.Since(began)
	if b := c.Out.B; outcome != command.Done || len(b) <= start || b[start] == '-' || !st.Quick(row, took+l.timing.before) {
		l.count(row, outcome, b[start:], took)
	}
	if row.Keyed() {
		l.usage.Ran(c, row, bytes, len(c.Out.B)-start+c.ZeroCopyBytes(), int(took))
	}
	if len(c.Ready) > 0 {
		l.takeReady(c)
	}
	return outcome
}

// executePart restricts a cluster-wide command to the slots of e.part.
func (l *Executor) executePart(row *command.Row) command.Outcome {
	c, owned := &l.Ctx, l.Ctx.Owned
	c.Owned, c.CoveredSlots, c.DeferSlot = l.part.cover.Has, &l.part.cover, l.part.leave
	outcome := c.Execute(row)
	c.Owned, c.CoveredSlots, c.DeferSlot = owned, nil, nil
	return outcome
}

// ExecuteZeroCopy is Execute for a request whose bytes no longer change, so that replication need not copy its value.
func (l *Executor) ExecuteZeroCopy(row *command.Row, raw []byte) command.Outcome {
	l.copies.Lend(raw)
	outcome := l.Execute(row, len(raw))
	l.copies.Lend(nil)
	return outcome
}

// RunNow runs r on this node. It returns MustHold if a slot is locked, or the broker is not ready for a publish.
func (l *Executor) RunNow(r *request.Request, slot uint16) request.Verdict {
	if r.Row.Publishes() {
		if !l.news.Node().Ready() {
			return request.MustHold
		}
		l.news.Gather()
	}
	c := &l.Ctx
	c.Load(r.Caller, nil, r.Args, slot, l.out[:0])
	if r.Part {
		c.OnlyPart = isAlone(r.To)
	}
	if r.ID.Origin != 0 {
		c.Request, l.once.By = r.ID, callerOf(r.To)
		c.Request.AtOrigin = l.once.By == nil
	}
	l.asker = asker{request.ID{To: r.To, Tag: r.Tag}, r.Hops, r.InVain, r.Kept && l.Brings(r.Row, len(r.Raw))}
	outcome := l.Execute(r.Row, len(r.Raw))
	c.Request = command.RequestID{}
	if c.Prepared != nil {
		c.Prepared = nil // the sink may run commands of its own
	}
	switch outcome {
	case command.Locked:
		return request.MustHold
	case command.NeedsTransaction:
		return request.MustRunApart
	case command.Offload:
		l.FinishBeside(r.To, r.Tag, r)
		return request.Finished
	case command.Blocked:
		l.wait(r, c.TakeWaiter())
		return request.Finished
	case command.Done:
	}
	if r.Part {
		c.Out.B = AppendLeft(c.Out.B, l.part.left, l.view.Map)
	}
	if r.Row.Publishes() && l.news.Delays() && string(c.Out.B) != nobody {
		l.news.Owe(r.To, r.Tag, c.Out.B)
		l.out = c.Out.B
		return request.Finished
	}
	l.giveReply(r.To, r.Tag, c.Out.B, !r.Row.Publishes() && l.needsAcksFor(r, slot))
	return request.Finished
}

const nobody = ":0\r\n"

// completeOrHold delivers the reply b, now or (if held) when the barrier opens, and then reuses b as scratch space.
func (l *Executor) giveReply(to request.ReplySink, tag uint32, b []byte, held bool) {
	if held {
		l.Gate.owe(to, tag, b)
		if cap(b) <= maxKeptReply {
			l.out = b
		}
		return
	}
	l.out = nil // the sink may run commands of its own
	to.Complete(tag, b)
	if l.out == nil && cap(b) <= maxKeptReply {
		l.out = b
	}
}

// maxKeptReply is the largest Executor.out that is kept for reuse, in bytes.
const maxKeptReply = 1 << 20

// AllLocked reports whether transactions have locked every slot of cover. The caller then retries after an unlock.
func (l *Executor) AwaitsAll(cover *ring.SlotSet) bool {
	return l.n.Keyspace.AnyTxnLocked() && l.n.Keyspace.MarkAllContended(cover)
}

// RunPart runs this node's own part of a cluster-wide command for those of its slots that this node serves.
func (l *Executor) RunPart(r *request.Request) {
	l.cover(&l.part, r.Cover)
	l.RunNow(r, 0)
}

// MinReplicasCheck returns a snapshot of the min-replicas-to-write check for use on any goroutine, or nil if it is off.
func (l *Executor) GoodNow() func(slot uint16) bool {
	if l.Ctx.HasMinReplicas == nil {
		return nil
	}
	m, least := l.view.Map, l.view.Settings.MinReplicas
	return func(slot uint16) bool { return enough(m, slot, least) }
}

// hasInSync reports whether slot has at least n in-sync replicas.
func enough(m *ring.Map, slot uint16, n int) bool { return bits.OnesCount8(m.Slots[slot].InSync) >= n }

// Running returns the command that was running when the event loop panicked, or nil. The ID is valid only if the
// command did not run directly from a session.
func (l *Executor) UnderWay() (c *command.Ctx, by request.ID) {
	switch w := l.waiting.ctx.Retrying(); {
	case w != nil:
		return &l.waiting.ctx, w.LoopData.(*Waiter).ID
	case l.readings.now != nil:
		rd := l.readings.now
		return &rd.ctx, request.ID{To: rd.again.To, Tag: rd.again.Tag}
	case l.running == nil:
		return nil, by
	}
	return &l.Ctx, l.asker.ID
}

// HasMore reports whether the next batch has work even if no request arrives.
func (l *Executor) HasMore() bool {
	return !l.readings.none() || l.n.Waiters.HasReady() || len(l.waiting.toServe) > 0
}
