package txn

import (
	"maps"
	"slices"
	"time"

	"github.com/ringcache/ringcache/internal/slots"
	"github.com/ringcache/ringcache/internal/writeid"
	"github.com/ringcache/ringcache/ring"
)

// Store connects a [StateMachine] to the keyspace, the replicas and the network. Only GiveTurn may re-enter it.
type Store interface {
	// Savepoint starts an undo log for the slot, which lasts until Rollback or Commit.
	Mark(slot uint16) (mark uint64)
	// Rollback restores the slot to a savepoint.
	Undo(slot uint16, mark uint64)
	// Commit releases a savepoint, records the reply for deduplication, and serves blocked commands.
	Done(slot uint16, mark uint64, t *Txn)
	// Run executes a command on locked slots, and returns its result.
	Run(slots []uint16, command []byte) []byte
	// EffectsSince returns the slot's encoded effects since a savepoint.
	Since(slot uint16, mark uint64) []byte
	// Apply applies encoded effects, as a replica does.
	Apply(slot uint16, data []byte)
	// Append adds an entry to the slot's log.
	Append(slot uint16, e Entry)
	// LastIndex returns the current end of the slot's log.
	End(slot uint16) uint64
	// ReplicatedIndex returns the index up to which all in-sync replicas have the slot's log.
	Safe(slot uint16) uint64
	// LookupReply returns the recorded reply if the request has already run in the slot.
	Answered(slot uint16, request writeid.ID) (reply []byte, ok bool)
	// Reply completes a request passed to Begin. If ok is false, it must be retried on the slot's next primary.
	Reply(request writeid.ID, reply []byte, ok bool)
	// GiveTurn lets the plain commands that wait for the slot run, and reports whether they have finished. If not, the
	// store calls StateMachine.EndExclusive later.
	Open(slot uint16) (done bool)
	// Send sends a message to another node.
	Send(m Message)
}

// Options configure a [StateMachine].
type Options struct {
	Self        ring.NodeID
	Origin      uint64 // see ID
	NodeTimeout time.Duration
	Store       Store
	RetrySlot   uint16  // the lowest slot: see conflict
	Scripts     Scripts // may be nil
	// BatchKeepalives, if set, reports whether all nodes accept several slots in one MsgKeepalive. It also runs on the
	// goroutine that calls StateMachine.Keepalives.
	HoldsList func() bool
	// Idle, if set, lets the state machine discard idle slots. It returns such a slot's SlotState.ResetTerm, and
	// whether this node is its primary.
	Idle func(slot uint16) (born uint64, ok bool)

	// BeforeGrant, if set, is called just before a slot is locked. Nothing is in doubt, so it may change the slot.
	BeforeGrant func(slot uint16)
}

// Divisors of NodeTimeout. After a full NodeTimeout of silence, participants roll back or, if prepared, query.
const (
	againPart  = 8 // interval for resending unanswered messages
	lingerPart = 2 // interval for announcing a retained outcome again
)

// StateMachine runs the protocol for one node, as coordinator and as participant. It is not safe for concurrent use.
type StateMachine struct {
	opt      Options
	m        *ring.Map
	now      time.Duration
	runs     map[ID]*run
	requests map[ID]*run // by requestKey
	votes    map[ID]*votes
	allowed  bool   // see Enable
	last     uint64 // last attempt or grant number
	inbox    []Message
	running  Message // the MsgRun that is being executed
	dirty    []*slot // slots that need processSlot
	spare    []*slot // reusable buffer for dirty
	unused   []*slot // free list

	slots slots.Table[*slot] // slots that this node is primary of
}

// New returns a state machine without slots.
func NewNode(opt Options) *StateMachine {
	return &StateMachine{opt: opt, m: ring.NewMap(), runs: map[ID]*run{}, requests: map[ID]*run{}, votes: map[ID]*votes{}}
}

func (n *StateMachine) again() time.Duration  { return n.opt.NodeTimeout / againPart }
func (n *StateMachine) linger() time.Duration { return n.opt.NodeTimeout / lingerPart }

// slot returns the state of a slot, or nil if this node is not its primary.
func (n *StateMachine) slot(number uint16) *slot {
	s := n.slots.Get(number)
	if s == nil && n.opt.Idle != nil {
		if born, ok := n.opt.Idle(number); ok {
			s = n.primary(number, born)
		}
	}
	return s
}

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

// maxUnused limits the free list of slot states.
const maxUnused = 1 << 11

// dropIfIdle discards the state of an idle slot, if Options.Idle can restore it.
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

// Busy reports whether the state machine needs ticks.
func (n *StateMachine) Busy() bool { return len(n.runs)+n.slots.Len()+len(n.unused) > 0 }

func (n *StateMachine) number() uint64 {
	n.last++
	return n.last
}

// send sends m to m.To, which defaults to the primary of m.Slot.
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

func (n *StateMachine) touch(number uint16) {
	if s := n.slots.Get(number); s != nil && !s.dirty {
		s.dirty = true
		n.dirty = append(n.dirty, s)
	}
}

// maxKeptInbox is the capacity up to which the queue of local messages is reused.
const maxKeptInbox = 1 << 10

// drain processes local messages and dirty slots until none are left.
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

// Receive processes a message from another node. It ignores invalid messages.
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

// Acked must be called when a slot's Store.ReplicatedIndex may have advanced.
func (n *StateMachine) Acked(slot uint16) {
	n.touch(slot)
	n.work()
}

// Tick advances the clock, resends messages and expires locks.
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
			n.hold(r) // progress in some slots does not renew the other locks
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
		if s.hasWork() { // skip slots that are merely locked; there may be thousands
			n.touch(s.number)
		}
		n.tidy(s)
	}
	n.work()
}

// Enable allows Begin. Call it once all nodes permanently support the protocol. The node acts as a participant even
// before, because other nodes may be enabled earlier.
func (n *StateMachine) Allow() { n.allowed = true }

// sortedIDs returns the coordinated transactions in a fixed order, which keeps simulations deterministic.
func (n *StateMachine) sortedRuns() []ID {
	return slices.SortedFunc(maps.Keys(n.runs), ID.compare)
}

// SetMap adopts a cluster map. First call Lose for each slot that the node lost or whose term changed. Afterwards call
// Gain for each slot that it has in a new term.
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

// Gain makes this node the primary of a slot whose replica state was c. If fresh, the slot restarts empty, and c must
// be empty. The node may serve the slot once it is Free.
func (n *StateMachine) Gain(number uint16, c Copy, fresh bool) {
	s := n.primary(number, c.Born)
	if fresh {
		s.born = s.term
		if n.allowed { // otherwise no transaction can predate the reset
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

// Lose gives up a primary slot, and returns its state. If ok is false, its keys may have uncommitted changes, so it
// needs a full sync.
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
