package txn

import "slices"

// One rule prevents deadlock: an attempt queues for a slot only before its work starts, and only while it holds no
// higher slot. All other lock requests are try-locks, whose failure restarts the transaction with all slots known by
// then. A first attempt starts its work at once, so it never queues. Running work may therefore wait for something that
// only other running work holds, such as a script permit.
//
// Locking thousands of slots one by one would take seconds, so a later attempt try-locks a window of slots at once. If
// one of them conflicts, it releases the higher ones and queues for that one. The window has all remaining slots,
// unless they are very many or keep conflicting. It then starts small and grows, so that few locks are taken in vain.

// lockWindow is the range of slots that a transaction has requested last.
type lockWindow struct {
	from, to int             // indexes into coordinator.slots; all slots before from are locked
	pending  map[uint16]bool // slots of the window with no response yet
	waits    bool            // the window is a single slot, for which the transaction queues
	requests int             // lock requests in all windows of the attempt
}

const (
	fewSlots       = 3 // up to this many slots are locked one by one
	windowGrowth   = 4 // the next window is this many times the slots that the last one locked
	maxFullWindows = 8 // windows start small once an attempt has requested each slot this often on average
)

// usesWindow reports whether the transaction locks by windows, which it does only before its first command.
func (c *coordinator) usesWindow() bool {
	return c.mayQueue() && len(c.slots) > fewSlots
}

// started reports whether the current attempt has called Work.Next.
func (c *coordinator) started() bool { return c.batch != nil }

func (c *coordinator) mayQueue() bool { return c.tries > 0 && !c.started() }

// lockAll requests missing locks, and reports whether all slots are locked.
func (sm *StateMachine) lockAll(r *coordinator) bool {
	switch {
	case r.yield.postponed:
		return false
	case r.yield.waits:
		if !r.requested.has(r.yield.slot) {
			sm.requestLock(r, r.yield.slot, true)
		}
		return false
	case r.usesWindow():
		return sm.lockNextWindow(r)
	}
	for ; r.cursor < len(r.slots); r.cursor++ {
		slot := r.slots[r.cursor]
		if !r.hasAsked(slot) {
			sm.requestLock(r, slot, r.mayQueue())
		}
		if r.mayQueue() && !r.has(slot) {
			break
		}
	}
	return r.locks.len() == len(r.slots)
}

// lockNew sorts in the slots that steps have appended after the first known ones, and requests their locks.
func (sm *StateMachine) lockNew(r *coordinator, known int) {
	switch {
	case len(r.slots) == known:
	case len(r.slots) == known+1 && r.locks.len() == known: // avoid sorting: scripts add thousands singly
		slot := r.slots[known]
		at, _ := slices.BinarySearch(r.slots[:known], slot)
		r.slots, r.cursor = slices.Insert(r.slots[:known], at, slot), known+1
		if !r.hasAsked(slot) {
			sm.requestLock(r, slot, false)
		}
	default:
		slices.Sort(r.slots)
		r.slots, r.cursor = slices.Compact(r.slots), 0
	}
	sm.lockAll(r)
}

func (sm *StateMachine) requestLock(r *coordinator, slot uint16, wait bool) {
	r.requested.put(slot, struct{}{})
	sm.send(Message{Kind: MsgLock, ID: r.id, Slot: slot, Source: r.source(), Request: r.request, Wait: wait, Channels: r.locksOnlyChannels()})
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
		r.progress.reach(&r.progress.lockedPrefix, next)
		size := windowGrowth * (next - a.from)
		if len(r.slots) <= MaxGroupSlots && a.requests < maxFullWindows*len(r.slots) {
			size = sm.beforeConflict(r, r.slots[next:])
		}
		if a.waits = next < a.to || size == 0; a.waits {
			size, r.yield.reserves = 1, r.yield.reserves || r.holdsMany()
		}
		a.from, a.to = next, min(next+size, len(r.slots))
		a.pending, a.requests = make(map[uint16]bool, a.to-a.from), a.requests+a.to-a.from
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

// beforeConflict returns how many of the slots precede the first that another transaction has locked on this node.
// Requests for the others would be in vain.
func (sm *StateMachine) beforeConflict(r *coordinator, slots []uint16) int {
	for i, slot := range slots {
		if s := sm.slots.Get(slot); s != nil && s.lockedBy != nil && s.lockedBy.id != r.previous {
			return i
		}
	}
	return len(slots)
}

// handleWindowResponse processes a lock response, and reports whether the message needs no further handling.
func (sm *StateMachine) handleWindowResponse(r *coordinator, m *Message) bool {
	a := &r.window
	switch {
	case m.Kind != MsgGranted && m.Kind != MsgConflict:
		return false
	case !a.pending[m.Slot]: // a response to an earlier window, or a duplicate
		return true
	case m.Kind == MsgConflict && a.waits: // a duplicate answer to the try-lock, or a full queue: the resend asks again
		return true
	}
	delete(a.pending, m.Slot)
	if m.Kind == MsgConflict {
		sm.advance(r)
	}
	return m.Kind == MsgConflict
}
