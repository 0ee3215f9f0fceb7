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
type relay struct {
	slots []uint16 // the slots of the request's keys
	order uint64   // position among the relayed requests
}

// relayCount counts the unanswered relayed requests of one request.OrderKey.
type relayCount struct {
	count int
	epoch uint64 // epoch of the cluster map that routed the first of these requests; 0 after an exclusive one
	wrote uint64 // relay.order of the last write that has been answered
}

// beginRelay records that r is being sent. slot is that of its first key.
func (px *Proxy) beginRelay(r *request.Request, slot uint16) *relay {
	px.relays++
	p := &relay{slots: slices.Clone(r.Slots), order: px.relays}
	if len(p.slots) == 0 {
		p.slots = []uint16{slot}
	}
	if px.relayed == nil {
		px.relayed = map[request.OrderKey]relayCount{}
	}
	for _, slot := range p.slots {
		key := request.OrderKey{Slot: slot, Hops: r.Hops}
		u := px.relayed[key]
		if u.count++; r.Exclusive {
			u.epoch = 0
		} else if u.count == 1 {
			u.epoch = px.view.Map.Epoch
		}
		px.relayed[key] = u
	}
	return p
}

func (px *Proxy) endRelay(f *call) {
	for _, slot := range f.relay.slots {
		key := request.OrderKey{Slot: slot, Hops: f.hops}
		u := px.relayed[key]
		if !f.readOnly {
			u.wrote = max(u.wrote, f.relay.order)
		}
		if u.count--; u.count > 0 {
			px.relayed[key] = u
		} else {
			delete(px.relayed, key)
			px.req.Wake = true
		}
	}
}

// isOvertaken reports whether a write that was relayed after a peer's request f, for one of its slots, is answered.
func (px *Proxy) isOvertaken(f *call) bool {
	return f.hops > 0 && f.relay != nil && slices.ContainsFunc(f.relay.slots, func(slot uint16) bool {
		return px.relayed[request.OrderKey{Slot: slot, Hops: f.hops}].wrote > f.relay.order
	})
}

// HasRelayed reports whether a relayed request with that hop count is in flight for any of slots. Its reply wakes the
// event loop.
func (px *Proxy) HasRelayed(slots []uint16, hops uint8) bool {
	return len(px.relayed) > 0 && slices.ContainsFunc(slots, func(slot uint16) bool { return px.relayed[request.OrderKey{Slot: slot, Hops: hops}].count > 0 })
}

// MayOvertakeRelayed is HasRelayed for the requests that any later one could overtake: those that are exclusive, or
// were routed by an older cluster map.
func (px *Proxy) MayOvertakeRelayed(slot uint16, hops uint8) bool {
	if len(px.relayed) == 0 {
		return false
	}
	u, some := px.relayed[request.OrderKey{Slot: slot, Hops: hops}]
	return some && u.epoch != px.view.Map.Epoch
}
