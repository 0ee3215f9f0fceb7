package txn

// Holds returns the messages which tell other nodes that the transactions of this home go on. It changes nothing, so it may be called while Store.Run takes long.
func (n *Node) Holds() (list []Message) {
	for _, id := range n.sortedRuns() {
		r := n.runs[id]
		if r.saved || r.stopped {
			continue
		}
		for _, slot := range r.slots {
			// A first attempt waits for no slot. So it has those that it has asked for, though it may not have heard of it.
			if to := n.m.ID(n.m.Slots[slot].Primary); to != n.opt.Self && to != "" && (r.has(slot) || r.tries == 0 && r.asked.has(slot)) {
				list = append(list, Message{Kind: Hold, From: n.opt.Self, To: to, Epoch: n.m.Epoch, ID: id, Slot: slot, Step: int(n.holder(r))})
			}
		}
	}
	return list
}
