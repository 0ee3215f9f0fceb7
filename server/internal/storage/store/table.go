package store

import (
	"math/bits"
	"unsafe"
)

// table is the hash table of one slot in one database: a single segment, or a directory of segments by hash prefix
// (extendible hashing: Fagin, Nievergelt, Pippenger, Strong, 1979). A segment grows to maxSegment buckets and then
// splits, and small siblings merge. So an insert rehashes at most one segment, and memory tracks the key count closely.
// The struct takes 32 bytes.
type table struct {
	root  segment  // the only segment; with a directory, root.used instead counts the segments at full depth
	dir   *segment // 1<<depth segments, in the order of hashes; nil at depth 0
	keys  uint32
	depth uint32
}

const (
	dirEntry   = 16 // size of a directory entry in bytes
	dirMinFill = 8  // keys per directory entry required for doubling; bounds the directory if prefixes collide
	dirKeep    = 32 // keys per entry at which the directory is not halved, as it would soon double again
	maxDepth   = 28 // longest hash prefix, in bits
)

func (t *table) entryAt(i uint64) *segment {
	return (*segment)(unsafe.Add(unsafe.Pointer(t.dir), i*dirEntry))
}

// segment returns any copy of the segment descriptor for hash.
func (t *table) segment(hash uint64) *segment {
	if t.depth == 0 {
		return &t.root
	}
	return t.entryAt(hash >> ((64 - t.depth) & 63))
}

// copies returns the index of the first copy in the directory of the segment for a hash, and how many there are.
func (t *table) copies(hash uint64) (first, n uint64) {
	if t.depth == 0 {
		return 0, 1
	}
	i := hash >> (64 - t.depth)
	n = 1 << (t.depth - t.entryAt(i).depth)
	return i &^ (n - 1), n
}

// canonical returns the first copy of the segment descriptor for hash, whose used field is maintained.
func (t *table) canonical(hash uint64) *segment {
	if t.depth == 0 {
		return &t.root
	}
	first, _ := t.copies(hash)
	return t.entryAt(first)
}

// put replaces all copies of the segment for a hash.
func (t *table) put(hash uint64, s segment) {
	if t.depth == 0 {
		t.root = s
		return
	}
	first, n := t.copies(hash)
	for i := range n {
		*t.entryAt(first + i) = s
	}
}

// insert adds an entry for a new key, and returns the table's growth in bytes.
func (t *table) insert(ks *Keyspace, p *pool, hash uint64, r ref) (bytes int) {
	s := t.canonical(hash)
	for s.used >= capacity(s.n) || s.n == 0 {
		bytes += t.grow(ks, p, hash)
		s = t.canonical(hash)
	}
	s.insert(p, fragment(hash, s.depth), r)
	s.used++
	t.keys++
	return bytes
}

// grow enlarges or splits the segment for hash, and returns the table's growth in bytes.
func (t *table) grow(ks *Keyspace, p *pool, hash uint64) (bytes int) {
	s := *t.canonical(hash)
	if s.n >= maxSegment && s.depth < maxDepth &&
		(s.depth < t.depth || t.keys >= dirMinFill<<t.depth) {
		return t.split(ks, p, hash)
	}
	return t.resize(p, hash, bucketsFor(s.used+1))
}

// resize gives the segment for a hash n buckets.
func (t *table) resize(p *pool, hash uint64, n uint32) (bytes int) {
	s := *t.canonical(hash)
	to := segment{at: p.allocSegment(n), n: n, depth: s.depth}
	bytes = segmentBytes(n)
	if s.n > 0 {
		s.moveTo(p, &to)
		p.freeSegment(s.at, s.n)
		bytes -= segmentBytes(s.n)
	}
	t.put(hash, to)
	return bytes
}

// A presized table averages between reservedFill/2 and reservedFill keys per segment; segments that get more grow as
// usual. Reserve presizes for at most maxReserved keys, because more would stall clients.
const (
	reservedFill         = 144
	reservedSpareDivisor = 16 // each segment gets 1/16 extra capacity
	maxReserved          = 1 << 14
)

// reserve presizes an empty table, and returns the bytes allocated.
func (t *table) reserve(p *pool, keys uint32) (bytes int) {
	if keys <= capacity(maxSegment) {
		return t.resize(p, 0, bucketsFor(keys))
	}
	dir := planSegments(keys)
	p.allocSegments(dir)
	return t.install(dir)
}

// planSegments returns the directory for a table that needs several segments, without allocating the segments.
func planSegments(keys uint32) []segment {
	depth := uint32(bits.Len32((keys - 1) / reservedFill))
	dir := make([]segment, 1<<depth)
	share := keys >> depth
	n := bucketsFor(min(share+share/reservedSpareDivisor, capacity(maxSegment)))
	for i := range dir {
		dir[i] = segment{n: n, depth: depth}
	}
	return dir
}

func (p *pool) allocSegments(list []segment) {
	for i := range list {
		list[i].at = p.allocSegment(list[i].n)
	}
}

// install makes a fully allocated directory that of an empty table, and returns its total size in bytes.
func (t *table) install(dir []segment) (bytes int) {
	t.dir, t.depth, t.root.used = &dir[0], dir[0].depth, uint32(len(dir))
	return len(dir) * (segmentBytes(dir[0].n) + dirEntry)
}

