package netloop

import (
	"math/bits"

	"github.com/ringcache/ringcache/internal/longcopy"
)

// A bufferPool keeps one loop's output buffers between batches. Unlike sync.Pool it needs no synchronization, survives
// garbage collections, and is strictly LIFO, so the next buffer is probably in the CPU cache.
//
// A buffer's class is the power of two at or below its capacity, so buffers grown by append fit too. Each tick drops an
// eighth of the unused buffers, so an idle loop keeps nothing.
type bufferPool struct {
	classes [poolClasses]poolClass
}

type poolClass struct {
	free  [][]byte
	bytes int // total capacity of free
	idle  int // minimum len(free) since the last tick
}

const (
	poolMinShift = 12 // the smallest class is one 4 KB page, enough for a typical pipeline
	poolClasses  = 9  // 4 KB to 1 MB; larger outputs are rare enough for the garbage collector

	// poolClassBytes bounds what one class keeps: one 4 KB buffer for each of eventsPerBatch connections.
	poolClassBytes = eventsPerBatch << poolMinShift

	// maxHintClass caps a sizeHint at 64 KB, because one batch may use eventsPerBatch such buffers.
	maxHintClass = 4
)

// get returns an empty buffer with a capacity of n bytes or more.
func (p *bufferPool) get(n int) []byte {
	i := classAbove(n)
	if i >= poolClasses {
		return longcopy.Alloc(n)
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

// put returns b to the pool, unless its class is full.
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

// sizeHint is the size class of a connection's recent outputs, used for its next buffer. It is per connection: a
// loop-wide hint would follow the busy peer links, and give 64 KB to each of a thousand small clients.
type sizeHint uint8

func (p *bufferPool) getHinted(u sizeHint) []byte { return p.get(1 << (poolMinShift + int(u))) }

// note records an output of n bytes. The hint rises immediately, and decays one class at a time.
func (h *sizeHint) note(n int) {
	now := sizeHint(min(classAbove(n), maxHintClass))
	if now < *h {
		now = *h - 1
	}
	*h = now
}

// tick drops an eighth of the buffers that were unused since the last tick.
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
