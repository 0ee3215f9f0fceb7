package proxy

import (
	"math/bits"
	"slices"

	"github.com/ringcache/ringcache/internal/writeid"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
)

// idAllocator allocates the sequence numbers of one origin's write IDs. It tracks unreleased numbers in a sliding
// bitmap, and in a list once they are too old for it.
type numbering struct {
	origin uint64
	base   uint64 // number of the first bit of open; a multiple of 64
	next   uint64
	open   []uint64 // bitmap of unreleased numbers
	waits  bool     // the requests may block indefinitely, as BLPOP does on an empty list
	old    []uint64 // unreleased long-lived numbers below base, ascending
}

const (
	// maxOpenIDs limits the bitmap, in bits. Older short-lived IDs count as released, so their retries are refused.
	maxOpenNumbers = 1 << 24
	// maxOldIDs limits idAllocator.old. Beyond it, the lowest ID counts as released.
	maxOldNumbers = 1 << 18
)

func (n *numbering) id() command.RequestID {
	if n.next == 0 {
		n.next, n.base = 64, 64
	}
	number := n.next
	n.next++
	i := (number - n.base) / 64
	if i == uint64(len(n.open)) {
		n.open = append(n.open, 0)
	}
	n.open[i] |= 1 << (number % 64)
	if number-n.base >= maxOpenNumbers {
		n.leaveBehind()
	}
	if n.open[0] == 0 {
		n.advance()
	}
	return command.RequestID{ID: writeid.ID{Origin: n.origin, Number: number, Low: n.low()}}
}

// evictOldest clears the first word of the bitmap, and moves its long-lived numbers to a.old.
func (n *numbering) leaveBehind() {
	for left := n.open[0]; n.waits && left != 0; left &= left - 1 {
		n.old = append(n.old, n.base+uint64(bits.TrailingZeros64(left)))
	}
	n.open[0] = 0
	n.old = slices.Delete(n.old, 0, max(0, len(n.old)-maxOldNumbers))
}

// low returns the lowest unreleased number.
func (n *numbering) low() uint64 {
	if len(n.old) > 0 {
		return n.old[0]
	}
	if len(n.open) == 0 || n.open[0] == 0 {
		return n.next // an empty first word is the only word
	}
	return n.base + uint64(bits.TrailingZeros64(n.open[0]))
}

func (n *numbering) done(number uint64) {
	if number < n.base {
		if i, open := slices.BinarySearch(n.old, number); open {
			n.old = slices.Delete(n.old, i, i+1)
		}
		return
	}
	if number >= n.next {
		return
	}
	i := (number - n.base) / 64
	n.open[i] &^= 1 << (number % 64)
	if i == 0 && n.open[0] == 0 {
		n.advance()
	}
}

// skip uses up the next number without giving it to a request.
func (n *numbering) skip() { n.done(n.id().Number) }

// advance drops the leading empty words of the bitmap, but keeps at least one word.
func (n *numbering) advance() {
	drop := 0
	for drop < len(n.open)-1 && n.open[drop] == 0 {
		drop++
	}
	n.base += 64 * uint64(drop)
	n.open = n.open[:copy(n.open, n.open[drop:])]
}

// allocatorOf returns the allocator that issued id, or nil if id is not from this event loop.
func (l *Proxy) numberingOf(id command.RequestID) *numbering {
	for i := range l.numbers {
		if l.numbers[i].origin == id.Origin {
			return &l.numbers[i]
		}
	}
	return nil
}

// NewID allocates the ID of a multi-node write. The caller must release it with Finish.
func (l *Proxy) NewID(waits bool) command.RequestID { return l.numbers[kindOf(waits)].id() }

// maxSkipped limits how many numbers PreferID skips, because they count towards maxOpenIDs.
const maxSkipped = 64

// PreferID skips to the next ID that suits the caller, if one is near. It returns the ID that NewID(false) gives next,
// without its Low. The ID is not allocated, so it need not be released.
func (l *Proxy) PreferID(suits func(command.RequestID) bool) command.RequestID {
	n, next := &l.numbers[kindOf(false)], l.NextNumber()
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
func (l *Proxy) identify(r *request.Request, waits bool) {
	if r.ID.Origin == 0 {
		r.ID = l.numbers[kindOf(waits)].id()
		return
	}
	if n := l.numberingOf(r.ID); n != nil {
		r.ID.Low = min(n.low(), r.ID.Number)
	}
}

func kindOf(waits bool) int {
	if waits {
		return 1
	}
	return 0
}

// PassNumbers uses up as many write IDs as the bitmap holds, so that a test need not send millions of requests.
func (l *Proxy) PassNumbers() { l.numbers[kindOf(true)].pass() }

func (n *numbering) pass() {
	n.open = append(n.open, make([]uint64, maxOpenNumbers/64-len(n.open))...)
	n.next = n.base + maxOpenNumbers
	n.skip()
}
