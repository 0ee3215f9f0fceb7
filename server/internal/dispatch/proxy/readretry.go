package proxy

import (
	"math/bits"
	"slices"

	"github.com/ringcache/ringcache/server/internal/dispatch/request"
)

// localClient is the proxy's view of a session on this node.
type localClient interface {
	request.ReplySink
	// AnsweredWrites returns the writes that were answered out of order, and the tag of the oldest pending reply.
	AnsweredWrites() (w AnsweredWrites, first uint32)
	// IsLast reports whether tag is the client's latest request.
	IsLast(tag uint32) bool
	// ForwardedLarge says that a link has taken a large request, and is charged for it.
	ForwardedLarge()
}

// markOvertaken marks a read among ids as unretryable if its client's later write to the same slot is already answered,
// since a retry would see that write. Primaries run requests in order, but a reply can be delayed.
func (l *Link) markOvertaken(ids []uint32, unretryable map[uint32]bool) {
	type answered struct {
		AnsweredWrites
		first uint32
	}
	known := map[localClient]answered{}
	for _, id := range ids {
		f := &l.calls[id-1]
		if !f.readOnly || unretryable[id] {
			continue
		}
		by := f.sink.Requester(f.tag)
		c, ok := by.Sink.(localClient)
		if !ok || c.Gone() {
			unretryable[id] = l.proxy.isOvertaken(f) // a peer's clients cannot be told apart
			continue
		}
		w, seen := known[c]
		if !seen {
			w.AnsweredWrites, w.first = c.AnsweredWrites()
			known[c] = w
		}
		if !w.Any {
			continue
		}
		after := by.Tag - w.first // tags wrap around
		if slices.ContainsFunc(l.proxy.req.Slots(f.chunk.buf[f.off:f.off+f.n]), func(slot uint16) bool { return w.Last(slot) > after }) {
			unretryable[id] = true
		}
	}
}

// lostRead is the reply to a read that cannot be retried.
const lostRead = "-" + request.ErrLostRead + "\r\n"

// retryLostRead retries a read that the peer answered with lostRead, and reports whether it did. A relaying peer cannot
// distinguish our clients, so the later write that it saw may be another client's. The retry is safe if the read is its
// client's only pending request.
func (l *Link) retryLostRead(id uint32) bool {
	f := l.calls[id-1]
	by := f.sink.Requester(f.tag)
	c, ok := by.Sink.(localClient)
	plainRead := f.readOnly && !f.blocking
	if !plainRead || f.part && f.cover == nil {
		return false
	}
	if !ok || c.Gone() || !c.IsLast(by.Tag) {
		return false
	}
	now := l.proxy.loop.Mono()
	if f.deadline == 0 {
		f.deadline = l.proxy.view.HoldDeadline()
	}
	if _, first := c.AnsweredWrites(); first != by.Tag || now >= f.deadline {
		return false
	}
	f.chunk.flatten()
	l.hold(&f, f.deadline)
	l.drop(id)
	l.proxy.req.Wake = true
	return true
}

// SlotMaskBits is the width of the mask that approximates the slots of a multi-slot write.
const SlotMaskBits = 32

// AnsweredWrites maps slots to the position of a session's last answered write, counted from its oldest pending reply.
// A multi-slot write counts even while it is pending, because its parts are answered separately.
type AnsweredWrites struct {
	slots map[uint16]uint32
	many  [SlotMaskBits]uint32
	Any   bool
}

// Last returns the position of the last answered write to slot, or 0 if there is none.
func (w *AnsweredWrites) Last(slot uint16) uint32 {
	return max(w.slots[slot], w.many[slot%SlotMaskBits])
}

// Add records the position of a single-slot write.
func (w *AnsweredWrites) Add(slot uint16, at uint32) {
	if w.slots == nil {
		w.slots = map[uint16]uint32{}
	}
	w.slots[slot], w.Any = at, true
}

// AddMany is Add for a multi-slot write. set has the bit slot%SlotMaskBits for each slot.
func (w *AnsweredWrites) AddMany(set uint32, at uint32) {
	for w.Any = true; set != 0; set &= set - 1 {
		w.many[bits.TrailingZeros32(set)] = at
	}
}
