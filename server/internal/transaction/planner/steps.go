package planner

import (
	"slices"

	"github.com/ringcache/ringcache/internal/slots"
	"github.com/ringcache/ringcache/replication/txn"
	"github.com/ringcache/ringcache/server/internal/command"
)

const (
	// maxPassed is how many calls may wait for others before later ones are no longer looked at: who queues many that need each other must not make each step slow.
	maxPassed = 256
	// maxStepArgs is from how many arguments on a step gets no more pieces.
	maxStepArgs = 1 << 18
)

// Next implements txn.Work.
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
		for _, m := range w.marks { // all of them before anything is done
			s := w.stepAt(w.owner(m.slot))
			s.queue.WatchAs(m.args[0], m.args[1], m.db)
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
		w.stepAt(w.owner(w.known[0])).slots = w.known[:1:1] // a transaction has at least one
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

// gather makes steps of all that can be asked now. It reports whether a call works out what comes next.
func (w *work) gather() (thinks bool) {
	var taken slots.Set // by calls that are not over, and those that wait for them
	passed, replied := 0, w.replied
	for i := w.first; i < len(w.calls) && passed < maxPassed; i++ {
		c := &w.calls[i]
		if c.over() {
			if replied += len(c.stage.reply); i == w.first {
				w.first, w.replied = i+1, replied
			}
			continue
		}
		if !c.begun && w.m.Table.IsLongReply(replied) && c.Row.Has(command.ReadOnly) { // the home would have to keep its reply in vain
			c.begun = true
			c.enter(over(tooLong))
			continue
		}
		w.seen.counted = w.seen.counted && !c.Row.Has(command.Write)
		if c.isEverywhere() && (passed > 0 || len(w.steps) > 0 || w.sendLight(i)) { // it needs the steps for itself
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

// send adds the pieces of a call to the steps, and reports whether all of them are there.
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

// add adds the next piece of a call.
func (s *step) add(at int, c *call) {
	p := &c.stage.ask[c.sent]
	if c.isEverywhere() {
		s.queue.Widen(p.own)
	}
	s.queue.AddArgs(p.flags, p.args, p.db, p.proto, p.made)
	s.slots = append(s.slots, p.slots...)
	s.pieces = append(s.pieces, place{at, c.sent})
	c.sent++
}

// stepAt is the step of an owner.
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
