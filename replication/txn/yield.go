package txn

import "slices"

// yieldState keeps a transaction with many locks from stalling the cluster while it waits for a script or a silent
// participant. The transaction yields: it releases all locks, queues for the one slot, and restarts once it gets it.
type yieldState struct {
	waits  bool // the transaction is queued for slot, and holds no lock
	slot   uint16
	times  int // yields so far
	stalls int // resend intervals since the last lock was granted

	precedence
}

const (
	maxYields = 3                 // releasing its locks more often could starve a transaction
	maxStalls = resendDivisor / 2 // resend intervals without a new lock before yielding: half a node timeout
)

// holdsMany reports whether the transaction holds many locks and still needs more.
func (c *coordinator) holdsMany() bool {
	return c.locks.len() > fewSlots && c.locks.len() < len(c.slots)
}

// stalled counts one resend interval, and reports whether the transaction has held many locks without progress.
func (c *coordinator) stalled() bool {
	if c.holdsMany() {
		c.yield.stalls++
	}
	return c.yield.stalls >= maxStalls
}

// tryYield makes the transaction yield if it may, and reports whether it did.
func (sm *StateMachine) tryYield(r *coordinator) bool {
	a := &r.yield
	if !r.holdsMany() || a.times == maxYields {
		return false
	}
	a.waits, a.slot = true, r.slots[slices.IndexFunc(r.slots, func(slot uint16) bool { return !r.has(slot) })]
	a.times++
	sm.retry(r, false)
	return true
}
