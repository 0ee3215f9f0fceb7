package txn

import (
	"slices"

	"github.com/ringcache/ringcache/ring"
)

// One-round commit.
//
// A first attempt locks the coordinator's own slots directly. Each other participant gets one MsgRun, which also locks
// the step's slots (Message.Sequence) and, after the final step, prepares them (Message.Txn). Both are shortcuts: a
// participant that cannot take one acts as if it had received separate messages, and resends never use them.
//
// The coordinator's slot prepares last, when it has all results. So its record holds the client's reply, and nothing
// commits unless the coordinator has accepted every result. This adds no latency, because the other participants wait
// for their replicas meanwhile.

// implicitGrant is the SlotLock.Grant of a lock that a MsgRun has taken, so the coordinator knows it in advance. It
// fences only together with the attempt ID: [sequences] lets an attempt get it at most once per slot.
const implicitGrant = 0

// shortcuts is the state of a coordinator's attempt at one-round commit.
type shortcuts struct {
	enabled   bool
	localOnly bool      // no other node is needed yet, so their locks are not requested
	routedBy  *ring.Map // the map that has the terms of the current round's implicit grants
	txn       *Txn      // the descriptor, without a reply, if participants were asked to prepare early
	prepared  smallMap[uint16, struct{}]
	votes     []Message // votes that arrived before the coordinator's slot had prepared
}

// sequences holds, by coordinating process, the number up to which a MsgRun is a duplicate or has been overtaken.
type sequences map[uint64]uint64

// maxSequences limits the processes in sequences. Further ones get no implicit grants.
const maxSequences = 1 << 16

// advance records a number, and reports whether it is the highest so far.
func (s sequences) advance(origin, number uint64) bool {
	last, known := s[origin]
	if number <= last || !known && len(s) >= maxSequences {
		return false
	}
	s[origin] = number
	return true
}

func (sm *StateMachine) oneRound() bool { return sm.opt.OneRound != nil && sm.opt.OneRound() }

func (sm *StateMachine) isLocal(slot uint16) bool { return sm.m.Slots[slot].Primary == sm.self }

// lockLocal takes the locks of all the transaction's slots on this node, or none, and reports whether it did.
func (sm *StateMachine) lockLocal(r *coordinator) bool {
	if !sm.isLocal(r.coordSlot) || slices.ContainsFunc(r.slots, func(slot uint16) bool { return sm.isLocal(slot) && !sm.grantable(slot, r.request) }) {
		return false
	}
	for _, slot := range r.slots {
		if sm.isLocal(slot) {
			r.addLock(sm.lock(sm.slots.Get(slot), r.id, r.source(), sm.nextNumber(), r.locksOnlyChannels()))
		}
	}
	return true
}

// sendWithShortcuts sends those steps of a new round that can lock or prepare their slots.
func (sm *StateMachine) sendWithShortcuts(r *coordinator, newSlots bool) {
	sc := &r.shortcuts
	sc.routedBy = sm.m
	remote := slices.ContainsFunc(r.batch, func(s Step) bool { return !sm.isLocal(s.Slots[0]) })
	sc.localOnly = sc.localOnly && !remote && !newSlots
	if remote && !newSlots {
		sc.txn = sm.describeEarly(r)
	}
	for i := range r.batch {
		step := &r.batch[i]
		m := r.runMessage(i)
		if !slices.ContainsFunc(step.Slots, r.hasAsked) {
			m.Sequence, m.Source, m.Request, m.Channels = sm.nextNumber(), r.source(), r.request, r.locksOnlyChannels()
			for _, slot := range step.Slots {
				r.requested.put(slot, struct{}{})
			}
		} else if m.Wait {
			continue
		}
		if !sm.isLocal(m.Slot) {
			m.Txn = sc.txn
		}
		r.sent[i] = true
		sm.send(m)
	}
}

