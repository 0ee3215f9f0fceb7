package txn

import (
	"slices"
	"time"

	"github.com/ringcache/ringcache/internal/writeid"
)

// How a slot goes through a transaction of several nodes.
//
//	       Reserve            Save                  all slots have their parts
//	free ----------> reserved ------> undecided ------------------------------> free
//	  ^                 |                 |
//	  |   Drop, or the  |                 | a slot lacks its part
//	  '--- home is gone-'-----------------'
//	             what was done is undone

// slot is what a primary knows of one of its slots.
type slot struct {
	number  uint16
	term    uint64
	leaving bool   // it is being handed over
	born    uint64 // see Copy.Born
	parts   []*part
	by      *part    // for whom the slot is reserved
	queue   []queued // who waits for it
	open    bool     // it is the turn of commands outside of transactions
	dirty   bool     // it is to be looked at
	asks    []ask    // questions without an answer
	kept    few[ID, *kept]
	due     []*kept // of which something has changed

	room part // for by: a slot is only granted while it has no part
}

// part is what one transaction does in one slot.
type part struct {
	id     ID
	home   Place  // of what is reserved: the home's slot
	place  Place  // of what is reserved
	txn    *Txn   // nil: it is reserved, and not saved
	mark   uint64 // the state before it
	at     uint64 // end of the log with it
	heard  time.Duration
	step   int    // number of the last command that needed the slot
	result []byte // its result, if this was its first slot
	holder Holder

	said   bool // the home's slot has been told that the part is safe
	asking bool // the home may be gone: ask the other slots
	next   time.Duration
	votes  *votes
	own    int // the slot's place
}

// queued is a reservation that waits, or all commands outside of transactions that do.
type queued struct {
	m     Message // the zero value: the commands
	heard time.Duration
}

// maxQueue is how many transactions may wait for a slot. More are told that it is taken, and come again.
const maxQueue = 1024

// find is the place of a transaction among the slot's undecided parts, or -1.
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

// log appends to the slot's log, and answers where that ends.
func (n *StateMachine) log(s *slot, e Entry) uint64 {
	n.opt.Store.Append(s.number, e)
	return n.opt.Store.End(s.number)
}

// Free reports whether commands may run in a slot now. Else they wait until it is.
func (n *StateMachine) Free(slot uint16) bool {
	s := n.slot(slot)
	return s != nil && s.isFree() && (len(s.queue) == 0 || s.open)
}

func (s *slot) isFree() bool {
	return !s.leaving && s.by == nil && (len(s.parts) == 0 || !s.parts[0].asking)
}

// Knock says that a command waits for a slot that is not Free. Store.Open is called when it is its turn. If the slot is
// handed over or lost before, it never is.
func (n *StateMachine) Knock(slot uint16) {
	s := n.slot(slot)
	if s != nil && !s.leaving && !slices.ContainsFunc(s.queue, queued.isCommands) {
		s.queue = append(s.queue, queued{})
		n.touch(slot)
		n.work()
	}
}

// Opened says that the commands have run for which a slot was opened.
func (n *StateMachine) Opened(slot uint16) {
	if s := n.slots.Get(slot); s != nil && s.open {
		s.open = false
		n.touch(slot)
		n.work()
	}
}

func (q queued) isCommands() bool { return q.m.ID == ID{} }

// Quiet reports whether a slot may be handed over, or sent whole to a replica, as far as transactions are concerned.
func (n *StateMachine) Quiet(slot uint16) bool {
	s := n.slots.Get(slot)
	return s == nil || s.by == nil && len(s.parts) == 0
}

// Plain is [Copy.Plain] for a slot of which this node is primary.
func (n *StateMachine) Plain(slot uint16) bool {
	s := n.slots.Get(slot)
	return s == nil || n.Quiet(slot) && s.kept.len() == 0
}

// commit sends a part to the replicas.
func (n *StateMachine) commit(s *slot, p *part, t *Txn) {
	p.txn, p.votes, p.own, p.next = t, n.votesOf(t, s.number), t.index(s.number), n.now+n.opt.NodeTimeout
	p.at = n.log(s, Entry{Kind: Part, Txn: t, Data: n.opt.Store.Since(s.number, p.mark)})
	s.parts = append(s.parts, p)
	n.touch(s.number)
}

