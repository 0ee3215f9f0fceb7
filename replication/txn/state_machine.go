package txn

import (
	"maps"
	"slices"
	"time"

	"github.com/ringcache/ringcache/internal/slots"
	"github.com/ringcache/ringcache/internal/writeid"
	"github.com/ringcache/ringcache/ring"
)

// Store connects a [StateMachine] to the keyspace, replicas and network. Only GiveTurn may call the state machine.
type Store interface {
	// Savepoint starts an undo log for the slot, which lasts until Rollback or Commit.
	Savepoint(slot uint16)
	// Rollback restores the slot to its savepoint.
	Rollback(slot uint16)
	// Commit releases the slot's savepoint, and records the reply for deduplication. It reports whether the
	// transaction has woken blocked commands. No lock is then granted until the store calls StateMachine.EndTurn.
	Commit(slot uint16, t *Txn) (woke bool)
	// Run executes a command on locked slots, and returns its result. It must not retain slots.
	Run(slots []uint16, command []byte) ([]byte, RunStatus)
	// Effects returns the slot's encoded effects since its savepoint.
	Effects(slot uint16) []byte
	// Apply applies encoded effects, as a replica does.
	Apply(slot uint16, data []byte)
	// Append adds an entry to the slot's log. It returns the entry's index, except for EntryForget.
	Append(slot uint16, e Entry) uint64
	// LastIndex returns the current end of the slot's log.
	LastIndex(slot uint16) uint64
	// ReplicatedIndex returns the index up to which all in-sync replicas have the slot's log.
	ReplicatedIndex(slot uint16) uint64
	// LookupReply returns the recorded reply if the request has already run in the slot.
	LookupReply(slot uint16, request writeid.ID) (reply []byte, ok bool)
	// Reply completes a request passed to Begin. If ok is false, it must be retried on the slot's next primary.
	Reply(request writeid.ID, reply []byte, ok bool)
	// GiveTurn lets the commands outside transactions that wait for the slot run, and reports whether they have
	// finished. If not, the store calls StateMachine.EndTurn later.
	GiveTurn(slot uint16) (done bool)
	// Send sends a message to another node. The store may buffer it until the state machine returns, or calls Flush.
	Send(m Message)
	// Flush sends the buffered messages.
	Flush()
}

// RunStatus is the outcome of [Store.Run].
type RunStatus uint8

const (
	// Succeeded means that the result cannot make the work roll back.
	Succeeded RunStatus = iota
	// Failed means that it may, so the slots must not prepare before the coordinator has seen it.
	Failed
	// Deferred means that the command has not run, and waits for [StateMachine.RunDeferred].
	Deferred
	// Declined evicts a member of a [Group] whose command has changed nothing. Like Spoiled, it is valid only in a
	// group, and cuts the member's batch.
	Declined
	// Spoiled evicts a member whose command may have changed something, so the group is rolled back and rerun.
	Spoiled
)

// Options configure a [StateMachine].
type Options struct {
	Self        ring.NodeID
	Origin      uint64 // ID.Origin of the transactions that this process coordinates
	NodeTimeout time.Duration
	Store       Store
	RetrySlot   uint16  // the lowest slot; scripts that keep conflicting lock it to run one at a time
	Scripts     Scripts // if nil, scripts are treated like other transactions
	Clock       Clock   // if nil, attempts have no time
	// OneRound, if set, reports whether all nodes support the shortcuts of one_round.go.
	OneRound func() bool
	// Idle, if set, lets the state machine discard idle slots. It returns such a slot's SlotState.ResetTerm, and
	// whether this node is its primary.
	Idle func(slot uint16) (resetTerm uint64, ok bool)

	// BeforeGrant, if set, is called just before a slot is locked. Nothing is in doubt, so it may change the slot.
	BeforeGrant func(slot uint16)
	// LockChannels, if set, is called when a [ChannelWork] locks a slot. Store.Rollback ends that lock.
	LockChannels func(slot uint16)
}

// Divisors of NodeTimeout. After a full NodeTimeout of silence, participants roll back or, if prepared, ask each other.
const (
	resendDivisor = 8 // interval for resending unanswered messages
	lingerDivisor = 2 // interval for announcing a retained outcome again
)

