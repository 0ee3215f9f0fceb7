package route

import (
	"slices"

	"github.com/ringcache/ringcache/server/request"
)

// Transactions that nobody has expected.
//
// The driver of transactions answers a request later. As a rule the client's session knows that, and keeps the next commands back. But a script may turn out to need the driver
// only when it runs, and keys may have got several owners on the way. Then the next commands have been sent already. So the request keeps its turn here: what comes for the
// slots of its keys is held until it is answered.

// turns are such requests, with these slots. The driver has each of them, so its bound holds.
type turns map[request.ID][]uint16

// mayBePassed reports whether the next commands of a client may be on their way behind a request that goes to the driver. l.slots are those of its keys.
func (l *Loop) mayBePassed(r *request.Request) bool {
	switch r.To.(type) {
	case client:
		return r.Deadline != 0 // it does not come from its session now
	case request.Peer:
		return r.Epoch != l.view.Map.Epoch || l.hasOneOwner() && !l.own.NeedsParts(r.Row, r.Args, l.slots)
	}
	return false
}

// hasOneOwner reports whether l.slots have one primary.
func (l *Loop) hasOneOwner() bool {
	of := &l.view.Map.Slots
	return !slices.ContainsFunc(l.slots, func(slot uint16) bool { return of[slot].Primary != of[l.slots[0]].Primary })
}

// keepTurn has later requests for l.slots wait for r.
func (l *Loop) keepTurn(r *request.Request) {
	l.endTurn(r) // a node may use a tag twice
	l.turns[request.ID{To: r.To, Tag: r.Tag}] = slices.Clone(l.slots)
	l.holdSlots(l.slots)
}

// endTurn lets them go on, and reports whether r has kept its turn.
func (l *Loop) endTurn(r *request.Request) bool {
	id := request.ID{To: r.To, Tag: r.Tag}
	slots, kept := l.turns[id]
	if kept {
		delete(l.turns, id)
		l.releaseSlots(slots)
		l.req.Wake = true
	}
	return kept
}

// Answered notes that the driver has answered a request.
func (l *Loop) Answered(r *request.Request) {
	l.links.Over(r.To, r.ID)
	l.endTurn(r)
}

// CameBack holds a request that the driver could not do. If it has kept its turn, it comes before those that have waited for it.
func (l *Loop) CameBack(r *request.Request) {
	first, before := l.endTurn(r), len(l.held)
	l.Hold(r, l.view.HoldFor(l.ev.Mono(), 0))
	if first && len(l.held) > before {
		l.held = slices.Insert(l.held[:before], 0, l.held[before])
	}
}
