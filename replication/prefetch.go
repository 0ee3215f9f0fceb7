package replication

import (
	"unsafe"

	"github.com/ringcache/ringcache/internal/prefetch"
	"github.com/ringcache/ringcache/internal/writeid"
)

// Key is the key of an effect that will be applied soon.
type Key struct {
	Slot uint16
	DB   uint8
	Name []byte // valid only during Target.PrefetchKeys
}

// maxLookahead is how many frames a receiver prefetches at a time.
const maxLookahead = 32

// lookAhead prefetches the keys of the effects at the start of p, and returns the number of frames covered, at least 1.
// It does not validate them.
func (r *Receiver) lookAhead(p []byte) int {
	keys, n := r.keys[:0], 0
	for ; r.in.mu.m != nil && n < maxLookahead; n++ { // the hash seed comes with the first map
		h, body, rest, ok, err := parseFrame(p, false)
		if !ok || err != nil {
			break
		}
		if h.typ == frameEffect || h.typ == framePrepare || h.typ == frameOutcome {
			r.prefetch(h.slot)
		}
		if h.typ == frameEffect {
			if name := keyOf(h, body); name != nil {
				keys = append(keys, Key{Slot: h.slot, DB: h.info & infoDB, Name: name})
			}
		}
		p = rest
	}
	if len(keys) > 1 {
		r.opt.Target.PrefetchKeys(keys)
	}
	clear(keys) // do not retain the caller's buffer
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

// prefetch loads a slot's replication state into the CPU cache.
func (r *Receiver) prefetch(slot uint16) {
	prefetch.Line(unsafe.Pointer(r.in.mu.slots.at(slot)))
	prefetch.Ends(&r.in.mu.m.Slots[slot])
	r.opt.Positions.Prefetch(slot)
	r.opt.Dedup.Prefetch(slot)
}

// Prefetch loads a slot's generation into the CPU cache.
func (t *DedupTable) Prefetch(slot uint16) {
	if t != nil {
		prefetch.Line(unsafe.Pointer(&t.generations[slot]))
	}
}

// Prefetch loads a slot's position into the CPU cache. It needs no lock.
func (p *Positions) Prefetch(slot uint16) { prefetch.Line(unsafe.Pointer(&p.slots[slot])) }

// Prefetch loads the sender's state of a slot into the CPU cache. It needs no lock.
func (s *Sender) Prefetch(slot uint16) {
	if c := s.slots.at(slot); c != nil {
		prefetch.Line(unsafe.Pointer(c))
		prefetch.Line(unsafe.Pointer(&c.sentTerm))
	}
}