// StateMachine runs the protocol for one node, as coordinator and as participant. It is not safe for concurrent use.
type StateMachine struct {
	opt          Options
	m            *ring.Map
	self         ring.Index // this node in m
	sequences    sequences
	reservations map[ID]reservation // by requestKey
	deferred     []Message          // steps for which Store.Run has returned Deferred
	now          time.Duration
	coordinators map[ID]*coordinator
	requests     map[ID]*coordinator // by requestKey
	heavy        heavySet
	votes        map[ID]*votes
	times        map[ID]frozenTime
	enabled      bool   // all nodes support transactions, so Begin may start one
	last         uint64 // last attempt or grant number
	inbox        []Message
	running      runningStep
	partSlots    []uint16 // scratch for runParts
	dirty        []*slot  // slots that need processSlot
	spare        []*slot  // reusable buffer for dirty
	unused       []*slot  // free list

	slots slots.Table[*slot] // slots that this node is primary of
}

// New returns a state machine without slots.
func New(opt Options) *StateMachine {
	return &StateMachine{
		opt: opt, m: ring.NewMap(), self: ring.None, sequences: sequences{}, reservations: map[ID]reservation{},
		coordinators: map[ID]*coordinator{}, requests: map[ID]*coordinator{}, votes: map[ID]*votes{}, times: map[ID]frozenTime{},
	}
}

// SetNodeTimeout replaces Options.NodeTimeout. Deadlines that are already set stay.
func (sm *StateMachine) SetNodeTimeout(timeout time.Duration) { sm.opt.NodeTimeout = timeout }

func (sm *StateMachine) resendInterval() time.Duration { return sm.opt.NodeTimeout / resendDivisor }
func (sm *StateMachine) linger() time.Duration         { return sm.opt.NodeTimeout / lingerDivisor }

// slot returns the state of a slot, or nil if this node is not its primary.
func (sm *StateMachine) slot(number uint16) *slot {
	s := sm.slots.Get(number)
	if s == nil && sm.opt.Idle != nil {
		if resetTerm, ok := sm.opt.Idle(number); ok {
			s = sm.addSlot(number, resetTerm)
		}
	}
	return s
}

func (sm *StateMachine) addSlot(number uint16, resetTerm uint64) *slot {
	at := &sm.m.Slots[number]
	var s *slot
	if last := len(sm.unused) - 1; last >= 0 {
		s, sm.unused[last] = sm.unused[last], nil
		sm.unused = sm.unused[:last]
	} else {
		s = new(slot)
	}
	s.number, s.term, s.leaving, s.resetTerm = number, at.Epoch, at.Next != ring.None, resetTerm
	sm.slots.Put(number, s)
	return s
}

// maxUnused limits the free list of slot states.
const maxUnused = 1 << 11

// dropIfIdle discards the state of an idle slot, if Options.Idle can restore it.
func (sm *StateMachine) dropIfIdle(s *slot) {
	if sm.opt.Idle == nil || s.dirty || s.busy() {
		return
	}
	sm.slots.Delete(s.number)
	if len(sm.unused) < maxUnused {
		*s = slot{queries: emptied(s.queries), due: emptied(s.due), retained: s.retained}
		sm.unused = append(sm.unused, s)
	}
}

// Busy reports whether the state machine needs ticks.
func (sm *StateMachine) Busy() bool {
	return len(sm.coordinators)+sm.slots.Len()+len(sm.unused)+len(sm.reservations) > 0
}

func (sm *StateMachine) nextNumber() uint64 {
	sm.last++
	return sm.last
}

// send sends m to m.To, which defaults to the primary of m.Slot.
func (sm *StateMachine) send(m Message) {
	m.From, m.Epoch = sm.opt.Self, sm.m.Epoch
	if m.To == "" {
		m.To = sm.m.ID(sm.m.Slots[m.Slot].Primary)
	}
	switch m.To {
	case "":
	case sm.opt.Self:
		sm.inbox = append(sm.inbox, m)
	default:
		sm.stamp(&m)
		sm.opt.Store.Send(m)
	}
}

