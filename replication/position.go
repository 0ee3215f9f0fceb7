package replication

import (
	"iter"
	"math"
	"math/rand/v2"
	"sync/atomic"

	"github.com/ringcache/ringcache/ring"
)

// Position is how far a slot's copy has come: the term under which its last effect was made, and a count of effects. Within a
// term there is one primary, so copies at equal positions have equal contents. An empty, never used or cleared slot is at {0, 0}.
type Position struct{ Term, Seq uint64 }

// partial is the position of a copy that is being filled, or was until its stream broke: it holds what no primary ever had.
var partial = Position{math.MaxUint64, math.MaxUint64}

// Partial reports whether p is of a copy that is not whole. Such a copy equals no other.
func (p Position) Partial() bool { return p == partial }

// same reports whether copies at p and q have equal contents.
func (p Position) same(q Position) bool { return p == q && !p.Partial() }

// Positions are those of all slots of a node. Each is guarded by its slot's lock, which the callers hold. The zero value is that of
// a node without keys.
type Positions struct {
	slots [ring.Slots]struct {
		at        Position
		follower  uint32 // number of the incoming stream that the copy follows; 0 = none
		uncounted uint32 // see Uncounted
		parts     *parts // of transactions; nil = there are none
	}
	txn partsOf
}

// Get is the position of a slot's copy.
func (p *Positions) Get(slot uint16) Position { return p.slots[slot].at }

// Set says where a slot's copy is now, if that has not come by a stream. A stream that the copy followed does not change
// it any more.
func (p *Positions) Set(slot uint16, at Position) {
	p.drop(slot)
	p.slots[slot].at, p.slots[slot].follower = at, 0
}

// Clear says that this node has emptied a slot's copy itself, because it is not a replica any more. A stream that the copy
// followed does not change it any more.
func (p *Positions) Clear(slot uint16) { p.Set(slot, Position{}) }

// Next notes one effect that this node has made as the slot's primary in that term. It must come before [Sender.Append]
// for that effect. followed is the stream that the copy followed until now, for [Received.Left]. It is 0 for all effects
// of a primary but the first, and Kept if the effect must not be sent.
func (p *Positions) Next(slot uint16, term uint64) (followed uint32) {
	s := &p.slots[slot]
	if s.parts != nil && s.parts.held {
		s.parts.changed = true
		s.uncounted++
		return Kept
	}
	return p.count(slot, term)
}

// count moves the copy of a primary on by one.
func (p *Positions) count(slot uint16, term uint64) (followed uint32) {
	s := &p.slots[slot]
	if s.follower != 0 || term < s.at.Term {
		return p.begin(slot, term)
	}
	s.at.Term = term
	s.at.Seq++
	return 0
}

// Back returns to the position that a slot had before effects which have been undone, and were sent to nobody. The lock has been held since.
func (p *Positions) Back(slot uint16, before Position) {
	s := &p.slots[slot]
	s.at = before
	s.uncounted++
}

// begin is count for copies that followed a stream, are not whole, or have effects of a later term.
func (p *Positions) begin(slot uint16, term uint64) (followed uint32) {
	s := &p.slots[slot]
	switch {
	case s.at.Partial(): // it was made primary by force, whatever it had: its count starts far away from that of any other node
		s.at = Position{Term: term, Seq: 1<<62 | rand.Uint64()>>2}
	case term < s.at.Term:
		return p.Stray(slot)
	}
	followed, s.follower = s.follower, 0
	s.at.Term = term
	s.at.Seq++
	return followed
}

// Stray notes a change that this node has made although it is not the slot's primary, or is not any more. No stream has
// that change, so the copy equals no other from now on. It returns what Next returns.
func (p *Positions) Stray(slot uint16) (followed uint32) {
	s := &p.slots[slot]
	followed = s.follower
	s.at, s.follower = partial, 0
	return followed
}

// follow says that the copy is at that position, and that only the stream with that number changes it from now on.
func (p *Positions) follow(slot uint16, at Position, stream uint32) {
	p.slots[slot].at, p.slots[slot].follower = at, stream
}

func (p *Positions) follows(slot uint16, stream uint32) bool { return p.slots[slot].follower == stream }

// Following is the number of the stream that applies to a whole copy of a slot, for [Received.Confirmed]; 0 = none does, or
// the copy may lack what was acknowledged, because it is not known yet whether a transaction exists.
func (p *Positions) Following(slot uint16) uint32 {
	s := &p.slots[slot]
	if s.at.Partial() || p.waits(slot) {
		return 0
	}
	return s.follower
}

// leave says that the stream of that number applies no more.
func (p *Positions) leave(slot uint16, stream uint32) {
	if p.follows(slot, stream) {
		p.slots[slot].follower = 0
	}
}

// applied moves the copy on by one effect of a stream.
func (p *Positions) applied(slot uint16, term uint64) {
	if s := &p.slots[slot]; !s.at.Partial() {
		s.at.Term = term
		s.at.Seq++
	}
}

// pageSlots is how many slots share a page. In a cluster of a hundred nodes a pair of them has two slots in common, in one of three
// all; pages keep a stream's memory with the slots that it has.
const pageSlots = 128

// pages holds a value for each of some slots. Reading needs no lock; make does.
type pages[T any] struct {
	page [ring.Slots / pageSlots]atomic.Pointer[[pageSlots]T]
}

// at is the value of a slot, or nil where its page was never made.
func (p *pages[T]) at(slot uint16) *T {
	if page := p.page[slot/pageSlots].Load(); page != nil {
		return &page[slot%pageSlots]
	}
	return nil
}

// make is the value of a slot, whose page is there afterwards.
func (p *pages[T]) make(slot uint16) *T {
	if v := p.at(slot); v != nil {
		return v
	}
	page := new([pageSlots]T)
	p.page[slot/pageSlots].Store(page)
	return &page[slot%pageSlots]
}

// all visits the slots of the pages that are there.
func (p *pages[T]) all() iter.Seq2[uint16, *T] {
	return func(yield func(uint16, *T) bool) {
		for i := range p.page {
			page := p.page[i].Load()
			if page == nil {
				continue
			}
			for k := range page {
				if !yield(uint16(i*pageSlots+k), &page[k]) {
					return
				}
			}
		}
	}
}

// drop gives all pages back.
func (p *pages[T]) drop() {
	for i := range p.page {
		p.page[i].Store(nil)
	}
}
