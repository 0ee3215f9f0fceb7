package session

import "github.com/ringcache/ringcache/server/internal/dispatch/proxy"

// Values of pendingReply.writes.
const (
	writesSlot = 1 + iota // pendingReply.slots is the slot
	writesMany            // pendingReply.slots is a mask; see proxy.SlotMaskBits
)

// writes records that the request at pos writes to slot only.
func (q *replyRing) writes(pos uint32, slot uint16) {
	p := q.at(pos)
	p.writes, p.slots = writesSlot, uint32(slot)
}

// writesAlso records that the request at pos writes to slot, among others.
func (q *replyRing) writesAlso(pos uint32, slot uint16) {
	p := q.at(pos)
	p.writes = writesMany
	p.slots |= 1 << (slot % proxy.SlotMaskBits)
}

// AnsweredWrites returns the writes that were answered out of order, and the tag of the oldest pending reply.
func (s *Session) AnsweredWrites() (w proxy.AnsweredWrites, first uint32) {
	return s.out.answeredWrites(), s.out.head
}

func (q *replyRing) answeredWrites() (w proxy.AnsweredWrites) {
	for at := range uint32(q.len()) {
		p := q.at(q.head + at)
		switch {
		case p.writes == writesMany:
			w.AddMany(p.slots, at)
		case p.writes == writesSlot && (p.done || p.barriers > 0):
			// At a barrier, the write was answered too: only local replies appended to it are still waiting.
			w.Add(uint16(p.slots), at)
		}
	}
	return w
}
