package request

import (
	"slices"

	"github.com/ringcache/ringcache/server/internal/command"
)

// orphanSink replaces a client that disconnected during a multi-slot write. It is never gone, so the write is retried
// until it has reached all of its slots.
type finisher struct{}

func (finisher) Complete(uint32, []byte) {}
func (finisher) Gone() bool              { return false }
func (f finisher) By(tag uint32) ID      { return ID{To: f, Tag: tag} }

// RetrySink returns the sink to use when a request is retried. That is sink itself, unless its client has disconnected
// and a failed primary may have applied only part of the write.
func (r *Reader) Heir(to ReplySink, id command.RequestID, raw []byte) ReplySink {
	if _, ok := to.(Client); !ok || !to.Gone() || !id.Retry {
		return to
	}
	args, ok := r.Parse(raw)
	if !ok {
		return to
	}
	if row := r.table.LookupInternal(args); row == nil || !row.Has(command.Write) || row.Split == command.NoSplit {
		return to
	}
	slots := r.Slots(raw)
	if slices.ContainsFunc(slots, func(slot uint16) bool { return slot != slots[0] }) {
		return finisher{}
	}
	return to
}
