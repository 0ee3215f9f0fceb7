package txn

// How a transaction with many slots gets them, once it has found one taken.
//
// It may wait only for a slot that is higher than all that it has. To ask for thousands one after the other would take seconds. So it asks for a
// row of the next ones at once, and waits for none of them. If one is taken, it gives back those behind that one, and then waits for it.

// ahead is the row of slots that a transaction has asked for last.
type ahead struct {
	from, to int             // places among its slots; it has all before from
	open     map[uint16]bool // those of the row that have no answer yet
	waits    bool            // the row is one slot, for which it waits
}

const (
	fewSlots  = 3 // so many are asked for one after the other
	rowGrowth = 4 // a row is so many times as long as what the last one has got
)

// looksAhead reports whether a transaction asks for rows of slots. It does so only before it has run anything.
func (r *run) looksAhead() bool { return r.tries > 0 && r.batch == nil && len(r.slots) > fewSlots }

// reserveAhead asks for the next row when the last one has its answers. It reports whether the transaction has all slots.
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
	if r.asked.len() == 0 { // the row is new, or it is time to ask again
		for _, slot := range r.slots[a.from:a.to] {
			if a.open[slot] {
				n.askFor(r, slot, a.waits)
			}
		}
	}
	return false
}

// hearAhead takes what an owner says of a slot of the row. It answers false if the message needs more than that.
func (n *StateMachine) hearAhead(r *run, m *Message) bool {
	a := &r.ahead
	switch {
	case m.Kind != Granted && m.Kind != Taken:
		return false
	case !a.open[m.Slot]: // an old message
		return true
	case m.Kind == Taken && a.waits: // too many wait already
		return false
	}
	delete(a.open, m.Slot)
	if m.Kind == Taken {
		n.goOn(r)
	}
	return m.Kind == Taken
}
