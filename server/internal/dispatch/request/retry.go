package request

import (
	"slices"

	"github.com/ringcache/ringcache/server/internal/command"
)

// orphanSink replaces a client that disconnected during a multi-slot write. It is never gone, so the write is retried
// until it has reached all of its slots.
type orphanSink struct{}

func (orphanSink) Complete(uint32, []byte)   {}
func (orphanSink) Gone() bool                { return false }
func (s orphanSink) Requester(tag uint32) ID { return ID{Sink: s, Tag: tag} }

// RetrySink returns the sink to use when a request is retried. That is sink itself, unless its client has disconnected
// and a failed primary may have applied only part of the write.
func (r *Reader) RetrySink(sink ReplySink, id command.RequestID, raw []byte) ReplySink {
	if _, ok := sink.(Client); !ok || !sink.Gone() || !id.Retry {
		return sink
	}
	if row, _ := r.Command(raw); row == nil || !row.Has(command.Write) || row.Split == command.NoSplit {
		return sink
	}
	slots := r.Slots(raw)
	if slices.ContainsFunc(slots, func(slot uint16) bool { return slot != slots[0] }) {
		return orphanSink{}
	}
	return sink
}
