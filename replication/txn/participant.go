package txn

import (
	"cmp"
	"slices"
	"time"

	"github.com/ringcache/ringcache/internal/writeid"
	"github.com/ringcache/ringcache/ring"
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
	number       uint16
	term         uint64
	leaving      bool     // a handoff is in progress
	resetTerm    uint64   // term in which the slot last restarted empty after data loss
	inDoubt      *branch  // the undecided prepare record, if any: that of lockedBy, or of an earlier primary
	lockedBy     *branch  // nil if the slot is unlocked
	queue        []queued // waiting for the lock, in FIFO order
	commandsTurn bool     // commands outside transactions are running, so no lock is granted
	dirty        bool     // listed in StateMachine.dirty
	queries      []query  // queries that wait for an outcome or for replication
	retained     smallMap[ID, *retained]
	due          []*retained // retained outcomes that may need announcing or forgetting

	inline branch // backs lockedBy; reusable because no lock is granted while a record is in doubt
}

// branch is the state of one transaction in one slot, as in XA.
type branch struct {
	id          ID
	coord       SlotLock // the coordinator's slot and term
	lock        SlotLock
	txn         *Txn   // nil until prepared
	index       uint64 // log index of the prepare record
	lastContact time.Duration
	step        int    // number of the last step that used the slot
	firstSlot   uint16 // the first slot of that step
	result      []byte // result of the last step that listed this slot first, kept for resends
	holder      Holder
	group       *groupProgress // set while a group's step is deferred
	deferred    int            // number of the last deferred step; saves a search at its first deferral

	replicated bool // the prepare record is replicated, and the slot has voted
	querying   bool // the coordinator may be gone, so query the other slots
	next       time.Duration
	votes      *votes
	lockIndex  int // index of this slot in txn.Locks
}

// queued is a waiting lock request, or stands for all commands outside transactions that wait for the slot.
type queued struct {
	m           Message // the MsgLock; zero for commands outside transactions
	lastContact time.Duration
}

// maxQueue limits a slot's lock queue. Further requests get MsgConflict, and retry.
const maxQueue = 1024

func (s *slot) isInDoubt(id ID) bool { return s.inDoubt != nil && s.inDoubt.id == id }

func (s *slot) quiescent() bool { return s.lockedBy == nil && s.inDoubt == nil }

func (s *slot) state() SlotState {
	c := SlotState{ResetTerm: s.resetTerm}
	for _, k := range s.retained.list {
		c.setOutcome(k.value.txn, k.value.committed)
	}
	return c
}

func (s *slot) busy() bool {
	return len(s.queue)+len(s.queries)+s.retained.len() > 0 || !s.quiescent() || s.commandsTurn
}

// Free reports whether plain commands, those outside transactions, may run in the slot now.
func (sm *StateMachine) Free(slot uint16) bool {
	s := sm.slot(slot)
	if s == nil || !s.isFree() {
		return false
	}
	return len(s.queue) == 0 || s.commandsTurn
}

func (s *slot) isFree() bool {
	return !s.leaving && s.quiescent()
}

// RequestTurn queues the commands outside transactions that wait for a slot that is not Free. Store.GiveTurn follows,
// unless the node hands off or loses the slot first.
func (sm *StateMachine) RequestTurn(slot uint16) {
	s := sm.slot(slot)
	if s != nil && !s.leaving && !slices.ContainsFunc(s.queue, queued.isCommands) {
		s.queue = append(s.queue, queued{})
		sm.markDirty(slot)
		sm.drain()
	}
}

// EndTurn reports that the commands admitted by Store.GiveTurn or Store.Commit have run.
func (sm *StateMachine) EndTurn(slot uint16) {
	if s := sm.slots.Get(slot); s != nil && s.commandsTurn {
		s.commandsTurn = false
		sm.markDirty(slot)
		sm.drain()
	}
}

func (q queued) isCommands() bool { return q.m.ID == ID{} }

// Quiescent reports whether the slot is neither locked nor in doubt, which a handoff or full sync requires.
func (sm *StateMachine) Quiescent(slot uint16) bool {
	s := sm.slots.Get(slot)
	return s == nil || s.quiescent()
}

