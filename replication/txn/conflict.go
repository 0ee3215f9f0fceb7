package txn

import "slices"

// What a transaction does about conflicts: slots that another transaction has locked.

// largeSlots is from how many slots on two transactions probably have one in common.
const largeSlots = 128

// expectsConflict reports whether a new transaction skips the optimistic first attempt, because it is large and so is
// another one of this home. Each such attempt would lock and release thousands of slots in vain, and a burst of them
// would overflow the queues between the nodes.
func (n *StateMachine) expectsConflict(r *run) bool {
	if len(r.slots) < largeSlots {
		return false
	}
	for _, other := range n.runs {
		if len(other.slots) >= largeSlots {
			return true
		}
	}
	return false
}

// manyUndeclared is from how many undeclared slots on a transaction is likely to conflict with others of its kind.
const manyUndeclared = 16

// conflict restarts a transaction that has found a slot locked. The next attempt locks all slots that are known by now,
// in ascending order, and so can wait for them.
//
// Scripts with hundreds of undeclared slots would still abort each other at the next new slot, again and again. So from
// its second conflict on, such a script also locks RetrySlot. That is the first slot that it waits for, so these
// scripts queue there without any lock, and run one at a time.
func (n *StateMachine) conflict(r *run) {
	running := r.batch != nil
	if running && r.tries > 0 && len(r.slots) >= r.declared+manyUndeclared && r.slots[0] > n.opt.RetrySlot {
		r.slots = slices.Insert(r.slots, 0, n.opt.RetrySlot)
	}
	n.retry(r, !running && r.tries > 1) // later: it has asked to wait, and the queue is full
}
