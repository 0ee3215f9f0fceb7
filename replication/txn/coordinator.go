package txn

import (
	"slices"
	"time"

	"github.com/ringcache/ringcache/internal/longcopy"
	"github.com/ringcache/ringcache/internal/writeid"
)

// A transaction's coordinator is the primary of its first slot. It locks the slots, runs the commands and requests the
// prepare records. The slots decide the outcome (decide.go), so nothing depends on the coordinator's memory.
//
// The first attempt try-locks all slots at once, and releases them on a conflict. Later attempts wait only for slots
// higher than all that they hold, which prevents deadlock.

// Work supplies the commands and the reply of a transaction.
type Work interface {
	// Slots returns the slots known in advance. The primary of the first one is the coordinator.
	Slots() []uint16
	// Begin starts a new attempt. Earlier attempts have been rolled back.
	Begin()
	// Next returns the next steps, given the results of the previous ones. The steps must have disjoint slots, and may
	// run in any order. Once the work is finished, Next keeps returning none. If Next returns [Later], it is called
	// again, without results, after [StateMachine.Resume].
	Next(results [][]byte) []Step
	// Reply returns the client's reply at the end. undo requests a rollback, for example if a watched key changed.
	Reply() (reply []byte, undo bool)
}

// Step is a command of a transaction. Its slots have one primary.
type Step struct {
	Slots   []uint16
	Command []byte
	Reads   bool // the command is read-only
}

// Later is returned by [Work.Next] while the next steps are not known yet.
var Later = []Step{{}}

func isLater(steps []Step) bool { return len(steps) == 1 && len(steps[0].Slots) == 0 }

