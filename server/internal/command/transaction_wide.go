package command

import "github.com/ringcache/ringcache/server/internal/storage/store"

// Transactions with commands about all keys, such as DBSIZE and FLUSHALL.
//
// A node that has all slots, and no replicas, runs such a transaction under all locks. Otherwise the transaction reserves all slots. Its home then sends
// each owner the command, as a step of its own, and joins their parts. Such a part is about the slots of its step: the caller puts them into Ctx.Cover.

// AllSlots reports whether the row is a transaction with commands about all keys.
func (r *Row) AllSlots() bool { return r.Has(allSlots) }

// ReadsOwn reports whether the row is such a part that is about all slots of the node, and not only about those of its step.
func (r *Row) ReadsOwn() bool { return r.Has(allSlots) && r.Has(ReadOnly) }

// Wide says what the commands about all keys in such a transaction do: whether one writes, and whether one may take long.
func (t *Table) Wide(args [][]byte) (writes, slow bool) {
	for p := readPlan(args); p.next(); {
		if row := t.planned(&p); !p.watched() && row != nil && row.Route == Everywhere {
			writes, slow = writes || row.Has(Write), slow || row.IsSlow(p.args)
		}
	}
	return writes, slow
}

// OnlyLooks reports whether a call is a transaction in which no command writes, though its row says so: it has a command about all keys, or it publishes.
func (t *Table) OnlyLooks(row *Row, args [][]byte) bool {
	if !row.Has(allSlots) && (!row.IsTransaction() || row.Flags&(Write|DenyOOM) != Write) {
		return false
	}
	for p := readPlan(args); p.next(); {
		if row := t.planned(&p); !p.watched() && row != nil && row.Has(Write) {
			return false
		}
	}
	return true
}

// runWide runs a command about all keys: the whole of it, or the part that the home of its transaction has asked for.
func (c *Ctx) runWide(row *Row) {
	if c.eff.made {
		c.Alone = false
		c.invoke(row)
		return
	}
	out := c.Out
	c.Out.B, c.Alone = nil, true
	c.invoke(row)
	part := c.Out.B
	c.Out, c.Alone = out, false
	c.Join(row, [][]byte{part}, nil)
}

// lockSlot locks a slot for a command about all keys, unless it is a part of a transaction, for which all are locked.
func lockSlot(c *Ctx, slot uint16) {
	if !c.nested() {
		c.KS.LockSlot(slot)
	}
}

func unlockSlot(c *Ctx, slot uint16) {
	if !c.nested() {
		c.KS.UnlockSlot(slot)
	}
}

const everyLock = ^store.LockSet(0)
