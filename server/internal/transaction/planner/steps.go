package planner

import (
	"slices"

	"github.com/ringcache/ringcache/internal/slots"
	"github.com/ringcache/ringcache/replication/txn"
	"github.com/ringcache/ringcache/server/internal/command"
)

const (
	// maxSkipped limits the waiting calls that gather looks past, so that long dependency chains stay cheap per step.
	maxPassed = 256
	// maxStepArgs is the argument count beyond which a step takes no more ops.
	maxStepArgs = 1 << 18
)

func (w *work) Next(results [][]byte) []txn.Step {
	w.asked = true
	under := w.steps
	w.steps = nil
	for i := range under {
		if i >= len(results) || !w.takeResult(&under[i], results[i]) {
			return nil
		}
	}
	if !w.begun {
		for _, m := range w.marks { // check all watched keys in the first round
			s := w.stepAt(w.owner(m.slot))
			s.queue.WatchEncoded(m.args[0], m.args[1], m.db)
			s.slots = append(s.slots, m.slot)
		}
	}
	thinks := w.gather()
	switch {
	case w.ended:
		return nil
	case thinks && len(w.steps) == 0:
		return txn.Later
	}
	if !w.begun && len(w.steps) == 0 && len(w.known) > 0 {
		w.stepAt(w.owner(w.known[0])).slots = w.known[:1:1] // a transaction needs at least one step
	}
	w.begun = true
	list := make([]txn.Step, len(w.steps))
	for i := range w.steps {
		s := &w.steps[i]
		slices.Sort(s.slots)
		s.queue.SetCaller(w.caller)
		list[i] = txn.Step{Slots: slices.Compact(s.slots), Command: s.queue.Request(), Reads: !s.queue.Writes()}
	}
	return list
}

var tooLong = []byte("-" + command.ErrLongTransaction + "\r\n")

// gather builds steps from all ops that can run now. It reports whether a stage is being computed in the background.
func (w *work) gather() (thinks bool) {
	var taken slots.Set // slots of unfinished calls
	passed, replied := 0, w.replied
	for i := w.first; i < len(w.calls) && passed < maxPassed; i++ {
		c := &w.calls[i]
		if c.over() {
			if replied += len(c.stage.reply); i == w.first {
				w.first, w.replied = i+1, replied
			}
			continue
		}
		// Skip reads whose reply would be discarded.
		if !c.begun && w.m.Table.IsLongReply(replied) && c.Row.Has(command.ReadOnly) {
			c.begun = true
			c.enter(over(tooLong))
			continue
		}
		w.seen.counted = w.seen.counted && !c.Row.Has(command.Write)
		// A keyspace-wide call needs its own steps.
		if c.isEverywhere() && (passed > 0 || len(w.steps) > 0 || w.sendLight(i)) {
			return thinks
		}
		if !c.begun && passed > 0 && (c.wide || slices.ContainsFunc(c.slots, taken.Has)) {
			passed++
			if c.wide {
				return thinks
			}
			addAll(&taken, c.slots)
			continue
		}
		if w.goOn(c); c.over() {
			replied += len(c.stage.reply)
			continue
		}
		if c.thought != nil {
			thinks = true
		} else if w.send(i, c) && c.stage.last {
			continue
		}
		passed++
		if c.wide {
			return thinks
		}
		addAll(&taken, c.slots)
	}
	return thinks
}

func addAll(set *slots.Set, list []uint16) {
	for _, slot := range list {
		set.Add(slot)
	}
}

// send adds a call's ops to the steps, and reports whether all of them fit.
func (w *work) send(at int, c *call) bool {
	for c.sent < len(c.stage.ask) {
		s := w.stepAt(w.owner(c.stage.ask[c.sent].slots[0]))
		if s.queue.Args() > maxStepArgs || c.isEverywhere() && len(s.pieces) > 0 {
			return false
		}
		s.add(at, c)
	}
	return true
}

// add appends the call's next op.
func (s *step) add(at int, c *call) {
	p := &c.stage.ask[c.sent]
	if c.isEverywhere() {
		s.queue.SetKeyspaceWide(p.own)
	}
	s.queue.AddArgs(p.flags, p.args, p.db, p.proto, p.made)
	s.slots = append(s.slots, p.slots...)
	s.pieces = append(s.pieces, place{at, c.sent})
	c.sent++
}

// stepAt returns a primary's step, creating it if needed.
func (w *work) stepAt(owner int) *step {
	for i := range w.steps {
		if w.steps[i].owner == owner {
			return &w.steps[i]
		}
	}
	if w.steps == nil {
		w.steps = make([]step, 0, 2)
	}
	w.steps = append(w.steps, step{owner: owner})
	return &w.steps[len(w.steps)-1]
}
