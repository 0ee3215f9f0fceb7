package txn

import (
	"slices"
	"time"

	"github.com/ringcache/ringcache/ring"
)

// votes collects the statuses that a transaction's slots have reported. All local slots share it, so each node, not
// each slot, queries the others. Otherwise thousands of slots would need millions of messages.
type votes struct {
	txn     *Txn
	same    *Txn     // last descriptor found equal to txn; saves comparisons
	own     []uint16 // local slots that are in doubt or retain the outcome, ascending
	decided bool     // no local slot is in doubt
	answers []answer // indexed like txn.Locks
	heard   int      // number of slots that have voted
	sure    bool     // some slot has reported Committed or Aborted
	settled []bool   // indexed like txn.Locks
	open    int

	askNext, tellNext time.Duration // earliest times of the next broadcasts
	asked             uint64        // map epoch at the last queryAll

	sum sum

	room struct { // avoids allocations for up to two slots
		answers [2]answer
		own     [2]uint16
		settled [2]bool
		kept    kept // for the first local slot that retains the outcome
	}
}

// tally is the vote count under one cluster map.
type sum struct {
	epoch     uint64 // map epoch plus 1; 0 forces a recount
	need      uint64 // votes cast under older maps do not count
	exists    bool
	have, not int
	moved     bool // some slot has changed its primary since it was locked
}

// vote is the status that one slot has reported.
type answer struct {
	stand Stand
	epoch uint64 // the voter's map epoch
	term  uint64 // the voting slot's term
}

// votesOf returns the shared votes of a transaction, and registers a local slot as their user.
func (n *StateMachine) votesOf(t *Txn, slot uint16) *votes {
	v := n.votes[t.ID]
	if v == nil || v.txn != t && v.same != t && !slices.Equal(v.txn.Places, t.Places) {
		v = &votes{txn: t, open: len(t.Places)}
		v.answers, v.settled = append(v.room.answers[:0], make([]answer, v.open)...), append(v.room.settled[:0], make([]bool, v.open)...)
		v.own = v.room.own[:0]
		n.votes[t.ID] = v
	}
	v.same, v.decided = t, false
	if at, found := slices.BinarySearch(v.own, slot); !found {
		v.own = slices.Insert(v.own, at, slot)
	}
	return v
}

// releaseVotes unregisters a slot from v, and discards v after the last one.
func (n *StateMachine) letGo(v *votes, slot uint16) {
	if i, found := slices.BinarySearch(v.own, slot); found && i == 0 { // fast path: slots leave in order
		v.own = v.own[1:]
	} else if found {
		v.own = slices.Delete(v.own, i, i+1)
	}
	if len(v.own) == 0 && n.votes[v.txn.ID] == v {
		delete(n.votes, v.txn.ID)
	}
}

// recordVote stores a slot's vote, and resolves the local slots if possible. A Committed vote is final.
func (n *StateMachine) hearOf(v *votes, place int, a answer) {
	if place < 0 {
		return // the voter is not in this transaction
	}
	old := &v.answers[place]
	if old.stand == DoesSo || a.epoch < old.epoch || *old == a {
		return
	}
	if old.stand == Unknown {
		v.heard++
	}
	if a.term > v.sum.need || old.term >= v.sum.need && a.term < old.term { // minEpoch may change
		v.sum.epoch = 0
	}
	v.sum.add(*old, -1)
	v.sum.add(a, 1)
	*old = a
	v.sure = v.sure || a.stand == DoesSo || a.stand == DoesNot
	if !v.decisive() || v.decided {
		return
	}
	if c := v.count(n.m); !c.exists && c.not == 0 && c.have < len(v.answers)-1 {
		return
	}
	var room [8]uint16
	for _, number := range append(room[:0], v.own...) {
		if s := n.slots.Get(number); s != nil {
			if i := s.find(v.txn.ID); i >= 0 {
				n.resolve(s, s.parts[i])
				n.touch(number)
			}
		}
	}
	v.decided = !slices.ContainsFunc(v.own, func(number uint16) bool { return n.slots.Get(number) != nil && n.slots.Get(number).find(v.txn.ID) >= 0 })
}

// decisive reports whether there may be enough votes: an outcome, or a vote from all slots but one.
func (v *votes) decisive() bool { return v.sure || v.heard >= len(v.answers)-1 }

// count returns the tally under the map m.
func (v *votes) count(m *ring.Map) *sum {
	if v.sum.epoch == m.Epoch+1 {
		return &v.sum
	}
	c := sum{epoch: m.Epoch + 1}
	for i, p := range v.txn.Places {
		now := m.Slots[p.Slot].Epoch
		c.need = max(c.need, now, v.answers[i].term)
		c.moved = c.moved || now != p.Term
	}
	for _, a := range v.answers {
		c.add(a, 1)
	}
	v.sum = c
	return &v.sum
}

// add counts a vote, or removes it if by is -1. Committed is never removed.
func (c *sum) add(a answer, by int) {
	switch {
	case a.stand == DoesSo:
		c.exists = true
	case a.epoch < c.need:
	case a.stand == DoesNot:
		c.not += by
	case a.stand == HasPart:
		c.have += by
	}
}

// without returns the counts without one vote.
func (c *sum) without(a answer) (have, not int) {
	have, not = c.have, c.not
	if a.epoch >= c.need {
		switch a.stand {
		case HasPart:
			have--
		case DoesNot:
			not--
		default:
		}
	}
	return have, not
}

// queryAll asks all slots for their status, on behalf of the local slot s.
func (n *StateMachine) askAll(s *slot, v *votes) {
	if n.now < v.askNext && v.asked == n.m.Epoch {
		return
	}
	v.askNext, v.asked = n.now+n.again(), n.m.Epoch
	for i := range v.txn.Places {
		n.tell(s, v.txn, i, Ask, Unknown)
	}
}

// announce sends the outcome to all unsettled slots.
func (n *StateMachine) tellAll(s *slot, v *votes, outcome Stand) {
	if n.now < v.tellNext {
		return
	}
	v.tellNext = n.now + n.again()
	for i, known := range v.settled {
		if !known {
			n.tell(s, v.txn, i, Ask, outcome)
		}
	}
}

// settle records that a slot knows the outcome. Once all do, it schedules the outcome's removal.
func (n *StateMachine) settle(v *votes, place int) {
	if place < 0 || v.settled[place] {
		return
	}
	v.settled[place] = true
	if v.open--; v.open > 0 {
		return
	}
	for _, number := range v.own {
		if s := n.slots.Get(number); s != nil && s.kept.get(v.txn.ID) != nil {
			s.due = append(s.due, s.kept.get(v.txn.ID))
			n.touch(number)
		}
	}
}
