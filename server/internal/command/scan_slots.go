package command

import (
	"time"

	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// How KEYS and SCAN go through slots.
//
// They see no slot in the middle of a transaction. On an event loop they leave a taken slot out, and are asked for it again when it has its turn. A worker would miss
// that turn where one transaction follows another. So it has its next step done at the moment at which the slot is given back.

const (
	scanStep  = 256  // keys looked at under one hold of a lock
	visitStep = 4096 // the same between two transactions
	// visitWithin is how long a worker waits for a taken slot. Once it has waited in vain, it waits for no other one: a transaction may have all.
	visitWithin = 250 * time.Millisecond
	// longWaits is how often it waits so long again for one of the slots, and longStep how many keys it looks at after that.
	longWaits = 20
	longStep  = 8 * visitStep
)

// nextSlot returns the first slot from `from` on that is this node's and may have keys in the database, or store.Slots.
func nextSlot(c *Ctx, from int) int {
	for {
		slot := c.KS.NextUsed(from, c.DB, c.shunsTaken())
		if slot == store.Slots || ownsSlot(c, slot) {
			return slot
		}
		from = slot + 1
	}
}

// slotWalk is one run of such a command.
type slotWalk struct {
	c      *Ctx
	left   bool // the last slot was left out
	inVain bool // it has waited for a slot in vain
	waited bool // it has waited for the end of a long transaction
}

// walk goes through one slot from a hash on until it has seen about `want` keys, in small steps. Where it is not done, next is the
// hash to go on from.
func (w *slotWalk) walk(slot uint16, from uint64, want int, fn func(store.Item)) (next uint64, seen int, done bool) {
	c := w.c
	step := func(keys int) {
		from, done = c.KS.Walk(slot, c.DB, from, min(keys, want-seen), c.Now, func(it store.Item) {
			fn(it)
			seen++
		})
	}
	patient := !w.waited
	for w.left = false; seen < want && !done; {
		lockSlot(c, slot)
		switch {
		case !c.shunsTaken() || !c.KS.IsTaken(slot):
			step(scanStep)
		case c.Still != nil && !w.inVain && w.visit(slot, patient, step): // only workers have Still
		default:
			c.Leave(slot)
			w.left, w.inVain, done = true, true, true
		}
		unlockSlot(c, slot)
	}
	return from, seen, done
}

// visit has a step done when a taken slot is given back, and reports whether that has happened. Under the slot's lock.
//
// If it is patient, it also waits for the end of a long transaction, unless that is a busy script. A slot that is left out begins anew, so a large one would never be
// done where one long transaction follows another. A run is patient with one slot only, since a transaction may have all.
func (w *slotWalk) visit(slot uint16, patient bool, step func(keys int)) bool {
	ks, keys := w.c.KS, visitStep
	for waits := 0; !ks.Visit(slot, visitWithin, func() { step(keys) }); waits++ {
		if !patient || waits == longWaits || ks.Holder(slot) >= store.BusyHolder {
			return false
		}
		w.waited, keys = true, longStep
	}
	return true
}

// keeps reports whether the command may use what it has found in the slot of the last walk. If that was left out, or has moved meanwhile, it is done again.
func (w *slotWalk) keeps(slot int) bool {
	return !w.left && (w.c.Still == nil || w.c.Still(uint16(slot)))
}
