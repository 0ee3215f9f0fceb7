package store

import (
	"math"

	"github.com/ringcache/ringcache/internal/listpack"
)

// listLimit is how much a chunk may hold, by list-max-listpack-size.
type listLimit struct {
	count   int  // maximum number of elements
	bytes   int  // maximum size of the chunk's listpack
	byCount bool // the setting limits elements rather than bytes
}

// Limits of chunks, by Redis's configuration:
// https://redis.io/docs/latest/operate/oss_and_stack/management/config-file/
const (
	listMaxChunkBytes = 8 << 10   // size cap of a chunk that is limited by count
	listCountMax      = 1<<15 - 1 // largest count limit
	listMinSize       = 4 << 10   // chunk size for list-max-listpack-size -1; -2 to -5 each double it
	listSteps         = 5
)

func (ks *Keyspace) listLimit() listLimit {
	size := ks.Thresholds().ListSize
	if size < 0 {
		return listLimit{count: math.MaxInt, bytes: listMinSize << (min(-size, listSteps) - 1)}
	}
	return listLimit{count: min(max(size, 1), listCountMax), bytes: listMaxChunkBytes, byCount: true}
}

func (l listLimit) allows(count, bytes int) bool { return count <= l.count && bytes <= l.bytes }

// half is the limit below which a large list becomes small again.
func (l listLimit) half() listLimit {
	if l.byCount {
		l.count /= 2
	} else {
		l.bytes /= 2
	}
	return l
}

// chunkSpareDivisor gives a growing chunk 1/8 of extra capacity, on top of what its size class adds.
const chunkSpareDivisor = 8

// bytes returns the size of the chunk's Packed, without headroom.
func (c *chunk) bytes() int { return int(c.n - c.headroom) }

func (c *chunk) elementBytes() int { return max(0, c.bytes()-listpack.FrameSize) }

func (c *chunk) packed(m *allocator) Packed { return c.data(m)[c.headroom:] }

// pooled reports whether the chunk, were it n bytes long, could stay in a block of the pool.
func (c *chunk) pooled(n int) bool { return c.large == 0 && n <= maxBlock }

// growFront opens a gap of size bytes before the first element. most is the chunk's size limit.
func (c *chunk) growFront(m *allocator, size, most int) Packed {
	n := c.bytes()
	if !c.pooled(n + size) {
		p := c.growBack(m, size, most)[:n+size]
		copy(p[listpack.HeaderSize+size:], p[listpack.HeaderSize:n])
		return p
	}
	if int(c.headroom) < size {
		if blockSize := m.blockSize(ref(c.at)); n+size <= blockSize {
			block := bytesAt(m.at(ref(c.at)), blockSize)
			copy(block[blockSize-n:], block[c.headroom:c.n])
			c.headroom, c.n = uint32(blockSize-n), uint32(blockSize)
		} else {
			c.move(m, max(n+size, min(n+n/chunkSpareDivisor, most)), true)
		}
	}
	c.headroom -= uint32(size)
	return c.packed(m)
}

// growBack extends the chunk by size bytes, and returns its Packed with them as spare capacity. most is the size limit.
func (c *chunk) growBack(m *allocator, size, most int) Packed {
	n := c.bytes()
	if !c.pooled(n + size) {
		c.align(m)
		return Packed(c.resize(m, n+size, 0)[: n : n+size])
	}
	if blockSize := m.blockSize(ref(c.at)); int(c.n)+size > blockSize {
		if n+size <= blockSize {
			c.align(m)
		} else {
			c.move(m, max(n+size, min(n+n/chunkSpareDivisor, most)), false)
		}
	}
	c.n += uint32(size)
	return c.packed(m)[: n : n+size]
}

// align moves the Packed to the start of its block.
func (c *chunk) align(m *allocator) {
	if c.headroom > 0 {
		c.n = uint32(copy(c.data(m), c.packed(m)))
		c.headroom = 0
	}
}

// move copies the chunk to the start or the end of a new pool block.
func (c *chunk) move(m *allocator, blockSize int, atEnd bool) {
	n := c.bytes()
	to := chunk{span: newSpan(m, min(blockSize, maxBlock), 0), count: c.count}
	if atEnd {
		to.n = uint32(m.blockSize(ref(to.at)))
		to.headroom = to.n - uint32(n)
	} else {
		to.n = uint32(n)
	}
	copy(to.packed(m), c.packed(m))
	c.free(m)
	*c = to
}

// truncate records that the Packed was shortened in place to p, and frees excess capacity.
func (c *chunk) truncate(m *allocator, p Packed) {
	if c.large != 0 {
		c.resize(m, len(p), 0)
		return
	}
	c.n = c.headroom + uint32(len(p))
	c.shrinkIfSparse(m)
}

func (c *chunk) shrinkIfSparse(m *allocator) {
	if n := c.bytes(); c.large == 0 && m.blockSize(ref(c.at)) > 2*n+wasteMin {
		c.move(m, n, false)
	}
}

func (c *chunk) shrinkToFit(m *allocator) {
	if n := c.bytes(); c.large == 0 && m.blockSize(ref(c.at)) > classSize(classOf(n)) {
		c.move(m, n, false)
	}
}

// fill initializes an empty chunk with count listpack-encoded elements.
func (c *chunk) fill(m *allocator, elements []byte, count int) {
	c.span = newSpan(m, listpack.FrameSize+len(elements), 0)
	p := c.data(m)
	copy(p[listpack.HeaderSize:], elements)
	p[len(p)-1] = listpack.Terminator
	Packed(p).Recount(count)
}