// coordinator is the coordinator's state of one transaction.
type run struct {
	id       ID
	request  writeid.ID
	work     Work
	home     uint16
	term     uint64   // term of coordSlot
	slots    []uint16 // ascending
	got      few[uint16, Place]
	highest  int                   // highest locked slot, or -1
	asked    few[uint16, struct{}] // slots whose lock was requested
	at       int                   // slots before this index are locked or requested
	tries    int
	declared int              // number of slots known in advance
	stopped  bool             // the transaction restarts at the next resend
	unasked  bool             // see Cancel
	last     few[uint16, int] // by slot: number of the last step that uses it
	round
	thinks bool // Work.Next has returned Later
	writes bool // a command may have changed something
	saved  bool
	reply  []byte
	checks *few[uint16, struct{}] // slots of a read-only transaction that are not validated yet
	next   time.Duration
	ahead  ahead
	aside  aside
	held   time.Duration
	ran    time.Duration // when this attempt's work started
	alive  time.Duration // last sign of life from its own script, or from one that it waits for; 0 if none

	room struct { // avoids allocations for up to two slots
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

// Begin starts a transaction with this node as coordinator. Retries of a request must have the same ID, and are ignored
// while it runs. Begin returns false until Enable has been called.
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

// requestKey identifies a request. It omits Low, which may differ in a retry.
func name(request writeid.ID) ID { return ID{request.Origin, request.Number} }

func (n *StateMachine) underWay(request writeid.ID) bool {
	return request.Origin != 0 && n.requests[name(request)] != nil
}

// GiveUp is like Withdraw, but spares a script that makes progress, and a transaction that waits for a script.
func (n *StateMachine) GiveUp(request writeid.ID) bool {
	r := n.requests[name(request)]
	return r != nil && (r.alive == 0 || n.now-r.alive >= n.opt.NodeTimeout) && n.Withdraw(request)
}

// Withdraw rolls back a transaction that waits for a participant, without replying. It reports whether it did.
func (n *StateMachine) Withdraw(request writeid.ID) bool {
	r := n.requests[name(request)]
	if r == nil || r.saved || r.thinks {
		return false
	}
	n.giveBack(r)
	n.work()
	return true
}

// Cancel prevents a request from restarting, and rolls it back at the next tick unless it is already preparing. It
// sends nothing, so it may be called without a lease.
func (n *StateMachine) Forsake(request writeid.ID) {
	if r := n.requests[name(request)]; r != nil {
		r.unasked = true
	}
}

// Resume continues a transaction whose work has returned Later.
func (n *StateMachine) Resume(request writeid.ID) {
	if r := n.requests[name(request)]; r != nil && r.thinks && !r.stopped && !r.saved {
		r.thinks = false
		n.goOn(r)
		n.work()
	}
}

// add registers r under a new attempt ID.
func (n *StateMachine) add(r *run) {
	r.id = ID{n.opt.Origin, n.number()}
	n.runs[r.id], n.requests[name(r.request)] = r, r
}

func (n *StateMachine) remove(r *run) {
	delete(n.runs, r.id)
	delete(n.requests, name(r.request))
}

func (n *StateMachine) begin(r *run) {
	if r.unasked {
		n.opt.Store.Reply(r.request, nil, false) // a retry with its own Work may be waiting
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

// release ends an attempt, and unlocks its slots unless it is already preparing.
func (n *StateMachine) giveBack(r *run) {
	n.remove(r)
	if r.saved {
		return
	}
	for _, slot := range r.slots {
		n.send(Message{Kind: Drop, ID: r.id, Slot: slot})
	}
}

// retry starts a new attempt. If later is set, it first waits one resend interval, in which the map may change.
func (n *StateMachine) retry(r *run, later bool) {
	n.giveBack(r)
	if r.tries++; !later {
		n.begin(r)
		return
	}
	r.stopped, r.next = true, n.now+n.again()
	n.add(r)
}

// abandon drops a transaction that was cancelled or has a new coordinator. If it is preparing, its slots decide it.
func (n *StateMachine) abandon(r *run) {
	n.giveBack(r)
	n.opt.Store.Reply(r.request, nil, false)
}

// advance requests missing locks and sends the next steps. Steps are pipelined behind their lock requests.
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

// lockAll requests missing locks, and reports whether all slots are locked.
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
			break // lock one slot at a time
		}
	}
	return r.got.len() == len(r.slots)
}

// lockNew sorts in the slots that steps have appended after the first known ones, and requests their locks.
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

func (n *StateMachine) askFor(r *run, slot uint16, wait bool) {
	r.asked.put(slot, struct{}{})
	n.send(Message{Kind: Reserve, ID: r.id, Slot: slot, By: Place{Slot: r.home, Term: r.term}, Request: r.request, Wait: wait})
}

// maxReplies limits a reply's size times the slot count, in bytes, since a node compares the reply once per slot. A
// larger reply is not retained for retries. A group commit's reply list always is, because it names the requests.
const maxReplies = 256 << 20

// finish asks all slots to prepare. A read-only transaction only validates that it still holds its locks, and that the
// data it read is replicated.
func (n *StateMachine) end(r *run) {
	reply, undo := r.work.Reply()
	switch {
	case undo:
		n.giveBack(r)
		n.opt.Store.Reply(r.request, reply, true)
		return
	case r.got.len() < len(r.slots): // the work had no steps; finish again once all locks are granted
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

// handleResponse processes a participant's message.
func (n *StateMachine) hear(r *run, m *Message) {
	switch {
	case r.saved || r.stopped:
		return
	case m.Kind == Gone && r.checks != nil && !r.checks.has(m.Slot):
		return // validation has unlocked the slot; this answers a duplicate or a late keepalive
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
			// Steps that arrived while the lock request was queued have not run, so resend them.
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
		// Accept a result only under the lock that we know. The slot may have been unlocked, changed and locked again.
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

// resend repeats unanswered messages and sends keepalives.
func (n *StateMachine) remind(r *run) {
	r.next = n.now + n.again()
	switch {
	case r.saved: // the slots finish the protocol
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

// onDecided replies after a commit, and retries after an abort.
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