func (sm *StateMachine) markDirty(number uint16) {
	if s := sm.slots.Get(number); s != nil && !s.dirty {
		s.dirty = true
		sm.dirty = append(sm.dirty, s)
	}
}

// manyMessages is the number of messages that takes a node milliseconds to process.
const manyMessages = 1 << 10

// maxKeptInbox is the capacity up to which a busy node reuses its inbox. It suffices for the widest group.
const maxKeptInbox = 4 * MaxGroupSlots

// drain processes local messages and dirty slots until none are left. Whenever manyMessages have been queued, it first
// sends what it has for other nodes. They would otherwise wait idly, and on a busy machine their locks could expire.
func (sm *StateMachine) drain() {
	for len(sm.inbox)+len(sm.dirty) > 0 {
		for i, flushed := 0, 0; i < len(sm.inbox); i++ { // it grows meanwhile
			if len(sm.inbox)-flushed > manyMessages {
				sm.opt.Store.Flush()
				flushed = len(sm.inbox)
			}
			sm.dispatch(&sm.inbox[i])
		}
		if clear(sm.inbox); cap(sm.inbox) > maxKeptInbox {
			sm.inbox = nil
		}
		sm.inbox = sm.inbox[:0]
		dirty := sm.dirty
		sm.dirty, sm.spare = sm.spare[:0], nil
		for _, s := range dirty {
			if s.dirty = false; sm.slots.Get(s.number) == s {
				sm.processSlot(s)
				sm.dropIfIdle(s)
			}
		}
		clear(dirty)
		sm.spare = dirty
	}
}

// Receive processes a message from another node. It may modify m, and ignores an invalid one.
func (sm *StateMachine) Receive(m *Message) {
	if m.valid() {
		sm.dispatch(m)
	}
	sm.drain()
}

func (sm *StateMachine) dispatch(m *Message) {
	switch m.Kind {
	case MsgGranted, MsgConflict, MsgMoved, MsgDuplicate, MsgResult, MsgValidated, MsgNotLocked:
		if r := sm.coordinators[m.ID]; r != nil {
			sm.handleResponse(r, m)
		}
		return
	case MsgKeepalive:
		sm.handleKeepalive(m)
		return
	case MsgReserve:
		sm.handleReserve(m)
		return
	case MsgRun:
		if m.Sequence != 0 && !sm.lockForRun(m) {
			m.Sequence = 0
		}
		sm.handleRun(m)
		return
	case MsgLock:
		sm.sequences.advance(m.ID.Origin, m.ID.Number) // a retry makes the messages of earlier attempts stale
	default:
	}
	s := sm.slot(m.Slot)
	if s == nil || s.predates(m) {
		if m.Kind == MsgLock {
			sm.send(Message{Kind: MsgMoved, To: m.From, ID: m.ID, Slot: m.Slot})
		}
		return
	}
	switch m.Kind {
	case MsgLock:
		sm.handleLock(s, m)
	case MsgUnlock:
		sm.unlock(s, m.ID)
		if s.isInDoubt(m.ID) { // the slot has prepared early, and the coordinator has given up
			s.inDoubt.next = sm.now
		}
	case MsgValidate:
		sm.handleValidate(s, m)
	case MsgPrepare:
		sm.handlePrepare(s, m)
	case MsgQuery:
		sm.handleQuery(s, m)
	case MsgStatus:
		sm.handleStatus(s, m)
	default:
	}
}

// predates reports whether m is a request about a lock from a later term of the slot than this node's.
func (s *slot) predates(m *Message) bool {
	return m.Kind != MsgStatus && m.Txn != nil && m.Txn.Locks[m.Txn.index(m.Slot)].Term > s.term
}

// Acked must be called when a slot's Store.ReplicatedIndex may have advanced.
func (sm *StateMachine) Acked(slot uint16) {
	sm.markDirty(slot)
	sm.drain()
}

