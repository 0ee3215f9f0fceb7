package executor

import (
	"bytes"
	"slices"
	"time"

	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
	"github.com/ringcache/ringcache/server/resp"
)

// Replies in steps: see server/internal/command/steps.go.
//
// A loop writes some steps in each batch, between the requests of others, and takes as long for them as for these: else a reply would take forever where much else is to be
// done.
//
// What the same client sends later may change what is read, and must not be seen. A session waits for the reply. Clients of other nodes send on, by their node's link to the same loop. So
// before this loop runs a write to the key, or sends one on, or runs a read of that link, it writes the rest of the reply at once. Writes by other loops are other clients'. They may
// be seen: then the reply is made anew, without steps.

// reading is a reply in steps.
type reading struct {
	ctx    command.Ctx
	rest   *command.Rest
	again  request.Request // to begin anew
	took   time.Duration
	ready  bool   // the reply is whole
	void   bool   // what the steps had written is gone, so no further one may follow
	owed   bool   // a gate has the reply
	term   uint64 // of its slot when it was read
	unsafe bool   // it may show a write that replicas lack
}

// readings are a loop's replies in steps.
type readings struct {
	list  []*reading
	now   *reading  // that is being written: for [Executor.UnderWay]
	since time.Time // when the loop last left them for the requests of others
}

// LongestTurn bounds how long a loop writes steps before it looks for requests again. It counts only after a batch that has taken as long.
const LongestTurn = 10 * time.Millisecond

func (r *readings) none() bool { return len(r.list) == 0 }

// bytes is how much memory the replies take, or will take. The longest one does not count, because nothing of other nodes would be read while it is written.
func (r *readings) bytes() (n int) {
	longest := 0
	for _, rd := range r.list {
		room := int(rd.ctx.Room())
		n, longest = n+room, max(longest, room)
	}
	return n - longest
}

// readInSteps begins with what the run in l.Ctx has left. Its reply completes to.
func (l *Executor) readInSteps(to request.ReplySink, tag uint32, rest *command.Rest) {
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
	rest.HoldRoom(&rd.ctx)
	if c, ok := to.(farClient); ok {
		c.Stop() // its next command waits
	}
	if l.readings.none() {
		l.readings.since = time.Now()
	}
	l.readings.list = append(l.readings.list, rd)
}

// noteRead is called when the command of a reading has run.
func (l *Executor) noteRead(rd *reading) {
	c := &rd.ctx
	rd.term = l.view.Map.Slots[c.Slot].Epoch
	rd.unsafe = c.Row.OneKey() && !l.view.NoReplicas && !l.view.Settings.AcksPrimary && !l.n.Serving.Copies.Quiet(c.Slot)
}

// mayGive reports whether a whole reply may be given. If it shows what replicas may lack, this node must still be the one that waits for them.
func (l *Executor) mayGive(rd *reading) bool {
	slot := rd.ctx.Slot
	return !rd.unsafe || l.view.Local(slot) && l.view.Map.Slots[slot].Epoch == rd.term
}

// ReadOn writes steps for as long as the requests of others have taken since the last time, but one at least.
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