// reserve keeps a slot for a transaction. Transactions that can hold nothing up may wait for it.
func (n *StateMachine) reserve(s *slot, m *Message) {
	back := Message{To: m.From, ID: m.ID, Slot: s.number}
	at := slices.IndexFunc(s.queue, func(q queued) bool { return q.m.ID == m.ID })
	switch reply, done := n.opt.Store.Answered(s.number, m.Request); {
	case done:
		back.Kind, back.Reply = Answered, reply
	case s.by != nil && s.by.id == m.ID:
		if s.by.txn != nil {
			return // an old message
		}
		back.Kind, back.Place, s.by.heard = Granted, s.by.place, n.now
	case s.by != nil && s.by.holder.IsBusy():
		back.Kind, back.Step = Taken, int(s.by.holder)
	case at >= 0:
		if s.queue[at].heard = n.now; s.by == nil || s.by.holder == Brief {
			return
		}
		back.Kind, back.Step = Taken, int(s.by.holder) // it keeps its place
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

// grant reserves a free slot.
func (n *StateMachine) grant(s *slot, m *Message, waited bool) {
	if n.opt.BeforeGrant != nil {
		n.opt.BeforeGrant(s.number)
	}
	s.by = &s.room
	s.room = part{id: m.ID, home: m.By, place: Place{s.number, s.term, n.number()}, mark: n.opt.Store.Mark(s.number), heard: n.now}
	n.send(Message{Kind: Granted, To: m.From, ID: m.ID, Slot: s.number, Place: s.by.place, Wait: waited})
}

// grantNext gives a free slot to the first who waits for it.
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
	if reply, done := n.opt.Store.Answered(s.number, m.Request); done { // by an earlier attempt, whose part was undecided until now
		n.send(Message{Kind: Answered, To: m.From, ID: m.ID, Slot: s.number, Reply: reply})
		n.touch(s.number)
		return
	}
	n.grant(s, &m, true)
}

// run runs a command of a transaction, once. If the slot is being handed over, the handoff waits for the transaction.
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
	case fresh > 0: // it has run, and one of the slots was given back and reserved again since
		n.send(Message{Kind: Gone, To: m.From, ID: m.ID, Slot: m.Slot})
		return
	case first.step != m.Step:
		return // an old message
	}
	n.send(Message{Kind: Result, To: m.From, ID: m.ID, Slot: m.Slots[0], Place: first.place, Step: m.Step, Result: first.result})
}

// Running is the transaction whose command Store.Run is running.
func (n *StateMachine) Running() ID { return n.running.ID }

// Reserved reports whether a transaction has a slot of this node.
func (n *StateMachine) Reserved(id ID, slot uint16) bool {
	s := n.slots.Get(slot)
	return s != nil && s.by != nil && s.by.id == id
}

// Fail answers the command that Store.Run is running, because the node does not survive it. If its home is this node, it returns
// the request instead, and has nothing to say to others.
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

// isHeld reports whether a slot is still reserved as its home believes: not given back, and reserved again, since a command ran.
func (s *slot) isHeld(place Place, step int) bool {
	return s.by != nil && s.by.txn == nil && s.by.place == place && s.by.step == step
}

// giveUp ends the reservation of a transaction that has only read.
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

// save sends the part of a transaction that is over to the replicas. If nothing is reserved for it, the home is told.
func (n *StateMachine) save(s *slot, m *Message) {
	if !s.isHeld(m.Txn.Places[m.Txn.index(s.number)], m.Step) {
		m.Kind, m.By, m.Stand = Ask, m.Txn.home(), Unknown
		n.ask(s, m)
		return
	}
	n.held(s, Brief)
	n.commit(s, s.by, m.Txn)
}

// drop gives a slot back that was reserved, as it was. What has been saved stays.
func (n *StateMachine) drop(s *slot, id ID) {
	s.queue = slices.DeleteFunc(s.queue, func(q queued) bool { return q.m.ID == id })
	if s.by != nil && s.by.id == id && s.by.txn == nil {
		n.held(s, Brief)
		n.opt.Store.Undo(s.number, s.by.mark)
		s.by = nil
	}
	n.touch(s.number)
}

// expire gives up what is reserved for homes that are gone.
func (n *StateMachine) expire(s *slot) {
	gone := func(home Place, heard time.Duration) bool {
		return n.m.Slots[home.Slot].Epoch != home.Term || n.now-heard >= n.opt.NodeTimeout
	}
	s.queue = slices.DeleteFunc(s.queue, func(q queued) bool { return !q.isCommands() && gone(q.m.By, q.heard) })
	if s.by != nil && s.by.txn == nil && gone(s.by.home, s.by.heard) {
		n.drop(s, s.by.id)
	}
}
