package store

import (
	"iter"
	"math"
	"slices"
	"sort"
	"unsafe"
)

// A pending entries list (PEL) is a sorted array of pointer-free records, split into chunks of one block each. A group
// stores full records, and a consumer only their IDs. IDs are mostly appended at the end and removed from the front,
// but any ID is found by two binary searches.

// pending is a record of a group: an entry that was delivered and is not acknowledged. 48 bytes.
type pending struct {
	id       StreamID
	time     int64  // last delivery, unix ms
	count    int64  // number of times delivered
	serial   uint64 // position among the group's deliveries and releases
	consumer uint32
}

// noConsumer is the consumer of an entry that XNACK has released.
const noConsumer = math.MaxUint32

// record is a type whose first field is the key by which a list sorts it.
type record interface {
	pending | StreamID | idleRecord
}

// keyOf returns a record's key. Unlike a method of T, it is inlined, and does not copy the record.
func keyOf[T record](r *T) StreamID { return *(*StreamID)(unsafe.Pointer(r)) }

const recordChunk = 4096 // maximum chunk size in bytes

// records is a list sorted by ID, in non-empty chunks.
type records[T record] struct {
	dir []recordDir
	n   int
}

// recordDir is a chunk in the directory: 32 bytes.
type recordDir struct {
	first StreamID // at most the chunk's lowest ID, and above all IDs of earlier chunks
	data  span
}

// recordAt is a record's position or insertion point.
type recordAt struct{ chunk, i int }

// perChunk is the number of records in a full chunk.
func (l *records[T]) perChunk() int {
	var zero T
	return recordChunk / int(unsafe.Sizeof(zero))
}

func (l *records[T]) chunks() int { return len(l.dir) }

func (l *records[T]) evacuate(m *allocator, i int) { l.dir[i].data.evacuate(m) }

// chunk returns the records of chunk i, which alias pool memory.
func (l *records[T]) chunk(m *allocator, i int) []T {
	var zero T
	d := &l.dir[i].data
	return unsafe.Slice((*T)(d.pointer(m)), int(d.n)/int(unsafe.Sizeof(zero)))
}

// all yields the records in order. The list must not change meanwhile.
func (l *records[T]) all(m *allocator) iter.Seq[T] {
	return func(yield func(T) bool) {
		for i := range l.dir {
			for _, r := range l.chunk(m, i) {
				if !yield(r) {
					return
				}
			}
		}
	}
}

// seek returns the position of the first record at or after id. If there is none, its chunk is len(l.dir).
func (l *records[T]) seek(m *allocator, id StreamID) recordAt {
	at, _ := l.find(m, id)
	if at.chunk < len(l.dir) && at.i == len(l.chunk(m, at.chunk)) {
		return recordAt{at.chunk + 1, 0}
	}
	return at
}

// find returns the position of id, or its insertion point and false.
func (l *records[T]) find(m *allocator, id StreamID) (at recordAt, found bool) {
	if len(l.dir) == 0 {
		return at, false
	}
	n := len(l.dir) - 1
	if id.Less(l.dir[n].first) {
		n = max(0, sort.Search(n, func(i int) bool { return id.Less(l.dir[i].first) })-1)
	}
	c := l.chunk(m, n)
	if last := len(c) - 1; keyOf(&c[last]).Less(id) { // fast path: most IDs are appended
		return recordAt{n, last + 1}, false
	}
	i := sort.Search(len(c), func(i int) bool { return !keyOf(&c[i]).Less(id) })
	return recordAt{n, i}, keyOf(&c[i]) == id
}

// at returns the record at a position, or nil past the end.
func (l *records[T]) at(m *allocator, at recordAt) *T {
	if at.chunk >= len(l.dir) {
		return nil
	}
	return &l.chunk(m, at.chunk)[at.i]
}

func (l *records[T]) next(m *allocator, at recordAt) recordAt {
	if at.i+1 < len(l.chunk(m, at.chunk)) {
		return recordAt{at.chunk, at.i + 1}
	}
	return recordAt{at.chunk + 1, 0}
}

func (l *records[T]) get(m *allocator, id StreamID) *T {
	if at, found := l.find(m, id); found {
		return l.at(m, at)
	}
	return nil
}

func (l *records[T]) last(m *allocator) *T {
	c := l.chunk(m, len(l.dir)-1)
	return &c[len(c)-1]
}

