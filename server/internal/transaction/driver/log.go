package driver

import (
	"github.com/ringcache/ringcache/internal/writeid"
	"github.com/ringcache/ringcache/replication/txn"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/command"
)

// Log is what the streams of slots do for transactions. Its methods are called under the lock of the slot.
type Log interface {
	Hold(slot uint16)                                            // from now on, what changes in the slot is kept from its replicas
	Held(slot uint16) []byte                                     // what has changed since Hold, as txn.Entry.Data
	Drop(slot uint16)                                            // ends Hold; what changed has been undone
	Append(slot uint16, e txn.Entry)                             // gives an entry to the slot's log; a part ends Hold
	End(slot uint16) uint64                                      // see txn.Store
	Safe(slot uint16) uint64                                     // see txn.Store
	Answered(slot uint16, id writeid.ID) (reply []byte, ok bool) // see txn.Store
	// Gained answers what the copy has of transactions, when this node becomes the slot's primary by a map, and whether the slot begins anew.
	Gained(slot uint16, m *ring.Map) (c txn.Copy, fresh bool)
	Lost(slot uint16)
	Redo(ctx *command.Ctx, slot uint16, data []byte) error // changes the keys by what an entry has, as a replica does
	Unready(slot uint16) bool                              // whether commands must keep off a slot that this node has gained. It needs no lock
	Coming(slot uint16) bool                               // whether transactions cannot have such a slot yet. It needs no lock
	Behind(slot uint16) bool                               // whether that is because a worker still makes its keys. It needs no lock
	Prefetch(slot uint16)                                  // has the processor ask for what an entry in the slot needs. It needs no lock
	// Flush has what was appended leave. It is called without locks.
	Flush()
}
