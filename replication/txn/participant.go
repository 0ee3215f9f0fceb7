package txn

import (
	"slices"
	"time"

	"github.com/ringcache/ringcache/internal/writeid"
)

// slot is the participant's state of one primary slot.
//
//	       MsgLock          MsgPrepare             all slots prepared
//	free ----------> locked ----------> in doubt ---------------------> free
//	  ^                 |                   |
//	  |  MsgUnlock, or  |                   | a slot has not prepared
//	  '--- timeout -----'-------------------'
//	             roll back
type slot struct {
	number  uint16
	term    uint64
	leaving bool   // a handoff is in progress
	born    uint64 // see SlotState.ResetTerm
	parts   []*part
	by      *part    // nil if the slot is unlocked
	queue   []queued // waiting for the lock, in FIFO order
	open    bool     // plain commands have their turn
	dirty   bool     // listed in StateMachine.dirty
	asks    []ask    // unanswered
	kept    few[ID, *kept]
	due     []*kept // outcomes that need propagate

	room part // backs lockedBy; reusable because no lock is granted while a record is in doubt
}

// branch is the state of one transaction in one slot, as in XA.
type part struct {
	id     ID
	home   Place // the coordinator's slot and term
	place  Place
	txn    *Txn   // nil until prepared
	mark   uint64 // savepoint taken with the lock
	at     uint64 // log index of the prepare record
	heard  time.Duration
	step   int    // number of the last step that used the slot
	result []byte // that step's result, if this was its first slot
	holder Holder

	said   bool // Prepared was sent to the coordinator's slot
	asking bool // the coordinator may be gone, so query the other slots
	next   time.Duration
	votes  *votes
	own    int // index of this slot in txn.Locks
}

// queued is a waiting lock request, or stands for all waiting plain commands.
type queued struct {
	m     Message // zero for plain commands
	heard time.Duration
}

// maxQueue limits a slot's lock queue. Further requests get MsgConflict, and retry.
const maxQueue = 1024

// find returns the index of a transaction in s.inDoubt, or -1.
func (s *slot) find(id ID) int {
	return slices.IndexFunc(s.parts, func(p *part) bool { return p.id == id })
}

func (s *slot) copy() Copy {
	c := Copy{Born: s.born}
	for _, k := range s.kept.list {
		c.note(k.value.txn, k.value.exists)
	}
	return c
}

func (s *slot) busy() bool {
	return len(s.parts)+len(s.queue)+len(s.asks)+s.kept.len() > 0 || s.by != nil || s.open
}

// log appends an entry to the slot's log, and returns its index.
func (n *StateMachine) log(s *slot, e Entry) uint64 {
	n.opt.Store.Append(s.number, e)
	return n.opt.Store.End(s.number)
}

// Free reports whether plain commands, those outside transactions, may run in the slot now.
func (n *StateMachine) Free(slot uint16) bool {
	s := n.slot(slot)
	return s != nil && s.isFree() && (len(s.queue) == 0 || s.open)
}

func (s *slot) isFree() bool {
	return !s.leaving && s.by == nil && (len(s.parts) == 0 || !s.parts[0].asking)
}

// RequestTurn queues plain commands for a slot that is not Free. Store.GiveTurn follows, unless the node hands off or
// loses the slot first.
func (n *StateMachine) Knock(slot uint16) {
	s := n.slot(slot)
	if s != nil && !s.leaving && !slices.ContainsFunc(s.queue, queued.isCommands) {
		s.queue = append(s.queue, queued{})
		n.touch(slot)
		n.work()
	}
}

// EndExclusive reports that the commands admitted by Store.GiveTurn have run.
func (n *StateMachine) Opened(slot uint16) {
	if s := n.slots.Get(slot); s != nil && s.open {
		s.open = false
		n.touch(slot)
		n.work()
	}
}

func (q queued) isCommands() bool { return q.m.ID == ID{} }

// Quiescent reports whether the slot is neither locked nor in doubt, which a handoff or full sync requires.
func (n *StateMachine) Quiet(slot uint16) bool {
	s := n.slots.Get(slot)
	return s == nil || s.by == nil && len(s.parts) == 0
}

