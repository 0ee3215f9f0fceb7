package replication

import (
	"unsafe"

	"github.com/ringcache/ringcache/internal/prefetch"
	"github.com/ringcache/ringcache/internal/writeid"
)

// Key is the key of an effect that will be applied soon.
type Key struct {
	Slot uint16
	DB   int
	Name []byte // valid during the call only
}

// maxAhead is how many frames a receiver looks ahead at a time.
const maxAhead = 32

// lookAhead tells the target the keys of the effects at the start of p, if there are several, and returns how many frames
// it has looked at, at least 1. It checks nothing: that happens when each frame's turn comes.
func (r *Receiver) lookAhead(p []byte) int {
	keys, n := r.keys[:0], 0
	for ; r.in.mu.m != nil && n < maxAhead; n++ { // without a map, a node does not know what keys hash by
		h, body, rest, ok, err := cut(p, false)
		if !ok || err != nil {
			break
		}
		if h.typ == frameEffect || h.typ == framePart || h.typ == frameOutcome {
			r.prefetch(h.slot)
		}
		if h.typ == frameEffect {
			if name := keyOf(h, body); name != nil {
				keys = append(keys, Key{Slot: h.slot, DB: int(h.info & infoDB), Name: name})
			}
		}
		p = rest
	}
	if len(keys) > 1 {
		r.opt.Target.Expect(keys)
	}
	clear(keys) // the bytes are the caller's
	return max(n, 1)
}

// keyOf returns the first argument of an effect after its name, or nil if there is none or the payload is malformed.
func keyOf(h header, body []byte) []byte {
	var err error
	if h.info&infoRequest != 0 {
		if len(body) < writeid.Size {
			return nil
		}
		if _, body, err = field(body[writeid.Size:]); err != nil {
			return nil
		}
	}
	n, body, err := varint(body)
	if err != nil || n < 2 {
		return nil
	}
	if _, body, err = field(body); err != nil {
		return nil
	}
	key, _, err := field(body)
	if err != nil {
		return nil
	}
	return key
}

// prefetch asks the processor for the memory that an effect needs in addition to its key.
func (r *Receiver) prefetch(slot uint16) {
	prefetch.Line(unsafe.Pointer(r.in.mu.slots.at(slot)))
	prefetch.Line(unsafe.Pointer(&r.in.mu.m.Slots[slot]))
	r.opt.Positions.Prefetch(slot)
}

// Prefetch asks the processor for the memory of a slot's position. It needs no lock.
func (p *Positions) Prefetch(slot uint16) { prefetch.Line(unsafe.Pointer(&p.slots[slot])) }

// Prefetch asks the processor for the memory of what the stream knows about a slot. It needs no lock.
func (s *Sender) Prefetch(slot uint16) { prefetch.Line(unsafe.Pointer(s.slots.at(slot))) }
