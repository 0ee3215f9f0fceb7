package txn

import (
	"slices"
	"time"

	"github.com/ringcache/ringcache/ring"
)

// votes is what a node has heard of a transaction from its slots. It serves all slots that the node has of it, because the
// answer is the same whoever of them asks. So each node sends each slot a few messages. If each slot asked all others, a
// transaction over thousands of slots would take millions.
type votes struct {
	txn     *Txn
	same    *Txn     // the last copy of it that was compared
	own     []uint16 // slots of this node that have a part, or know the outcome; ascending
	decided bool     // none of them has a part
	answers []answer // by place
	heard   int      // places that have said something
	sure    bool     // one has said that the transaction exists, or that it does not
	settled []bool   // by place: the slot knows the outcome, wherever it has a copy that is in sync
	open    int      // places that are not settled

	askNext, tellNext time.Duration // before that, nobody is asked again, or told
	asked             uint64        // epoch of the map by which they were asked last

	sum sum

	room struct { // for the lists of a transaction over two slots
		answers [2]answer
		own     [2]uint16
		settled [2]bool
		kept    kept // for the first slot of this node that keeps the outcome
	}
}

// sum is what the answers say by a map.
type sum struct {
	epoch     uint64 // of the map, and 1; 0 = it has to be made anew
	need      uint64 // answers by older maps do not count
	exists    bool
	have, not int  // so many places have their part, or do not
	moved     bool // a slot has another primary than the one that did its part
}

// answer is what another slot has said about a transaction.
type answer struct {
	stand Stand
	epoch uint64 // of the map by which it was said
	term  uint64 // of the slot that said it
}

// votesOf is what has been heard of a transaction, for a slot that has something of it.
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

// letGo says that a slot has nothing of the transaction any more.
func (n *StateMachine) letGo(v *votes, slot uint16) {
	if i, found := slices.BinarySearch(v.own, slot); found && i == 0 { // as a rule they go in their order, and there may be thousands
		v.own = v.own[1:]
	} else if found {
		v.own = slices.Delete(v.own, i, i+1)
	}
	if len(v.own) == 0 && n.votes[v.txn.ID] == v {
		delete(n.votes, v.txn.ID)
	}
}

// hearOf notes what the slot at a place says, and has all slots of this node look at it if it may decide something. That the
// transaction exists stays true.
func (n *StateMachine) hearOf(v *votes, place int, a answer) {
	if place < 0 {
		return // who says so knows another transaction of that name
	}
	old := &v.answers[place]
	if old.stand == DoesSo || a.epoch < old.epoch || *old == a {
		return
	}
	if old.stand == Unknown {
		v.heard++
	}
	if a.term > v.sum.need || old.term >= v.sum.need && a.term < old.term { // other answers count now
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

// decisive reports whether the answers can decide something: a slot needs those of all others.
func (v *votes) decisive() bool { return v.sure || v.heard >= len(v.answers)-1 }

// count sums the answers up by a map.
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

// add counts an answer, or with -1 takes it back. Nobody takes back that the transaction exists.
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

// without is the sum without what one place has said.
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

// askAll asks all slots how the transaction stands, on behalf of a slot of this node.
func (n *StateMachine) askAll(s *slot, v *votes) {
	if n.now < v.askNext && v.asked == n.m.Epoch {
		return
	}
	v.askNext, v.asked = n.now+n.again(), n.m.Epoch
	for i := range v.txn.Places {
		n.tell(s, v.txn, i, Ask, Unknown)
	}
}

// tellAll tells all slots of the outcome that are not known to know it.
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

// settle notes that a slot knows the outcome. When all do, nobody needs to keep it.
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
