package planner

import (
	"slices"

	"github.com/ringcache/ringcache/internal/slots"
	"github.com/ringcache/ringcache/replication/txn"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/command"
)

const (
	// maxSkipped limits the waiting calls that gather looks past, so that long dependency chains stay cheap per step.
	maxSkipped = 256
	// maxStepArgs is the argument count beyond which a step takes no more ops.
	maxStepArgs = 1 << 18
)

func (w *work) Next(results [][]byte) []txn.Step {
	w.dirty = true
	inFlight := w.steps
	w.steps, w.round = nil, nil
	for i := range inFlight {
		if i >= len(results) || !w.handleResult(&inFlight[i], results[i]) {
			return nil
		}
	}
	if !w.begun {
		for _, m := range w.watched { // check all watched keys in the first round
			slot := ring.SlotOf(m.Args[0])
			s := w.stepAt(w.primary(slot))
			s.queue.WatchEncoded(m.Args[0], m.Args[1], m.DB)
			s.slots = append(s.slots, slot)
		}
	}
	computing := w.gather()
	switch {
	case w.aborted:
		return nil
	case computing && len(w.steps) == 0:
		return txn.Later
	}
	if !w.begun && len(w.steps) == 0 && len(w.known) > 0 {
		w.stepAt(w.primary(w.known[0])).slots = w.known[:1:1] // a transaction needs at least one step
	}
	if w.begun = true; len(w.steps) == 0 {
		return nil
	}
	final, list := w.isFinal(), w.round.list[:0]
	for i := range w.steps {
		s := &w.steps[i]
		slices.Sort(s.slots)
		if s.queue.SetCaller(w.caller); w.speculative {
			s.queue.SetSpeculative()
		}
		list = append(list, txn.Step{Slots: slices.Compact(s.slots), Command: s.queue.Request(), Reads: !s.queue.Writes(), Final: final})
	}
	return list
}

// SetSpeculative makes the primaries count the commands of a work from [Planner.New] only when they commit.
func SetSpeculative(plan txn.Work) {
	if w, ok := plan.(*work); ok {
		w.speculative = true
	}
}

// isFinal reports whether the current steps end the transaction. The call of a script, which has no ID, does not. With
// watched keys a rollback is too likely.
func (w *work) isFinal() bool {
	for i := len(w.calls) - 1; i >= w.first; i-- {
		if c := &w.calls[i]; !c.done() && !c.sentLastOps() {
			return false
		}
	}
	return w.id.Origin != 0 && len(w.watched) == 0
}

// sentLastOps reports whether the call is in its last stage, and all ops of that stage are in steps.
func (c *call) sentLastOps() bool {
	return c.stage.last && c.offloaded == nil && c.sent >= len(c.stage.ops)
}

var tooLong = []byte("-" + command.ErrLongTransaction + "\r\n")

// gather builds steps from all ops that can run now. It reports whether a stage is being computed in the background.
func (w *work) gather() (computing bool) {
	var busy slots.Set // slots of unfinished calls
	skipped, replied := 0, w.replied
	for i := w.first; i < len(w.calls) && skipped < maxSkipped; i++ {
		c := &w.calls[i]
		if c.done() {
			if replied += len(c.stage.reply); i == w.first {
				w.first, w.replied = i+1, replied
			}
			continue
		}
		// Skip reads whose reply would be discarded.
		if !c.begun && w.planner.Table.IsLongReply(replied) && c.Row.Has(command.ReadOnly) {
			c.begun = true
			c.enter(finished(tooLong))
			continue
		}
		w.seen.counted = w.seen.counted && !c.Row.Has(command.Write)
		followsOthers := skipped > 0 || len(w.steps) > 0
		// A keyspace-wide call needs its own steps.
		if c.isKeyspaceWide() && (followsOthers || w.sendLight(i)) {
			return computing
		}
		overtakes := !c.begun && skipped > 0
		if blocked := overtakes && (c.wide || slices.ContainsFunc(c.slots, busy.Has)); !blocked {
			if !c.begun && w.sendWhole(i, c) {
				continue
			}
			if w.advance(c); c.done() {
				replied += len(c.stage.reply)
				continue
			}
			if c.offloaded != nil {
				computing = true
			} else if w.send(i, c) && c.stage.last {
				continue
			}
		}
		skipped++
		if c.wide {
			return computing
		}
		for _, slot := range c.slots {
			busy.Add(slot)
		}
	}
	return computing
}

// sendWhole adds a call to a step unchanged if its keys have one primary, and reports whether it did.
func (w *work) sendWhole(at int, c *call) bool {
	if len(c.slots) == 0 || c.wide || w.spansPrimaries(c.slots) {
		return false
	}
	s := w.stepAt(w.primary(c.slots[0]))
	if s.queue.Args() > maxStepArgs {
		return false
	}
	s.queue.AddArgs(c.Row.Flags, c.Args, c.DB, c.Proto, false)
	s.slots, s.ops, c.begun = append(s.slots, c.slots...), append(s.ops, opRef{int32(at), wholeCall}), true
	return true
}

func (w *work) spansPrimaries(slots []uint16) bool {
	return slices.ContainsFunc(slots, func(slot uint16) bool { return slot != slots[0] && w.primary(slot) != w.primary(slots[0]) })
}

// send adds a call's ops to the steps, and reports whether all of them fit.
func (w *work) send(at int, c *call) bool {
	for c.sent < len(c.stage.ops) {
		s := w.stepAt(w.primary(c.stage.ops[c.sent].slots[0]))
		if s.queue.Args() > maxStepArgs || c.isKeyspaceWide() && len(s.ops) > 0 {
			return false
		}
		s.add(at, c)
	}
	return true
}

// add appends the call's next op.
func (s *step) add(at int, c *call) {
	p := &c.stage.ops[c.sent]
	if c.isKeyspaceWide() {
		s.queue.SetKeyspaceWide(p.allOwnedSlots)
	}
	s.queue.AddArgs(p.flags, p.args, p.db, p.proto, c.composed)
	s.slots = append(s.slots, p.slots...)
	s.ops = append(s.ops, opRef{int32(at), int32(c.sent)})
	c.sent++
}

// stepAt returns a primary's step, creating it if needed.
func (w *work) stepAt(primary int) *step {
	for i := range w.steps {
		if w.steps[i].primary == primary {
			return &w.steps[i]
		}
	}
	n := len(w.steps)
	if n == 0 {
		w.round = new(round)
		w.steps = w.round.steps[:0]
	}
	w.steps = append(w.steps, step{primary: primary})
	if n < len(w.round.steps) {
		w.steps[n].slots, w.steps[n].ops = w.round.slots[n][:0], w.round.ops[n][:0]
	}
	return &w.steps[n]
}