// insert adds a record unless its ID exists, and reports whether it did.
func (l *records[T]) insert(s *Stream, r T) bool {
	at, found := l.find(&s.allocator, keyOf(&r))
	if found {
		return false
	}
	l.n++
	if len(l.dir) == 0 {
		l.grow(s, 0, keyOf(&r))
		l.put(s, at, r)
		return true
	}
	if n := len(l.chunk(&s.allocator, at.chunk)); n == l.perChunk() {
		if at.chunk == len(l.dir)-1 && at.i == n {
			at = recordAt{at.chunk + 1, 0}
			l.grow(s, at.chunk, keyOf(&r))
		} else {
			at = l.split(s, at)
		}
	}
	l.put(s, at, r)
	return true
}

// put inserts a record into a chunk that is not full.
func (l *records[T]) put(s *Stream, at recordAt, r T) {
	d := &l.dir[at.chunk]
	size := int(unsafe.Sizeof(r))
	n := int(d.data.n) + size
	d.data.resize(&s.allocator, n, min(n/2, max(0, recordChunk-n)))
	c := l.chunk(&s.allocator, at.chunk)
	copy(c[at.i+1:], c[at.i:])
	c[at.i] = r
	if keyOf(&r).Less(d.first) {
		d.first = keyOf(&r)
	}
}

// grow adds an empty chunk to the directory.
func (l *records[T]) grow(s *Stream, i int, first StreamID) {
	was := cap(l.dir)
	l.dir = slices.Insert(l.dir, i, recordDir{first: first})
	s.account((cap(l.dir) - was) * int(unsafe.Sizeof(recordDir{})))
}

// split halves a full chunk, and returns the adjusted position.
func (l *records[T]) split(s *Stream, at recordAt) recordAt {
	c := l.chunk(&s.allocator, at.chunk)
	half := len(c) / 2
	l.grow(s, at.chunk+1, keyOf(&c[half]))
	size := int(unsafe.Sizeof(c[0]))
	from, to := &l.dir[at.chunk].data, &l.dir[at.chunk+1].data
	b := from.data(&s.allocator)
	*to = newSpan(&s.allocator, len(b)-half*size, 0)
	copy(to.data(&s.allocator), b[half*size:])
	from.resize(&s.allocator, half*size, 0)
	if at.i > half {
		return recordAt{at.chunk + 1, at.i - half}
	}
	return at
}

// remove removes the record with an id, and reports whether there was one.
func (l *records[T]) remove(s *Stream, id StreamID) bool {
	at, found := l.find(&s.allocator, id)
	if found {
		l.cut(s, at)
	}
	return found
}

// cut removes the record at a position.
func (l *records[T]) cut(s *Stream, at recordAt) {
	c := l.chunk(&s.allocator, at.chunk)
	l.n--
	if len(c) == 1 {
		l.drop(s, at.chunk)
		return
	}
	size := int(unsafe.Sizeof(c[0]))
	copy(c[at.i:], c[at.i+1:])
	d := &l.dir[at.chunk].data
	d.resize(&s.allocator, (len(c)-1)*size, 0)
	if int(d.n) < recordChunk/4 && at.chunk+1 < len(l.dir) { // merge two small chunks
		if other := &l.dir[at.chunk+1].data; int(other.n) < recordChunk/4 {
			n := int(d.n)
			copy(d.resize(&s.allocator, n+int(other.n), 0)[n:], other.data(&s.allocator))
			l.drop(s, at.chunk+1)
		}
	}
}

// drop removes a chunk.
func (l *records[T]) drop(s *Stream, i int) {
	l.dir[i].data.free(&s.allocator)
	was := cap(l.dir)
	if i == 0 {
		l.dir = l.dir[1:]
	} else {
		l.dir = slices.Delete(l.dir, i, i+1)
	}
	if cap(l.dir) > 4*len(l.dir)+8 {
		l.dir = append(make([]recordDir, 0, len(l.dir)+len(l.dir)/4), l.dir...)
	}
	s.account((cap(l.dir) - was) * int(unsafe.Sizeof(recordDir{})))
}

// release frees up to budget chunks, and reports whether none is left.
func (l *records[T]) release(s *Stream, budget int) (done bool) {
	for ; budget > 0 && len(l.dir) > 0; budget-- {
		n := len(l.dir) - 1
		l.dir[n].data.free(&s.allocator)
		l.dir = l.dir[:n]
	}
	if len(l.dir) > 0 {
		return false
	}
	s.account(-cap(l.dir) * int(unsafe.Sizeof(recordDir{})))
	*l = records[T]{}
	return true
}
