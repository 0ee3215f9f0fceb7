package command

import "github.com/ringcache/ringcache/server/internal/storage/store"

// UndoLog records the changes of commands per slot, so that they can be rolled back. The zero value is ready to use. It
// is not safe for concurrent use.
//
// Every logged slot must end with Rollback, Commit or Abandon, called under the slot's latch. Until then nothing else
// may change its keys, and their old values may stay in memory.
type UndoLog struct {
	store    store.UndoLog
	messages pendingMessages // published on commit
	stats    pendingStats    // counted on commit
}

// Bytes returns the approximate size of the log, including replaced and deleted values.
func (u *UndoLog) Bytes() int { return u.store.Bytes() + u.messages.bytes }

// Rollback restores the slot's keys and drops its entries. It emits no effects and wakes no blocked commands.
func (u *UndoLog) Rollback(c *Ctx, slot uint16) {
	u.store.Rollback(slot, c.Now)
	u.stats.drop(slot)
	u.messages.finish(slot, true)
}

// RollbackKeys is Rollback for a caller that will make the changes again, and so keeps their messages and statistics.
func (u *UndoLog) RollbackKeys(c *Ctx, slot uint16) { u.store.Rollback(slot, c.Now) }

// Commit keeps the slot's changes and drops its entries.
func (u *UndoLog) Commit(slot uint16) {
	u.store.Discard(slot)
	u.stats.commit(slot)
	u.messages.finish(slot, false)
}

// Abandon is Commit without publishing messages, for a slot that this node loses while the outcome is in doubt.
func (u *UndoLog) Abandon(slot uint16) {
	u.store.Discard(slot)
	u.stats.drop(slot)
	u.messages.finish(slot, true)
}

// storeLog returns the store's part of the log, with a back pointer for the notifier.
func (u *UndoLog) storeLog() *store.UndoLog {
	u.store.Owner = u
	return &u.store
}

// invokeWithUndo invokes the handler while c.UndoLog records its changes.
func (c *Ctx) invokeWithUndo(row *Row) {
	switch set, fits := saveKeysForUndo(c, row); {
	case fits:
		c.KS.SetUndoLog(set, c.UndoLog.storeLog())
		c.invoke(row)
		c.KS.SetUndoLog(set, nil)
	case c.txnScripts.required:
		c.txnScripts.overflowed = true
		c.Out.Error(ErrNoMemoryForUndo)
	default:
		commitTxnUndo(c)
		c.invoke(row)
	}
}

// saveKeysForUndo logs the keys of a write, and returns the shards of the call's keys. The store itself logs keys that
// a read expires. A script's keys are logged by the commands that it calls. It gives up once the log does not fit.
func saveKeysForUndo(c *Ctx, row *Row) (set store.LockSet, fits bool) {
	writes := row.Flags&(Write|MayReplicate) != 0 && !row.Has(publishes) && !row.Has(scripted)
	if row.keyed == keyOne {
		if writes {
			c.UndoLog.store.Record(c.KS, c.Ref(row.FirstKey))
		}
		return c.KS.SetOf(c.Slot), txnUndoFits(c)
	}
	pos, _ := row.KeyPositions(c.Args, c.pos[:0]) // the handler reports the error
	if cap(pos) <= MaxScratchLen {
		c.pos = pos[:0]
	}
	for _, i := range pos {
		r := c.Ref(i)
		if writes {
			c.UndoLog.store.Record(c.KS, r)
		}
		if !txnUndoFits(c) {
			return 0, false
		}
		set |= c.KS.SetOf(r.Slot)
	}
	return set, true
}

// saveKeyForUndo logs a key that is not among the row's key positions. Call it before changing the key.
func saveKeyForUndo(c *Ctx, r store.Ref) {
	if c.UndoLog != nil {
		c.UndoLog.store.Record(c.KS, r)
	}
}

// SaveRangeForUndo logs the byte range of a string that is about to change, to avoid copying the whole string.
func SaveRangeForUndo(c *Ctx, it store.Item, from, to int) {
	if c.UndoLog != nil {
		c.UndoLog.store.RecordRange(it, from, to)
	}
}

// setUndoLogging turns the store's undo logging on or off, for changes made outside runHandler.
func setUndoLogging(c *Ctx, slot uint16, on bool) {
	if c.UndoLog == nil {
		return
	}
	n := c.UndoLog.storeLog()
	if !on {
		n = nil
	}
	c.KS.SetUndoLog(c.KS.SetOf(slot), n)
}

// finish rolls back or commits all slots. The caller must hold their latches.
func (u *UndoLog) finish(c *Ctx, undo bool) {
	u.messages.finishAll(undo)
	for {
		slot, ok := u.store.AnySlot()
		switch {
		case !ok:
			return
		case undo:
			u.Rollback(c, slot)
		default:
			u.Commit(slot)
		}
	}
}
