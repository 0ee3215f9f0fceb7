package txn

// After a conflict, a transaction may wait only for a slot higher than all that it holds. Locking thousands one by one
// would take seconds, so it try-locks a window of slots at once. If one of them conflicts, it releases the higher ones
// and waits for that one.

// lockWindow is the range of slots that a transaction has requested last.
type ahead struct {
	from, to int             // indexes into coordinator.slots; all slots before from are locked
	open     map[uint16]bool // slots of the window with no response yet
	waits    bool            // the window is a single slot, for which the transaction queues
}

const (
	fewSlots  = 3 // up to this many slots are locked one by one
	rowGrowth = 4 // size of a window per slot that the previous window locked
)

// usesWindow reports whether the transaction locks by windows, which it does only before its first command.
func (r *run) looksAhead() bool { return r.tries > 0 && r.batch == nil && len(r.slots) > fewSlots }

// lockNextWindow requests a new window once the current one is answered. It reports whether all slots are locked.
func (n *StateMachine) reserveAhead(r *run) bool {
	a := &r.ahead
	if len(a.open) == 0 {
		next := a.from
		for next < a.to && r.has(r.slots[next]) {
			next++
		}
		for _, slot := range r.slots[next:a.to] {
			if r.has(slot) {
				r.got.delete(slot)
				n.send(Message{Kind: Drop, ID: r.id, Slot: slot})
			}
		}
		if next == len(r.slots) {
			return true
		}
		size := rowGrowth * (next - a.from)
		if a.waits = next < a.to || next == 0; a.waits {
			size = 1
		}
		a.from, a.to, a.open = next, min(next+size, len(r.slots)), map[uint16]bool{}
		for _, slot := range r.slots[a.from:a.to] {
			a.open[slot] = true
		}
		r.asked.clear()
	}
	if r.asked.len() == 0 { // new window, or time to resend
		for _, slot := range r.slots[a.from:a.to] {
			if a.open[slot] {
				n.askFor(r, slot, a.waits)
			}
		}
	}
	return false
}

// handleWindowResponse processes a lock response, and reports whether the message needs no further handling.
func (n *StateMachine) hearAhead(r *run, m *Message) bool {
	a := &r.ahead
	switch {
	case m.Kind != Granted && m.Kind != Taken:
		return false
	case !a.open[m.Slot]: // stale message
		return true
	case m.Kind == Taken && a.waits: // the slot's queue is full
		return false
	}
	delete(a.open, m.Slot)
	if m.Kind == Taken {
		n.goOn(r)
	}
	return m.Kind == Taken
}
