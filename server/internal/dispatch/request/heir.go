package request

import (
	"slices"

	"github.com/ringcache/ringcache/server/internal/command"
)

// finisher stands in for a client that has gone while a write of its to several slots was under way. Such a write is sent again when a link is lost, and so ends up
// whole: else some slots would have it for good and others not.
type finisher struct{}

func (finisher) Complete(uint32, []byte) {}
func (finisher) Gone() bool              { return false }
func (f finisher) By(tag uint32) ID      { return ID{To: f, Tag: tag} }

// Heir answers who takes the reply to a request: to, or somebody else where that is a client which has gone and the request may be half done. It has been sent to an
// owner of several slots, which has failed.
func (r *Reader) Heir(to ReplySink, id command.RequestID, raw []byte) ReplySink {
	if _, ok := to.(Client); !ok || !to.Gone() || !id.Repeat {
		return to
	}
	args, ok := r.Parse(raw)
	if !ok {
		return to
	}
	if row := r.table.LookupInner(args); row == nil || !row.Has(command.Write) || row.Split == command.NoSplit {
		return to
	}
	slots := r.Slots(raw)
	if slices.ContainsFunc(slots, func(slot uint16) bool { return slot != slots[0] }) {
		return finisher{}
	}
	return to
}
