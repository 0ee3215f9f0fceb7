package proxy

import (
	"math/bits"
	"slices"

	"github.com/ringcache/ringcache/internal/writeid"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
)

// numbering gives the numbers of one origin's requests. Which of them have no reply yet is a bitmap, and a list of those that are too old for it.
type numbering struct {
	origin uint64
	base   uint64 // of open: the number of its first bit, a multiple of 64
	next   uint64
	open   []uint64 // a set bit: no reply yet
	waits  bool     // they may wait for long, as workers do at a queue that is nearly always empty
	old    []uint64 // numbers of such before base without a reply, ascending
}

const (
	// maxOpenNumbers bounds the bitmap, in bits. What is older and does not wait is given up as if it had a reply: a repeat of it would be refused.
	maxOpenNumbers = 1 << 24
	// maxOldNumbers bounds the list. Beyond, the lowest is given up.
	maxOldNumbers = 1 << 18
)

// id numbers a request.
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

// leaveBehind takes the first numbers out of the bitmap.
func (n *numbering) leaveBehind() {
	for left := n.open[0]; n.waits && left != 0; left &= left - 1 {
		n.old = append(n.old, n.base+uint64(bits.TrailingZeros64(left)))
	}
	n.open[0] = 0
	n.old = slices.Delete(n.old, 0, max(0, len(n.old)-maxOldNumbers))
}

// low is the lowest number without a reply.
func (n *numbering) low() uint64 {
	if len(n.old) > 0 {
		return n.old[0]
	}
	if len(n.open) == 0 || n.open[0] == 0 {
		return n.next // it is the only word
	}
	return n.base + uint64(bits.TrailingZeros64(n.open[0]))
}

// done notes that a request is over.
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

// advance drops the words in front that nobody waits in, but the last.
func (n *numbering) advance() {
	drop := 0
	for drop < len(n.open)-1 && n.open[drop] == 0 {
		drop++
	}
	n.base += 64 * uint64(drop)
	n.open = n.open[:copy(n.open, n.open[drop:])]
}

// numberingOf answers the numbering that a request's id is of, or nil: it is another node's.
func (l *Proxy) numberingOf(id command.RequestID) *numbering {
	for i := range l.numbers {
		if l.numbers[i].origin == id.Origin {
			return &l.numbers[i]
		}
	}
	return nil
}

// NewID gives an id to a write that several nodes take part in. Whoever joins their replies has it settled.
func (l *Proxy) NewID(waits bool) command.RequestID { return l.numbers[kindOf(waits)].id() }

// maxSkipped bounds how many numbers PreferID skips, because they count towards maxOpenNumbers.
const maxSkipped = 64

// PreferID skips to the next id that suits the caller, if one is near. It returns the id that NewID(false) gives next,
// without its Low. The id is not allocated, so it need not be settled.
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

// identify gives a write on its way to a peer its id, unless it has one. Those that may wait for long, or are long on their way, are counted apart: the others
// would be remembered for as long.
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
