package command

import "github.com/ringcache/ringcache/server/internal/storage/store"

// UsesBlockedKeys reports whether a command or transaction does anything but add elements to a key that has blocked
// commands. The call must have valid keys, and the caller must hold no latch.
func (c *Ctx) UsesBlockedKeys(row *Row, args [][]byte, db int) bool {
	if row.IsTransaction() && row.Name != internalNames[execResult] {
		for p := readPlan(args); p.next(); {
			if !p.watched() && c.UsesBlockedKeys(c.Table.plannedRow(&p), p.args, int(p.info&planDB)) {
				return true
			}
		}
		return false
	}
	pos, _ := row.KeyPositions(args, c.pos[:0]) // a queued command with invalid keys uses none
	for _, i := range pos {
		if hasWaiters(c, db, args[i]) && (i != row.AddsAt || mayDisplace(c, row, args, db)) {
			return true
		}
	}
	return false
}

// mayDisplace reports whether a command that adds elements may also update or remove a recently added one.
func mayDisplace(c *Ctx, row *Row, args [][]byte, db int) bool {
	if row.Displaces == nil {
		return false
	}
	key := args[row.AddsAt]
	slot := c.SlotOf(key)
	c.KS.LockSlot(slot)
	defer c.KS.UnlockSlot(slot)
	return row.Displaces(args, c.KS.Lookup(c.KS.Ref(slot, db, key), 0, store.Expired))
}

func hasWaiters(c *Ctx, db int, key []byte) bool {
	slot := c.SlotOf(key)
	c.KS.LockSlot(slot)
	defer c.KS.UnlockSlot(slot)
	q := c.Waiters.shards[slot%store.Shards].queues[waitKey{db, string(key)}]
	return q != nil && q.head != nil
}
