package longcopy

import (
	"math/bits"
	"sync"
)

// Loan is bytes that lie in several slices, and are somebody else's. Whoever has the loan may read them until End is called, which must happen once.
type Loan struct {
	Parts [][]byte
	End   func()
}

// Len is how many bytes there are.
func (l *Loan) Len() (n int) {
	for _, p := range l.Parts {
		n += len(p)
	}
	return n
}

// AppendTo appends all bytes to dst, and ends the loan.
func (l *Loan) AppendTo(dst []byte) []byte {
	if need := len(dst) + l.Len(); need > cap(dst) {
		dst = Append(Room(need), dst)
	}
	for _, p := range l.Parts {
		dst = Append(dst, p)
	}
	l.End()
	return dst
}

// Heap collects a long value that arrives bit by bit. It grows without being copied, and its memory is used again for the next value. A buffer that is left to the garbage
// collector would be new memory each time, which takes the system longer to find than it takes to copy the value.
type Heap struct {
	size, came int
	parts      [][]byte
	blocks     []*[]byte // in which they lie
}

// Blocks have a power of two as their length: 256 KB to 8 MB.
const (
	leastBlock = 18
	mostBlock  = 23
)

// blocks are those that nobody uses, by their length.
var blocks [mostBlock + 1 - leastBlock]sync.Pool

// NewHeap is to collect so many bytes.
func NewHeap(size int) *Heap { return &Heap{size: size} }

// Came is how many bytes have come.
func (h *Heap) Came() int { return h.came }

// Add takes a copy of the bytes that are still lacking from the start of p, and returns those that follow.
func (h *Heap) Add(p []byte) (rest []byte) {
	for len(p) > 0 && h.came < h.size {
		if n := len(h.parts); n == 0 || len(h.parts[n-1]) == cap(h.parts[n-1]) {
			h.grow()
		}
		last := &h.parts[len(h.parts)-1]
		n := min(len(p), cap(*last)-len(*last), h.size-h.came)
		*last = Append(*last, p[:n])
		p, h.came = p[n:], h.came+n
	}
	return p
}

// grow adds a block. It is no longer than what has come, so whoever announces much and sends little gets little.
func (h *Heap) grow() {
	class := min(max(bits.Len(uint(min(h.came, h.size-h.came)))-1, leastBlock), mostBlock)
	block, ok := blocks[class-leastBlock].Get().(*[]byte)
	if !ok {
		block = new(Room(1 << class))
	}
	h.blocks, h.parts = append(h.blocks, block), append(h.parts, *block)
}

// Lend returns what has come, with other bytes before and behind it. The heap is the loan's from then on.
func (h *Heap) Lend(before, behind []byte) *Loan {
	return &Loan{Parts: append(append([][]byte{before}, h.parts...), behind), End: h.Discard}
}

// Discard gives the memory back.
func (h *Heap) Discard() {
	for _, block := range h.blocks {
		blocks[bits.Len(uint(cap(*block)))-1-leastBlock].Put(block)
	}
	h.blocks, h.parts = nil, nil
}
