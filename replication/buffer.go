package replication

import (
	"sync"
	"unsafe"

	"github.com/ringcache/ringcache/internal/prefetch"
)

// chunkSize is a buffer's allocation unit in bytes. One growing slice would copy up to 128 MB under a lock.
const chunkSize = 64 << 10

type chunk [chunkSize]byte

var chunkPool = sync.Pool{New: func() any { return new(chunk) }}

// zeroCopyMin is the size in bytes from which a stream borrows effects instead of copying them.
const zeroCopyMin = 1 << 20

// segment is a chunk of a buffer. A borrowed segment is always full, and points into the caller's immutable memory.
type segment struct {
	*chunk
	borrowed bool
}

// longGroup is an atomic group of effects of 1 MB or more. A replica is silent while it applies one.
type longGroup struct {
	bytes int
	end   uint64 // stream offset at which the group ends
}

// buffer holds the unacknowledged bytes of a stream, from offset base to end.
type buffer struct {
	list       []segment // list[head:] is in use; all but the last are full
	head       int
	longGroups []longGroup // unacknowledged, in stream order
	first      uint64      // offset of the first byte of list[head]
	base       uint64
	end        uint64
}

func (b *buffer) len() int { return int(b.end - b.base) }

// appendAhead is how many bytes ahead append prefetches. The sender's next atomic operation waits for its stores.
const appendAhead = 5 * cacheLine

const cacheLine = 64 // bytes

func (b *buffer) append(p []byte) {
	for len(p) > 0 {
		at := int(b.end - b.first)
		if at == (len(b.list)-b.head)*chunkSize {
			b.grow(segment{chunk: chunkPool.Get().(*chunk)})
		}
		free := b.list[b.head+at/chunkSize].chunk[at%chunkSize:]
		if len(free) > appendAhead { // two lines, because a typical effect is longer than one
			prefetch.Line(unsafe.Pointer(&free[appendAhead-cacheLine]))
			prefetch.Line(unsafe.Pointer(&free[appendAhead]))
		}
		n := copy(free, p)
		b.end += uint64(n)
		p = p[n:]
	}
}

// appendZeroCopy is like append, but borrows full chunks of p instead of copying them. p must never change again.
func (b *buffer) appendZeroCopy(p []byte) {
	free := min((len(b.list)-b.head)*chunkSize-int(b.end-b.first), len(p))
	b.append(p[:free])
	p = p[free:]
	for ; len(p) >= chunkSize; p = p[chunkSize:] {
		b.grow(segment{(*chunk)(p), true})
		b.end += chunkSize
	}
	b.append(p)
}

// markGroup records the n bytes just appended as a longGroup, if n is large enough.
func (b *buffer) markGroup(n int) {
	if n >= zeroCopyMin {
		b.longGroups = append(b.longGroups, longGroup{n, b.end})
	}
}

// longest returns the size of the longest unacknowledged group that ends at or before upTo.
func (b *buffer) longest(upTo uint64) (bytes int) {
	for _, r := range b.longGroups {
		if r.end > upTo {
			break
		}
		bytes = max(bytes, r.bytes)
	}
	return bytes
}

// grow adds a segment, compacting the list first if that avoids an allocation.
func (b *buffer) grow(c segment) {
	if b.head > 0 && len(b.list) == cap(b.list) {
		n := copy(b.list, b.list[b.head:])
		clear(b.list[n:])
		b.list, b.head = b.list[:n], 0
	}
	b.list = append(b.list, c)
}

// copy appends up to limit bytes to dst, starting at the offset from, which must be between base and end.
func (b *buffer) copy(dst []byte, from uint64, limit int) []byte {
	for limit > 0 && from < b.end {
		at := int(from - b.first)
		p := b.list[b.head+at/chunkSize].chunk[at%chunkSize:]
		p = p[:min(len(p), limit, int(b.end-from))]
		dst = append(dst, p...)
		from += uint64(len(p))
		limit -= len(p)
	}
	return dst
}

// release discards the bytes before the offset upTo.
func (b *buffer) release(upTo uint64) {
	b.base = upTo
	for len(b.longGroups) > 0 && b.longGroups[0].end <= upTo {
		b.longGroups = b.longGroups[1:]
	}
	for b.head < len(b.list) && b.base-b.first >= chunkSize {
		b.freeFirst()
	}
	if b.base == b.end {
		b.first = b.end // reuse the last chunk from its start
	}
}

func (b *buffer) freeFirst() {
	if c := b.list[b.head]; !c.borrowed {
		chunkPool.Put(c.chunk)
	}
	b.list[b.head] = segment{}
	b.head++
	b.first += chunkSize
}

// shrink frees the remaining chunk of an empty buffer.
func (b *buffer) shrink() {
	if b.base != b.end {
		return
	}
	for b.head < len(b.list) {
		b.freeFirst()
	}
	b.list, b.head, b.first = nil, 0, b.end
}
