package txn

// After a conflict, a transaction may wait only for a slot higher than all that it holds. Locking thousands one by one
// would take seconds, so it try-locks a window of slots at once. If one of them conflicts, it releases the higher ones
// and waits for that one.

// lockWindow is the range of slots that a transaction has requested last.
type lockWindow struct {
	from, to int             // indexes into coordinator.slots; all slots before from are locked
	pending  map[uint16]bool // slots of the window with no response yet
	waits    bool            // the window is a single slot, for which the transaction queues
}

const (
	fewSlots     = 3 // up to this many slots are locked one by one
	windowGrowth = 4 // the next window is this many times the slots that the last one locked
)

// usesWindow reports whether the transaction locks by windows, which it does only before its first command.
func (c *coordinator) usesWindow() bool {
	return c.tries > 0 && c.batch == nil && len(c.slots) > fewSlots
}

// lockNextWindow requests a new window once the current one is answered. It reports whether all slots are locked.
func (sm *StateMachine) lockNextWindow(r *coordinator) bool {
	a := &r.window
	if len(a.pending) == 0 {
		next := a.from
		for next < a.to && r.has(r.slots[next]) {
			next++
		}
		for _, slot := range r.slots[next:a.to] {
			if r.has(slot) {
				r.locks.delete(slot)
				sm.send(Message{Kind: MsgUnlock, ID: r.id, Slot: slot})
			}
		}
		if next == len(r.slots) {
			return true
		}
		size := windowGrowth * (next - a.from)
		if a.waits = next < a.to || next == 0; a.waits {
			size = 1
		}
		a.from, a.to, a.pending = next, min(next+size, len(r.slots)), map[uint16]bool{}
		for _, slot := range r.slots[a.from:a.to] {
			a.pending[slot] = true
		}
		r.requested.clear()
	}
	if r.requested.len() == 0 { // new window, or time to resend
		for _, slot := range r.slots[a.from:a.to] {
			if a.pending[slot] {
				sm.requestLock(r, slot, a.waits)
			}
		}
	}
	return false
}

// handleWindowResponse processes a lock response, and reports whether the message needs no further handling.
func (sm *StateMachine) handleWindowResponse(r *coordinator, m *Message) bool {
	a := &r.window
	switch {
	case m.Kind != MsgGranted && m.Kind != MsgConflict:
		return false
	case !a.pending[m.Slot]: // a response to an earlier window, or a duplicate
		return true
	case m.Kind == MsgConflict && a.waits: // the slot's queue is full
		return false
	}
	delete(a.pending, m.Slot)
	if m.Kind == MsgConflict {
		sm.advance(r)
	}
	return m.Kind == MsgConflict
}
