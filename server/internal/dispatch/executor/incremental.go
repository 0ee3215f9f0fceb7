package executor

import (
	"bytes"
	"slices"
	"time"

	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
	"github.com/ringcache/ringcache/server/resp"
)

// Incremental reads.
//
// A large reply is built in steps between other requests. The steps get as much time as those requests took, so the
// read finishes even under load.
//
// The read must not see its own client's later writes. A local session simply waits for the reply. Remote clients keep
// sending, over the same link and so to the same event loop. The loop therefore finishes the reply before it runs or
// forwards a write to the key, or runs a read from that link. Writes on other loops come from other clients and may be
// seen: the reply is then rebuilt in one go.

type incrementalRead struct {
	*job
	steps     *command.Job
	ready     bool   // the reply is complete
	discarded bool   // the partial reply was dropped, so no further step may run
	atBarrier bool   // the reply has been handed to a barrier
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

// bytes returns the memory budgeted for the replies, except the largest, which alone could stall all peer input.
func (r *incrementalReads) bytes() (n int) {
	longest := 0
	for _, rd := range r.list {
		size := int(rd.ctx.BudgetHeld())
		n, longest = n+size, max(longest, size)
	}
	return n - longest
}

// startIncremental continues the current command as an incremental read.
func (e *Executor) startIncremental(j *job, rest *command.Job) {
	c, rd := &e.Ctx, &incrementalRead{job: j, steps: rest}
	rd.ctx.Owned, rd.ctx.Args = c.Owned, command.CloneArgs(c.Args)
	if rd.r.Raw = resp.AppendCommand(nil, c.Args); c.Conn == nil {
		rd.r.Hops, rd.r.WastedOffloads = e.requester.hops, e.requester.wastedOffloads
	}
	e.noteRead(rd)
	rest.TransferBudget(&rd.ctx)
	if e.reads.empty() {
		e.reads.since = time.Now()
	}
	e.reads.list = append(e.reads.list, rd)
}

// noteRead records the replication state of the slot just after the command of rd has run.
func (e *Executor) noteRead(rd *incrementalRead) {
	c := &rd.ctx
	rd.slotEpoch = e.view.Map.Slots[c.Slot].Epoch
	rd.unacked = c.Row.OneKey() && e.replicatesSynchronously() && !e.shared.Ownership.Replicator.Quiescent(c.Slot)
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
	if !rd.ready && !rd.r.Sink.Gone() {
		done, ok := e.step(rd)
		switch {
		case !ok && !e.finish(rd):
			e.retryRead(rd)
			return
		case ok && !done:
			r.list = append(r.list, rd)
			return
		}
	}
	if !e.mayDeliver(rd) {
		e.retryRead(rd)
		return
	}
	if e.endRead(rd); !rd.atBarrier {
		rd.recordCost()
		e.deliverRead(rd)
	}
}

func (rd *incrementalRead) recordCost() {
	rd.exec.recordCost(stats.CostOf(rd.ctx.Row, rd.ctx.Args, len(rd.ctx.Out.B), rd.took), rd.id())
}

// isLast reports whether rd is a local client's latest request, so that all later writes come from other clients.
func (rd *incrementalRead) isLast() bool {
	c, ok := rd.r.Sink.(localClient)
	return ok && c.IsLast(rd.r.Tag)
}

// deliverRead delivers a complete reply, subject to the same replication barrier as an ordinary one.
func (e *Executor) deliverRead(rd *incrementalRead) {
	sink, tag, slot := rd.r.Sink, rd.r.Tag, rd.ctx.Slot
	switch {
	case !rd.ctx.Row.OneKey() || !e.view.Local(slot):
		e.deliver(sink, tag, rd.ctx.Out.B)
	case e.view.Replicated(slot) && e.NeedsAcks(slot):
		e.HoldReply(sink, tag, rd.ctx.Out.B)
	default:
		request.CompleteImmutable(sink, tag, rd.ctx.Out.B)
	}
}

func (e *Executor) step(rd *incrementalRead) (done, ok bool) {
	if rd.discarded {
		return false, false
	}
	began := time.Now()
	e.reads.current = rd
	done, ok = rd.steps.Step(&rd.ctx)
	e.reads.current = nil
	rd.took += time.Since(began)
	return done, ok
}

// finish completes the reply now, or rebuilds it if the key has changed. It returns false if the slot is unavailable.
func (e *Executor) finish(rd *incrementalRead) bool {
	for !rd.ready {
		done, ok := e.step(rd)
		if !ok {
			if !e.view.Local(rd.ctx.Slot) {
				return false
			}
			rd.ctx.Out.B, rd.ctx.Now, rd.discarded = rd.ctx.Out.B[:0], e.Ctx.Now, true
			e.reads.current = rd
			outcome := rd.ctx.Execute(rd.ctx.Row)
			e.reads.current = nil
			if outcome == command.Locked {
				return false
			}
			e.noteRead(rd)
		}
		rd.ready = done || !ok
	}
	return true
}

// finishEarly completes a reply so that a later command may run. It returns false if the read must be retried first. An
// overtaken read cannot be retried, so an unacknowledged reply moves to the barrier, which a handoff waits for.
func (e *Executor) finishEarly(rd *incrementalRead) bool {
	if !e.finish(rd) || !e.mayDeliver(rd) {
		return false
	}
	if rd.unacked && !rd.isLast() {
		rd.unacked = false
		if slot := rd.ctx.Slot; e.view.Replicated(slot) && e.NeedsAcks(slot) {
			rd.recordCost()
			e.HoldReply(rd.r.Sink, rd.r.Tag, rd.ctx.Out.B)
			rd.ctx.Out.B, rd.atBarrier = nil, true
		}
	}
	return true
}

// endRead releases the memory budget and the permit of rd, and records its duration.
func (e *Executor) endRead(rd *incrementalRead) {
	rd.steps.Close(&rd.ctx)
	rd.end()
	e.RecordDuration(rd.ctx.Row, rd.ctx.Args, rd.took, rd.id())
}

func (e *Executor) retryRead(rd *incrementalRead) {
	e.endRead(rd)
	rd.r.WastedOffloads++
	e.dispatchAgain(&rd.r, nil)
}

// precedes reports whether rd must finish before a command on the same slot: a write, or a read that may be from the
// same client and must not see older data than a rebuilt reply. A command on a single other key never waits.
func (rd *incrementalRead) precedes(row *command.Row, args [][]byte, sink request.ReplySink) bool {
	if row.OneKey() && !bytes.Equal(args[row.FirstKey], rd.ctx.Args[1]) {
		return false
	}
	return !row.Has(command.ReadOnly) || rd.r.Sink == sink
}

// FollowsIncremental reports whether a command is ordered after an incremental read. It must then go through the
// router, because the read may have to be held first.
func (e *Executor) FollowsIncremental(row *command.Row, args [][]byte, slot uint16, sink request.ReplySink) bool {
	for _, rd := range e.reads.list {
		if rd.ctx.Slot == slot && rd.precedes(row, args, sink) {
			return true
		}
	}
	return false
}

// finishSlotReads finishes the reads that precede the current command. A read that cannot finish now belongs to another
// client, and may see the command.
func (e *Executor) finishSlotReads(row *command.Row, slot uint16) {
	sink := e.requester.Sink
	if e.Ctx.Conn != nil {
		sink = nil // a session runs no command during its own incremental read
	}
	for _, rd := range e.reads.list {
		if rd.ctx.Slot == slot && rd.precedes(row, e.Ctx.Args, sink) {
			e.finishEarly(rd)
		}
	}
}

// FinishEarlierReads finishes the incremental reads that precede r, before r is dispatched. It may hold a read instead,
// and r must then be held behind it.
func (e *Executor) FinishEarlierReads(r *request.Request) {
	if !e.reads.empty() && r.Row != nil && r.Row.ArityOK(len(r.Args)) {
		e.finishEarlierReads(r)
	}
}

func (e *Executor) finishEarlierReads(r *request.Request) {
	if !r.Row.Keyed() && (r.Row.Has(command.ReadOnly) || !request.SeesKeys(r.Row)) {
		return
	}
	slots := e.req.AppendSlots(nil, r.Row, r.Args)
	var moved []*incrementalRead
	e.reads.list = slices.DeleteFunc(e.reads.list, func(rd *incrementalRead) bool {
		conflicts := rd.precedes(r.Row, r.Args, r.Sink) && (!r.Row.Keyed() || slices.Contains(slots, rd.ctx.Slot))
		if !conflicts || e.finishEarly(rd) {
			return false
		}
		moved = append(moved, rd)
		return true
	})
	if len(moved) == 0 {
		return
	}
	r.Args = command.CloneArgs(r.Args) // retrying the reads reuses the parser that r.Args aliases
	for _, rd := range moved {
		e.retryRead(rd)
	}
	e.FinishEarlierReads(r) // the reads may have restarted here, if the slot was unlocked meanwhile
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
