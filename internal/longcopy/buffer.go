package longcopy

import (
	"math/bits"
	"sync"
)

// Borrowed is a zero-copy view of bytes that span several slices. The holder may read Parts until it calls Release,
// which it must do exactly once.
type Borrowed struct {
	Parts   [][]byte
	Release func()
	Shared  bool // the bytes are accounted for elsewhere, for example as a key
}

// OwnLen returns how many bytes of the parts the holder accounts for.
func (b *Borrowed) OwnLen() int {
	if b.Shared {
		return 0
	}
	return b.Len()
}

// Len returns the total length of the parts.
func (b *Borrowed) Len() (n int) {
	for _, p := range b.Parts {
		n += len(p)
	}
	return n
}

// AppendTo appends all parts to dst and releases them.
func (b *Borrowed) AppendTo(dst []byte) []byte {
	if need := len(dst) + b.Len(); need > cap(dst) {
		dst = Append(Alloc(need), dst)
	}
	for _, p := range b.Parts {
		dst = Append(dst, p)
	}
	b.Release()
	return dst
}

// ChunkBuffer collects a large value that arrives in pieces. It grows without copying. Its blocks are pooled, because
// page faults on fresh memory take longer than copying the value.
type ChunkBuffer struct {
	size, received int
	parts          [][]byte
	blocks         []*[]byte // backing memory of parts
}

// Block sizes are powers of two, from 256 KB to 8 MB.
const (
	minBlockShift = 18
	maxBlockShift = 23
)

// blockPools holds the free blocks of each size class.
var blockPools [maxBlockShift + 1 - minBlockShift]sync.Pool

// NewChunkBuffer returns a buffer for a value of size bytes.
func NewChunkBuffer(size int) *ChunkBuffer { return &ChunkBuffer{size: size} }

// Received returns the number of bytes received so far.
func (b *ChunkBuffer) Received() int { return b.received }

// Add copies bytes from p until the value is complete, and returns the rest of p.
func (b *ChunkBuffer) Add(p []byte) (rest []byte) {
	for len(p) > 0 && b.received < b.size {
		if n := len(b.parts); n == 0 || len(b.parts[n-1]) == cap(b.parts[n-1]) {
			b.grow()
		}
		last := &b.parts[len(b.parts)-1]
		n := min(len(p), cap(*last)-len(*last), b.size-b.received)
		*last = Append(*last, p[:n])
		p, b.received = p[n:], b.received+n
	}
	return p
}

// grow adds a block. Its size depends on the bytes received, so a peer cannot claim memory just by announcing a size.
func (b *ChunkBuffer) grow() {
	class := min(max(bits.Len(uint(min(b.received, b.size-b.received)))-1, minBlockShift), maxBlockShift)
	block, ok := blockPools[class-minBlockShift].Get().(*[]byte)
	if !ok {
		block = new(Alloc(1 << class))
	}
	b.blocks, b.parts = append(b.blocks, block), append(b.parts, *block)
}

// Borrow returns prefix, the buffered value and suffix as one zero-copy view, which takes ownership of the buffer.
func (b *ChunkBuffer) Borrow(prefix, suffix []byte) *Borrowed {
	return &Borrowed{Parts: append(append([][]byte{prefix}, b.parts...), suffix), Release: b.Discard}
}

// MoveTo appends the value to dst, which must have the capacity, and discards the buffer. Like [Move], it never has
// much of the value in memory twice.
func (b *ChunkBuffer) MoveTo(dst []byte) []byte {
	for _, part := range b.parts {
		dst = dst[:len(dst)+len(part)]
		Move(dst[len(dst)-len(part):], part)
	}
	b.Discard()
	return dst
}

// Discard returns the blocks to their pools.
func (b *ChunkBuffer) Discard() {
	for _, block := range b.blocks {
		blockPools[bits.Len(uint(cap(*block)))-1-minBlockShift].Put(block)
	}
	b.blocks, b.parts = nil, nil
}
