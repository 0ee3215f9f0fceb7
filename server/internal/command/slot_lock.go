package command

import (
	"slices"

	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// Slot locks.
//
// A distributed transaction may lock a slot after a request was routed, so execution checks again under the latches. A
// command that hits a lock changes nothing, writes no reply, and has the outcome [Locked]. While no slot is locked, the
// check costs one load and one branch.

// hitsSlotLock reports whether another transaction has locked the slot, and if so asks to be notified of the release.
// The caller must hold the slot's latch.
func (c *Ctx) hitsSlotLock(slot uint16) bool {
	if c.OwnsSlotLocks || !c.KS.IsTxnLocked(slot) {
		return false
	}
	c.KS.MarkContended(slot)
	c.slotLocked = true
	return true
}

// hitsChannelLock is hitsSlotLock for a call that may publish, while a batch of publishes has locked one of slots.
func (c *Ctx) hitsChannelLock(row *Row, slots ...uint16) bool {
	at := slices.IndexFunc(slots, c.KS.ChannelsLocked)
	if at < 0 || c.OwnsSlotLocks || !mayPublish(c, row, c.Args) {
		return false
	}
	c.KS.MarkChannelsContended(slots[at])
	c.slotLocked = true
	return true
}

// hitsAnySlotLock applies hitsSlotLock to every slot that the command needs.
func (c *Ctx) hitsAnySlotLock(row *Row) bool {
	if c.OwnsSlotLocks {
		return false
	}
	if row.Has(allSlots) {
		for slot := range uint16(store.Slots) {
			if c.hitsSlotLock(slot) {
				return true
			}
		}
		return false
	}
	for _, slot := range c.latchedSlots {
		if c.hitsSlotLock(slot) {
			return true
		}
	}
	return false
}

// defersLockedSlots reports whether this is a keyspace-wide command that must postpone locked slots.
func (c *Ctx) defersLockedSlots() bool { return !c.OwnsSlotLocks && c.DeferSlot != nil }

// deferIfLocked postpones a locked slot, and reports whether it did. The caller must hold the slot's latch.
func (c *Ctx) deferIfLocked(slot uint16) bool {
	if !c.defersLockedSlots() || !c.KS.IsTxnLocked(slot) {
		return false
	}
	c.DeferSlot(slot)
	return true
}

// LatchSlot takes the latch of a slot for a command without keys. If a transaction has locked the slot, LatchSlot
// returns false and holds nothing: the handler must return without a reply, and is run again later.
func LatchSlot(c *Ctx, slot uint16) bool {
	c.KS.LockSlot(slot)
	if c.hitsSlotLock(slot) {
		c.KS.UnlockSlot(slot)
		return false
	}
	return true
}
