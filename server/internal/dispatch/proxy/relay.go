package proxy

import (
	"slices"

	"github.com/ringcache/ringcache/server/internal/dispatch/request"
)

// Ordering of relayed requests.
//
// A node relays a request that a peer sent to it under an old cluster map. The same client's later requests may take
// another path, as a transaction (see router/exclusive.go) or under a newer map, so they must wait for the reply. The
// same applies to a local client's request that was held, because its session has already dispatched later ones.

// relay is the ordering state of a call that other requests may wait for.
type passage struct {
	slots []uint16 // of its keys, if it came from a peer or was held
	turn  bool     // see request.Request.Exclusive
}

// relayCount counts the unanswered relayed requests of one request.OrderKey.
type underWay struct {
	count int
	epoch uint64 // of the cluster map that routed the first of them
}

// beginRelay records that r is being sent. slot is that of its first key.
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

// HasRelayed reports whether a relayed request with that hop count is in flight for any of slots. Its reply wakes the
// event loop.
func (l *Proxy) PassedOn(slots []uint16, hops uint8) bool {
	return len(l.passed) > 0 && slices.ContainsFunc(slots, func(slot uint16) bool { return l.passed[request.Line{Slot: slot, Hops: hops}].count > 0 })
}

// RelayedByOldMap is HasRelayed for requests routed by an older cluster map, which a later request could overtake.
func (l *Proxy) PassedByOldMap(slot uint16, hops uint8) bool {
	if len(l.passed) == 0 {
		return false
	}
	u, some := l.passed[request.Line{Slot: slot, Hops: hops}]
	return some && u.epoch != l.view.Map.Epoch
}
