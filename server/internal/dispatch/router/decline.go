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

	// If lostRecords, the first slot cannot tell whether the request has run, so the others are locked too.
	others      []uint16
	lostRecords func() bool // may be nil
}

func decline(r *request.Request, reply []byte) *declinedWork {
	return &declinedWork{slots: slices.Clone(r.Slots), reply: reply}
}

func (w *declinedWork) Slots() []uint16 { return w.slots }
func (w *declinedWork) Begin()          { w.started = false }

// Next returns no-op steps that count as writes.
func (w *declinedWork) Next([][]byte) []txn.Step {
	if w.started {
		return nil
	}
	w.started = true
	var none command.Queue
	steps := []txn.Step{{Slots: w.slots[:1], Command: none.Request()}}
	if w.lostRecords != nil && w.lostRecords() {
		for _, slot := range w.others {
			steps = append(steps, txn.Step{Slots: []uint16{slot}, Command: steps[0].Command})
		}
	}
	return steps
}

func (w *declinedWork) Reply() (reply []byte, undo bool) { return w.reply, false }
