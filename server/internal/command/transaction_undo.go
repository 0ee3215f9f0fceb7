package command

import "time"

// The undo log of a MULTI on the event loop.
//
// A MULTI rolls back if a reply does not fit into memory and a write follows, because that write might delete what the
// client has not got. It also rolls back, and restarts, if a script runs too long. The commands alone say up to where
// either can happen, so only the writes up to there are logged. A script needs the log, which then takes the same free
// memory as replies. Any other MULTI gives up a log of more than a few megabytes, so that its replies have all the
// memory. Should one still not fit, the writes after it fail.
//
// Rejected: predicting refusals from the sizes of keys. The transaction's own writes change those, and small replies
// add up.

// ErrNoMemoryForUndo is why a transaction is rolled back if its undo log does not fit in addition to this node's keys.
const ErrNoMemoryForUndo = "OOM the values that the transaction replaces do not fit into the free memory of this node"

// ErrWriteSkipped is the reply to such a write.
const ErrWriteSkipped = "OOM the write was skipped, because an earlier reply did not fit into the free memory of this node"

// rollbackPlan says how far a transaction may still roll back.
type rollbackPlan struct {
	last       int  // planReader.at of the last command that may cause a rollback, or 0
	lastWrite  int  // planReader.at of the last write, or 0
	needsLog   bool // something may have changed up to last
	lastScript int  // planReader.at of the last script, or 0
}

func planRollback(c *Ctx, p planReader) (r rollbackPlan) {
	if !c.Row.Has(Write) && !c.Table.HasScripts(c.Args) {
		return r
	}
	read, wrote, wroteBeforeRead := 0, false, false
	for p.next() {
		row := c.Table.plannedRow(&p)
		switch {
		case p.watched() || row == nil:
			continue
		case row.Has(scripted):
			r.last, r.needsLog, r.lastScript = p.at, true, p.at
		case row.Has(Write) && read > r.last:
			r.last, r.needsLog = read, r.needsLog || wroteBeforeRead
		}
		if row.Has(Write) {
			r.lastWrite = p.at
		}
		if row.mayLackReplyMemory(p.args) {
			read, wroteBeforeRead = p.at, wrote
		}
		wrote = wrote || !row.Has(ReadOnly)
	}
	return r
}

// mayLackReplyMemory reports whether the call can get [ErrNoMemoryForReply].
func (r *Row) mayLackReplyMemory(args [][]byte) bool {
	if r.Flags&(ReadOnly|StoresResult) == 0 {
		return r.ReturnsData(args)
	}
	return r.Returns != ReturnsNumbers
}

// beginTxnUndo starts the undo log.
func beginTxnUndo(c *Ctx, needsTurn, scripts bool) {
	s := &c.txnScripts
	s.needsTurn, s.active, c.UndoLog = needsTurn, true, &s.undoLog
	if scripts {
		s.began = time.Now()
		if c.Scripts != nil {
			s.functions = c.Scripts.Functions()
		}
	}
	if c.Dedup != nil {
		s.effects = c.Dedup.BufferedEffects()
	}
}

// txnUndoFits claims the memory of the undo log, and reports whether it fits. Other users of undo logs have no limit.
func txnUndoFits(c *Ctx) bool {
	s := &c.txnScripts
	size := int64(s.undoLog.store.Allocated())
	if size <= minRefusedReply || size <= s.claimed && s.required {
		return true
	}
	if !s.required || s.overflowed {
		return false
	}
	m := c.replyMemory()
	if m == nil {
		return true
	}
	all := m.claimed.Add(size+claimStep-s.claimed) + int64(max(len(c.Out.B)-c.reply.base, 0)) + replyMargin
	if s.claimed = size + claimStep; all > m.Ledger.Headroom() {
		return false
	}
	m.Ledger.CollectFor(2 * all) // early, because the log goes on growing meanwhile
	return true
}

// commitTxnUndo ends the undo log and keeps the changes. The transaction may go on.
func commitTxnUndo(c *Ctx) { endTxnUndo(c, false) }

// rollBackTxn ends the undo log and reverts the changes, with their effects and statistics.
func rollBackTxn(c *Ctx) {
	for _, row := range c.txnScripts.counted {
		c.Stats.UndoBegin(row)
	}
	endTxnUndo(c, true)
	if c.Dedup != nil {
		c.Dedup.TruncateEffects(c.txnScripts.effects)
	}
}

func endTxnUndo(c *Ctx, undo bool) {
	s := &c.txnScripts
	s.needsTurn, s.active, s.overflowed, s.functions, c.UndoLog = false, false, false, nil, nil
	s.undoLog.finish(c, undo)
	if s.claimed != 0 {
		c.replyMemory().claimed.Add(-s.claimed)
		s.claimed = 0
	}
	if s.counted = s.counted[:0]; cap(s.counted) > MaxScratchLen {
		s.counted = nil
	}
}
