package planner

import (
	"bytes"

	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/resp"
)

// event returns an op that emits a key's keyspace notifications. The ops that write its value emit none.
func (c *call) event(key []byte, db uint8, fate command.KeyChange) op {
	return op{slots: []uint16{ring.SlotOf(key)}, flags: c.Row.Flags, args: command.EventRequest(c.Row, key, fate), db: db, proto: 2}
}

// storeEvents returns the ops that emit the keyspace notifications of a command such as SUNIONSTORE.
func (w *work) storeEvents(c *call, changes []change, reply []byte) []op {
	switch {
	case !command.HasEventSubscribers(w.planner.Keyspace) || resp.IsError(reply):
		return nil
	case c.Row.Has(command.AlwaysNotifies):
		return []op{c.event(c.Args[1], c.DB, command.KeyStored)}
	case len(changes) == 0:
		return nil
	}
	effect, fate := changes[0].args, command.KeyStored
	if bytes.Equal(effect[0], []byte("DEL")) {
		fate = command.KeyDeleted
	}
	return []op{c.event(effect[1], c.DB, fate)}
}

// moveEvents returns the notification ops of RENAME, RENAMENX or COPY. The new key is in database db.
func (w *work) moveEvents(c *call, db uint8) (ops []op) {
	if !command.HasEventSubscribers(w.planner.Keyspace) {
		return nil
	}
	if c.Row.Edit != command.EditCopy {
		ops = append(ops, c.event(c.Args[1], c.DB, command.KeyDeleted))
	}
	return append(ops, c.event(c.Args[2], db, command.KeyStored))
}

// imageToMove returns the request that serializes the source key of RENAME or COPY. Only COPY counts as a read.
func (w *work) imageToMove(c *call) [][]byte {
	if c.Row.Edit != command.EditCopy && command.HasEventSubscribers(w.planner.Keyspace) {
		return command.QuietImageRequest(c.Args[1])
	}
	return command.ImageRequest(c.Args[1], nil)
}
