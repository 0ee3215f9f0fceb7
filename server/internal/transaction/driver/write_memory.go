package driver

import (
	"maps"

	"github.com/ringcache/ringcache/replication/txn"
	"github.com/ringcache/ringcache/server/internal/command"
)

// Memory of uncommitted writes.
//
// A transaction keeps its effects and its undo log until it ends, outside maxmemory. A short script can make them any
// size, and a step cannot wait for memory. So once they are large, each further write step asks the ledger, and gets
// OOM if they do not fit. The coordinator then rolls the transaction back, as it does at maxmemory. Unlike the refusal
// at maxmemory, this one lacks the prefix EXECABORT, which tells the coordinator not to run the script again.
//
// Rejected: a limit at the coordinator, which knows neither the other nodes' memory nor the size of the effects; and
// evicting keys, whose slots the script may have locked.

// minCheckedWrites is the size in bytes up to which a transaction's writes always fit, so that only the transactions
// that cause a shortage are refused.
const minCheckedWrites = 1 << 20

// What a heap profile shows besides effects and undo records: the state of each locked slot, in bytes, and a share of
// the undo log for its index and for fragmentation.
const lockedSlotBytes, undoOverheadDivisor = 1 << 10, 4

// writeMemory is the memory that a transaction's writes take on this node, in bytes.
type writeMemory struct {
	effects int64
	longest int64 // the most effects in one slot; measured only for large transactions
	undo    int64
	slot    uint16 // one that the transaction has locked
}

// need returns the most memory that the writes take until their commit is complete. A journal copies one slot's effects
// at a time, and then puts them all into the page cache, which counts toward a container's limit until it is written.
func (w writeMemory) need(journal bool) int64 {
	bytes := w.effects + w.undo + w.undo/undoOverheadDivisor
	if journal {
		bytes += w.longest + w.effects
	}
	return bytes
}

// heldWrites has the writeMemory of the transactions that may still hold locks here.
type heldWrites struct {
	byTxn   map[txn.ID]writeMemory
	pruneAt int // the number of entries at which those of ended transactions are dropped
}

func (h *heldWrites) prune(holdsLock func(txn.ID, uint16) bool) {
	const slack = 64
	maps.DeleteFunc(h.byTxn, func(id txn.ID, w writeMemory) bool { return !holdsLock(id, w.slot) })
	h.pruneAt = 2*len(h.byTxn) + slack
}

// executeCharged is execute, and charges the memory of the step's writes to the running transaction.
func (s *txnStore) executeCharged(row *command.Row, slots []uint16) (finished bool) {
	if !row.Has(command.Write) {
		return s.execute(row, slots)
	}
	sm, log, h := s.driver.txn, s.driver.opt.Log, &s.writes
	effects, undo := log.TotalWithheld(), s.undoLog.Allocated()
	finished = s.execute(row, slots)
	if len(h.byTxn) >= h.pruneAt {
		h.prune(sm.HoldsLock)
	}
	w := h.byTxn[sm.Running()]
	w.effects += log.TotalWithheld() - effects
	w.undo += int64(max(0, s.undoLog.Allocated()-undo))
	if w.slot = slots[0]; w.effects >= minCheckedWrites {
		for _, slot := range slots {
			w.longest = max(w.longest, int64(len(s.Effects(slot))))
		}
	}
	h.byTxn[sm.Running()] = w
	return finished
}

// lacksWriteMemory reports whether the running transaction must not go on with a write step of that many bytes.
func (s *txnStore) lacksWriteMemory(bytes int) bool {
	sm, h := s.driver.txn, &s.writes
	if h.byTxn[sm.Running()].need(false) < minCheckedWrites {
		return false
	}
	h.prune(sm.HoldsLock)
	need, journal := int64(bytes+s.locked.Len()*lockedSlotBytes), command.AppendOnly(&s.ctx)
	for _, w := range h.byTxn {
		need += w.need(journal)
	}
	return !s.driver.opt.FitsInMemory(need)
}