// readStep writes a step of the reply whose turn it is, and gives it if it is whole.
func (l *Executor) readStep() {
	r := &l.readings
	rd := r.list[0]
	r.list = slices.Delete(r.list, 0, 1) // it leaves nothing behind that would keep the reply in memory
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

// isLast reports whether the reader is a client of this node that has asked for nothing since. Then all later writes are those of others.
func (rd *reading) isLast() bool {
	c, ok := rd.again.To.(farClient)
	return ok && c.IsLast(rd.again.Tag)
}

// giveRead gives a reply that was written in steps. It waits for the same replicas as one that was written at once.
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

// finish writes all that a reply lacks, or makes it anew where the key has changed. It answers false where that has to be done by another node, or later.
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

// letPass finishes a reply, so that a later command may pass it. It returns false if the read has to be asked again first.
//
// Once it is passed, it can't be asked again. So from now on it waits for replicas in a gate, as a short reply does, and a handoff waits for that gate.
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

// endReading gives back what a reply in steps has taken.
func (l *Executor) endReading(rd *reading) {
	rd.rest.End(&rd.ctx)
	rd.ctx.LeaveRoom()
	l.n.Tasks.end(rd.ctx.Row)
	l.Took(rd.ctx.Row, rd.ctx.Args, rd.took, request.ID{To: rd.again.To, Tag: rd.again.Tag})
	l.req.Wake = true // somebody may wait for the place
}

// askAgain has a reading begin anew, wherever its slot is now.
func (l *Executor) askAgain(rd *reading) {
	l.endReading(rd)
	rd.again.InVain++
	if r := &rd.again; l.onward.Dispatch(r) != request.Finished {
		l.onward.Hold(r, l.view.HoldFor(l.ev.Mono(), 0))
	}
}

// precedes reports whether the reply has to be whole before a command of the same slot runs that completes to: a write, or a read that may be the same client's. If the reply
// were made anew later, that read would have seen less. A command about one other key may go ahead, as one of another slot does.
func (rd *reading) precedes(row *command.Row, args [][]byte, to request.ReplySink) bool {
	if row.OneKey() && !bytes.Equal(args[row.FirstKey], rd.ctx.Args[1]) {
		return false
	}
	return !row.Has(command.ReadOnly) || rd.again.To == to
}

// IsBehindSteps reports whether a command of that slot has to come after a reply in steps. Then it must be dispatched, because the read may have to be held first.
func (l *Executor) IsBehindSteps(row *command.Row, args [][]byte, slot uint16, to request.ReplySink) bool {
	for _, rd := range l.readings.list {
		if rd.ctx.Slot == slot && rd.precedes(row, args, to) {
			return true
		}
	}
	return false
}

// readBefore is called before a command with keys runs here, of which one is in that slot. A reply that can't be finished now is another client's, and may see the command.
func (l *Executor) readBefore(row *command.Row, slot uint16) {
	to := l.asker.To
	if l.Ctx.Conn != nil {
		to = nil // a session has nothing in steps when it goes on
	}
	for _, rd := range l.readings.list {
		if rd.ctx.Slot == slot && rd.precedes(row, l.Ctx.Args, to) {
			l.letPass(rd)
		}
	}
}

// ReadBefore is called before a request is dispatched, which may go on to another node. It may hold a read, behind which the request then has to be held.
func (l *Executor) ReadBefore(r *request.Request) {
	if !l.readings.none() && r.Row != nil && r.Row.ArityOK(len(r.Args)) {
		l.readBeforeAll(r)
	}
}

// readBeforeAll is readBefore for a request that is to be dispatched, whatever its keys, and may go on to another node.
func (l *Executor) readBeforeAll(r *request.Request) {
	if !r.Row.Keyed() && (r.Row.Has(command.ReadOnly) || !request.SeesKeys(r.Row)) {
		return
	}
	var slots []uint16
	if r.Row.Keyed() {
		pos, err := r.Row.KeyPositions(r.Args, nil)
		if err != nil {
			return // it changes nothing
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
	args := make([][]byte, len(r.Args)) // the reads may be parsed again, where r's arguments are
	for i := range args {
		args[i] = slices.Clone(r.Args[i])
	}
	r.Args = args
	for _, rd := range moved {
		l.askAgain(rd)
	}
	l.ReadBefore(r) // if the transaction has ended meanwhile, they have begun anew here
}

// InSteps returns the buffered bytes of the replies that are being written incrementally.
func (l *Executor) InSteps() (n int) {
	for _, rd := range l.readings.list[:cap(l.readings.list)] { // behind its end, too: nothing may be kept there
		if rd != nil {
			n += len(rd.ctx.Out.B)
		}
	}
	return n
}

// Backdate moves the end of the last step into the past, as if other requests had taken that much longer. Tests use it
// to control the length of the next turn.
func (l *Executor) Backdate(by time.Duration) { l.readings.since = l.readings.since.Add(-by) }
