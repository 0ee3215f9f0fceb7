package txn

import "github.com/ringcache/ringcache/ring"

// sendKeepalives keeps a transaction's locks from expiring on the participants.
func (sm *StateMachine) sendKeepalives(r *coordinator) {
	r.lastKeepalive = sm.now
	for _, m := range sm.keepalivesFor(r, r.has) {
		sm.send(m)
	}
}

// Keepalives returns the keepalives to other nodes for all transactions that this node coordinates. It changes no
// state, so it may be called during a long Store.Run.
func (sm *StateMachine) Keepalives() (list []Message) {
	self := sm.m.IndexOf(sm.opt.Self)
	for _, id := range sm.sortedIDs() {
		r := sm.coordinators[id]
		if !r.executing() {
			continue
		}
		list = append(list, sm.keepalivesFor(r, func(slot uint16) bool {
			if sm.m.Slots[slot].Primary == self {
				return false
			}
			// A first attempt does not queue, so a requested slot may be locked even if no grant has been processed.
			return r.has(slot) || r.tries == 0 && r.requested.has(slot)
		})...)
	}
	return list
}

// keepalivesFor builds one keepalive per participant for the selected slots.
func (sm *StateMachine) keepalivesFor(r *coordinator, selected func(slot uint16) bool) (list []Message) {
	holder := int(sm.holder(r))
	msgIndex := make([]int, len(sm.m.Nodes)) // by node: index of its message, plus 1
	for _, slot := range r.slots {
		primary := sm.m.Slots[slot].Primary
		if primary == ring.None || !selected(slot) {
			continue
		}
		if msgIndex[primary] == 0 {
			list = append(list, Message{Kind: MsgKeepalive, From: sm.opt.Self, To: sm.m.ID(primary), Epoch: sm.m.Epoch, ID: r.id, Slot: slot, Step: holder})
			msgIndex[primary] = len(list)
			continue
		}
		m := &list[msgIndex[primary]-1]
		m.Slots = append(m.Slots, slot)
	}
	return list
}

// handleKeepalive renews locks. It reports only the first lost lock, since that already ends the attempt.
func (sm *StateMachine) handleKeepalive(m *Message) {
	told := false
	keep := func(slot uint16) {
		switch s := sm.slot(slot); {
		case s == nil:
		case s.lockedBy != nil && s.lockedBy.id == m.ID:
			s.lockedBy.lastContact = sm.now
			if p := s.lockedBy; p.txn != nil && !p.querying { // it has prepared early, and a query would abort
				p.next = sm.now + sm.opt.NodeTimeout
			}
			sm.setHolder(s, holderOf(m))
		case !told:
			told = true
			sm.send(Message{Kind: MsgNotLocked, To: m.From, ID: m.ID, Slot: slot})
		}
	}
	keep(m.Slot)
	for _, slot := range m.Slots {
		keep(slot)
	}
}
