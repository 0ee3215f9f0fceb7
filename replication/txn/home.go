package txn

import (
	"slices"
	"time"

	"github.com/ringcache/ringcache/internal/longcopy"
	"github.com/ringcache/ringcache/internal/writeid"
)

// The home of a transaction is the primary of its first slot. It reserves slots, has the commands run, and says when all
// is over. Whether the transaction exists is decided by its slots: see decide.go. So nothing depends on the home's memory.
//
// The first attempt asks for all slots at once, and waits for none. If one is taken, all are given back. From then on, a
// transaction waits only for slots that are higher than all that it has. So no two transactions wait for each other.

// Work is what a transaction does.
type Work interface {
	// Slots are those that are known in advance. The first one makes its primary the home.
	Slots() []uint16
	// Begin begins anew: what was done is undone.
	Begin()
	// Next is the commands that can run now, given the results of those before them; none = it is over. They may run in any
	// order, and no two of them need the same slot. After none, it is none again.
	//
	// A work that does not know them yet returns [Later], and is asked again after [StateMachine.Resume]: without results then.
	Next(results [][]byte) []Step
	// Reply is asked for at the end. With undo, all is as if there had been no transaction: a watched key has changed, say.
	Reply() (reply []byte, undo bool)
}

// Step is a command of a transaction. Its slots have one primary.
type Step struct {
	Slots   []uint16
	Command []byte
	Reads   bool // it changes nothing
}

// Later is what [Work.Next] returns if it cannot tell yet.
var Later = []Step{{}}

func isLater(steps []Step) bool { return len(steps) == 1 && len(steps[0].Slots) == 0 }

// run is a transaction at its home.
type run struct {
	id       ID
	request  writeid.ID
	work     Work
	home     uint16
	term     uint64   // of that slot
	slots    []uint16 // ascending
	got      few[uint16, Place]
	highest  int                   // of the slots that it has, or -1
	asked    few[uint16, struct{}] // reservations under way
	at       int                   // the slots before this place are there, or under way
	tries    int
	declared int              // so many slots were known in advance
	stopped  bool             // it begins again at the next reminder
	unasked  bool             // see Forsake
	last     few[uint16, int] // number of the last command that needs a slot
	round
	thinks bool // the work has said Later
	writes bool // a command may have changed something
	saved  bool
	reply  []byte
	checks *few[uint16, struct{}] // slots that have not said yet that what was read is safe
	next   time.Duration
	ahead  ahead
	aside  aside
	held   time.Duration // when the owners were last told that it goes on
	ran    time.Duration // when the work of this attempt began
	alive  time.Duration // when its script last did something, or it heard that it waits for one; 0 = never

	room struct { // for the lists of a transaction over two slots
		slots [4]uint16
		got   [2]pair[uint16, Place]
		asked [2]pair[uint16, struct{}]
		last  [2]pair[uint16, int]
		sent  [2]bool
	}
}

// A round is the group of commands that a coordinator has in flight.
type round struct {
	first   int // index of batch[0] among the transaction's commands
	batch   []Step
	sent    []bool
	results [][]byte // nil until the command has answered
	left    int      // commands that have not answered
}

// Begin runs a transaction of which this node is the home. Each request needs an id, which its repeats have as well. One that
// is running already goes on. Begin answers false before Allow.
func (n *StateMachine) Begin(request writeid.ID, work Work) bool {
	if n.underWay(request) || !n.allowed {
		return n.allowed
	}
	home := work.Slots()[0]
	if n.slot(home) == nil {
		n.opt.Store.Reply(request, nil, false)
		return true
	}
	r := &run{request: request, work: work, home: home, term: n.m.Slots[home].Epoch}
	r.slots = append(r.room.slots[:0], work.Slots()...)
	slices.Sort(r.slots)
	r.slots = slices.Compact(r.slots)
	if r.declared = len(r.slots); n.expectsConflict(r) {
		r.tries = 1
	}
	r.got.list, r.asked.list, r.last.list, r.sent = r.room.got[:0], r.room.asked[:0], r.room.last[:0], r.room.sent[:0]
	n.begin(r)
	n.work()
	return true
}

