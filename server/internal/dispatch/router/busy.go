package router

import (
	"iter"
	"slices"
	"time"

	"github.com/ringcache/ringcache/replication/txn"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/command"
)

// Requests that wait for a slot which a script has. They are held until the script has run for busy-reply-threshold, whatever --hold says.

// holder says what has the slots of a request, here: those of its keys, or of its cover. Of several, it is the one that has run longest.
func (l *Router) holder(raw []byte, cover *ring.SlotSet) (h txn.Holder) {
	ks := l.own.Ctx.KS
	if !ks.AnyHolder() {
		return txn.Brief
	}
	for slot := range l.wants(raw, cover) {
		ks.LockSlot(slot)
		h = max(h, txn.Holder(ks.Holder(slot)))
		ks.UnlockSlot(slot)
	}
	return h
}

// wants are the slots that a request needs.
func (l *Router) wants(raw []byte, cover *ring.SlotSet) iter.Seq[uint16] {
	if cover != nil {
		return cover.All()
	}
	if row := l.rowOf(raw); row != nil && row.AllSlots() {
		return everySlot
	}
	return slices.Values(l.req.Slots(raw))
}

// rowOf is the row of a request, or nil.
func (l *Router) rowOf(raw []byte) *command.Row {
	if args, ok := l.req.Parse(raw); ok {
		return l.req.Lookup(args)
	}
	return nil
}

// stillBusy is for how long after a BUSY the next requests get theirs at once: they are the rest of a pipeline. Others wait for a tick, because
// the news that a script has ended may be on its way.
const stillBusy = 10 * time.Millisecond

// Busy reports whether a request that could not run is to get BUSY at once.
func (l *Router) Busy(raw []byte) bool {
	return l.busyAt != 0 && l.ev.Mono() < l.busyAt+stillBusy && l.holder(raw, nil).IsBusy()
}
