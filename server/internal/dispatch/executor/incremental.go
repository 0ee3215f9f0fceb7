package executor

import (
	"slices"
	"time"

	"github.com/ringcache/ringcache/internal/longcopy"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
)

// Incremental reads.
//
// A large reply is built in steps between other requests. The steps get as much time as those requests took, so the
// read finishes even under load.
//
// The read must not see its own client's later writes, so these wait: see Executor.detachRead. Other clients do not. If
// they change the key or lock its slot, the read restarts as a transaction.

type incrementalRead struct {
	*job
	steps     *command.Job
	slotEpoch uint64 // the slot's epoch when the read ran; detects a slot lost before the reply
	unacked   bool   // the reply may reflect a write that replicas lack
}

type incrementalReads struct {
	list    []*incrementalRead
	current *incrementalRead // the read whose step is running, for [Executor.Running]
	since   time.Time        // when the last time slice ended
}

// MaxTimeSlice limits how long an event loop works on incremental reads before it polls for requests again.
const MaxTimeSlice = 10 * time.Millisecond

func (r *incrementalReads) empty() bool { return len(r.list) == 0 }

// startIncremental continues the current command as an incremental read.
func (e *Executor) startIncremental(j *job, rest *command.Job) {
	c, rd := &e.Ctx, &incrementalRead{job: j, steps: rest}
	rd.ctx.Owned, rd.ctx.Args = c.Owned, command.CloneArgs(c.Args)
	rd.ctx.HoldBudget(rest.Budget())
	rd.slotEpoch = e.view.Map.Slots[c.Slot].Epoch
	rd.unacked = c.Row.OneKey() && e.replicatesSynchronously() && !e.shared.Ownership.Replicator.Quiescent(c.Slot)
	if e.reads.empty() {
		e.reads.since = time.Now()
	}
	e.reads.list = append(e.reads.list, rd)
}

// mayDeliver returns false if the reply may reflect an unacknowledged write and this node has lost the slot since.
func (e *Executor) mayDeliver(rd *incrementalRead) bool {
	slot := rd.ctx.Slot
	return !rd.unacked || e.view.Local(slot) && e.view.Map.Slots[slot].Epoch == rd.slotEpoch
}

// ContinueReads runs steps for as long as other work has taken since the last call, but at least one.
func (e *Executor) ContinueReads() {
	r := &e.reads
	if r.empty() {
		r.since = time.Now()
		return
	}
	began := time.Now()
	for slice := min(began.Sub(r.since), MaxTimeSlice); ; {
		e.readStep()
		if r.since = time.Now(); r.empty() || r.since.Sub(began) >= slice {
			return
		}
	}
}

// readStep advances the next read in round-robin order, and delivers its reply if that is complete.
func (e *Executor) readStep() {
	r := &e.reads
	rd := r.list[0]
	r.list = slices.Delete(r.list, 0, 1) // Delete zeroes the tail, so the slice does not retain the reply
	done, ok := false, false
	if !rd.r.Sink.Gone() {
		done, ok = e.step(rd)
	}
	if ok && !done {
		r.list = append(r.list, rd)
		return
	}
	rd.steps.Close(&rd.ctx)
	rd.end()
	if !ok || !e.mayDeliver(rd) {
		e.counters.Commands.UndoBegin(rd.ctx.Row) // both runs count as one call
		rd.r.Contended = true
		e.resume(&rd.r)
		return
	}
	e.router.EndExclusive(rd.id())
	e.RecordDuration(rd.ctx.Row, rd.ctx.Args, rd.took, rd.id())
	e.recordCost(stats.CostOf(rd.ctx.Row, rd.ctx.Args, len(rd.ctx.Out.B), rd.took), rd.id())
	e.deliverRead(rd)
}

// deliverRead delivers a complete reply, subject to the same replication barrier as an ordinary one.
func (e *Executor) deliverRead(rd *incrementalRead) {
	sink, tag, slot := rd.r.Sink, rd.r.Tag, rd.ctx.Slot
	switch {
	case !rd.ctx.Row.OneKey() || !e.view.Local(slot):
		e.deliver(sink, tag, rd.ctx.Out.B)
	case e.view.Replicated(slot) && e.NeedsAcks(slot):
		if !rd.ctx.ReplyFits(2 * len(rd.ctx.Out.B)) { // the barrier copies it
			longcopy.Discard(rd.ctx.Out.B)
			rd.ctx.Out.B = request.ErrorReply(request.ErrNoMemoryForReply)
		}
		e.handOver(sink, tag, rd.ctx.Out.B, true)
	default:
		e.handOver(sink, tag, rd.ctx.Out.B, false)
	}
}

func (e *Executor) step(rd *incrementalRead) (done, ok bool) {
	began := time.Now()
	e.reads.current = rd
	done, ok = rd.steps.Step(&rd.ctx)
	e.reads.current = nil
	rd.took += time.Since(began)
	return done, ok
}

// IncrementalBytes returns the buffered bytes of the replies that are being built incrementally.
func (e *Executor) IncrementalBytes() (n int) {
	for _, rd := range e.reads.list[:cap(e.reads.list)] { // include spare capacity, to detect retained replies
		if rd != nil {
			n += len(rd.ctx.Out.B)
		}
	}
	return n
}

// Backdate moves the end of the last time slice into the past. Tests use it to lengthen the next slice.
func (e *Executor) Backdate(by time.Duration) { e.reads.since = e.reads.since.Add(-by) }
