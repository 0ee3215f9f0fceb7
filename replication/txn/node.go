package txn

import (
	"maps"
	"slices"
	"time"

	"github.com/ringcache/ringcache/internal/slots"
	"github.com/ringcache/ringcache/internal/writeid"
	"github.com/ringcache/ringcache/ring"
)

// Store is what a [StateMachine] orders of the process around it. Its methods are called under the same lock as those of the Node,
// and call none of these, except Open.
type Store interface {
	// Mark notes the old state of all that changes in a slot from now on, until Undo or Done.
	Mark(slot uint16) (mark uint64)
	// Undo brings a slot back to where it was at a mark.
	Undo(slot uint16, mark uint64)
	// Done says that a transaction exists. Its mark is not needed any more. From now on the slot knows the reply to its
	// request, and serves who waits for keys.
	Done(slot uint16, mark uint64, t *Txn)
	// Run runs a command, which needs keys of these slots, and returns its result.
	Run(slots []uint16, command []byte) []byte
	// Since is what was done in a slot since a mark, for replicas.
	Since(slot uint16, mark uint64) []byte
	// Apply changes the keys of a slot as a replica does.
	Apply(slot uint16, data []byte)
	// Append gives an entry to the log of a slot.
	Append(slot uint16, e Entry)
	// End is where the log of a slot ends now: so many entries it has.
	End(slot uint16) uint64
	// Safe is the end of what every replica has that the slot's replies wait for.
	Safe(slot uint16) uint64
	// Answered looks for the reply that the slot knows of a request.
	Answered(slot uint16, request writeid.ID) (reply []byte, ok bool)
	// Reply answers a request of Begin. With ok false it has to be sent again, to the slot's next primary.
	Reply(request writeid.ID, reply []byte, ok bool)
	// Open gives a slot for a moment to all commands that wait for it, see Knock. With done they have run when it returns. Else
	// Node.Opened is called when they have.
	Open(slot uint16) (done bool)
	// Send sends a message to another node, through a third one if it must.
	Send(m Message)
}

// Options configure a [StateMachine].
type Options struct {
	Self        ring.NodeID
	Origin      uint64 // see ID
	NodeTimeout time.Duration
	Store       Store
	RetrySlot   uint16  // the lowest slot: see conflict
	Scripts     Scripts // nil = nobody is told of scripts
	// HoldsList reports whether all nodes understand a Hold that lists slots; nil = they do not. It is asked wherever Node.Holds is called.
	HoldsList func() bool
	// Idle, where it is not nil, lets the Node forget slots in which nothing goes on. It answers whether this node is primary of
	// such a slot, and its Copy.Born.
	Idle func(slot uint16) (born uint64, ok bool)

	// BeforeGrant may change a slot in which nothing is undecided, just before a transaction gets it. It may be nil.
	BeforeGrant func(slot uint16)
}

// Parts of NodeTimeout.
const (
	againPart = 8 // a message without an answer is sent again
	// A home or an owner that has been silent for a whole NodeTimeout is given up: owners undo what has not been saved, and
	// ask about the rest.
	lingerPart = 2 // an outcome is kept so long before its owner asks whether it is needed
)

// StateMachine is a node's part in transactions: as the home of some, and as an owner of slots. It has no clock, no goroutine and
// no lock. Its methods are called while the node has a lease.
type StateMachine struct {
	opt      Options
	m        *ring.Map
	now      time.Duration
	runs     map[ID]*run
	requests map[ID]*run // by name
	votes    map[ID]*votes
	allowed  bool   // see Allow
	last     uint64 // number of the last attempt or reservation
	inbox    []Message
	running  Message // of the command that runs now
	dirty    []*slot // to look at
	spare    []*slot // the memory of the last such list
	unused   []*slot // the memory of slots that were forgotten

	slots slots.Table[*slot] // of which this node is primary
}

// NewNode is a node without slots.
func NewNode(opt Options) *StateMachine {
	return &StateMachine{opt: opt, m: ring.NewMap(), runs: map[ID]*run{}, requests: map[ID]*run{}, votes: map[ID]*votes{}}
}

func (n *StateMachine) again() time.Duration  { return n.opt.NodeTimeout / againPart }
func (n *StateMachine) linger() time.Duration { return n.opt.NodeTimeout / lingerPart }

