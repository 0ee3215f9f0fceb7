package command

import "github.com/ringcache/ringcache/server/internal/storage/store"

// Long reads in MULTI.
//
// A MULTI on the event loop cannot pause, because only latches isolate it. But when one of its reads finds very many
// elements, it must have its turn. Otherwise it rolls back, like one with a long script, and waits in the work queue.
// Only a MULTI that reads a large key pays for the undo log.
//
// Rejected: restarting as a distributed transaction. It needs three times the memory for its reply, and produces the
// replies of a crowd without waiting for the ledger.

// mayReadLong reports whether a command of the transaction may read many elements of a key.
func mayReadLong(c *Ctx, p planReader) bool {
	for p.next() {
		row := c.Table.plannedRow(&p)
		if p.watched() || row == nil || row.Has(Fast) || !row.Queueable() || !row.IsReadOnly(p.args) {
			continue
		}
		if hasLargeKey(c, row, &p) {
			return true
		}
	}
	return false
}

// hasLargeKey reports whether the current command of p has a key that can make its reply long.
func hasLargeKey(c *Ctx, row *Row, p *planReader) bool {
	pos, _ := row.KeyPositions(p.args, c.pos[:0]) // the handler reports the error
	for _, i := range pos {
		r := c.KS.Ref(c.SlotOf(p.args[i]), int(p.info&planDB), p.args[i])
		if it := c.KS.Lookup(r, c.Now, store.Expired); it.Exists() && it.PlainSize() >= OffloadThreshold {
			return true
		}
	}
	return false
}

// multiMustWait reports whether a read of that many elements belongs to a MULTI that must run again later. The handler
// then has a placeholder job.
func multiMustWait(c *Ctx, elements int) bool {
	if elements < OffloadThreshold || !c.txnScripts.needsTurn || c.mode != modeTransaction {
		return false
	}
	answer := c.ReserveOffload(0)
	if answer == AdmitInline || answer == AdmitLocked && !c.MayRestart() {
		c.txnScripts.needsTurn = false
		return false
	}
	c.needsTxn, c.job = true, &Job{placeholder: true, multi: answer == AdmitLater}
	return true
}
