package command

import (
	"time"

	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// KEYS and SCAN must not see a slot in the middle of a transaction. On an event loop they defer a locked slot, and run
// on it later. Back-to-back transactions would starve a worker that did so. A worker therefore registers its next step
// to run at the moment when the slot lock is released.

const (
	scanStep  = 256  // keys scanned per latch acquisition
	visitStep = 4096 // keys scanned between two transactions
	// visitTimeout limits a worker's wait for a locked slot. After one timeout the worker waits for no other slot,
	// because a transaction may hold them all.
	visitTimeout = 250 * time.Millisecond
	// For one slot, the wait is repeated up to maxExtraWaits times, and is then followed by a step of longStep keys.
	maxExtraWaits = 20
	longStep      = 8 * visitStep
)

// nextSlot returns this node's first slot at or after from that may have keys in c.DB, or store.Slots.
func nextSlot(c *Ctx, from int) int {
	for {
		slot := c.KS.NextUsed(from, c.DB, c.defersLockedSlots())
		if slot == store.Slots || ownsSlot(c, slot) {
			return slot
		}
		from = slot + 1
	}
}

// slotWalk is the state of one KEYS or SCAN call on this node.
type slotWalk struct {
	c        *Ctx
	list     keyList
	deferred bool // the last slot was locked, and was passed to DeferSlot
	timedOut bool // a wait for a slot has timed out
	waited   bool // some slot got more than one visitTimeout; no other slot may

	// The walk of the current slot. As captured variables, these would be allocated for each slot.
	slot uint16
	from uint64
	left int // keys still wanted
	done bool
}

// walk scans a slot into w.list in small steps, from the hash from, until it has seen about want keys. next is where to
// resume.
func (w *slotWalk) walk(slot uint16, from uint64, want int) (next uint64, seen int, done bool) {
	c := w.c
	w.slot, w.from, w.left, w.done = slot, from, want, false
	mayWaitLong := !w.waited
	for w.deferred = false; w.left > 0 && !w.done; {
		latchUnlessNested(c, slot)
		switch {
		case !c.defersLockedSlots() || !c.KS.IsTxnLocked(slot):
			w.step(scanStep)
		case c.StillOwned != nil && !w.timedOut && w.stepOnUnlock(slot, mayWaitLong, w.step):
			// only workers set StillOwned
		default:
			c.DeferSlot(slot)
			w.deferred, w.timedOut, w.done = true, true, true
		}
		unlatchUnlessNested(c, slot)
	}
	return w.from, want - w.left, w.done
}

// step scans about the given number of keys. The caller must hold the slot's latch.
func (w *slotWalk) step(keys int) {
	c := w.c
	w.from, keys, w.done = c.KS.WalkKeys(w.slot, c.DB, w.from, min(keys, w.left), c.walkClock(), w.list.prefix, w.add)
	w.left -= keys
}

// stepOnUnlock runs step when the slot lock is released, and reports whether it ran. The caller must hold the slot's
// latch.
//
// With mayWaitLong it outwaits long transactions, except busy scripts. A deferred slot restarts, so a large one might
// otherwise never finish. Only one slot per command gets this wait, because a transaction may hold them all.
func (w *slotWalk) stepOnUnlock(slot uint16, mayWaitLong bool, step func(keys int)) bool {
	ks, keys := w.c.KS, visitStep
	for waits := 0; !ks.ReadOnUnlock(slot, visitTimeout, func() { step(keys) }); waits++ {
		if !mayWaitLong || waits == maxExtraWaits || ks.Holder(slot) >= store.BusyHolder {
			return false
		}
		w.waited, keys = true, longStep
	}
	return true
}

// resultValid reports whether the last walk's keys may be used. A slot that was deferred or has moved is rescanned.
func (w *slotWalk) resultValid(slot int) bool {
	return !w.deferred && (w.c.StillOwned == nil || w.c.StillOwned(uint16(slot)))
}
