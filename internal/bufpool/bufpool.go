// Package bufpool recycles the byte buffers of one event loop.
//
// Replies pass through several buffers on their way to a client. If append grew them, values of a few kilobytes would
// spend more time in page faults and garbage collection than in the network stack. So buffers grow through a [Pool].
package bufpool

import (
	"math/bits"

	"github.com/ringcache/ringcache/internal/longcopy"
)

const (
	minShift = 6  // the smallest class has 64 bytes
	classes  = 15 // up to MaxSize

	// MaxSize is the capacity of the largest class, in bytes. Larger buffers are left to the garbage collector.
	MaxSize = 1 << (minShift + classes - 1)

	// A class keeps at most classBytes bytes in classBuffers buffers: enough for the replies to deep pipelines.
	classBytes, classBuffers = 8 << 20, 4096

	// lastBufferGrace is for how many calls of Shrink a class keeps its last buffer unused. Otherwise a client that
	// sends a few requests per second would allocate for each.
	lastBufferGrace = 100
)

// A Pool keeps unused buffers. Unlike sync.Pool it needs no synchronization, survives garbage collections, and is
// strictly LIFO, so the next buffer is probably in the CPU cache. The zero value is empty. It is not safe for
// concurrent use.
//
// A buffer's class is the power of two at or below its capacity, so buffers grown by append fit too.
type Pool struct {
	classes [classes]class
	bytes   int // total capacity of the unused buffers

	// Limit bounds the total capacity of the unused buffers, in bytes. 0 leaves only the limits of the classes.
	Limit int
}

// Bytes returns the total capacity of the unused buffers.
func (p *Pool) Bytes() int { return p.bytes }

type class struct {
	free  [][]byte
	bytes int // total capacity of free
	idle  int // minimum len(free) since the last Shrink
	grace int // calls of Shrink since free was last empty
}

// Get returns an empty buffer with a capacity of n bytes or more.
func (p *Pool) Get(n int) []byte {
	i := bits.Len(uint(max(n, 1)-1) >> minShift)
	if i >= classes {
		return longcopy.Alloc(n)
	}
	c := &p.classes[i]
	k := len(c.free) - 1
	if k < 0 {
		return make([]byte, 0, 1<<(minShift+i))
	}
	b := c.free[k]
	c.free[k] = nil
	c.free = c.free[:k]
	c.bytes -= cap(b)
	p.bytes -= cap(b)
	c.idle = min(c.idle, k)
	return b
}

// Put keeps b for reuse, unless its class is full. Nothing may refer to b afterwards.
func (p *Pool) Put(b []byte) {
	i := bits.Len(uint(cap(b))>>minShift) - 1
	if i < 0 || i >= classes {
		return
	}
	if poison {
		clear(b)
	}
	c := &p.classes[i]
	classFits := c.bytes+cap(b) <= classBytes && len(c.free) < classBuffers
	// Each class may keep one buffer, so that those of an earlier load do not displace the ones in use.
	if classFits && (p.Limit == 0 || p.bytes+cap(b) <= p.Limit || len(c.free) == 0) {
		c.free = append(c.free, b[:0])
		c.bytes += cap(b)
		p.bytes += cap(b)
	}
}

// Grow returns the contents of b with capacity for n more bytes. If b is too small, Grow puts it into the pool.
func (p *Pool) Grow(b []byte, n int) []byte {
	if cap(b)-len(b) >= n {
		return b
	}
	size := len(b) + n
	if size > MaxSize {
		size += size / 4 // beyond the classes, grow geometrically to amortize the copying
	}
	grown := p.Get(size)
	if cap(b) > 0 {
		grown = longcopy.Append(grown, b)
		p.Put(b)
	}
	return grown
}

// Append is the built-in append, but grows b with [Pool.Grow] up to MaxSize.
func (p *Pool) Append(b, data []byte) []byte {
	if len(b)+len(data) > MaxSize {
		return longcopy.Append(b, data)
	}
	return append(p.Grow(b, len(data)), data...)
}

// Shrink drops an eighth of the buffers that were unused since the last call. If it is called periodically, an idle
// pool ends up empty.
func (p *Pool) Shrink() {
	for i := range p.classes {
		c := &p.classes[i]
		if c.grace++; c.idle == 0 {
			c.grace = 0
		}
		if len(c.free) == 1 && c.grace < lastBufferGrace {
			c.idle = 0
		}
		for range (c.idle + 7) / 8 {
			last := len(c.free) - 1
			c.bytes -= cap(c.free[last])
			p.bytes -= cap(c.free[last])
			c.free[last] = nil
			c.free = c.free[:last]
		}
		c.idle = len(c.free)
	}
}
