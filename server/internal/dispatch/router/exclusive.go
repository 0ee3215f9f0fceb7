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

// exclusiveSet has the exclusive requests in flight. The limits of the driver and the links bound its size.
type turns map[request.ID]turn

type turn struct {
	slots []uint16
	hops  uint8
}

// mayBeOvertaken reports whether the client's later commands may already be in flight behind the transaction r.
func (l *Router) mayBePassed(r *request.Request) bool {
	switch r.To.(type) {
	case client:
		return r.Deadline != 0 // r was held, so its session has moved on
	case request.Peer:
		return r.Epoch != l.view.Map.Epoch || l.hasOneOwner() && !l.own.NeedsParts(r.Row, r.Args, l.slots)
	}
	return false
}

// mayOvertake reports whether the transaction r could overtake a command of its client that this node has relayed.
func (l *Router) mayOvertake(r *request.Request) bool {
	return r.Hops > 0 && r.Epoch != l.view.Map.Epoch && l.links.PassedOn(l.slots, r.Hops)
}

func (l *Router) hasOneOwner() bool {
	of := &l.view.Map.Slots
	return !slices.ContainsFunc(l.slots, func(slot uint16) bool { return of[slot].Primary != of[l.slots[0]].Primary })
}

// beginExclusive makes later requests for rt.slots wait for r.
func (l *Router) keepTurn(r *request.Request) {
	id := request.ID{To: r.To, Tag: r.Tag}
	l.EndTurn(id) // a peer may reuse a tag
	l.turns[id] = turn{slices.Clone(l.slots), r.Hops}
	l.holdSlots(l.slots, r.Hops)
}

// EndExclusive implements request.Holder.
func (l *Router) EndTurn(id request.ID) bool {
	t, kept := l.turns[id]
	if kept {
		delete(l.turns, id)
		l.releaseSlots(t.slots, t.hops)
		l.req.Wake = true
	}
	return kept
}

// Answered finishes a request with the reply of the transaction driver.
func (l *Router) Answered(r *request.Request, reply []byte) {
	l.EndTurn(request.ID{To: r.To, Tag: r.Tag})
	l.links.Finish(r.To, r.Tag, r.ID, reply)
}

// Requeue holds a request that the driver could not run. An exclusive one stays ahead of those that waited for it.
func (l *Router) CameBack(r *request.Request) {
	r.KeepsTurn = l.EndTurn(request.ID{To: r.To, Tag: r.Tag})
	l.Hold(r, l.view.HoldFor(l.ev.Mono(), 0))
}

func inTurn(list []held) {
	if !slices.ContainsFunc(list, func(h held) bool { return h.first }) {
		return
	}
	var rest []held
	front := list[:0]
	for _, h := range list {
		if h.first {
			h.first = false
			front = append(front, h)
		} else {
			rest = append(rest, h)
		}
	}
	copy(list[len(front):], rest)
}
