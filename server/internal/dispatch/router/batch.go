package router

import (
	"bytes"
	"slices"
	"time"

	"github.com/ringcache/ringcache/internal/feature"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
)

// Routing of batches.
//
// Only the first attempt of a batch runs members, and only on the node that the client's node has chosen. So whoever
// has the first attempt may decline it without a record. The session then sends the first member alone, which waits or
// fails like any command.
//
// A retry has the same ID and bytes, and follows the coordinator's slot. There it finds the recorded reply, or records
// an empty one. That stops a first attempt that is still in flight, before its members are resent under new IDs.
// If the slot has restarted empty meanwhile, the retry also asks the other slots.

// MayBatch reports whether this node may send batches now.
func (rt *Router) MayBatch() bool { return rt.view.Leased && rt.exec.Level() >= feature.Batches }

// SurvivesCrash reports whether a batch on these slots is decided soon if a primary crashes. All stay locked until the
// slots of that primary have a new one, which needs an in-sync replica.
func (rt *Router) SurvivesCrash(slots []uint16) bool {
	lacksReplica := func(slot uint16) bool { return rt.view.Map.Slots[slot].InSync == 0 }
	return !slices.ContainsFunc(slots, lacksReplica) || rt.hasOnePrimary(slots)
}

// routeBatch dispatches a batch or a legacy batch whose keys are at pos.
func (rt *Router) routeBatch(r *request.Request, pos []int) (_ request.Verdict, downSince time.Duration) {
	r.Slots = rt.slotBuf[:0]
	for _, i := range pos {
		r.Slots = append(r.Slots, ring.SlotOf(r.Args[i]))
	}
	rt.slotBuf = r.Slots
	slot, oneSlot := r.Slots[0], len(r.Slots) == 1
	switch {
	case r.ID.Retry:
		return rt.resolveBatch(r)
	case !rt.mayStartBatch(r):
		return declineBatch(r), 0
	case oneSlot && rt.HeldBefore(slot, r.Hops):
		return request.MustHold, 0
	case !rt.view.Local(slot):
		return rt.toPrimary(r, slot)
	case !oneSlot:
		return rt.coordinateBatch(r), 0
	case rt.WaitsForCapacity(r.Row, len(r.Raw), slot):
		return request.MustHold, 0
	}
	return rt.toPrimary(r, slot)
}

// mayStartBatch reports whether this node may run or forward the first attempt of a batch.
func (rt *Router) mayStartBatch(r *request.Request) bool {
	switch {
	case r.Row.IsLegacyBatch(), !rt.allServed(slices.Values(r.Slots)):
		return false
	case r.Hops > 0: // a relayed request would count as a retry
		return r.ID.Origin != 0 && rt.view.Local(r.Slots[0])
	}
	wasHeld := r.Deadline != 0 // its user may have lost rights since
	return !wasHeld
}

// declineBatch answers the first attempt of a batch without running a member.
func declineBatch(r *request.Request) request.Verdict {
	r.Sink.Complete(r.Tag, command.EmptyBatchReply)
	return request.Finished
}

// coordinateBatch starts a batch of several slots. It never waits, since an obstacle may concern only some members.
func (rt *Router) coordinateBatch(r *request.Request) request.Verdict {
	behind := r.Epoch > rt.view.Map.Epoch || rt.exec.Level() < feature.Batches
	overloaded := rt.txns.Full() || rt.WaitsForCapacity(r.Row, len(r.Raw), r.Slots...)
	if behind || overloaded {
		return declineBatch(r)
	}
	if rt.exec.Ctx.WriteGuard.Refusal(nil, slices.Values(r.Slots)) != "" || !rt.ready(r) {
		return declineBatch(r)
	}
	if !r.OwnsRaw {
		r.Raw, r.OwnsRaw = bytes.Clone(r.Raw), true
		r.Args, _ = rt.req.Parse(r.Raw)
	}
	var parser command.BatchParser // the driver keeps the members
	members, err := parser.Parse(rt.shared.Table, r.Args)
	if err != nil {
		return declineBatch(r)
	}
	rt.cacheScripts(r)
	rt.exec.ServeReady()
	rt.beginBatch(r, members)
	return request.Finished
}

// resolveBatch dispatches a retry. It looks for the reply on the path that the first attempt takes: the event loop
// waits until a recorded reply is replicated, and the driver until a transaction in doubt is decided.
func (rt *Router) resolveBatch(r *request.Request) (_ request.Verdict, downSince time.Duration) {
	slot, oneSlot := r.Slots[0], len(r.Slots) == 1
	others := r.Slots[1:]
	if r.Row.IsBatch() { // an older node may look for the refusal of a legacy batch in any of its slots
		r.Slots = r.Slots[:1]
	}
	switch {
	case !rt.view.Local(slot):
		return rt.toPrimary(r, slot)
	case oneSlot:
		return rt.run(r, slot)
	case r.Epoch > rt.view.Map.Epoch:
		return request.MustHold, 0
	case rt.txns.Full():
		return request.LinkFull, 0
	}
	work := decline(r, command.EmptyBatchReply)
	if r.Row.IsBatch() {
		sentIn := command.BatchEpoch(r.Args)
		work.others, work.lostRecords = slices.Clone(others), func() bool { return rt.txns.ResetTerm(slot) > sentIn }
	}
	rt.txns.Begin(r, work)
	return request.Finished, 0
}
