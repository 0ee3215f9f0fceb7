package proxy

import (
	"math/bits"
	"slices"

	"github.com/ringcache/ringcache/server/internal/dispatch/request"
)

// writer is the session of one of this node's clients, as far as its writes go.
type writer interface {
	request.ReplySink
	// AnsweredWrites tells of the writes that have been answered though a reply before them is owed yet; first is the tag of the first such reply.
	AnsweredWrites() (w AnsweredWrites, first uint32)
	// IsLast reports whether the client has asked for nothing behind the request of that tag.
	IsLast(tag uint32) bool
}

// overtaken adds to tooLate the reads among ids behind which a write of the same client to one of their slots has been answered already. Owners answer
// in turn, but what a request waits for at other nodes may hold up its reply. Asked again, it would see what was written later.
func (k *Link) overtaken(ids []uint32, tooLate map[uint32]bool) {
	type answered struct {
		AnsweredWrites
		first uint32
	}
	known := map[writer]answered{}
	for _, id := range ids {
		f := &k.flights[id-1]
		if !f.readOnly || tooLate[id] {
			continue
		}
		by := f.to.By(f.tag)
		c, ok := by.To.(writer)
		if !ok || c.Gone() {
			continue
		}
		w, seen := known[c]
		if !seen {
			w.AnsweredWrites, w.first = c.AnsweredWrites()
			known[c] = w
		}
		if !w.Some {
			continue
		}
		after := by.Tag - w.first // positions may have begun anew
		if slices.ContainsFunc(k.l.req.Slots(f.ck.buf[f.off:f.off+f.n]), func(slot uint16) bool { return w.Last(slot) > after }) {
			tooLate[id] = true
		}
	}
}

// lostRead is the reply to a read that a peer has given up.
const lostRead = "-" + request.ErrLostRead + "\r\n"

// readAgain tries a read again that the peer has given up, and reports whether it does. A peer that passes requests on cannot tell this node's clients apart,
// so the later write that it has seen may be another client's. It is, if the read is all that its client waits for. With a request before it, the read could
// overtake that one now.
func (k *Link) readAgain(id uint32) bool {
	f := k.flights[id-1]
	by := f.to.By(f.tag)
	c, ok := by.To.(writer)
	if !ok || !f.readOnly || f.waits || f.part && f.cover == nil || c.Gone() || !c.IsLast(by.Tag) {
		return false
	}
	now := k.l.ev.Mono()
	if f.deadline == 0 {
		f.deadline = k.l.view.HoldFor(now, 0)
	}
	if _, first := c.AnsweredWrites(); first != by.Tag || now >= f.deadline {
		return false
	}
	f.ck.join()
	k.hold(&f, f.deadline)
	k.drop(id)
	k.l.req.Wake = true
	return true
}

// ManyBits is how many slots AnsweredWrites tells apart for writes to several at once.
const ManyBits = 32

// AnsweredWrites is where a session's last answered writes are, counted from the first reply that it still owes. That one is no answered write: 0 = there is none.
// Those to several slots count before they are answered: their parts are, one by one.
type AnsweredWrites struct {
	slots map[uint16]uint32
	many  [ManyBits]uint32
	Some  bool // there are any
}

// Last is the place of the last answered write to a slot; 0 = there is none.
func (w *AnsweredWrites) Last(slot uint16) uint32 { return max(w.slots[slot], w.many[slot%ManyBits]) }

// Add notes that the reply to a write to one slot is at a place.
func (w *AnsweredWrites) Add(slot uint16, at uint32) {
	if w.slots == nil {
		w.slots = map[uint16]uint32{}
	}
	w.slots[slot], w.Some = at, true
}

// AddMany is Add for a write to several slots, those of which the number modulo ManyBits is in a set.
func (w *AnsweredWrites) AddMany(set uint32, at uint32) {
	for w.Some = true; set != 0; set &= set - 1 {
		w.many[bits.TrailingZeros32(set)] = at
	}
}
