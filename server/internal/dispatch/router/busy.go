package router

import (
	"iter"
	"slices"
	"time"

	"github.com/ringcache/ringcache/replication/txn"
	"github.com/ringcache/ringcache/ring"
)

// A request for a slot that a script has locked is held until busy-reply-threshold, regardless of --hold.

// lockHolder returns the longest-running holder of a local lock on the slots of a request.
func (rt *Router) lockHolder(raw []byte, cover *ring.SlotSet) (h txn.Holder) {
	ks := rt.exec.Ctx.KS
	if !ks.AnyHolder() {
		return txn.NoScript
	}
	for slot := range rt.slotsOf(raw, cover) {
		ks.LockSlot(slot)
		h = max(h, txn.Holder(ks.Holder(slot)))
		ks.UnlockSlot(slot)
	}
	return h
}

func (rt *Router) slotsOf(raw []byte, cover *ring.SlotSet) iter.Seq[uint16] {
	if cover != nil {
		return cover.All()
	}
	if row, _ := rt.req.Command(raw); row != nil && row.AllSlots() {
		return ring.EverySlot().All()
	}
	return slices.Values(rt.req.Slots(raw))
}

// busyWindow is how long after a BUSY error further requests, probably the rest of a pipeline, fail immediately. Later
// ones wait for a tick, because the script may just have ended.
const busyWindow = 10 * time.Millisecond

// Busy reports whether a request that could not run should fail with BUSY immediately.
func (rt *Router) Busy(raw []byte) bool {
	return rt.busyAt != 0 && rt.loop.Mono() < rt.busyAt+busyWindow && rt.lockHolder(raw, nil).IsBusy()
}