// prepare replicates the prepare record of the transaction that has locked s.
func (sm *StateMachine) prepare(s *slot, t *Txn) {
	sm.setHolder(s, NoScript)
	p := s.lockedBy
	p.txn, p.votes, p.lockIndex, p.next = t, sm.votesOf(t, s.number), t.index(s.number), sm.now+sm.opt.NodeTimeout
	p.index = sm.opt.Store.Append(s.number, Entry{Kind: EntryPrepare, Txn: t, Data: sm.opt.Store.Effects(s.number)})
	s.inDoubt = p
	sm.markDirty(s.number)
}

// handleLock grants, queues or refuses a lock request. It queues only where that cannot cause a deadlock.
func (sm *StateMachine) handleLock(s *slot, m *Message) {
	response := Message{To: m.From, ID: m.ID, Slot: s.number}
	at := slices.IndexFunc(s.queue, func(q queued) bool { return q.m.ID == m.ID })
	switch reply, done := sm.opt.Store.LookupReply(s.number, m.Request); {
	case done:
		response.Kind, response.Reply = MsgDuplicate, reply
	case s.lockedBy != nil && s.lockedBy.id == m.ID:
		response.Kind, response.Lock, s.lockedBy.lastContact = MsgGranted, s.lockedBy.lock, sm.now
		response.Time = sm.horizon(s.number)
	case s.lockedBy != nil && s.lockedBy.holder.IsBusy():
		response.Kind, response.Step = MsgConflict, int(s.lockedBy.holder)
	case at >= 0:
		if s.queue[at].lastContact = sm.now; s.lockedBy == nil || s.lockedBy.holder == NoScript {
			return
		}
		response.Kind, response.Step = MsgConflict, int(s.lockedBy.holder) // the request stays queued
	case s.leaving:
		response.Kind = MsgMoved
	case s.uncontended():
		sm.grant(s, m, false)
		return
	case len(s.queue) < maxQueue && (m.Wait || s.unclaimed()):
		s.queue = append(s.queue, queued{*m, sm.now})
		sm.markDirty(s.number)
		sm.handleLock(s, m) // as for a resend: tell the coordinator if it waits for a script
		return
	default:
		response.Kind = MsgConflict
	}
	sm.send(response)
}

// unclaimed reports whether no transaction holds the slot's lock or waits for it.
func (s *slot) unclaimed() bool { return s.lockedBy == nil && len(s.queue) == 0 }

func (s *slot) uncontended() bool {
	return s.quiescent() && len(s.queue) == 0 && !s.commandsTurn
}

// grantable reports whether handleLock would grant a slot's lock to a request at once.
func (sm *StateMachine) grantable(slot uint16, request writeid.ID) bool {
	if s := sm.slot(slot); s == nil || s.leaving || !s.uncontended() {
		return false
	}
	_, done := sm.opt.Store.LookupReply(slot, request)
	return !done
}

func (sm *StateMachine) lock(s *slot, id ID, coord SlotLock, grant uint64, channels bool) SlotLock {
	if sm.opt.BeforeGrant != nil {
		sm.opt.BeforeGrant(s.number)
	}
	if channels && sm.opt.LockChannels != nil {
		sm.opt.LockChannels(s.number)
	} else {
		sm.opt.Store.Savepoint(s.number)
	}
	s.lockedBy = &s.inline
	s.inline = branch{id: id, coord: coord, lock: SlotLock{s.number, s.term, grant}, lastContact: sm.now}
	return s.inline.lock
}

func (sm *StateMachine) grant(s *slot, m *Message, waited bool) {
	lock := sm.lock(s, m.ID, m.Source, sm.nextNumber(), m.Channels)
	sm.send(Message{Kind: MsgGranted, To: m.From, ID: m.ID, Slot: s.number, Lock: lock, Wait: waited, Time: sm.horizon(s.number)})
}

