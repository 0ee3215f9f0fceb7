package router

import (
	"slices"

	"github.com/ringcache/ringcache/server/internal/dispatch/request"
)

// Transactions that nobody has expected.
//
// A transaction over several nodes does not take the way of other commands with its keys. As a rule the client's session knows that. It waits for the commands before, and keeps
// the next ones back. But a script may turn out to need the driver only when it runs, and keys may have got several owners on the way. Then other commands of the pipeline
// are under way already. So the node that finds it out keeps the order:
//
//   - The request waits for what has been passed on before it for the slots of its keys.
//   - It keeps its turn: what comes later for these slots is held until it is answered, by the driver or by its home.
//
// Requests wait only for those that have made as many hops, as the commands of one pipeline have. Else two nodes that have sent each other a transaction would wait for each other.

// turns are such requests. The driver or a link has each of them, so their bounds hold.
type turns map[request.ID]turn

// turn is what a request keeps others from.
type turn struct {
	slots []uint16
	hops  uint8
}

// mayBePassed reports whether the next commands of a client may be on their way behind a request that goes to its home, or to the driver. l.slots are those of its keys.
func (l *Router) mayBePassed(r *request.Request) bool {
	switch r.To.(type) {
	case client:
		return r.Deadline != 0 // it does not come from its session now
	case request.Peer:
		return r.Epoch != l.view.Map.Epoch || l.hasOneOwner() && !l.own.NeedsParts(r.Row, r.Args, l.slots)
	}
	return false
}

// mayOvertake reports whether such a request could be done before a command of its client that this node has passed on.
func (l *Router) mayOvertake(r *request.Request) bool {
	return r.Hops > 0 && r.Epoch != l.view.Map.Epoch && l.links.PassedOn(l.slots, r.Hops)
}

// hasOneOwner reports whether l.slots have one primary.
func (l *Router) hasOneOwner() bool {
	of := &l.view.Map.Slots
	return !slices.ContainsFunc(l.slots, func(slot uint16) bool { return of[slot].Primary != of[l.slots[0]].Primary })
}

// keepTurn has later requests for l.slots wait for r.
func (l *Router) keepTurn(r *request.Request) {
	id := request.ID{To: r.To, Tag: r.Tag}
	l.EndTurn(id) // a node may use a tag twice
	l.turns[id] = turn{slices.Clone(l.slots), r.Hops}
	l.holdSlots(l.slots, r.Hops)
}

// EndTurn implements request.Later.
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

// CameBack holds a request that the driver could not do. If it has kept its turn, it comes before those that have waited for it.
func (l *Router) CameBack(r *request.Request) {
	r.KeepsTurn = l.EndTurn(request.ID{To: r.To, Tag: r.Tag})
	l.Hold(r, l.view.HoldFor(l.ev.Mono(), 0))
}

// inTurn puts the requests that have come back before those that may have waited for them.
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