// slot is what this node knows of a slot of which it is primary, or nil.
func (n *StateMachine) slot(number uint16) *slot {
	s := n.slots.Get(number)
	if s == nil && n.opt.Idle != nil {
		if born, ok := n.opt.Idle(number); ok {
			s = n.primary(number, born)
		}
	}
	return s
}

// primary begins what is known of a slot.
func (n *StateMachine) primary(number uint16, born uint64) *slot {
	at := &n.m.Slots[number]
	var s *slot
	if last := len(n.unused) - 1; last >= 0 {
		s, n.unused[last] = n.unused[last], nil
		n.unused = n.unused[:last]
	} else {
		s = new(slot)
	}
	s.number, s.term, s.leaving, s.born = number, at.Epoch, at.Next != ring.None, born
	n.slots.Put(number, s)
	return s
}

// maxUnused is of how many forgotten slots a node keeps the memory, while anything goes on.
const maxUnused = 1 << 11

// tidy forgets a slot in which nothing goes on, if Options.Idle allows that.
func (n *StateMachine) tidy(s *slot) {
	if n.opt.Idle == nil || s.dirty || s.busy() {
		return
	}
	n.slots.Delete(s.number)
	if len(n.unused) < maxUnused {
		*s = slot{parts: emptied(s.parts), asks: emptied(s.asks), due: emptied(s.due), kept: s.kept}
		n.unused = append(n.unused, s)
	}
}

// Busy reports whether anything goes on, so that time matters.
func (n *StateMachine) Busy() bool { return len(n.runs)+n.slots.Len()+len(n.unused) > 0 }

func (n *StateMachine) number() uint64 {
	n.last++
	return n.last
}

// send sends a message to whoever is primary of its slot, if it has no receiver yet.
func (n *StateMachine) send(m Message) {
	m.From, m.Epoch = n.opt.Self, n.m.Epoch
	if m.To == "" {
		m.To = n.m.ID(n.m.Slots[m.Slot].Primary)
	}
	switch m.To {
	case "":
	case n.opt.Self:
		n.inbox = append(n.inbox, m)
	default:
		n.opt.Store.Send(m)
	}
}

// touch has a slot looked at.
func (n *StateMachine) touch(number uint16) {
	if s := n.slots.Get(number); s != nil && !s.dirty {
		s.dirty = true
		n.dirty = append(n.dirty, s)
	}
}

// maxKeptInbox is for how many messages to itself a node keeps room.
const maxKeptInbox = 1 << 10

// work goes on until nothing is left to do.
func (n *StateMachine) work() {
	for len(n.inbox)+len(n.dirty) > 0 {
		for i := 0; i < len(n.inbox); i++ { //nolint:intrange // it grows meanwhile
			n.take(&n.inbox[i])
		}
		if clear(n.inbox); cap(n.inbox) > maxKeptInbox {
			n.inbox = nil
		}
		n.inbox = n.inbox[:0]
		dirty := n.dirty
		n.dirty, n.spare = n.spare[:0], nil
		for _, s := range dirty {
			if s.dirty = false; n.slots.Get(s.number) == s {
				n.look(s)
				n.tidy(s)
			}
		}
		clear(dirty)
		n.spare = dirty
	}
}

// Receive takes a message. One that makes no sense is dropped.
func (n *StateMachine) Receive(m Message) {
	if m.makesSense() {
		n.take(&m)
	}
	n.work()
}

func (n *StateMachine) take(m *Message) {
	switch m.Kind {
	case Granted, Taken, Moved, Answered, Result, Fine, Gone:
		if r := n.runs[m.ID]; r != nil {
			n.hear(r, m)
		}
		return
	case Hold:
		n.keepFor(m)
		return
	default:
	}
	s := n.slot(m.Slot)
	if s == nil || m.Kind != Answer && m.Txn != nil && m.Txn.Places[m.Txn.index(m.Slot)].Term > s.term {
		if m.Kind == Reserve {
			n.send(Message{Kind: Moved, To: m.From, ID: m.ID, Slot: m.Slot})
		}
		return
	}
	switch m.Kind {
	case Reserve:
		n.reserve(s, m)
	case Run:
		n.run(m)
	case Drop:
		n.drop(s, m.ID)
	case Check:
		n.giveUp(s, m)
	case Save:
		n.save(s, m)
	case Ask:
		n.ask(s, m)
	case Answer:
		n.answered(s, m)
	default:
	}
}

