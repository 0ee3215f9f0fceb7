package txn

import "github.com/ringcache/ringcache/ring"

// sendKeepalives keeps a transaction's locks from expiring on the participants.
func (n *StateMachine) hold(r *run) {
	r.held = n.now
	for _, m := range n.holdsOf(r, r.has) {
		n.send(m)
	}
}

// Keepalives returns the keepalives to other nodes for all transactions that this node coordinates. It changes no
// state, so it may be called during a long Store.Run.
func (n *StateMachine) Holds() (list []Message) {
	self := n.m.IndexOf(n.opt.Self)
	for _, id := range n.sortedRuns() {
		r := n.runs[id]
		if r.saved || r.stopped {
			continue
		}
		list = append(list, n.holdsOf(r, func(slot uint16) bool {
			// A first attempt does not queue, so a requested slot may be locked even if no grant has been processed.
			return n.m.Slots[slot].Primary != self && (r.has(slot) || r.tries == 0 && r.asked.has(slot))
		})...)
	}
	return list
}

// keepalivesFor builds one keepalive per participant for the selected slots, or one per slot for older nodes.
func (n *StateMachine) holdsOf(r *run, some func(slot uint16) bool) (list []Message) {
	holder, lists := int(n.holder(r)), n.opt.HoldsList != nil && n.opt.HoldsList()
	of := make([]int, len(n.m.Nodes)) // by node: index of its message, plus 1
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

// handleKeepalive renews locks. It reports only the first lost lock, since that already ends the attempt.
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
