package command

import "github.com/ringcache/ringcache/server/internal/storage/store"

// Transactions with keyspace-wide commands, such as DBSIZE and FLUSHALL.
//
// A node that has all slots and no replicas runs them under all latches. Otherwise the transaction locks all slots, and
// the coordinator sends the command to each participant as a separate step and joins the replies. The caller passes the
// slots of that step in Ctx.CoveredSlots.

// AllSlots reports whether the row is a transaction with keyspace-wide commands.
func (r *Row) AllSlots() bool { return r.Has(allSlots) }

// ReadsOwnedSlots reports whether the row is a step that reads all of the node's slots, not only those of the step.
func (r *Row) ReadsOwnedSlots() bool { return r.Has(allSlots) && r.Has(ReadOnly) }

// KeyspaceWideTraits reports whether any keyspace-wide command of a transaction writes, and whether any is slow.
func (t *Table) KeyspaceWideTraits(args [][]byte) (writes, slow bool) {
	for p := readPlan(args); p.next(); {
		if row := t.plannedRow(&p); !p.watched() && row != nil && row.Route == AllPrimaries {
			writes, slow = writes || row.Has(Write), slow || row.IsSlow(p.args)
		}
	}
	return writes, slow
}

// IsReadOnlyTransaction reports whether a transaction writes nothing, although publishing or a keyspace-wide command
// gave its row the Write flag.
func (t *Table) IsReadOnlyTransaction(row *Row, args [][]byte) bool {
	if !row.Has(allSlots) && (!row.IsTransaction() || row.Flags&(Write|DenyOOM) != Write) {
		return false
	}
	for p := readPlan(args); p.next(); {
		if row := t.plannedRow(&p); !p.watched() && row != nil && row.Has(Write) {
			return false
		}
	}
	return true
}

// runKeyspaceWide runs a keyspace-wide command, or the part of it that the coordinator requested.
func (c *Ctx) runKeyspaceWide(row *Row) {
	if c.eff.generated {
		c.OnlyPart = false
		c.invoke(row)
		return
	}
	out := c.Out
	c.Out.B, c.OnlyPart = nil, true
	c.invoke(row)
	part := c.Out.B
	c.Out, c.OnlyPart = out, false
	c.Join(row, [][]byte{part}, nil)
}

// latchUnlessNested latches a slot for a keyspace-wide command, unless a transaction or script already holds all
// latches.
func latchUnlessNested(c *Ctx, slot uint16) {
	if !c.nested() {
		c.KS.LockSlot(slot)
	}
}

func unlatchUnlessNested(c *Ctx, slot uint16) {
	if !c.nested() {
		c.KS.UnlockSlot(slot)
	}
}

const allLatches = ^store.LockSet(0)
