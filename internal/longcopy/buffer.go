package longcopy

import (
	"math/bits"
	"sync"
)

// Borrowed is a zero-copy view of bytes that span several slices. The holder may read Parts until it calls Release,
// which it must do exactly once.
type Loan struct {
	Parts [][]byte
	End   func()
}

// Len returns the total length of the parts.
func (l *Loan) Len() (n int) {
	for _, p := range l.Parts {
		n += len(p)
	}
	return n
}

// AppendTo appends all parts to dst and releases them.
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

// ChunkBuffer collects a large value that arrives in pieces. It grows without copying. Its blocks are pooled, because
// page faults on fresh memory take longer than copying the value.
type Heap struct {
	size, came int
	parts      [][]byte
	blocks     []*[]byte // backing memory of parts
}

// Block sizes are powers of two, from 256 KB to 8 MB.
const (
	leastBlock = 18
	mostBlock  = 23
)

// blockPools holds the free blocks of each size class.
var blocks [mostBlock + 1 - leastBlock]sync.Pool

// NewChunkBuffer returns a buffer for a value of size bytes.
func NewHeap(size int) *Heap { return &Heap{size: size} }

// Len returns the number of bytes received so far.
func (h *Heap) Received() int { return h.came }

// Add copies bytes from p until the value is complete, and returns the rest of p.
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

// grow adds a block. Its size depends on the bytes received, so a peer cannot claim memory just by announcing a size.
func (h *Heap) grow() {
	class := min(max(bits.Len(uint(min(h.came, h.size-h.came)))-1, leastBlock), mostBlock)
	block, ok := blocks[class-leastBlock].Get().(*[]byte)
	if !ok {
		block = new(Room(1 << class))
	}
	h.blocks, h.parts = append(h.blocks, block), append(h.parts, *block)
}

// Borrow returns the contents between prefix and suffix, without copying. The result takes ownership of the buffer.
func (h *Heap) Lend(before, behind []byte) *Loan {
	return &Loan{Parts: append(append([][]byte{before}, h.parts...), behind), End: h.Discard}
}

// Discard returns the blocks to their pools.
func (h *Heap) Discard() {
	for _, block := range h.blocks {
		blocks[bits.Len(uint(cap(*block)))-1-leastBlock].Put(block)
	}
	h.blocks, h.parts = nil, nil
}