// grantNext gives a free slot to the head of its queue.
func (sm *StateMachine) grantNext(s *slot) {
	if len(s.queue) == 0 || !s.isFree() || s.commandsTurn {
		return
	}
	if s.queue[0].isCommands() {
		s.queue, s.commandsTurn = s.queue[1:], true
		if sm.opt.Store.GiveTurn(s.number) {
			s.commandsTurn = false
			sm.markDirty(s.number)
		}
		return
	}
	m := s.queue[0].m
	s.queue = s.queue[1:]
	// An earlier attempt, which was in doubt until now, may have committed the request.
	if reply, done := sm.opt.Store.LookupReply(s.number, m.Request); done {
		sm.send(Message{Kind: MsgDuplicate, To: m.From, ID: m.ID, Slot: s.number, Reply: reply})
		sm.markDirty(s.number)
		return
	}
	sm.grant(s, &m, true)
}

// handleRun executes a step at most once. A pending handoff does not stop it, but waits for the transaction.
func (sm *StateMachine) handleRun(m *Message) {
	for _, slot := range m.Slots {
		if s := sm.slot(slot); s == nil || s.lockedBy == nil || s.lockedBy.id != m.ID {
			if !m.Wait && sm.slot(m.Slot) != nil {
				sm.send(Message{Kind: MsgNotLocked, To: m.From, ID: m.ID, Slot: slot})
			}
			return
		}
	}
	first, fresh := sm.slots.Get(m.Slots[0]).lockedBy, 0
	for _, slot := range m.Slots {
		if p := sm.slots.Get(slot).lockedBy; p.step < m.Step && p.txn == nil {
			fresh++
		}
	}
	switch {
	case fresh == len(m.Slots):
		sm.running = runningStep{m.ID, m.From, first.lock, m.Step, m.Sequence, m.Time, m.Age, m.Txn != nil, runningPart{}}
		result, status := sm.runStep(m)
		sm.running = runningStep{}
		if status == Deferred {
			if first.deferred != m.Step || !sm.isDeferred(m) {
				sm.deferred, first.deferred = append(sm.deferred, *m), m.Step
			}
			return
		}
		for _, slot := range m.Slots {
			p := sm.slots.Get(slot).lockedBy
			p.step, p.firstSlot = m.Step, m.Slots[0]
		}
		if first.result = result; m.Txn != nil && status == Succeeded {
			sm.prepareEarly(m)
		}
	case fresh > 0: // the step has run, and one of its slots has since been unlocked and locked again
		sm.send(Message{Kind: MsgNotLocked, To: m.From, ID: m.ID, Slot: m.Slot})
		return
	case first.step != m.Step:
		return // a late duplicate: a later step has already run
	}
	result := Message{Kind: MsgResult, To: m.From, ID: m.ID, Slot: m.Slots[0], Lock: first.lock, Step: m.Step, Sequence: m.Sequence, Result: first.result}
	if m.Sequence != 0 {
		result.Time = sm.horizon(m.Slots...)
	}
	if first.txn != nil {
		result.Status = Prepared
	}
	sm.send(result)
}

// isDeferred reports whether m is a resend of a step that waits for RunDeferred.
func (sm *StateMachine) isDeferred(m *Message) bool {
	return slices.ContainsFunc(sm.deferred, func(d Message) bool { return d.ID == m.ID && d.Step == m.Step })
}

// HasDeferred reports whether a step waits for RunDeferred.
func (sm *StateMachine) HasDeferred() bool { return len(sm.deferred) > 0 }

// RunDeferred retries the steps for which Store.Run has returned Deferred.
func (sm *StateMachine) RunDeferred() {
	list := sm.deferred
	sm.deferred = nil
	for i := range list {
		sm.handleRun(&list[i])
		sm.drain()
	}
}

// runningStep identifies the step that Store.Run is executing.
type runningStep struct {
	id        ID
	from      ring.NodeID
	lock      SlotLock
	step      int
	sequence  uint64
	time, age int64
	final     bool // the attempt has no later step
	part      runningPart
}

// Running returns the transaction whose step Store.Run is executing.
func (sm *StateMachine) Running() ID { return sm.running.id }

// HoldsLock reports whether a transaction has locked a slot of this node.
func (sm *StateMachine) HoldsLock(id ID, slot uint16) bool {
	s := sm.slots.Get(slot)
	return s != nil && s.lockedBy != nil && s.lockedBy.id == id
}

