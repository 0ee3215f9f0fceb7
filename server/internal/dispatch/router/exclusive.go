package router

import (
	"slices"

	"github.com/ringcache/ringcache/server/internal/dispatch/request"
)

// Ordering of unexpected transactions.
//
// A distributed transaction takes a different path from other commands on its keys. Normally the session knows that and
// orders its pipeline. But a script may turn out to run long, or slots may move while other commands are already in
// flight. The node that finds out then keeps the order:
//   - The request waits for earlier requests that this node has relayed for its slots.
//   - It becomes exclusive: later requests for its slots are held until it is answered.
//
// Requests wait only for those with the same hop count, as the commands of one pipeline have. Otherwise two nodes that
// send each other a transaction would deadlock.
//
// A long read that may have to run again is exclusive for the same reason, unless its session waits for it.

// exclusiveSet has the exclusive requests that the driver or the executor runs, whose limits bound its size. The proxy
// tracks those that were forwarded.
type exclusiveSet map[request.ID]exclusiveSlots

type exclusiveSlots struct {
	slots []uint16
	hops  uint8
}

// mayBeOvertaken reports whether the client's later commands may already be in flight behind the transaction r.
func (rt *Router) mayBeOvertaken(r *request.Request) bool {
	switch r.Sink.(type) {
	case client:
		return r.Deadline != 0 // r was held, so its session has moved on
	case request.Peer:
		return r.Epoch != rt.view.Map.Epoch || rt.hasOnePrimary(r.Slots) && !rt.exec.NeedsTransaction(r.Row, r.Args, r.Slots)
	}
	return (r.Resumed || r.Contended) && r.MayHaveFollowers()
}

// mayOvertake reports whether the transaction r could overtake a command of its client that this node has relayed.
func (rt *Router) mayOvertake(r *request.Request) bool {
	return r.Hops > 0 && r.Epoch != rt.view.Map.Epoch && rt.proxy.HasRelayed(r.Slots, r.Hops)
}

func (rt *Router) hasOnePrimary(slots []uint16) bool {
	of := &rt.view.Map.Slots
	return !slices.ContainsFunc(slots, func(slot uint16) bool { return of[slot].Primary != of[slots[0]].Primary })
}

// BeginExclusive makes later requests for r.Slots wait for r.
func (rt *Router) BeginExclusive(r *request.Request) {
	id := request.ID{Sink: r.Sink, Tag: r.Tag}
	rt.EndExclusive(id) // a peer may reuse a tag
	rt.exclusive[id] = exclusiveSlots{slices.Clone(r.Slots), r.Hops}
	rt.holdSlots(r.Slots, r.Hops)
}

// EndExclusive releases the requests that are held behind id, and reports whether it was exclusive.
func (rt *Router) EndExclusive(id request.ID) bool {
	t, kept := rt.exclusive[id]
	if kept {
		delete(rt.exclusive, id)
		rt.releaseSlots(t.slots, t.hops)
		rt.req.Wake = true
	}
	return kept
}

// FinishTransaction finishes a request with the reply of the transaction driver.
func (rt *Router) FinishTransaction(r *request.Request, reply []byte) {
	rt.EndExclusive(request.ID{Sink: r.Sink, Tag: r.Tag})
	if rt.proxy.Finish(r.Sink, r.Tag, r.ID, nil); reply != nil {
		request.CompleteImmutable(r.Sink, r.Tag, reply)
	}
}

// Requeue holds a request that the driver could not run. An exclusive one stays ahead of those that waited for it.
func (rt *Router) Requeue(r *request.Request) {
	r.Exclusive = rt.EndExclusive(request.ID{Sink: r.Sink, Tag: r.Tag})
	rt.Hold(r, rt.view.HoldDeadline())
}
