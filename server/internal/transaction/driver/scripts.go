package driver

import (
	"iter"

	"github.com/ringcache/ringcache/internal/writeid"
	"github.com/ringcache/ringcache/replication/txn"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/resp"
)

// scriptHooks implements txn.Scripts.
type scriptHooks Driver

func (sh *scriptHooks) BusyAfter() (ms int64) { return sh.opt.BusyAfter() }

// SetHolder records in the keyspace whether a script holds the slot's lock, so that event loops can reply BUSY.
func (sh *scriptHooks) SetHolder(slot uint16, h txn.Holder) {
	sh.store.withLatch(slot, func() { sh.opt.Keyspace.SetHolder(slot, uint8(h)) })
}

// Undeclared counts the keys that a script has built for colocation.
func (sh *scriptHooks) Undeclared(declared []uint16, used iter.Seq[uint16]) {
	sh.opt.CoAccess.Sample(declared, used)
}

// BusyReply returns nil for a group commit. Its members are retried singly, because some may not need the slot.
func (sh *scriptHooks) BusyReply(id writeid.ID, h txn.Holder) []byte {
	w := resp.Writer{}
	if g := (*Driver)(sh).groupByID(id); g != nil {
		g.busy = true
	} else if b := sh.requests[keyOf(id)]; b != nil {
		w.Error(BusyError(b.r.Row, h))
	}
	return w.B
}

// BusyError returns the BUSY error for a command whose slot a long-running script holds.
func BusyError(row *command.Row, h txn.Holder) string {
	if h == txn.BusyFunction {
		return row.Refusal(resp.ErrBusyFunction)
	}
	return row.Refusal(resp.ErrBusy)
}
