package router

import (
	"slices"

	"github.com/ringcache/ringcache/replication/txn"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
)

// declinedWork stands in for a retried request that must not run now. If the request already ran, deduplication returns
// its original reply. Otherwise reply is recorded, so that a duplicate still in flight has no effect.
type declinedWork struct {
	slots   []uint16
	reply   []byte
	started bool
}

func decline(r *request.Request, reply []byte) txn.Work {
	return &declinedWork{slots: slices.Clone(r.Slots), reply: reply}
}

func (w *declinedWork) Slots() []uint16 { return w.slots }
func (w *declinedWork) Begin()          { w.started = false }

// Next returns a single no-op step that counts as a write.
func (w *declinedWork) Next([][]byte) []txn.Step {
	if w.started {
		return nil
	}
	w.started = true
	var none command.Queue
	return []txn.Step{{Slots: w.slots[:1], Command: none.Request()}}
}

func (w *declinedWork) Reply() (reply []byte, undo bool) { return w.reply, false }