// NoTxnState reports whether a primary slot is quiescent and retains no outcomes.
func (n *StateMachine) Plain(slot uint16) bool {
	s := n.slots.Get(slot)
	return s == nil || n.Quiet(slot) && s.kept.len() == 0
}

// prepare replicates the prepare record of p.
func (n *StateMachine) commit(s *slot, p *part, t *Txn) {
	p.txn, p.votes, p.own, p.next = t, n.votesOf(t, s.number), t.index(s.number), n.now+n.opt.NodeTimeout
	p.at = n.log(s, Entry{Kind: Part, Txn: t, Data: n.opt.Store.Since(s.number, p.mark)})
	s.parts = append(s.parts, p)
	n.touch(s.number)
}

// handleLock grants, queues or refuses a lock request. It queues only where that cannot cause a deadlock.
func (n *StateMachine) reserve(s *slot, m *Message) {
	back := Message{To: m.From, ID: m.ID, Slot: s.number}
	at := slices.IndexFunc(s.queue, func(q queued) bool { return q.m.ID == m.ID })
	switch reply, done := n.opt.Store.Answered(s.number, m.Request); {
	case done:
		back.Kind, back.Reply = Answered, reply
	case s.by != nil && s.by.id == m.ID:
		if s.by.txn != nil {
			return // stale message
		}
		back.Kind, back.Place, s.by.heard = Granted, s.by.place, n.now
	case s.by != nil && s.by.holder.IsBusy():
		back.Kind, back.Step = Taken, int(s.by.holder)
	case at >= 0:
		if s.queue[at].heard = n.now; s.by == nil || s.by.holder == Brief {
			return
		}
		back.Kind, back.Step = Taken, int(s.by.holder) // the request stays queued
	case s.leaving:
		back.Kind = Moved
	case s.by == nil && len(s.queue)+len(s.parts) == 0 && !s.open:
		n.grant(s, m, false)
		return
	case len(s.queue) < maxQueue && (m.Wait || s.by == nil && len(s.queue) == 0):
		s.queue = append(s.queue, queued{*m, n.now})
		n.touch(s.number)
		return
	default:
		back.Kind = Taken
	}
	n.send(back)
}

func (n *StateMachine) grant(s *slot, m *Message, waited bool) {
	if n.opt.BeforeGrant != nil {
		n.opt.BeforeGrant(s.number)
	}
	s.by = &s.room
	s.room = part{id: m.ID, home: m.By, place: Place{s.number, s.term, n.number()}, mark: n.opt.Store.Mark(s.number), heard: n.now}
	n.send(Message{Kind: Granted, To: m.From, ID: m.ID, Slot: s.number, Place: s.by.place, Wait: waited})
}

// grantNext gives a free slot to the head of its queue.
func (n *StateMachine) grantNext(s *slot) {
	if len(s.queue) == 0 || !s.isFree() || s.open {
		return
	}
	if s.queue[0].isCommands() {
		s.queue, s.open = s.queue[1:], true
		if n.opt.Store.Open(s.number) {
			s.open = false
			n.touch(s.number)
		}
		return
	}
	if len(s.parts) > 0 {
		return
	}
	m := s.queue[0].m
	s.queue = s.queue[1:]
	// An earlier attempt, which was in doubt until now, may have committed the request.
	if reply, done := n.opt.Store.Answered(s.number, m.Request); done {
		n.send(Message{Kind: Answered, To: m.From, ID: m.ID, Slot: s.number, Reply: reply})
		n.touch(s.number)
		return
	}
	n.grant(s, &m, true)
}

