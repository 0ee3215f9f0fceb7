package driver

import (
	"github.com/ringcache/ringcache/internal/writeid"
	"github.com/ringcache/ringcache/replication/txn"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/resp"
)

// holders is the node as the protocol sees it when scripts keep their slots for long. It implements txn.Scripts.
type holders Driver

func (n *holders) BusyAfter() (ms int64) { return n.opt.BusyAfter() }

// Holds tells the event loops, which look at the keyspace.
func (n *holders) Holds(slot uint16, h txn.Holder) {
	n.keys.under(slot, func() { n.opt.Keyspace.SetHolder(slot, uint8(h)) })
}

// BusyReply has none for a batch. Its requests come again one by one, because not all of them may need the slot.
func (n *holders) BusyReply(id writeid.ID, h txn.Holder) []byte {
	w := resp.Writer{}
	for _, b := range n.begun[id.Number] {
		if b.id.Origin == id.Origin {
			w.Error(BusyError(b.r.Row, h))
			break
		}
	}
	return w.B
}

// BusyError is the error for a call of a row that has waited in vain for a slot which a script has.
func BusyError(row *command.Row, h txn.Holder) string {
	if h == txn.BusyFunction {
		return row.Refusal(resp.ErrBusyFunction)
	}
	return row.Refusal(resp.ErrBusy)
}