// name is what tells requests apart: a repeat may have another Low.
func name(request writeid.ID) ID { return ID{request.Origin, request.Number} }

// underWay reports whether a request is running here. Its reply will come.
func (n *StateMachine) underWay(request writeid.ID) bool {
	return request.Origin != 0 && n.requests[name(request)] != nil
}

// GiveUp ends a transaction that waits for an owner, and answers false if there is none. Nothing of it remains, and nobody is answered. A script
// that makes progress is not ended, and neither is a transaction that waits for a script.
func (n *StateMachine) GiveUp(request writeid.ID) bool {
	r := n.requests[name(request)]
	return r != nil && (r.alive == 0 || n.now-r.alive >= n.opt.NodeTimeout) && n.Withdraw(request)
}

// Withdraw is GiveUp, also for a transaction that waits for a script.
func (n *StateMachine) Withdraw(request writeid.ID) bool {
	r := n.requests[name(request)]
	if r == nil || r.saved || r.thinks {
		return false
	}
	n.giveBack(r)
	n.work()
	return true
}

// Forsake says that the work of a request has been ended, and must not begin again. Unless it has been saved, its transaction is given back at the next tick. Forsake
// sends nothing, so it may be called while the node has no lease.
func (n *StateMachine) Forsake(request writeid.ID) {
	if r := n.requests[name(request)]; r != nil {
		r.unasked = true
	}
}

// Resume says that a work which has returned Later can tell more.
func (n *StateMachine) Resume(request writeid.ID) {
	if r := n.requests[name(request)]; r != nil && r.thinks && !r.stopped && !r.saved {
		r.thinks = false
		n.goOn(r)
		n.work()
	}
}

// add begins an attempt.
func (n *StateMachine) add(r *run) {
	r.id = ID{n.opt.Origin, n.number()}
	n.runs[r.id], n.requests[name(r.request)] = r, r
}

// remove ends an attempt.
func (n *StateMachine) remove(r *run) {
	delete(n.runs, r.id)
	delete(n.requests, name(r.request))
}

func (n *StateMachine) begin(r *run) {
	if r.unasked {
		n.opt.Store.Reply(r.request, nil, false) // a repeat may wait for it, which has a work of its own
		return
	}
	r.got.clear()
	r.asked.clear()
	r.last.clear()
	r.checks = nil
	r.highest, r.at, r.ahead, r.aside.stalls, r.held = -1, 0, ahead{}, 0, n.now
	r.first, r.batch, r.results, r.left, r.thinks, r.writes, r.saved, r.stopped = 1, nil, nil, 0, false, false, false, false
	n.add(r)
	r.work.Begin()
	n.goOn(r)
}

// giveBack ends an attempt that was not saved.
func (n *StateMachine) giveBack(r *run) {
	n.remove(r)
	if r.saved {
		return
	}
	for _, slot := range r.slots {
		n.send(Message{Kind: Drop, ID: r.id, Slot: slot})
	}
}

// retry begins a new attempt: at once, or when the map may have changed.
func (n *StateMachine) retry(r *run, later bool) {
	n.giveBack(r)
	if r.tries++; !later {
		n.begin(r)
		return
	}
	r.stopped, r.next = true, n.now+n.again()
	n.add(r)
}

// abandon ends a transaction whose home is another node by now, or that is forsaken. If it was saved, its slots decide.
func (n *StateMachine) abandon(r *run) {
	n.giveBack(r)
	n.opt.Store.Reply(r.request, nil, false)
}

