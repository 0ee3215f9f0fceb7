package executor

import (
	"bytes"
	"slices"
	"time"

	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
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

type reading struct {
	ctx    command.Ctx
	rest   *command.Job
	again  request.Request // to dispatch if the read must restart
	took   time.Duration
	ready  bool   // the reply is complete
	void   bool   // the partial reply was dropped, so no further step may run
	owed   bool   // the reply has been handed to a barrier
	term   uint64 // when the read ran
	unsafe bool   // the reply may reflect a write that replicas lack
}

type readings struct {
	list  []*reading
	now   *reading  // the read whose step is running, for [Executor.Running]
	since time.Time // when the last time slice ended
}

// MaxTimeSlice limits how long an event loop works on incremental reads before it polls for requests again.
const LongestTurn = 10 * time.Millisecond

func (r *readings) none() bool { return len(r.list) == 0 }

// bytes returns the memory budgeted for the replies, except the largest, which alone could stall all peer input.
func (r *readings) bytes() (n int) {
	longest := 0
	for _, rd := range r.list {
		room := int(rd.ctx.BudgetHeld())
		n, longest = n+room, max(longest, room)
	}
	return n - longest
}

// startIncremental continues the current command as an incremental read that replies to sink.
func (l *Executor) readInSteps(to request.ReplySink, tag uint32, rest *command.Job) {
	c := &l.Ctx
	rd := &reading{rest: rest, took: l.timing.left, ctx: c.Fork(l.n.Workroom)}
	rd.ctx.Owned = c.Owned
	raw := resp.Writer{}
	raw.Array(len(c.Args))
	for _, arg := range c.Args {
		raw.Bulk(arg)
		rd.ctx.Args = append(rd.ctx.Args, slices.Clone(arg))
	}
	rd.again = request.Request{Caller: c.Caller, Row: c.Row, Args: rd.ctx.Args, Raw: raw.B, To: to, Tag: tag}
	if c.Conn == nil {
		rd.again.Hops, rd.again.InVain = l.asker.hops, l.asker.inVain
	}
	l.noteRead(rd)
	rest.TransferBudget(&rd.ctx)
	if c, ok := to.(farClient); ok {
		c.Stop()
	}
	if l.readings.none() {
		l.readings.since = time.Now()
	}
	l.readings.list = append(l.readings.list, rd)
}

// noteRead records the replication state of the slot just after the command of rd has run.
func (l *Executor) noteRead(rd *reading) {
	c := &rd.ctx
	rd.term = l.view.Map.Slots[c.Slot].Epoch
	rd.unsafe = c.Row.OneKey() && !l.view.NoReplicas && !l.view.Settings.AcksPrimary && !l.n.Serving.Copies.Quiet(c.Slot)
}

// mayDeliver returns false if the reply may reflect an unacknowledged write and this node has lost the slot since.
func (l *Executor) mayGive(rd *reading) bool {
	slot := rd.ctx.Slot
	return !rd.unsafe || l.view.Local(slot) && l.view.Map.Slots[slot].Epoch == rd.term
}

// ContinueReads runs steps for as long as other work has taken since the last call, but at least one.
func (l *Executor) ReadOn() {
	r := &l.readings
	if r.none() {
		r.since = time.Now()
		return
	}
	began := time.Now()
	for turn := min(began.Sub(r.since), LongestTurn); ; {
		l.readStep()
		if r.since = time.Now(); r.none() || r.since.Sub(began) >= turn {
			return
		}
	}
}

// readStep advances the next read in round-robin order, and delivers its reply if that is complete.
func (l *Executor) readStep() {
	r := &l.readings
	rd := r.list[0]
	r.list = slices.Delete(r.list, 0, 1) // Delete zeroes the tail, so the slice does not retain the reply
	if !rd.ready && !rd.again.To.Gone() {
		done, ok := l.step(rd)
		switch {
		case !ok && !l.finish(rd):
			l.askAgain(rd)
			return
		case ok && !done:
			r.list = append(r.list, rd)
			return
		}
	}
	if !l.mayGive(rd) {
		l.askAgain(rd)
		return
	}
	if l.endReading(rd); !rd.owed {
		l.giveRead(rd)
	}
}

// isLast reports whether rd is a local client's latest request, so that all later writes come from other clients.
func (rd *reading) isLast() bool {
	c, ok := rd.again.To.(farClient)
	return ok && c.IsLast(rd.again.Tag)
}

// deliverRead delivers a complete reply, subject to the same replication barrier as an ordinary one.
func (l *Executor) giveRead(rd *reading) {
	to, tag, slot := rd.again.To, rd.again.Tag, rd.ctx.Slot
	keeper, ok := to.(request.Keeper)
	switch {
	case !ok || !rd.ctx.Row.OneKey() || !l.view.Local(slot):
		l.deliver(to, tag, rd.ctx.Out.B)
	case l.view.Copied(slot) && l.NeedsAcks(slot):
		l.Gate.owe(to, tag, rd.ctx.Out.B)
	default:
		keeper.Keep(tag, rd.ctx.Out.B)
	}
}

func (l *Executor) step(rd *reading) (done, ok bool) {
	if rd.void {
		return false, false
	}
	began := time.Now()
	l.readings.now = rd
	done, ok = rd.rest.Step(&rd.ctx)
	l.readings.now = nil
	rd.took += time.Since(began)
	return done, ok
}

// finish completes the reply now, or rebuilds it if the key has changed. It returns false if the slot is unavailable.
func (l *Executor) finish(rd *reading) bool {
	for !rd.ready {
		done, ok := l.step(rd)
		if !ok {
			if !l.view.Local(rd.ctx.Slot) {
				return false
			}
			rd.ctx.Out.B, rd.ctx.Now, rd.void = rd.ctx.Out.B[:0], l.Ctx.Now, true
			l.readings.now = rd
			outcome := rd.ctx.Execute(rd.ctx.Row)
			l.readings.now = nil
			if outcome == command.Locked {
				return false
			}
			l.noteRead(rd)
		}
		rd.ready = done || !ok
	}
	return true
}

// finishEarly completes a reply so that a later command may run. It returns false if the read must be retried first. An
// overtaken read cannot be retried, so an unacknowledged reply moves to the barrier, which a handoff waits for.
func (l *Executor) letPass(rd *reading) bool {
	if !l.finish(rd) || !l.mayGive(rd) {
		return false
	}
	if rd.unsafe && !rd.isLast() {
		rd.unsafe = false
		if slot := rd.ctx.Slot; l.view.Copied(slot) && l.NeedsAcks(slot) {
			l.Gate.owe(rd.again.To, rd.again.Tag, rd.ctx.Out.B)
			rd.ctx.Out.B, rd.owed = nil, true
		}
	}
	return true
}

// endRead releases the memory budget and the permit of rd, and records its duration.
func (l *Executor) endReading(rd *reading) {
	rd.rest.Close(&rd.ctx)
	rd.ctx.ReleaseBudget()
	l.n.Tasks.end(rd.ctx.Row)
	l.Took(rd.ctx.Row, rd.ctx.Args, rd.took, request.ID{To: rd.again.To, Tag: rd.again.Tag})
	l.req.Wake = true // a request may be waiting for the permit
}

func (l *Executor) askAgain(rd *reading) {
	l.endReading(rd)
	rd.again.InVain++
	if r := &rd.again; l.onward.Dispatch(r) != request.Finished {
		l.onward.Hold(r, l.view.HoldFor(l.ev.Mono(), 0))
	}
}

// precedes reports whether rd must finish before a command on the same slot: a write, or a read that may be from the
// same client and must not see older data than a rebuilt reply. A command on a single other key never waits.
func (rd *reading) precedes(row *command.Row, args [][]byte, to request.ReplySink) bool {
	if row.OneKey() && !bytes.Equal(args[row.FirstKey], rd.ctx.Args[1]) {
		return false
	}
	return !row.Has(command.ReadOnly) || rd.again.To == to
}

// FollowsIncremental reports whether a command is ordered after an incremental read. It must then go through the
// router, because the read may have to be held first.
func (l *Executor) IsBehindSteps(row *command.Row, args [][]byte, slot uint16, to request.ReplySink) bool {
	for _, rd := range l.readings.list {
		if rd.ctx.Slot == slot && rd.precedes(row, args, to) {
			return true
		}
	}
	return false
}

// finishSlotReads finishes the reads that precede the current command. A read that cannot finish now belongs to another
// client, and may see the command.
func (l *Executor) readBefore(row *command.Row, slot uint16) {
	to := l.asker.To
	if l.Ctx.Conn != nil {
		to = nil // a session runs no command during its own incremental read
	}
	for _, rd := range l.readings.list {
		if rd.ctx.Slot == slot && rd.precedes(row, l.Ctx.Args, to) {
			l.letPass(rd)
		}
	}
}

// FinishEarlierReads finishes the incremental reads that precede r, before r is dispatched. It may hold a read instead,
// and r must then be held behind it.
func (l *Executor) ReadBefore(r *request.Request) {
	if !l.readings.none() && r.Row != nil && r.Row.ArityOK(len(r.Args)) {
		l.readBeforeAll(r)
	}
}

func (l *Executor) readBeforeAll(r *request.Request) {
	if !r.Row.Keyed() && (r.Row.Has(command.ReadOnly) || !request.SeesKeys(r.Row)) {
		return
	}
	var slots []uint16
	if r.Row.Keyed() {
		pos, err := r.Row.KeyPositions(r.Args, nil)
		if err != nil {
			return // a malformed command changes nothing
		}
		for _, i := range pos {
			slots = append(slots, l.Ctx.SlotOf(r.Args[i]))
		}
	}
	var moved []*reading
	l.readings.list = slices.DeleteFunc(l.readings.list, func(rd *reading) bool {
		if !rd.precedes(r.Row, r.Args, r.To) || r.Row.Keyed() && !slices.Contains(slots, rd.ctx.Slot) || l.letPass(rd) {
			return false
		}
		moved = append(moved, rd)
		return true
	})
	if len(moved) == 0 {
		return
	}
	args := make([][]byte, len(r.Args)) // retrying the reads reuses the parser that r.Args aliases
	for i := range args {
		args[i] = slices.Clone(r.Args[i])
	}
	r.Args = args
	for _, rd := range moved {
		l.askAgain(rd)
	}
	l.ReadBefore(r) // the reads may have restarted here, if the slot was unlocked meanwhile
}

// IncrementalBytes returns the buffered bytes of the replies that are being built incrementally.
func (l *Executor) InSteps() (n int) {
	for _, rd := range l.readings.list[:cap(l.readings.list)] { // include spare capacity, to detect retained replies
		if rd != nil {
			n += len(rd.ctx.Out.B)
		}
	}
	return n
}

// Backdate moves the end of the last time slice into the past. Tests use it to lengthen the next slice.
func (l *Executor) Backdate(by time.Duration) { l.readings.since = l.readings.since.Add(-by) }
