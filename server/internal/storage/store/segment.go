package store

import (
	"math/bits"
	"unsafe"

	"github.com/ringcache/ringcache/internal/prefetch"
)

// A segment is a small hash table of n contiguous buckets, for the hashes with a given prefix of depth bits. The next
// fragBits bits are an entry's fragment. Its home bucket is fragment*n >> fragBits, so buckets are in hash order for
// any n, and a segment can grow a bucket or two at a time. Collisions probe the next buckets, wrapping around.
//
// A bucket stores 12 refs (29 bits) and their fragments (the low 8 bits as a tag, the upper 3 above the ref). So a
// segment is resized or merged without reading entries, and a lookup rarely compares a wrong key.
//
// overflow counts the entries that probed past a bucket, and a search ends where it is 0, as in F14:
// https://engineering.fb.com/2019/04/25/developer-tools/f14/

const (
	bucketSlots = 12
	bucketSize  = 64 // bytes

	tagBits  = 8
	fragBits = tagBits + 32 - refBits // 11 hash bits are stored per entry
)

// bucket is one cache line of pool memory.
type bucket struct {
	tags     [bucketSlots]uint8
	used     uint16 // bitmap of the occupied positions
	overflow uint8  // entries that probed past this bucket; sticks at maxOverflow
	_        uint8
	refs     [bucketSlots]uint32 // the fragment's upper bits, and the entry's ref
}

const (
	allUsed     = 1<<bucketSlots - 1
	maxOverflow = 255
)

// segment is a segment's descriptor. A directory repeats it for each matching prefix; only the first maintains used.
type segment struct {
	at    ref    // the first bucket; 0 = none
	used  uint32 // number of entries
	n     uint32 // number of buckets
	depth uint32 // length in bits of the hash prefix that all entries share
}

// segmentSteps are the sizes of a segment in buckets; all of them are size classes of the pools.
var segmentSteps = [...]uint32{1, 2, 3, 4, 5, 6, 7, 8, 10, 12, 14, 16}

const maxSegment = 16 // a segment with this many buckets is normally split instead of grown

// capacity returns how many entries n buckets hold before they must grow: 7/8 of the positions, or all if n is 1.
func capacity(n uint32) uint32 {
	if n == 1 {
		return bucketSlots
	}
	return n * bucketSlots * 7 / 8
}

// bucketsFor returns the smallest segment size that holds n entries.
func bucketsFor(n uint32) uint32 {
	for _, s := range segmentSteps {
		if n <= capacity(s) {
			return s
		}
	}
	// An oversized segment: many hashes share a prefix. Round up to a block size, or to whole pages.
	bytes := int(n) * bucketSize * 8 / (7 * bucketSlots)
	if bytes+bucketSize <= maxBlock {
		return uint32(classSize(classOf(bytes+bucketSize)) / bucketSize)
	}
	pages := (bytes+bucketSize)/pageSize + 1
	return uint32(pages * pageSize / bucketSize)
}

func (p *pool) allocSegment(n uint32) ref {
	var r ref
	if bytes := int(n) * bucketSize; bytes <= maxBlock {
		r = p.alloc(classOf(bytes))
	} else {
		r = p.allocRun(bytes / pageSize)
	}
	clear(bytesAt(p.at(r), int(n)*bucketSize))
	return r
}

func (p *pool) freeSegment(r ref, n uint32) {
	if bytes := int(n) * bucketSize; bytes <= maxBlock {
		p.free(r)
	} else {
		p.freeRun(r, bytes/pageSize)
	}
}

func segmentBytes(n uint32) int {
	if bytes := int(n) * bucketSize; bytes <= maxBlock {
		return classSize(classOf(bytes))
	}
	return int(n) * bucketSize
}

func (s *segment) bucket(p *pool, i uint32) *bucket {
	return (*bucket)(unsafe.Add(p.at(s.at), uintptr(i)*bucketSize))
}

// fragment returns the fragBits bits of hash that follow a prefix of depth bits.
func fragment(hash uint64, depth uint32) uint32 {
	return uint32(hash << (depth & 63) >> (64 - fragBits))
}

func homeBucket(frag, n uint32) uint32 { return uint32(uint64(frag) * uint64(n) >> fragBits) }

func (b *bucket) frag(i int) uint32 { return b.refs[i]>>refBits<<tagBits | uint32(b.tags[i]) }

func (b *bucket) put(i int, frag uint32, r ref) {
	b.tags[i] = uint8(frag)
	b.refs[i] = uint32(r) | frag>>tagBits<<refBits
	b.used |= 1 << i
}

// locate returns the position of entry r, which must be in the segment.
func (s *segment) locate(p *pool, hash uint64, r ref) (bucket uint32, slot int) {
	i := homeBucket(fragment(hash, s.depth), s.n)
	for range s.n {
		b := s.bucket(p, i)
		for u := b.used; u != 0; u &= u - 1 {
			if j := bits.TrailingZeros16(u); ref(b.refs[j]&refMask) == r {
				return i, j
			}
		}
		if i++; i == s.n {
			i = 0
		}
	}
	panic("store: an entry is not in its segment")
}

// insert adds an entry. The segment must not be full.
func (s *segment) insert(p *pool, frag uint32, r ref) {
	i := homeBucket(frag, s.n)
	for {
		b := s.bucket(p, i)
		if b.used != allUsed {
			b.put(bits.TrailingZeros16(^b.used), frag, r)
			return
		}
		if b.overflow < maxOverflow {
			b.overflow++
		}
		if i++; i == s.n {
			i = 0
		}
	}
}

// remove clears a position, and decrements the overflow counts along the entry's probe sequence.
func (s *segment) remove(p *pool, hash uint64, at uint32, slot int) {
	b := s.bucket(p, at)
	b.used &^= 1 << slot
	b.tags[slot], b.refs[slot] = 0, 0
	for i := homeBucket(fragment(hash, s.depth), s.n); i != at; {
		if b := s.bucket(p, i); b.overflow < maxOverflow {
			b.overflow--
		}
		if i++; i == s.n {
			i = 0
		}
	}
}

// each calls fn with every entry and its fragment.
func (s *segment) each(p *pool, fn func(frag uint32, r ref)) {
	s.prefetchEntries(p, 0)
	for i := range s.n {
		s.prefetchEntries(p, i+1)
		b := s.bucket(p, i)
		for u := b.used; u != 0; u &= u - 1 {
			j := bits.TrailingZeros16(u)
			fn(b.frag(j), ref(b.refs[j]&refMask))
		}
	}
}

// prefetchEntries prefetches the entries of bucket i, if it exists. They are scattered in memory.
func (s *segment) prefetchEntries(p *pool, i uint32) {
	if i >= s.n {
		return
	}
	b := s.bucket(p, i)
	for u := b.used; u != 0; u &= u - 1 {
		at := p.at(ref(b.refs[bits.TrailingZeros16(u)] & refMask))
		prefetch.Line(at)
		prefetch.Line(unsafe.Add(at, entryPrefetchOffset))
	}
}

// moveTo puts all entries of s into another, empty segment of the same depth.
func (s *segment) moveTo(p *pool, to *segment) {
	for i := range s.n {
		b := s.bucket(p, i)
		for u := b.used; u != 0; u &= u - 1 {
			j := bits.TrailingZeros16(u)
			to.insert(p, b.frag(j), ref(b.refs[j]&refMask))
		}
	}
	to.used = s.used
}