// describeEarly returns the descriptor with which participants may prepare in the current round, or nil.
//
// The coordinator's slot needs a replica. A lost slot counts as prepared, so otherwise a single crash could commit an
// attempt whose reply is recorded nowhere.
func (sm *StateMachine) describeEarly(r *coordinator) *Txn {
	if !r.writes || sm.m.Slots[r.coordSlot].InSync == 0 {
		return nil
	}
	locks := r.locks.len()
	for i := range r.batch {
		if step := &r.batch[i]; !step.Final {
			return nil
		} else if !slices.ContainsFunc(step.Slots, r.hasAsked) {
			locks += len(step.Slots)
		}
	}
	if locks != len(r.slots) {
		return nil
	}
	return r.describe()
}

// lockOf returns the lock that the transaction holds on a slot, or else the implicit grant of the current round.
func (c *coordinator) lockOf(slot uint16) SlotLock {
	if at := c.locks.find(slot); at >= 0 {
		return c.locks.list[at].value
	}
	return SlotLock{slot, c.shortcuts.routedBy.Slots[slot].Epoch, implicitGrant}
}

// acceptShortcuts records the locks and prepare records that the result of a step reports. It returns false if a resend
// has obtained other locks.
func (c *coordinator) acceptShortcuts(step *Step, result *Message) bool {
	for _, slot := range step.Slots {
		if result.Sequence != 0 {
			lock := c.lockOf(slot)
			if lock.Grant != implicitGrant {
				return false
			}
			c.addLock(lock)
		}
		if result.Status == Prepared {
			c.shortcuts.prepared.put(slot, struct{}{})
		}
	}
	return true
}

// keepVote saves a vote until the coordinator's slot has prepared.
func (s *shortcuts) keepVote(m *Message) {
	if s.txn != nil && len(s.votes) < len(s.txn.Locks) {
		s.votes = append(s.votes, *m)
	}
}

// lockForRun takes the locks that a MsgRun asks for, and reports whether it has granted all of them implicitly.
func (sm *StateMachine) lockForRun(m *Message) bool {
	implicit := sm.sequences.advance(m.ID.Origin, m.Sequence) && m.Epoch == sm.m.Epoch &&
		!slices.ContainsFunc(m.Slots, func(slot uint16) bool { return !sm.grantable(slot, m.Request) })
	for _, slot := range m.Slots {
		if !implicit {
			sm.dispatch(&Message{Kind: MsgLock, From: m.From, ID: m.ID, Slot: slot, Source: m.Source, Request: m.Request, Channels: m.Channels})
		} else if s := sm.slots.Get(slot); s.lockedBy == nil {
			sm.lock(s, m.ID, m.Source, implicitGrant, m.Channels)
		}
	}
	return implicit
}

// prepareEarly prepares the slots of a final step that has just run: all of them, or none.
func (sm *StateMachine) prepareEarly(m *Message) {
	for _, slot := range m.Slots {
		if at := m.Txn.index(slot); at <= 0 || !sm.slots.Get(slot).isHeld(m.ID, m.Txn.Locks[at], m.Step) {
			return
		}
	}
	for _, slot := range m.Slots {
		if s := sm.slots.Get(slot); s.lockedBy.txn == nil {
			sm.prepare(s, m.Txn)
		}
	}
}

// handleDuplicate ends a transaction whose request has already run. Other slots may not know the reply, so
// the coordinator's slot is asked first.
func (sm *StateMachine) handleDuplicate(r *coordinator, m *Message) {
	reply, done := sm.opt.Store.LookupReply(r.coordSlot, r.request)
	if !done {
		if s := sm.slot(r.coordSlot); s == nil || s.inDoubt != nil && s.inDoubt.txn.records(r.request, r.coordSlot) {
			sm.retry(r, true)
			return
		}
		reply = m.Reply
	}
	sm.release(r)
	sm.opt.Store.Reply(r.request, reply, true)
}
