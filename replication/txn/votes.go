package txn

import (
	"slices"
	"time"

	"github.com/ringcache/ringcache/ring"
)

// votes collects the statuses that a transaction's slots have reported. All local slots share it, so each node, not
// each slot, queries the others. Otherwise thousands of slots would need millions of messages.
type votes struct {
	txn        *Txn
	same       *Txn     // last descriptor found equal to txn; saves comparisons
	local      []uint16 // local slots that are in doubt or retain the outcome, ascending
	decided    bool     // no local slot is in doubt
	answers    []vote   // indexed like txn.Locks
	received   int      // number of slots that have voted
	hasOutcome bool     // some slot has reported Committed or Aborted
	settled    []bool   // slots that know the outcome, indexed like txn.Locks
	unsettled  int

	nextQuery, nextAnnounce time.Duration // earliest times of the next broadcasts
	queryEpoch              uint64        // map epoch at the last queryAll

	tally tally

	inline struct { // avoids allocations for up to two slots
		answers  [2]vote
		local    [2]uint16
		settled  [2]bool
		retained retained // for the first local slot that retains the outcome
	}
}

// tally is the vote count under one cluster map.
type tally struct {
	epoch             uint64 // map epoch plus 1; 0 forces a recount
	minEpoch          uint64 // votes cast under older maps do not count
	committed         bool
	prepared, aborted int
	moved             bool // some slot has changed its primary since it was locked
}

// vote is the status that one slot has reported.
type vote struct {
	status Status
	epoch  uint64 // the voter's map epoch
	term   uint64 // the voting slot's term
}

// votesOf returns the shared votes of a transaction, and registers a local slot as their user.
func (sm *StateMachine) votesOf(t *Txn, slot uint16) *votes {
	v := sm.votes[t.ID]
	if v == nil || !v.hasLocksOf(t) {
		v = &votes{txn: t, unsettled: len(t.Locks)}
		v.answers, v.settled = append(v.inline.answers[:0], make([]vote, v.unsettled)...), append(v.inline.settled[:0], make([]bool, v.unsettled)...)
		v.local = v.inline.local[:0]
		sm.votes[t.ID] = v
	}
	v.same, v.decided = t, false
	if at, found := slices.BinarySearch(v.local, slot); !found {
		v.local = slices.Insert(v.local, at, slot)
	}
	return v
}

// hasLocksOf reports whether the votes are about the same locks as t.
func (v *votes) hasLocksOf(t *Txn) bool {
	return v.txn == t || v.same == t || slices.Equal(v.txn.Locks, t.Locks)
}

// releaseVotes unregisters a slot from v, and discards v after the last one.
func (sm *StateMachine) releaseVotes(v *votes, slot uint16) {
	if i, found := slices.BinarySearch(v.local, slot); found && i == 0 { // fast path: slots leave in order
		v.local = v.local[1:]
	} else if found {
		v.local = slices.Delete(v.local, i, i+1)
	}
	if len(v.local) == 0 && sm.votes[v.txn.ID] == v {
		delete(sm.votes, v.txn.ID)
	}
}

// recordVote stores a slot's vote, and resolves the local slots if possible. A Committed vote is final.
func (sm *StateMachine) recordVote(v *votes, index int, a vote) {
	if index < 0 {
		return // the voter is not in this transaction
	}
	old := &v.answers[index]
	if old.status == Committed || a.epoch < old.epoch || *old == a {
		return
	}
	if old.status == Unknown {
		v.received++
	}
	if a.term > v.tally.minEpoch || old.term >= v.tally.minEpoch && a.term < old.term { // minEpoch may change
		v.tally.epoch = 0
	}
	v.tally.add(*old, -1)
	v.tally.add(a, 1)
	*old = a
	v.hasOutcome = v.hasOutcome || a.status == Committed || a.status == Aborted
	if !v.decisive() || v.decided {
		return
	}
	if c := v.count(sm.m); !c.committed && c.aborted == 0 && c.prepared < len(v.answers)-1 {
		return
	}
	var inline [8]uint16
	decided := true
	for _, number := range append(inline[:0], v.local...) {
		if s := sm.slots.Get(number); s != nil && s.isInDoubt(v.txn.ID) {
			sm.resolve(s)
			sm.markDirty(number)
			decided = decided && s.inDoubt == nil
		}
	}
	v.decided = decided
}

// decisive reports whether there may be enough votes: an outcome, or a vote from all slots but one.
func (v *votes) decisive() bool { return v.hasOutcome || v.received >= len(v.answers)-1 }

// count returns the tally under the map m.
func (v *votes) count(m *ring.Map) *tally {
	if v.tally.epoch == m.Epoch+1 {
		return &v.tally
	}
	c := tally{epoch: m.Epoch + 1}
	for i, p := range v.txn.Locks {
		now := m.Slots[p.Slot].Epoch
		c.minEpoch = max(c.minEpoch, now, v.answers[i].term)
		c.moved = c.moved || now != p.Term
	}
	for _, a := range v.answers {
		c.add(a, 1)
	}
	v.tally = c
	return &v.tally
}

// add counts a vote, or removes it if by is -1. Committed is never removed.
func (t *tally) add(a vote, by int) {
	switch {
	case a.status == Committed:
		t.committed = true
	case a.epoch < t.minEpoch:
	case a.status == Aborted:
		t.aborted += by
	case a.status == Prepared:
		t.prepared += by
	}
}

// queryAll asks all slots for their status, on behalf of the local slot s.
func (sm *StateMachine) queryAll(s *slot, v *votes) {
	if sm.now < v.nextQuery && v.queryEpoch == sm.m.Epoch {
		return
	}
	v.nextQuery, v.queryEpoch = sm.now+sm.resendInterval(), sm.m.Epoch
	for i := range v.txn.Locks {
		sm.sendStatus(s, v.txn, i, MsgQuery, Unknown)
	}
}

// announce sends the outcome to all unsettled slots. The more slots there are, the less often it does. Otherwise a busy
// node would get the next broadcast before it has answered the last, and fall further behind. If the first is lost,
// a slot in doubt asks one node timeout after it has prepared.
func (sm *StateMachine) announce(s *slot, v *votes, outcome Status) {
	if sm.now < v.nextAnnounce {
		return
	}
	v.nextAnnounce = sm.now + sm.resendInterval()*time.Duration(1+len(v.settled)/manyMessages)
	for i, known := range v.settled {
		if !known {
			sm.sendStatus(s, v.txn, i, MsgQuery, outcome)
		}
	}
}

// settle records that a slot knows the outcome. Once all do, it schedules the outcome's removal.
func (sm *StateMachine) settle(v *votes, index int) {
	if index < 0 || v.settled[index] {
		return
	}
	v.settled[index] = true
	if v.unsettled--; v.unsettled > 0 {
		return
	}
	for _, number := range v.local {
		if s := sm.slots.Get(number); s != nil && s.retained.get(v.txn.ID) != nil {
			s.due = append(s.due, s.retained.get(v.txn.ID))
			sm.markDirty(number)
		}
	}
}