// handleRun executes a step at most once. A pending handoff does not stop it, but waits for the transaction.
func (n *StateMachine) run(m *Message) {
	for _, slot := range m.Slots {
		if s := n.slot(slot); s == nil || s.by == nil || s.by.id != m.ID || s.by.txn != nil {
			if !m.Wait {
				n.send(Message{Kind: Gone, To: m.From, ID: m.ID, Slot: slot})
			}
			return
		}
	}
	first, fresh := n.slots.Get(m.Slots[0]).by, 0
	for _, slot := range m.Slots {
		if n.slots.Get(slot).by.step < m.Step {
			fresh++
		}
	}
	switch {
	case fresh == len(m.Slots):
		for _, slot := range m.Slots {
			n.slots.Get(slot).by.step = m.Step
		}
		n.running = *m
		first.result = n.opt.Store.Run(m.Slots, m.Command)
		n.running = Message{}
	case fresh > 0: // the step has run, and one of its slots has since been unlocked and locked again
		n.send(Message{Kind: Gone, To: m.From, ID: m.ID, Slot: m.Slot})
		return
	case first.step != m.Step:
		return // stale message
	}
	n.send(Message{Kind: Result, To: m.From, ID: m.ID, Slot: m.Slots[0], Place: first.place, Step: m.Step, Result: first.result})
}

// Running returns the transaction whose step Store.Run is executing.
func (n *StateMachine) Running() ID { return n.running.ID }

// HoldsLock reports whether a transaction has locked a slot of this node.
func (n *StateMachine) Reserved(id ID, slot uint16) bool {
	s := n.slots.Get(slot)
	return s != nil && s.by != nil && s.by.id == id
}

// Fail sends a result for the running step when the node is about to crash in it. If this node is the coordinator, Fail
// sends nothing and returns the request's ID.
func (n *StateMachine) Fail(result []byte) (request writeid.ID, here bool) {
	m := n.running
	if m.From != n.opt.Self {
		if len(m.Slots) > 0 {
			n.send(Message{Kind: Result, To: m.From, ID: m.ID, Slot: m.Slots[0], Place: n.slots.Get(m.Slots[0]).by.place, Step: m.Step, Result: result})
		}
		return request, false
	}
	r := n.runs[m.ID]
	if r == nil {
		return request, false
	}
	return r.request, true
}

// isHeld reports whether the slot is unprepared, and has the lock and the last step that the coordinator expects.
func (s *slot) isHeld(place Place, step int) bool {
	return s.by != nil && s.by.txn == nil && s.by.place == place && s.by.step == step
}

// handleValidate checks and releases the lock of a read-only transaction.
func (n *StateMachine) giveUp(s *slot, m *Message) {
	a := ask{from: m.From, id: m.ID, back: Gone}
	if s.isHeld(m.Place, m.Step) {
		a.back = Fine
		n.drop(s, m.ID)
	}
	a.at = n.opt.Store.End(s.number)
	s.asks = append(s.asks, a)
	n.touch(s.number)
}

// handlePrepare prepares the slot. If the lock is gone, it reports the slot's status to the coordinator instead.
func (n *StateMachine) save(s *slot, m *Message) {
	if !s.isHeld(m.Txn.Places[m.Txn.index(s.number)], m.Step) {
		m.Kind, m.By, m.Stand = Ask, m.Txn.home(), Unknown
		n.ask(s, m)
		return
	}
	n.held(s, Brief)
	n.commit(s, s.by, m.Txn)
}

// unlock dequeues a transaction, or rolls it back and releases its lock. It leaves a prepared transaction alone.
func (n *StateMachine) drop(s *slot, id ID) {
	s.queue = slices.DeleteFunc(s.queue, func(q queued) bool { return q.m.ID == id })
	if s.by != nil && s.by.id == id && s.by.txn == nil {
		n.held(s, Brief)
		n.opt.Store.Undo(s.number, s.by.mark)
		s.by = nil
	}
	n.touch(s.number)
}

// expire drops the locks and lock requests of coordinators that were deposed or are silent.
func (n *StateMachine) expire(s *slot) {
	gone := func(home Place, heard time.Duration) bool {
		return n.m.Slots[home.Slot].Epoch != home.Term || n.now-heard >= n.opt.NodeTimeout
	}
	s.queue = slices.DeleteFunc(s.queue, func(q queued) bool { return !q.isCommands() && gone(q.m.By, q.heard) })
	if s.by != nil && s.by.txn == nil && gone(s.by.home, s.by.heard) {
		n.drop(s, s.by.id)
	}
}
