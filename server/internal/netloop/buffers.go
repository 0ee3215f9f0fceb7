package netloop

import (
	"math/bits"

	"github.com/ringcache/ringcache/internal/longcopy"
)

// A bufferPool keeps output buffers of one loop between batches. It needs no lock. It hands out the buffer that was
// returned last, whose memory is most likely still in the processor's cache. sync.Pool does neither, and loses its buffers
// with every other run of the garbage collector.
//
// Buffers are kept by the power of two at or below their capacity, so that there is also a place for buffers that append
// has enlarged. If a size was not needed for a while, an eighth of its buffers is dropped at each tick, so an idle loop
// keeps nothing.
type bufferPool struct {
	classes [poolClasses]poolClass
}

type poolClass struct {
	free  [][]byte
	bytes int // capacity of all of free
	idle  int // the fewest that were free at any time since the last tick
}

const (
	poolMinShift = 12 // the smallest class is 4 KB: one page, or a pipeline of 16 small replies several times over
	poolClasses  = 9  // 4 KB to 1 MB; larger outputs are rare enough for the garbage collector

	// poolClassBytes bounds what one class keeps: one 4 KB buffer for each of eventsPerBatch connections.
	poolClassBytes = eventsPerBatch << poolMinShift

	// maxLent is the class of the largest buffers that are lent without being asked for, 64 KB: in the worst batch
	// eventsPerBatch of them are out at once.
	maxLent = 4
)

// get returns an empty buffer with a capacity of n bytes or more.
func (p *bufferPool) get(n int) []byte {
	i := classAbove(n)
	if i >= poolClasses {
		return longcopy.Room(n)
	}
	class := &p.classes[i]
	k := len(class.free) - 1
	if k < 0 {
		return make([]byte, 0, 1<<(poolMinShift+i))
	}
	b := class.free[k]
	class.free[k] = nil
	class.free = class.free[:k]
	class.bytes -= cap(b)
	class.idle = min(class.idle, k)
	return b
}

// put takes a buffer back, or leaves it to the garbage collector if there is enough of its class.
func (p *bufferPool) put(b []byte) {
	i := bits.Len(uint(cap(b))) - 1 - poolMinShift
	if i < 0 || i >= poolClasses {
		return
	}
	class := &p.classes[i]
	if class.bytes+cap(b) <= poolClassBytes {
		class.free = append(class.free, b[:0])
		class.bytes += cap(b)
	}
}

// usual is the size of a connection's recent outputs. The next output, whose size is not known, begins with a buffer of
// that size, so that append seldom has to enlarge it. A common value for all connections of a loop would follow the
// busiest ones, such as those to other nodes, and a thousand clients with replies of a few bytes would get 64 KB each.
type usual uint8

// lend returns an empty buffer for the next output.
func (p *bufferPool) lend(u usual) []byte { return p.get(1 << (poolMinShift + int(u))) }

// note remembers the size of an output. After larger ones, the remembered size falls step by step.
func (u *usual) note(n int) {
	now := usual(min(classAbove(n), maxLent)) //nolint:gosec // at most maxLent
	if now < *u {
		now = *u - 1
	}
	*u = now
}

// tick lets go of buffers that nobody needed.
func (p *bufferPool) tick() {
	for i := range p.classes {
		class := &p.classes[i]
		for range (class.idle + 7) / 8 {
			last := len(class.free) - 1
			class.bytes -= cap(class.free[last])
			class.free[last] = nil
			class.free = class.free[:last]
		}
		class.idle = len(class.free)
	}
}

// classAbove returns the smallest class whose buffers hold n bytes, poolClasses or more if there is none.
func classAbove(n int) int { return max(0, bits.Len(uint(max(n, 1)-1))-poolMinShift) }
