package executor

import (
	"slices"

	"github.com/ringcache/ringcache/internal/feature"
	"github.com/ringcache/ringcache/server/internal/command"
)

// Multi-slot writes on one primary.
//
// Slots replicate and fail over independently, so a crash could leave such a write applied in only some of them. In a
// cluster with replicas it therefore runs as a distributed transaction.

// multiSlotUsesTxn reports whether multi-slot writes run as transactions. It checks the whole cluster for replicas, so
// that a failover does not change the result, and the client's node, which orders the pipeline, agrees with the
// primary.
func (e *Executor) multiSlotUsesTxn() bool {
	return e.view.AnyReplicated() && e.shared.Level() >= feature.Transactions
}

// NeedsTransaction reports whether a command whose slots have one primary must run as a distributed transaction. MSET
// and DEL need not, as they are not atomic across slots. The router handles transactions that need all slots.
func (e *Executor) NeedsTransaction(row *command.Row, args [][]byte, slots []uint16) bool {
	return e.MayNeedTransaction(row, args, slots) && e.multiSlotUsesTxn()
}

// MayNeedTransaction reports whether NeedsTransaction may hold on another node with the same cluster map. That node can
// learn of a higher protocol level sooner.
func (e *Executor) MayNeedTransaction(row *command.Row, args [][]byte, slots []uint16) bool {
	indivisibleWrite := row.Split == command.NoSplit && row.Has(command.Write)
	if !indivisibleWrite || !slices.ContainsFunc(slots, func(slot uint16) bool { return slot != slots[0] }) {
		return false
	}
	return e.view.AnyReplicated() && !row.AllSlots() && !row.IsReadOnly(args)
}

// scriptMayAccess reports whether the running script may use an undeclared slot. If not, it restarts as a transaction.
func (e *Executor) scriptMayAccess(slot uint16) bool {
	if !e.view.Local(slot) {
		return false
	}
	if row := e.running; row == nil || !row.Has(command.Write) || !e.multiSlotUsesTxn() {
		return true
	}
	more := e.Ctx.UndeclaredSlots()
	return len(e.Ctx.LatchedSlots()) == 0 && (more == nil || more.Has(slot)) // the script has used no other slot
}
