package session

import "github.com/ringcache/ringcache/server/internal/dispatch/proxy"

// What a request writes to, as its place in the session knows it.
const (
	writesSlot = 1 + iota // place.slots is the only one
	writesMany            // place.slots has a bit for each, which others share
)

// writes notes that the request of a place writes to a slot.
func (q *places) writes(pos uint32, slot uint16) {
	p := q.at(pos)
	p.writes, p.slots = writesSlot, uint32(slot)
}

// writesAlso notes that it writes to that slot among others.
func (q *places) writesAlso(pos uint32, slot uint16) {
	p := q.at(pos)
	p.writes = writesMany
	p.slots |= 1 << (slot % proxy.ManyBits)
}

// AnsweredWrites tells of the writes that have been answered though a reply before them is owed yet. first is the place of the first such reply.
func (s *Session) AnsweredWrites() (w proxy.AnsweredWrites, first uint32) {
	return s.out.answeredWrites(), s.out.head
}

func (q *places) answeredWrites() (w proxy.AnsweredWrites) {
	for at := range uint32(q.len()) {
		p := q.at(q.head + at)
		switch {
		case p.writes == writesMany:
			w.AddMany(p.slots, at)
		case p.writes == writesSlot && (p.done || p.gate != nil): // with a gate, replies of this node were added to it since
			w.Add(uint16(p.slots), at) //nolint:gosec // it is one
		}
	}
	return w
}
