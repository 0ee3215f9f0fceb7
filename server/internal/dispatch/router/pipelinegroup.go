package router

import (
	"slices"

	"github.com/ringcache/ringcache/internal/feature"
	"github.com/ringcache/ringcache/replication/txn"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
	"github.com/ringcache/ringcache/server/internal/transaction/driver"
)

// groupPipeline lets the session extend r to a pipelined group, if r qualifies for group commit. It uses rt.slots.
func (l *Router) lead(r *request.Request) {
	if c, ok := r.To.(client); ok && r.Leads && l.own.Level() >= feature.PipelinedGroups && len(l.slots) <= driver.BatchSlots &&
		l.hasOneOwner() && l.own.NeedsParts(r.Row, r.Args, l.slots) {
		led := *r // passing r itself to an interface would make every request escape to the heap
		c.TakeAlong(&led, l.slots, driver.BatchRequest)
		*r = led
	}
}

// declinedWork stands in for a retried request that must not run now. If the request already ran, deduplication returns
// its original reply. Otherwise reply is recorded, so that a duplicate still in flight has no effect.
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

// Next returns a single no-op step that counts as a write.
func (w *declined) Next([][]byte) []txn.Step {
	if w.asked {
		return nil
	}
	w.asked = true
	var none command.Queue
	return []txn.Step{{Slots: w.slots[:1], Command: none.Request()}}
}

func (w *declined) Reply() (reply []byte, undo bool) { return w.reply, false }