// split divides a segment by the next hash bit. It rehashes the keys, because the new fragments need one more bit.
func (t *table) split(ks *Keyspace, p *pool, hash uint64) (bytes int) {
	if t.canonical(hash).depth == t.depth {
		bytes += t.double()
	}
	s := *t.canonical(hash)
	first, copies := t.copies(hash)
	var n [2]uint32
	s.each(p, func(frag uint32, _ ref) { n[frag>>(fragBits-1)]++ })
	var half [2]segment
	for i := range half {
		buckets := bucketsFor(n[i])
		half[i] = segment{at: p.allocSegment(buckets), n: buckets, depth: s.depth + 1}
		bytes += segmentBytes(buckets)
	}
	s.each(p, func(frag uint32, r ref) {
		to := &half[frag>>(fragBits-1)]
		to.insert(p, fragment(ks.hash(entry{p.at(r)}.key()), to.depth), r)
		to.used++
	})
	p.freeSegment(s.at, s.n)
	bytes -= segmentBytes(s.n)
	for i := range copies {
		*t.entryAt(first + i) = half[i/(copies/2)]
	}
	if copies == 2 {
		t.root.used += 2
	}
	return bytes
}

// double makes the directory twice as long.
func (t *table) double() (bytes int) {
	if t.depth == 0 {
		dir := make([]segment, 2)
		dir[0], dir[1] = t.root, t.root
		t.dir, t.depth, t.root = &dir[0], 1, segment{}
		return 2 * dirEntry
	}
	old := unsafe.Slice(t.dir, 1<<t.depth)
	dir := make([]segment, 2*len(old))
	for i := range old {
		dir[2*i], dir[2*i+1] = old[i], old[i]
	}
	t.dir, t.root.used = &dir[0], 0
	t.depth++
	return len(old) * dirEntry
}

// replace points the index at entry to instead of the existing entry from.
func (t *table) replace(p *pool, hash uint64, from, to ref) {
	s := t.segment(hash)
	i, slot := s.locate(p, hash, from)
	b := s.bucket(p, i)
	b.refs[slot] = b.refs[slot]&^refMask | uint32(to)
}

// remove removes an existing entry, and returns the change in the table's size in bytes.
func (t *table) remove(p *pool, hash uint64, r ref) (bytes int) {
	s := t.canonical(hash)
	at, slot := s.locate(p, hash, r)
	s.remove(p, hash, at, slot)
	s.used--
	t.keys--
	switch {
	case t.keys == 0:
		return t.clear(p)
	case p.reserveOnly(): // shrinking would need a new block
		return 0
	case s.depth > 0 && s.used <= mergeAt:
		if bytes, merged := t.merge(p, hash); merged {
			return bytes
		}
	}
	if t.depth > 0 {
		bytes = t.halve()
		s = t.canonical(hash)
	}
	if s.n > 1 && s.used*shrinkAt < capacity(s.n) {
		bytes += t.resize(p, hash, bucketsFor(s.used+s.used/shrinkSlack+1))
	}
	return bytes
}

// Hysteresis, so that adding and removing one key does not rebuild a segment each time: a segment shrinks when under
// half full, to a quarter more than it needs, and siblings merge when together they are at most half the split size.
const (
	shrinkAt    = 2
	shrinkSlack = 4
	mergeAt     = maxSegment * bucketSlots * 7 / 8 / 4 // siblings merge if neither has more entries than this
)

// merge joins the segment for hash with its sibling, whose prefix differs in the last bit, if both are small.
func (t *table) merge(p *pool, hash uint64) (bytes int, merged bool) {
	s := *t.canonical(hash)
	bit := uint64(1) << (64 - s.depth)
	other := *t.canonical(hash ^ bit)
	if other.depth != s.depth || other.used > mergeAt {
		return 0, false
	}
	lo, hi := s, other
	if hash&bit != 0 {
		lo, hi = other, s
	}
	n := bucketsFor(lo.used + hi.used + (lo.used+hi.used)/shrinkSlack + 1)
	to := segment{at: p.allocSegment(n), n: n, depth: s.depth - 1, used: lo.used + hi.used}
	bytes = segmentBytes(n) - segmentBytes(lo.n) - segmentBytes(hi.n)
	lo.each(p, func(frag uint32, r ref) { to.insert(p, frag>>1, r) })
	hi.each(p, func(frag uint32, r ref) { to.insert(p, frag>>1|1<<(fragBits-1), r) })
	p.freeSegment(lo.at, lo.n)
	p.freeSegment(hi.at, hi.n)
	first, n1 := t.copies(hash &^ bit)
	for i := range 2 * n1 {
		*t.entryAt(first + i) = to
	}
	if n1 == 1 {
		t.root.used -= 2
	}
	return bytes + t.halve(), true
}

// halve shortens the directory while no segment needs its length.
func (t *table) halve() (bytes int) {
	for t.depth > 0 && t.root.used == 0 && t.keys < dirKeep<<t.depth {
		old := unsafe.Slice(t.dir, 1<<t.depth)
		bytes -= len(old) / 2 * dirEntry
		if t.depth--; t.depth == 0 {
			t.root, t.dir = old[0], nil
			return bytes - dirEntry
		}
		dir := make([]segment, len(old)/2)
		for i := range dir {
			dir[i] = old[2*i]
			if dir[i].depth == t.depth {
				t.root.used++
			}
		}
		t.dir = &dir[0]
	}
	return bytes
}

// clear frees the segments of a table without keys.
func (t *table) clear(p *pool) (bytes int) {
	for i, n := uint64(0), uint64(1)<<t.depth; i < n; {
		s := &t.root
		if t.depth > 0 {
			s = t.entryAt(i)
		}
		if s.n > 0 {
			p.freeSegment(s.at, s.n)
			bytes -= segmentBytes(s.n)
		}
		i += 1 << (t.depth - s.depth)
	}
	if t.depth > 0 {
		bytes -= dirEntry << t.depth
	}
	*t = table{}
	return bytes
}