// goOn does the next thing. Commands are sent right behind the reservations that they need.
func (n *StateMachine) goOn(r *run) {
	r.next = n.now + n.again()
	all := n.reserveAll(r)
	if r.left == 0 {
		if r.thinks || !all && (r.batch != nil || r.tries > 0) {
			return
		}
		if r.batch == nil {
			r.ran = n.now
		} else if n.holder(r) != Brief {
			r.alive = n.now
		}
		r.first += len(r.batch)
		r.batch = r.work.Next(r.results)
		if r.thinks = isLater(r.batch); r.thinks {
			r.batch, r.results = []Step{}, nil
			return
		}
		if len(r.batch) == 0 {
			n.end(r)
			return
		}
		r.left, r.sent, r.results = len(r.batch), append(r.sent[:0], make([]bool, len(r.batch))...), make([][]byte, len(r.batch))
		known := len(r.slots)
		for i, step := range r.batch {
			r.writes = r.writes || !step.Reads
			for _, slot := range step.Slots {
				r.last.put(slot, r.first+i)
				if _, found := slices.BinarySearch(r.slots[:known], slot); !found {
					r.slots = append(r.slots, slot)
				}
			}
		}
		n.reserveMore(r, known)
	}
	for i, step := range r.batch {
		if r.sent[i] || r.results[i] != nil || slices.ContainsFunc(step.Slots, func(slot uint16) bool { return !r.has(slot) && !r.asked.has(slot) }) {
			continue
		}
		r.sent[i] = true
		n.send(Message{
			Kind: Run, ID: r.id, Slot: step.Slots[0], Slots: step.Slots, Step: r.first + i, Command: step.Command,
			Wait: slices.ContainsFunc(step.Slots, func(slot uint16) bool { return !r.has(slot) }),
		})
	}
}

func (r *run) has(slot uint16) bool { return r.got.has(slot) }

// reserveAll asks for slots that are missing, and reports whether there are none.
func (n *StateMachine) reserveAll(r *run) bool {
	if r.aside.waits {
		if !r.asked.has(r.aside.slot) {
			n.askFor(r, r.aside.slot, true)
		}
		return false
	}
	if r.looksAhead() {
		return n.reserveAhead(r)
	}
	for r.at < len(r.slots) {
		slot := r.slots[r.at]
		r.at++
		if r.has(slot) || r.asked.has(slot) {
			continue
		}
		single := r.tries > 0 && len(r.slots)-r.got.len() <= fewSlots
		if n.askFor(r, slot, single && int(slot) > r.highest); single {
			break // one after the other
		}
	}
	return r.got.len() == len(r.slots)
}

// reserveMore asks for the slots that commands have added behind the known ones, and puts them in order.
func (n *StateMachine) reserveMore(r *run, known int) {
	switch {
	case len(r.slots) == known:
	case len(r.slots) == known+1 && r.got.len() == known: // a script may add thousands, one by one
		slot := r.slots[known]
		at, _ := slices.BinarySearch(r.slots[:known], slot)
		r.slots, r.at = slices.Insert(r.slots[:known], at, slot), known+1
		n.askFor(r, slot, r.tries > 0 && int(slot) > r.highest)
	default:
		slices.Sort(r.slots)
		r.slots, r.at = slices.Compact(r.slots), 0
	}
	n.reserveAll(r)
}

// askFor asks for a slot.
func (n *StateMachine) askFor(r *run, slot uint16, wait bool) {
	r.asked.put(slot, struct{}{})
	n.send(Message{Kind: Reserve, ID: r.id, Slot: slot, By: Place{Slot: r.home, Term: r.term}, Request: r.request, Wait: wait})
}

// maxReplies is how many bytes the copies of a reply may have in all slots of its transaction: a node keeps one, but compares each. Beyond that, they only remember that it was given.
// A list of replies is always kept, because nothing else says which requests are done.
const maxReplies = 256 << 20

