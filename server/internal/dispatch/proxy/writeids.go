package proxy

import (
	"math/bits"
	"slices"

	"github.com/ringcache/ringcache/internal/writeid"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
)

// idAllocator allocates the sequence numbers of an event loop's write IDs. It tracks unreleased numbers in a sliding
// bitmap, and in a list once they are too old for it.
type idAllocator struct {
	origin    uint64
	base      uint64 // sequence number that the first bit of open stands for; a multiple of 64
	next      uint64
	open      []uint64 // bitmap of unreleased numbers
	longLived bool     // the requests may block indefinitely, as BLPOP does on an empty list
	old       []uint64 // unreleased long-lived numbers below base, ascending
}

const (
	// maxOpenIDs limits the bitmap, in bits. Older short-lived IDs count as released, so their retries are refused.
	maxOpenIDs = 1 << 24
	// maxOldIDs limits idAllocator.old. Beyond it, the lowest ID counts as released.
	maxOldIDs = 1 << 18
)

func (a *idAllocator) alloc() command.RequestID {
	if a.next == 0 {
		a.next, a.base = 64, 64
	}
	number := a.next
	a.next++
	i := (number - a.base) / 64
	if i == uint64(len(a.open)) {
		a.open = append(a.open, 0)
	}
	a.open[i] |= 1 << (number % 64)
	if number-a.base >= maxOpenIDs {
		a.evictOldest()
	}
	if a.open[0] == 0 {
		a.advance()
	}
	return command.RequestID{ID: writeid.ID{Origin: a.origin, Number: number, Low: a.low()}}
}

// evictOldest clears the first word of the bitmap, and moves its long-lived numbers to a.old.
func (a *idAllocator) evictOldest() {
	for left := a.open[0]; a.longLived && left != 0; left &= left - 1 {
		a.old = append(a.old, a.base+uint64(bits.TrailingZeros64(left)))
	}
	a.open[0] = 0
	a.old = slices.Delete(a.old, 0, max(0, len(a.old)-maxOldIDs))
}

// low returns the lowest unreleased number.
func (a *idAllocator) low() uint64 {
	if len(a.old) > 0 {
		return a.old[0]
	}
	if len(a.open) == 0 || a.open[0] == 0 {
		return a.next // all are released: advance keeps an empty first word only if no other follows
	}
	return a.base + uint64(bits.TrailingZeros64(a.open[0]))
}

func (a *idAllocator) done(number uint64) {
	if number < a.base {
		if i, open := slices.BinarySearch(a.old, number); open {
			a.old = slices.Delete(a.old, i, i+1)
		}
		return
	}
	if number >= a.next {
		return
	}
	i := (number - a.base) / 64
	a.open[i] &^= 1 << (number % 64)
	if i == 0 && a.open[0] == 0 {
		a.advance()
	}
}

// skip uses up the next number without giving it to a request.
func (a *idAllocator) skip() { a.done(a.alloc().Number) }

// advance drops the leading empty words of the bitmap, but keeps at least one word.
func (a *idAllocator) advance() {
	drop := 0
	for drop < len(a.open)-1 && a.open[drop] == 0 {
		drop++
	}
	a.base += 64 * uint64(drop)
	a.open = a.open[:copy(a.open, a.open[drop:])]
}

// allocatorOf returns the allocator that issued id, or nil if id is not from this event loop.
func (px *Proxy) allocatorOf(id command.RequestID) *idAllocator {
	for i := range px.ids {
		if px.ids[i].origin == id.Origin {
			return &px.ids[i]
		}
	}
	return nil
}

// NewID allocates the ID of a multi-node write. The caller must release it with Finish.
func (px *Proxy) NewID(longLived bool) command.RequestID { return px.ids[kindOf(longLived)].alloc() }

// maxSkipped limits how many numbers PreferID skips, because they count towards maxOpenIDs.
const maxSkipped = 64

// PreferID skips to the next ID that suits the caller, if one is near. It returns the ID that NewID(false) gives next,
// without its Low. The ID is not allocated, so it need not be released.
func (px *Proxy) PreferID(suits func(command.RequestID) bool) command.RequestID {
	n, next := &px.ids[kindOf(false)], px.NextNumber()
	after := func(skipped uint64) command.RequestID {
		return command.RequestID{ID: writeid.ID{Origin: n.origin, Number: next + skipped}}
	}
	for skipped := range uint64(maxSkipped) {
		if suits(after(skipped)) {
			for range skipped {
				n.skip()
			}
			return after(skipped)
		}
	}
	return after(0)
}

// assignID gives a forwarded write an ID, unless it has one. Blocking and large writes use a separate allocator, so
// that they do not keep the deduplication records of later writes alive.
func (px *Proxy) assignID(r *request.Request, longLived bool) {
	if r.ID.Origin == 0 {
		r.ID = px.ids[kindOf(longLived)].alloc()
		return
	}
	if n := px.allocatorOf(r.ID); n != nil {
		r.ID.Low = min(n.low(), r.ID.Number)
	}
}

func kindOf(longLived bool) int {
	if longLived {
		return 1
	}
	return 0
}

// ExhaustIDs uses up as many write IDs as the bitmap holds, so that a test need not send millions of requests.
func (px *Proxy) ExhaustIDs() { px.ids[kindOf(true)].exhaust() }

func (a *idAllocator) exhaust() {
	a.open = append(a.open, make([]uint64, maxOpenIDs/64-len(a.open))...)
	a.next = a.base + maxOpenIDs
	a.skip()
}
