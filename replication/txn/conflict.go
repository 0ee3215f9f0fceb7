package txn

import "slices"

// manyUndeclared is the number of undeclared slots from which scripts are likely to conflict with each other.
const manyUndeclared = 16

// conflict restarts a transaction that has found a slot locked. The next attempt locks all slots that are known by now,
// in ascending order, and so can wait for them.
//
// Scripts with hundreds of undeclared slots would still abort each other at the next new slot, again and again. So from
// its second conflict on, such a script also locks RetrySlot. That is the first slot that it waits for, so these
// scripts queue there without any lock, and run one at a time.
func (sm *StateMachine) conflict(r *coordinator) {
	running := r.started()
	conflictsAgain := running && r.tries > 0
	if conflictsAgain && len(r.slots) >= r.declared+manyUndeclared && r.slots[0] > sm.opt.RetrySlot {
		r.slots = slices.Insert(r.slots, 0, sm.opt.RetrySlot)
	}
	sm.retry(r, !running && r.tries > 1) // delay if the slot's queue was full
}
