package router

import (
	"iter"
	"slices"
	"time"

	"github.com/ringcache/ringcache/replication/txn"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
)

// When a held request fails.
//
// --hold is for a request whose slot has no serving primary. It is not for one that only waits behind other requests:
// behind a script, for a slot lock while transactions make progress, or behind a request that waits for one of these.
//
// The exception is a request that has lost its link, and must now wait for earlier requests of its client. If these
// have lost their links too, they may be held behind it. Only its deadline breaks that cycle, so nothing extends it.

// scriptGrace is the minimum time that a request may still wait after the script ahead of it has ended.
const scriptGrace = time.Second

// Overdue reports whether a held or parked request has timed out, and may extend the deadline. cover is the slots of a
// cluster-wide command, or nil.
func (rt *Router) Overdue(raw []byte, cover *ring.SlotSet, hops uint8, deadline *time.Duration, now time.Duration) bool {
	return rt.overdue(&request.Request{Raw: raw, Cover: cover, Hops: hops}, deadline, now)
}

func (rt *Router) overdue(r *request.Request, deadline *time.Duration, now time.Duration) bool {
	raw, cover, hops := r.Raw, r.Cover, r.Hops
	if !rt.view.Leased {
		// A peer's request gets its full time, because the peer's lease suggests that this node's is about to return.
		return now >= *deadline || hops == 0 && rt.memberLostLease() && rt.HoldExpired(rt.view.LeaseLostAt)
	}
	if h := rt.lockHolder(raw, cover); h.IsBusy() {
		rt.busyAt = now
		return true
	} else if h != txn.NoScript {
		*deadline = max(*deadline, now+scriptGrace)
	}
	if until := max(rt.txns.LastActivity(), rt.journalFullAt) + rt.view.Settings.Hold; until > *deadline && rt.onlyQueued(raw, cover, r.Size()) {
		*deadline = until
	}
	if now >= *deadline {
		*deadline = max(*deadline, rt.deadlineAhead(rt.req.Slots(raw), hops, now))
	}
	return now >= *deadline && !rt.evictingFor(raw, now)
}

// onlyQueued reports whether a request lacks neither a primary nor memory. A locked slot counts as served, because its
// handoff waits for the transaction.
func (rt *Router) onlyQueued(raw []byte, cover *ring.SlotSet, size int) bool {
	return (rt.allServed(rt.slotsOf(raw, cover)) || rt.anyLocked(rt.slotsOf(raw, cover))) && !rt.lacksMemory(raw, size)
}

// deadlineAhead returns the latest deadline of the requests queued ahead for slots. It returns 0 if there are none, or
// if the slots are not served anyway.
func (rt *Router) deadlineAhead(slots []uint16, hops uint8, now time.Duration) (until time.Duration) {
	if rt.proxy.HasRelayed(slots, hops) { // the relayed request may be a long script, and another node times it out
		return now + scriptGrace
	}
	for _, slot := range slots {
		until = max(until, rt.extended[request.OrderKey{Slot: slot, Hops: hops}])
	}
	if until > 0 && !rt.allServed(slices.Values(slots)) {
		return 0
	}
	return until
}

// extend lets later requests for slots wait at least until the given time.
func (rt *Router) extend(slots []uint16, hops uint8, until time.Duration) {
	if rt.extended == nil {
		rt.extended = map[request.OrderKey]time.Duration{}
	}
	for _, slot := range slots {
		key := request.OrderKey{Slot: slot, Hops: hops}
		rt.extended[key] = max(rt.extended[key], until)
	}
}

// ExpireHeld fails the held requests that have timed out. In each tick it must be called before Overdue.
func (rt *Router) ExpireHeld(now time.Duration) {
	rt.releaseAbandoned()
	rt.extended = nil
	for _, t := range rt.exclusive { // the driver times these out, or they are long reads
		rt.extend(t.slots, t.hops, now+scriptGrace)
	}
	var over []*heldRequest
	for _, h := range rt.held() {
		if h.drains && now >= h.Since+rt.view.Settings.Hold || rt.overdue(&h.r, &h.Deadline, now) {
			rt.dequeue(h)
			over = append(over, h)
			continue
		}
		if now >= h.Since+rt.view.Settings.Hold {
			rt.extend(h.slots, h.r.Hops, max(h.Deadline, now+1))
		}
	}
	for _, h := range over { // done last, because a sink may cancel or add held requests
		rt.timeOut(&h.r)
	}
}

// timeOut fails a request whose deadline has passed.
func (rt *Router) timeOut(r *request.Request) {
	rt.drop(r, request.ErrorReply(rt.holdError(r)))
}

// allServed reports whether every slot is served by this node or by a connected peer.
func (rt *Router) allServed(slots iter.Seq[uint16]) bool {
	for slot := range slots {
		if !rt.view.Local(slot) && !rt.hasLink(slot) {
			return false
		}
	}
	return true
}