// end has all slots save their parts. If nothing was changed, there is nothing to save: the reply is right if all slots are
// still reserved, and what was read is safe.
func (n *StateMachine) end(r *run) {
	reply, undo := r.work.Reply()
	switch {
	case undo:
		n.giveBack(r)
		n.opt.Store.Reply(r.request, reply, true)
		return
	case r.got.len() < len(r.slots): // it had no command at all. The work is asked again when the owners have answered
		r.batch, r.results = []Step{}, nil
		return
	case !r.writes:
		r.reply = reply
		r.checks = new(few[uint16, struct{}])
		for _, got := range r.got.list {
			r.checks.put(got.key, struct{}{})
		}
		n.check(r)
		return
	}
	t := newTxn(r.id, r.got.len())
	t.Request, t.Reply = r.request, reply
	if r.reply = reply; len(reply)*r.got.len() > maxReplies && !isList(reply) {
		t.Reply = nil
	}
	t.Places[0] = r.got.get(r.home)
	others := t.Places[1:1]
	for _, got := range r.got.list {
		if got.key != r.home {
			others = append(others, got.value)
		}
	}
	slices.SortFunc(others, func(a, b Place) int { return int(a.Slot) - int(b.Slot) })
	r.saved = true
	for _, p := range t.Places {
		n.send(Message{Kind: Save, ID: r.id, Slot: p.Slot, Txn: t, Step: r.last.get(p.Slot)})
	}
}

func (n *StateMachine) check(r *run) {
	for _, slot := range ascending(r.checks) {
		n.send(Message{Kind: Check, ID: r.id, Slot: slot, Place: r.got.get(slot), Step: r.last.get(slot)})
	}
}

// hear takes what an owner says.
func (n *StateMachine) hear(r *run, m *Message) {
	switch {
	case r.saved || r.stopped:
		return
	case m.Kind == Gone && r.checks != nil && !r.checks.has(m.Slot):
		return // the slot has said Fine, and was given back by that. This answers a Check that was sent again, or a late Hold
	case m.Kind == Taken && holderOf(m) != Brief:
		n.behind(r, holderOf(m))
		return
	case m.Kind == Granted && r.aside.waits:
		r.aside.waits = false
		n.retry(r, false)
		return
	case r.looksAhead() && n.hearAhead(r, m):
		return
	}
	switch m.Kind {
	case Granted:
		if r.has(m.Slot) {
			return
		}
		r.got.put(m.Slot, m.Place)
		r.highest, r.aside.stalls = max(r.highest, int(m.Slot)), 0
		for i, step := range r.batch {
			// Commands that came before the slot was free have not run.
			r.sent[i] = r.sent[i] && (!m.Wait || !slices.Contains(step.Slots, m.Slot))
		}
		n.goOn(r)
	case Taken:
		n.conflict(r)
	case Moved, Gone:
		n.retry(r, true)
	case Answered:
		n.giveBack(r)
		n.opt.Store.Reply(r.request, m.Reply, true)
	case Result:
		// It counts only under the reservation that the home knows. The slot may have been given back since, changed, and reserved again.
		if i := m.Step - r.first; i >= 0 && i < len(r.batch) && r.results[i] == nil && r.has(m.Slot) {
			if r.got.get(m.Slot) != m.Place {
				n.retry(r, true)
				return
			}
			r.results[i] = longcopy.Append([]byte{}, m.Result)
			if r.left--; r.left == 0 {
				n.goOn(r)
			}
		}
	case Fine:
		if r.checks == nil {
			return
		}
		if r.checks.delete(m.Slot); r.checks.len() == 0 {
			n.remove(r)
			n.opt.Store.Reply(r.request, r.reply, true)
		}
	default:
	}
}

// remind sends again what has no answer, and says that the transaction goes on.
func (n *StateMachine) remind(r *run) {
	r.next = n.now + n.again()
	switch {
	case r.saved: // the slots see to the rest
	case r.stopped:
		n.remove(r)
		n.begin(r)
	case r.checks != nil:
		n.check(r)
	case r.stalled() && n.stepAside(r):
	default:
		n.hold(r)
		r.asked.clear()
		r.at = 0
		clear(r.sent)
		n.goOn(r)
	}
}

// ended is told what has become of a transaction whose home's slot is here.
func (n *StateMachine) ended(t *Txn, exists bool) {
	r := n.runs[t.ID]
	switch {
	case r == nil:
	case exists:
		n.remove(r)
		n.opt.Store.Reply(r.request, r.reply, true)
	default:
		n.retry(r, false)
	}
}
