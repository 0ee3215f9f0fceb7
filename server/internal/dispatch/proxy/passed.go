package proxy

import (
	"slices"

	"github.com/ringcache/ringcache/server/internal/dispatch/request"
)

// Requests that have to be waited for.
//
// A node passes on what another one has sent to it by an old map. A transaction of the same client takes another way to the same slots, so it must not begin before that has
// been answered: see server/internal/dispatch/router/turns.go. Neither may any command of that client once this node has a newer map.
//
// The same holds for a request of this node's own client that has been held. Its session has sent later commands already, and so can't keep them back.

// passage is what is kept of a flight that others may wait for.
type passage struct {
	slots []uint16 // of its keys, if another node has sent it, or it has been held
	turn  bool     // see request.Request.KeepsTurn
}

// underWay are the requests of one line that have been passed on.
type underWay struct {
	count int
	epoch uint64 // of the map by which the first of them went
}

// pass notes a request that is sent. slot is that of its first key.
func (l *Proxy) pass(r *request.Request, slot uint16) *passage {
	p := &passage{turn: r.KeepsTurn}
	if !r.MayHaveFollowers() {
		return p
	}
	if p.slots = slices.Clone(r.Slots); len(p.slots) == 0 {
		p.slots = []uint16{slot}
	}
	if l.passed == nil {
		l.passed = map[request.Line]underWay{}
	}
	for _, slot := range p.slots {
		line := request.Line{Slot: slot, Hops: r.Hops}
		u := l.passed[line]
		if u.count++; u.count == 1 {
			u.epoch = l.view.Map.Epoch
		}
		l.passed[line] = u
	}
	return p
}

// landed follows the end of such a flight.
func (l *Proxy) landed(f *flight) {
	for _, slot := range f.passage.slots {
		line := request.Line{Slot: slot, Hops: f.hops}
		u := l.passed[line]
		if u.count--; u.count > 0 {
			l.passed[line] = u
		} else {
			delete(l.passed, line)
			l.req.Wake = true
		}
	}
	if f.passage.turn {
		l.later.EndTurn(request.ID{To: f.to, Tag: f.tag})
	}
}

// PassedOn reports whether such a request, for one of these slots and after so many hops, has been passed on and has no reply yet. The loop is woken when it has.
func (l *Proxy) PassedOn(slots []uint16, hops uint8) bool {
	return len(l.passed) > 0 && slices.ContainsFunc(slots, func(slot uint16) bool { return l.passed[request.Line{Slot: slot, Hops: hops}].count > 0 })
}

// PassedByOldMap is PassedOn for requests that went by another map than the loop has now. What follows them could take a shorter way.
func (l *Proxy) PassedByOldMap(slot uint16, hops uint8) bool {
	if len(l.passed) == 0 {
		return false
	}
	u, some := l.passed[request.Line{Slot: slot, Hops: hops}]
	return some && u.epoch != l.view.Map.Epoch
}
