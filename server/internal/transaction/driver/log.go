package driver

import (
	"github.com/ringcache/ringcache/internal/writeid"
	"github.com/ringcache/ringcache/replication/txn"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/command"
)

// Log is the replicated log of each slot. replicator.Log implements it, and documents the methods and their locking.
type Log interface {
	Withhold(slot uint16)
	GrowAhead(slot uint16)
	PreSend(slot uint16, wake func()) (done bool)
	Withheld(slot uint16) []byte
	Discard(slot uint16)
	Append(slot uint16, e txn.Entry)
	LastIndex(slot uint16) uint64
	ReplicatedIndex(slot uint16) uint64
	LookupReply(slot uint16, id writeid.ID) (reply []byte, ok bool)
	Promote(slot uint16, m *ring.Map) (c txn.SlotState, fresh bool)
	Demote(slot uint16)
	Redo(ctx *command.Ctx, slot uint16, data []byte) error
	Suspend(slot uint16) bool
	Resume(slot uint16) []byte
	Unready(slot uint16) bool
	Promoting(slot uint16) bool
	HasBacklog(slot uint16) bool
	Prefetch(slot uint16)
	Flush()
	DiskFailed() bool
	DiskFull() bool
	MustThrottle(slots []uint16) bool
}
