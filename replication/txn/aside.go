package txn

import "slices"

// A transaction that has many slots must not keep them while it waits long for another one: with all slots, it would stop the whole cluster. That happens if a script has
// the slot, or if its owner is silent. The transaction then steps aside. It gives all back, waits for that slot alone, and begins again when it has had its turn there.

// aside is what a transaction knows of that.
type aside struct {
	waits  bool // for the slot alone
	slot   uint16
	times  int // it has stepped aside so often
	stalls int // reminders since it has got a slot, while it lacks one
}

const (
	maxAsides = 3             // then it keeps its place, or else it might never have all slots
	maxStalls = againPart / 2 // half a node timeout
)

// keepsMany reports whether a transaction has many slots, and waits for more.
func (r *run) keepsMany() bool { return r.got.len() > fewSlots && r.got.len() < len(r.slots) }

// stalled is called with each reminder. It reports whether a transaction has kept many slots for long without getting another one.
func (r *run) stalled() bool {
	if r.keepsMany() {
		r.aside.stalls++
	}
	return r.aside.stalls >= maxStalls
}

// stepAside has a transaction do so if it may, and reports whether it has.
func (n *StateMachine) stepAside(r *run) bool {
	a := &r.aside
	if !r.keepsMany() || a.times == maxAsides {
		return false
	}
	a.waits, a.slot = true, r.slots[slices.IndexFunc(r.slots, func(slot uint16) bool { return !r.has(slot) })]
	a.times++
	n.retry(r, false)
	return true
}
