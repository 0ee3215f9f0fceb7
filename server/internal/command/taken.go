package command

import "github.com/ringcache/ringcache/server/internal/storage/store"

// Slots that a transaction over several nodes has for itself: see [store.Keyspace.Take].
//
// Between the moment at which a request is routed and that at which its run has the locks, a transaction may have taken a slot. So the run looks, under the locks. If it finds
// a taken slot, it does nothing and leaves no reply, and its outcome is [Locked]. While no slot of the node is taken, this costs a load and a branch.

// meets reports whether a slot is taken, by another transaction than the one that the run belongs to. Under the slot's lock.
func (c *Ctx) meets(slot uint16) bool {
	if c.Takes || !c.KS.IsTaken(slot) {
		return false
	}
	c.KS.AwaitTaken(slot)
	c.slotLocked = true
	return true
}

// meetsAny is meets for the slots of the run's keys, or for all. Under their locks.
func (c *Ctx) meetsAny(row *Row) bool {
	if c.Takes {
		return false
	}
	if row.Has(allSlots) {
		for slot := range uint16(store.Slots) {
			if c.meets(slot) {
				return true
			}
		}
		return false
	}
	for _, slot := range c.locked {
		if c.meets(slot) {
			return true
		}
	}
	return false
}

// shunsTaken reports whether this is a command about all keys that does not belong to a transaction.
func (c *Ctx) shunsTaken() bool { return !c.Takes && c.Leave != nil }

// leaves reports whether a command about all keys has to leave out a slot for now. Under the slot's lock.
func (c *Ctx) leaves(slot uint16) bool {
	if !c.shunsTaken() || !c.KS.IsTaken(slot) {
		return false
	}
	c.Leave(slot)
	return true
}

// LatchSlot takes the latch of a slot for a command without keys. If a transaction has locked the slot, LatchSlot
// returns false and holds nothing: the handler must return without a reply, and is run again later.
func LatchSlot(c *Ctx, slot uint16) bool {
	c.KS.LockSlot(slot)
	if c.meets(slot) {
		c.KS.UnlockSlot(slot)
		return false
	}
	return true
}
