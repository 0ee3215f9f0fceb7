package txn

import "github.com/ringcache/ringcache/ring"

// A home tells the owners again and again that its transaction goes on. Else they would give its slots back. Each owner gets one Hold, which lists its slots. A node of an
// older version does not look at the list. So while there may be one, each slot gets a Hold of its own.

// hold tells the owners that a transaction goes on.
func (n *StateMachine) hold(r *run) {
	r.held = n.now
	for _, m := range n.holdsOf(r, r.has) {
		n.send(m)
	}
}

// Holds returns the messages which tell other nodes that the transactions of this home go on. It changes nothing, so it may be called while Store.Run takes long.
func (n *StateMachine) Holds() (list []Message) {
	self := n.m.IndexOf(n.opt.Self)
	for _, id := range n.sortedRuns() {
		r := n.runs[id]
		if r.saved || r.stopped {
			continue
		}
		list = append(list, n.holdsOf(r, func(slot uint16) bool {
			// A first attempt waits for no slot. So it has those that it has asked for, though it may not have heard of it.
			return n.m.Slots[slot].Primary != self && (r.has(slot) || r.tries == 0 && r.asked.has(slot))
		})...)
	}
	return list
}

// holdsOf makes the messages for some slots of a transaction.
func (n *StateMachine) holdsOf(r *run, some func(slot uint16) bool) (list []Message) {
	holder, lists := int(n.holder(r)), n.opt.HoldsList != nil && n.opt.HoldsList()
	of := make([]int, len(n.m.Nodes)) // by owner: the place of its message, and 1
	for _, slot := range r.slots {
		owner := n.m.Slots[slot].Primary
		if owner == ring.None || !some(slot) {
			continue
		}
		if !lists || of[owner] == 0 {
			list = append(list, Message{Kind: Hold, From: n.opt.Self, To: n.m.ID(owner), Epoch: n.m.Epoch, ID: r.id, Slot: slot, Step: holder})
			of[owner] = len(list)
			continue
		}
		m := &list[of[owner]-1]
		m.Slots = append(m.Slots, slot)
	}
	return list
}

// keepFor takes a Hold. If slots are not reserved any more, the home is told of the first one: that ends its attempt.
func (n *StateMachine) keepFor(m *Message) {
	told := false
	keep := func(slot uint16) {
		switch s := n.slot(slot); {
		case s == nil:
		case s.by != nil && s.by.id == m.ID:
			s.by.heard = n.now
			n.held(s, holderOf(m))
		case !told:
			told = true
			n.send(Message{Kind: Gone, To: m.From, ID: m.ID, Slot: slot})
		}
	}
	keep(m.Slot)
	for _, slot := range m.Slots {
		keep(slot)
	}
}