// Tick advances the clock, resends messages and expires locks.
func (sm *StateMachine) Tick(now time.Duration) {
	sm.countRunTimes(now - sm.now)
	if sm.now = now; sm.slots.Len() == 0 {
		sm.unused, sm.inbox = nil, nil
	}
	ids := sm.sortedIDs()
	sm.tickReservations(ids)
	for _, id := range ids {
		if r := sm.coordinators[id]; r != nil && r.cancelled && !r.preparing {
			sm.abandon(r)
		} else if r != nil && now >= r.resendAt {
			sm.resend(r)
		} else if r != nil && now >= r.lastKeepalive+sm.resendInterval() && r.needsKeepalives() {
			sm.sendKeepalives(r) // progress in some slots does not renew the other locks
		}
	}
	for i := sm.slots.Len() - 1; i >= 0; i-- {
		_, s := sm.slots.At(i)
		sm.expire(s)
		for _, k := range s.retained.list {
			if now >= k.value.next {
				s.due = append(s.due, k.value)
			}
		}
		if s.hasWork() { // skip slots that are merely locked; there may be thousands
			sm.markDirty(s.number)
		}
		sm.dropIfIdle(s)
	}
	sm.drain()
	maps.DeleteFunc(sm.times, func(id ID, t frozenTime) bool { return !sm.HoldsLock(id, t.slot) })
}

// Enable allows Begin. Call it once all nodes permanently support the protocol. The node acts as a participant even
// before, because other nodes may be enabled earlier.
func (sm *StateMachine) Enable() { sm.enabled = true }

// sortedIDs returns the coordinated transactions in a fixed order, which keeps simulations deterministic.
func (sm *StateMachine) sortedIDs() []ID {
	return slices.SortedFunc(maps.Keys(sm.coordinators), ID.compare)
}

// SetMap adopts a cluster map. First call Lose for each slot that the node lost or whose term changed. Afterwards call
// Gain for each slot that it has in a new term.
func (sm *StateMachine) SetMap(m *ring.Map) {
	sm.m, sm.self = m, m.IndexOf(sm.opt.Self)
	for i := range sm.slots.Len() {
		_, s := sm.slots.At(i)
		s.leaving = m.Slots[s.number].Next != ring.None
		if p := s.inDoubt; p != nil && p.votes.count(m).moved {
			p.querying, p.next = true, sm.now
		}
		sm.expire(s)
		sm.markDirty(s.number)
	}
	for _, id := range sm.sortedIDs() {
		if r := sm.coordinators[id]; sm.m.Slots[r.coordSlot].Epoch != r.term {
			sm.abandon(r)
		}
	}
	sm.drain()
}

// Gain makes this node the primary of a slot whose replica state was c. If fresh, the slot restarts empty, and c must
// be empty. The node may serve the slot once it is Free.
func (sm *StateMachine) Gain(number uint16, c SlotState, fresh bool) {
	s := sm.addSlot(number, c.ResetTerm)
	if fresh {
		s.resetTerm = s.term
		if sm.enabled { // before Enable, no transaction can have used the lost data
			sm.opt.Store.Append(number, Entry{Kind: EntryReset, Term: s.term})
		}
	}
	end := sm.opt.Store.LastIndex(number)
	for o := range c.Outcomes.All() {
		s.retained.put(o.Txn.ID, &retained{txn: o.Txn, committed: o.Committed, index: end, next: sm.now, votes: sm.votesOf(o.Txn, number)})
	}
	for _, e := range c.Tail {
		if e.Kind == EntryPrepare {
			sm.opt.Store.Savepoint(number)
			s.inDoubt = &branch{id: e.Txn.ID, txn: e.Txn, index: end, querying: true, votes: sm.votesOf(e.Txn, number), lockIndex: e.Txn.index(number)}
		}
		sm.opt.Store.Apply(number, e.Data)
	}
	sm.markDirty(number)
	sm.drain()
}

// Lose gives up a primary slot, and returns its state. If ok is false, its keys may have uncommitted changes, so it
// needs a full sync.
func (sm *StateMachine) Lose(slot uint16) (c SlotState, ok bool) {
	s := sm.slots.Get(slot)
	if s == nil { // the slot was idle, so its state had been discarded
		return SlotState{}, true
	}
	sm.revokeStep(s.lockedBy)
	sm.slots.Delete(slot)
	if p := s.inDoubt; p != nil {
		sm.releaseVotes(p.votes, slot)
	}
	for _, k := range s.retained.list {
		sm.releaseVotes(k.value.votes, slot)
	}
	return s.state(), s.quiescent()
}