// Fail sends a result for the running step when the node is about to crash in it. If this node is the coordinator, Fail
// sends nothing and returns the request's ID.
func (sm *StateMachine) Fail(result []byte) (request writeid.ID, here bool) {
	m := sm.running
	if m.from != sm.opt.Self {
		if m.part.request.Origin != 0 {
			result = m.part.request.Append([]byte{groupCrashed})
		}
		if m.from != "" {
			sm.send(Message{Kind: MsgResult, To: m.from, ID: m.id, Slot: m.lock.Slot, Lock: m.lock, Step: m.step, Sequence: m.sequence, Result: result})
		}
		return request, false
	}
	r := sm.coordinators[m.id]
	if r == nil {
		return request, false
	}
	return cmp.Or(m.part.request, r.request), true
}

// isHeld reports whether the slot is unprepared, and has the lock and the last step that the coordinator expects.
//
// A slot may answer Aborted before it gets its implicit grant, and must not prepare then. It forgets that answer only
// after the coordinator's slot has released its lock, and so can no longer prepare either.
func (s *slot) isHeld(id ID, lock SlotLock, step int) bool {
	p := s.lockedBy
	unprepared := p != nil && p.id == id && p.txn == nil
	asExpected := unprepared && p.lock == lock && p.step == step
	return asExpected && !s.retained.has(id)
}

// handleValidate checks and releases the lock of a read-only transaction.
func (sm *StateMachine) handleValidate(s *slot, m *Message) {
	a := query{from: m.From, id: m.ID, responseKind: MsgNotLocked}
	if s.isHeld(m.ID, m.Lock, m.Step) {
		a.responseKind = MsgValidated
		sm.unlock(s, m.ID)
	}
	a.index = sm.opt.Store.LastIndex(s.number)
	s.queries = append(s.queries, a)
	sm.markDirty(s.number)
}

// handlePrepare prepares the slot. If the lock is gone, it reports the slot's status to the coordinator instead.
func (sm *StateMachine) handlePrepare(s *slot, m *Message) {
	if !s.isHeld(m.ID, m.Txn.Locks[m.Txn.index(s.number)], m.Step) {
		m.Kind, m.Source, m.Status = MsgQuery, m.Txn.coordLock(), Unknown
		sm.handleQuery(s, m)
		return
	}
	sm.prepare(s, m.Txn)
}

// unlock dequeues a transaction, or rolls it back and releases its lock. It leaves a prepared transaction alone.
func (sm *StateMachine) unlock(s *slot, id ID) {
	s.queue = slices.DeleteFunc(s.queue, func(q queued) bool { return q.m.ID == id })
	if s.lockedBy != nil && s.lockedBy.id == id && s.lockedBy.txn == nil {
		sm.setHolder(s, NoScript)
		sm.opt.Store.Rollback(s.number)
		s.lockedBy = nil
	}
	sm.markDirty(s.number)
}

// expire drops the locks and lock requests of coordinators that were deposed or are silent.
func (sm *StateMachine) expire(s *slot) {
	gone := func(coord SlotLock, lastContact time.Duration) bool {
		return sm.m.Slots[coord.Slot].Epoch != coord.Term || sm.now-lastContact >= sm.opt.NodeTimeout
	}
	s.queue = slices.DeleteFunc(s.queue, func(q queued) bool { return !q.isCommands() && gone(q.m.Source, q.lastContact) })
	if s.lockedBy != nil && s.lockedBy.txn == nil && gone(s.lockedBy.coord, s.lockedBy.lastContact) {
		sm.revokeStep(s.lockedBy)
		sm.unlock(s, s.lockedBy.id)
	}
}

// revokeStep unlocks the first slot of the last step of a branch that is losing its lock. A result names only that
// slot's lock. So a coordinator that has missed p's grant could otherwise get a new one, and commit part of the step.
func (sm *StateMachine) revokeStep(p *branch) {
	unprepared := p != nil && p.txn == nil
	if !unprepared || p.step == 0 || p.firstSlot == p.lock.Slot {
		return
	}
	if first := sm.slots.Get(p.firstSlot); first != nil {
		sm.unlock(first, p.id)
	}
}