// Acked says that replicas have more of a slot's log, or that fewer are waited for.
func (n *StateMachine) Acked(slot uint16) {
	n.touch(slot)
	n.work()
}

// Tick has time pass.
func (n *StateMachine) Tick(now time.Duration) {
	if n.now = now; n.slots.Len() == 0 {
		n.unused = nil
	}
	for _, id := range n.sortedRuns() {
		if r := n.runs[id]; r != nil && r.unasked && !r.saved {
			n.abandon(r)
		} else if r != nil && now >= r.next {
			n.remind(r)
		} else if r != nil && now >= r.held+n.again() && !r.saved && !r.stopped && r.checks == nil {
			n.hold(r) // it makes progress, but maybe not in all of its slots
		}
	}
	for i := n.slots.Len() - 1; i >= 0; i-- {
		_, s := n.slots.At(i)
		n.expire(s)
		for _, k := range s.kept.list {
			if now >= k.value.next {
				s.due = append(s.due, k.value)
			}
		}
		if s.hasWork() { // a transaction may have thousands of slots that are only reserved
			n.touch(s.number)
		}
		n.tidy(s)
	}
	n.work()
}

// Allow says that all nodes know the messages and entries of this package, and always will. Before, a node begins no
// transaction. It understands those of others, who may have heard of it earlier.
func (n *StateMachine) Allow() { n.allowed = true }

// sortedRuns has an order, so that simulations can be repeated.
func (n *StateMachine) sortedRuns() []ID {
	return slices.SortedFunc(maps.Keys(n.runs), ID.compare)
}

// Follow goes by a map. Before it, Lose is called with each slot of which this node is not the primary any more, or is in
// another term; and after it Gain with each new one.
func (n *StateMachine) Follow(m *ring.Map) {
	n.m = m
	for i := range n.slots.Len() {
		_, s := n.slots.At(i)
		s.leaving = m.Slots[s.number].Next != ring.None
		for _, p := range s.parts {
			if p.votes.count(m).moved {
				p.asking, p.next = true, n.now
			}
		}
		n.expire(s)
		n.touch(s.number)
	}
	for _, id := range n.sortedRuns() {
		if r := n.runs[id]; n.m.Slots[r.home].Epoch != r.term {
			n.abandon(r)
		}
	}
	n.work()
}

// Gain makes this node the primary of a slot, whose copy it has. fresh: the slot begins anew, and c is empty. The node may
// serve the slot when it is Free.
func (n *StateMachine) Gain(number uint16, c Copy, fresh bool) {
	s := n.primary(number, c.Born)
	if fresh {
		s.born = s.term
		if n.allowed { // else no transaction is older than the slot
			n.log(s, Entry{Kind: Begun, Term: s.term})
		}
	}
	end := n.opt.Store.End(number)
	for o := range c.Outcomes.All() {
		s.kept.put(o.Txn.ID, &kept{txn: o.Txn, exists: o.Exists, at: end, next: n.now, votes: n.votesOf(o.Txn, number)})
	}
	for _, e := range c.Tail {
		if e.Kind == Part {
			s.parts = append(s.parts, &part{
				id: e.Txn.ID, txn: e.Txn, mark: n.opt.Store.Mark(number), at: end, asking: true, votes: n.votesOf(e.Txn, number), own: e.Txn.index(number),
			})
		}
		n.opt.Store.Apply(number, e.Data)
	}
	n.touch(number)
	n.work()
}

// Lose ends this node's time as primary of a slot. With ok the copy is as that of a replica. Else it has something that may
// never have been, and equals no other copy.
func (n *StateMachine) Lose(slot uint16) (c Copy, ok bool) {
	s := n.slots.Get(slot)
	if s == nil { // see Options.Idle
		return Copy{}, true
	}
	n.slots.Delete(slot)
	for _, p := range s.parts {
		n.letGo(p.votes, slot)
	}
	for _, k := range s.kept.list {
		n.letGo(k.value.votes, slot)
	}
	return s.copy(), len(s.parts) == 0 && s.by == nil
}
