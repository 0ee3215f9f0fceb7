package replication

import (
	"iter"
	"math"
	"math/rand/v2"
	"sync/atomic"

	"github.com/ringcache/ringcache/ring"
)

// Position is the version of a slot's data: the term of its last effect, and a count of effects. A term has one
// primary, so equal positions imply equal data, as with Raft's log matching. An unused or cleared slot is at {0, 0}.
type Position struct{ Term, Seq uint64 }

// partial is the position of data that no primary ever had, for example during a full sync.
var partial = Position{math.MaxUint64, math.MaxUint64}

// Partial reports whether p belongs to incomplete or diverged data, which matches no other position.
func (p Position) Partial() bool { return p == partial }

// same reports whether p and q imply equal data.
func (p Position) same(q Position) bool { return p == q && !p.Partial() }

// Positions holds the positions of a node's slots. Callers must hold the slot's latch. The zero value is an empty node.
type Positions struct {
	slots [ring.Slots]struct {
		at        Position
		following uint32        // number of the incoming stream that the slot follows, or 0
		uncounted uint32        // counts changes that at does not reflect, such as rollbacks
		txnState  *slotTxnState // nil if the slot has no transaction state
	}
	txn       txnTable
	recorders recorderList
}

// Get returns a slot's position.
func (p *Positions) Get(slot uint16) Position { return p.slots[slot].at }

// Set overwrites a slot's position, drops its transaction state, and detaches it from its incoming stream.
func (p *Positions) Set(slot uint16, at Position) {
	p.dropTxnState(slot)
	p.slots[slot].at, p.slots[slot].following = at, 0
}

// Clear resets the position of a slot that this node has emptied, and detaches it from its incoming stream.
func (p *Positions) Clear(slot uint16) {
	p.Set(slot, Position{})
	p.recordClear(slot)
}

// Adopt gives a unique position in term to data that this node, as the primary, has put into a slot without effects.
// It drops the slot's transaction state, and makes the recorders take a new snapshot.
func (p *Positions) Adopt(slot uint16, term uint64) {
	p.Set(slot, partial)
	p.advance(slot, term)
}

// Next counts an effect that this node made as primary in term. It must precede [Sender.Append]. It returns the stream
// that the slot followed until now (see [Inbound.Unfollow]), usually 0, or Withheld if the effect must not be sent.
func (p *Positions) Next(slot uint16, term uint64) (followed uint32) {
	s := &p.slots[slot]
	if s.txnState != nil && s.txnState.withholding {
		s.txnState.changed = true
		s.uncounted++
		return Withheld
	}
	return p.advance(slot, term)
}

// advance increments the position of a primary's slot.
func (p *Positions) advance(slot uint16, term uint64) (followed uint32) {
	s := &p.slots[slot]
	if s.following != 0 || term < s.at.Term {
		return p.advanceSlow(slot, term)
	}
	s.at.Term = term
	s.at.Seq++
	return 0
}

// Rewind restores a position after unsent effects were rolled back. The latch must have been held throughout.
func (p *Positions) Rewind(slot uint16, before Position) {
	s := &p.slots[slot]
	s.at = before
	s.uncounted++
}

// advanceSlow handles a slot that followed a stream, is partial, or has effects of a later term.
func (p *Positions) advanceSlow(slot uint16, term uint64) (followed uint32) {
	s := &p.slots[slot]
	switch {
	case s.at.Partial(): // promoted with incomplete data: pick a Seq that no other node has
		p.FailRecorders(errUnrecorded)
		s.at = Position{Term: term, Seq: 1<<62 | rand.Uint64()>>2}
	case term < s.at.Term:
		return p.Invalidate(slot)
	}
	followed, s.following = s.following, 0
	s.at.Term = term
	s.at.Seq++
	return followed
}

// Invalidate makes the position partial after a change that no stream carries, such as one on a deposed primary. It
// returns the stream that the slot followed, or 0.
func (p *Positions) Invalidate(slot uint16) (followed uint32) {
	s := &p.slots[slot]
	followed = s.following
	s.at, s.following = partial, 0
	return followed
}

// follow sets a slot's position, and the only stream that may change it from now on.
func (p *Positions) follow(slot uint16, at Position, stream uint32) {
	p.slots[slot].at, p.slots[slot].following = at, stream
}

func (p *Positions) follows(slot uint16, stream uint32) bool {
	return p.slots[slot].following == stream
}

// Following returns the stream that a slot follows, for [Inbound.Confirmed]. It returns 0 if there is none, or if the
// slot may lack acknowledged writes because it is partial or in doubt.
func (p *Positions) Following(slot uint16) uint32 {
	s := &p.slots[slot]
	if s.at.Partial() || p.inDoubt(slot) {
		return 0
	}
	return s.following
}

func (p *Positions) unfollow(slot uint16, stream uint32) {
	if p.follows(slot, stream) {
		p.slots[slot].following = 0
	}
}

// applied counts an effect received from a stream.
func (p *Positions) applied(slot uint16, term uint64) {
	if s := &p.slots[slot]; !s.at.Partial() {
		s.at.Term = term
		s.at.Seq++
	}
}

// pageSlots is the number of slots per page. Paging saves memory in large clusters, where streams have few slots.
const pageSlots = 128

// pages is a sparse array indexed by slot. Only writers need a lock.
type pages[T any] struct {
	page [ring.Slots / pageSlots]atomic.Pointer[[pageSlots]T]
}

// at returns a slot's value, or nil if its page is not allocated.
func (p *pages[T]) at(slot uint16) *T {
	if page := p.page[slot/pageSlots].Load(); page != nil {
		return &page[slot%pageSlots]
	}
	return nil
}

// make returns a slot's value, allocating its page if needed.
func (p *pages[T]) make(slot uint16) *T {
	if v := p.at(slot); v != nil {
		return v
	}
	page := new([pageSlots]T)
	p.page[slot/pageSlots].Store(page)
	return &page[slot%pageSlots]
}

// all iterates over the slots of all allocated pages.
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

func (p *pages[T]) drop() {
	for i := range p.page {
		p.page[i].Store(nil)
	}
}
