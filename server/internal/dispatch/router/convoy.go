package router

import (
	"slices"

	"github.com/ringcache/ringcache/internal/feature"
	"github.com/ringcache/ringcache/replication/txn"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
	"github.com/ringcache/ringcache/server/internal/transaction/driver"
)

// lead lets the client make a convoy of a request that goes to its home now, if a batch will do it there. l.slots are those of its keys.
func (l *Router) lead(r *request.Request) {
	if c, ok := r.To.(client); ok && r.Leads && l.own.Level() >= feature.PipelinedGroups && len(l.slots) <= driver.BatchSlots &&
		l.hasOneOwner() && l.own.NeedsParts(r.Row, r.Args, l.slots) {
		led := *r // an interface must not get r, or every request would be put on the heap
		c.TakeAlong(&led, l.slots, driver.BatchRequest)
		*r = led
	}
}

// declined is the txn.Work of a repeat that is not to run now. If the request has been done, its slots answer with its reply. Else they save this reply for it. So an earlier
// copy of the request that is still on its way does nothing.
type declined struct {
	slots []uint16
	reply []byte
	asked bool
}

func (l *Router) decline(reply []byte) txn.Work {
	return &declined{slots: slices.Clone(l.slots), reply: reply}
}

func (w *declined) Slots() []uint16 { return w.slots }
func (w *declined) Begin()          { w.asked = false }

// Next has one step that counts as a write, and does nothing.
func (w *declined) Next([][]byte) []txn.Step {
	if w.asked {
		return nil
	}
	w.asked = true
	var none command.Queue
	return []txn.Step{{Slots: w.slots[:1], Command: none.Request()}}
}

func (w *declined) Reply() (reply []byte, undo bool) { return w.reply, false }
