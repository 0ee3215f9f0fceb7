package driver

import (
	"github.com/ringcache/ringcache/internal/writeid"
	"github.com/ringcache/ringcache/replication/txn"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/command"
)

// Log is the replicated log of each slot. replicator.Log implements it, and documents the methods and their locking.
type Log interface {
	Hold(slot uint16)
	Held(slot uint16) []byte
	Drop(slot uint16)
	Append(slot uint16, e txn.Entry)
	End(slot uint16) uint64
	Safe(slot uint16) uint64
	Answered(slot uint16, id writeid.ID) (reply []byte, ok bool)
	Gained(slot uint16, m *ring.Map) (c txn.Copy, fresh bool)
	Lost(slot uint16)
	Redo(ctx *command.Ctx, slot uint16, data []byte) error
	Unready(slot uint16) bool
	Coming(slot uint16) bool
	Behind(slot uint16) bool
	Prefetch(slot uint16)
	Flush()
}
