package store

import (
	"slices"
	"unsafe"
)

// quicklist is the large form of a list: a sequence of chunks, each a [Packed] in its own block, bounded by
// list-max-listpack-size. A larger element gets a chunk to itself.
//
//	groups (Go heap)          up to 64 descriptors (pool)     chunk (pool or large block)
//	| block, 64, 51_200 |---->| block, headroom, count |----> | free | Packed of 800 elements | free |
//	| block,  3,  2_400 |     | ...                    |
//
// Both ends take constant time. Seeking scans the groups from the nearer end, then a group's chunks, then one chunk:
// about 1000, 64 and 40 steps for ten million 100-byte elements. Adding or removing a chunk shifts only its group's
// descriptors. A chunk in a pool block may have headroom, so that pushes and pops on the left move only the header.
//
// Chunk boundaries depend on the list's history, and must not affect behaviour: a replica's may differ.
type quicklist struct {
	allocator
	groups []group // in list order; no group is empty
	n      int     // number of elements
	size   int     // total encoded size of the elements

	releasing bool // being freed; the counts are no longer maintained
}

// group is a run of chunks: 16 bytes of the Go heap.
type group struct {
	at     ref    // block of chunk descriptors
	chunks uint32 // descriptors in use
	n      int    // total elements
}

// chunk is the 24-byte descriptor of a non-empty Packed.
type chunk struct {
	span            // the chunk's memory, including the headroom
	headroom uint32 // free bytes before the Packed
	count    uint32 // number of elements
}

// chunkPos is a chunk's position: its group's index, and its index in the group.
type chunkPos struct{ group, chunk int }

const (
	groupMax        = 64 // maximum chunks per group
	groupMin        = 2  // minimum capacity of a group
	chunkGroupBytes = int(unsafe.Sizeof(group{}))
	chunkBytes      = int(unsafe.Sizeof(chunk{}))
)

func (q *quicklist) Type() Type { return TypeList }

func (q *quicklist) Encoding() Encoding { return EncQuicklist }

// chunk returns a descriptor, which is valid until chunks are added or removed.
func (q *quicklist) chunk(at chunkPos) *chunk { return q.chunkOf(&q.groups[at.group], at.chunk) }

func (q *quicklist) chunkOf(g *group, i int) *chunk {
	return (*chunk)(unsafe.Add(q.at(g.at), i*chunkBytes))
}

func (q *quicklist) chunksOf(g *group) []chunk {
	return unsafe.Slice((*chunk)(q.at(g.at)), int(g.chunks))
}

func (q *quicklist) packed(at chunkPos) Packed { return q.chunk(at).packed(&q.allocator) }

// last returns the position of the last chunk. The list must not be empty.
func (q *quicklist) last() chunkPos {
	g := len(q.groups) - 1
	return chunkPos{g, int(q.groups[g].chunks) - 1}
}

// end returns the position of the leftmost or rightmost chunk. The list must not be empty.
func (q *quicklist) end(left bool) chunkPos {
	if left {
		return chunkPos{}
	}
	return q.last()
}

// normalize moves a position past a group's end to the next group's start, and reports whether a chunk is there.
func (q *quicklist) normalize(at chunkPos) (chunkPos, bool) {
	if at.group < len(q.groups) && at.chunk >= int(q.groups[at.group].chunks) {
		at = chunkPos{at.group + 1, 0}
	}
	return at, at.group < len(q.groups)
}

func (q *quicklist) next(at chunkPos) (chunkPos, bool) {
	return q.normalize(chunkPos{at.group, at.chunk + 1})
}

func (q *quicklist) prev(at chunkPos) (chunkPos, bool) {
	switch {
	case at.chunk > 0:
		at.chunk--
	case at.group > 0:
		at.group--
		at.chunk = int(q.groups[at.group].chunks) - 1
	default:
		return at, false
	}
	return at, true
}

// seek returns the chunk that holds an existing element, and the element's index in that chunk.
func (q *quicklist) seek(index int) (at chunkPos, rest int) {
	if index < q.n/2 {
		for ; index >= q.groups[at.group].n; at.group++ {
			index -= q.groups[at.group].n
		}
	} else {
		from := q.n
		at.group = len(q.groups)
		for from > index {
			at.group--
			from -= q.groups[at.group].n
		}
		index -= from
	}
	for _, c := range q.chunksOf(&q.groups[at.group]) {
		if index < int(c.count) {
			break
		}
		index -= int(c.count)
		at.chunk++
	}
	return at, index
}

// addCounts adjusts the counters of a chunk, its group and the list.
func (q *quicklist) addCounts(at chunkPos, elements, bytes int) {
	c := q.chunk(at)
	c.count = uint32(int(c.count) + elements)
	q.groups[at.group].n += elements
	q.n += elements
	q.size += bytes
}

// insertChunk inserts an empty chunk at a position, which may be a group's end, and returns the final position.
func (q *quicklist) insertChunk(at chunkPos) chunkPos {
	at = q.growGroup(at)
	g := &q.groups[at.group]
	g.chunks++
	all := q.chunksOf(g)
	copy(all[at.chunk+1:], all[at.chunk:])
	all[at.chunk] = chunk{}
	return at
}

// growGroup ensures capacity for one more chunk at a position, and returns the adjusted position.
func (q *quicklist) growGroup(at chunkPos) chunkPos {
	if len(q.groups) == 0 {
		q.insertGroup(0, groupMin)
	}
	g := &q.groups[at.group]
	used := int(g.chunks)
	switch {
	case used < q.blockSize(g.at)/chunkBytes:
	case used < groupMax:
		q.resizeGroup(g, min(used+used/2+1, groupMax))
	case at.chunk == used:
		at = chunkPos{at.group + 1, 0}
		q.insertGroup(at.group, groupMin)
	case at.chunk == 0:
		q.insertGroup(at.group, groupMin)
	default:
		q.splitGroup(at.group)
		if at.chunk > groupMax/2 {
			at = chunkPos{at.group + 1, at.chunk - groupMax/2}
		}
	}
	return at
}

// insertGroup inserts an empty group at index i.
func (q *quicklist) insertGroup(i, capacity int) {
	q.groups = slices.Insert(q.groups, i, group{at: q.alloc(capacity * chunkBytes)})
	q.bytes += chunkGroupBytes
}

// splitGroup moves half of a full group's chunks to a new one behind it.
func (q *quicklist) splitGroup(i int) {
	q.insertGroup(i+1, groupMax)
	from, to := &q.groups[i], &q.groups[i+1]
	to.chunks = groupMax / 2
	copy(q.chunksOf(to), q.chunksOf(from)[groupMax/2:])
	from.chunks = groupMax / 2
	for _, c := range q.chunksOf(to) {
		to.n += int(c.count)
	}
	from.n -= to.n
}

func (q *quicklist) resizeGroup(g *group, capacity int) {
	to := group{at: q.alloc(capacity * chunkBytes), chunks: g.chunks, n: g.n}
	copy(q.chunksOf(&to), q.chunksOf(g))
	q.free(g.at)
	*g = to
}

// removeChunk removes a chunk and its elements. Afterwards normalize(at) is the next chunk.
func (q *quicklist) removeChunk(at chunkPos) {
	c := q.chunk(at)
	q.addCounts(at, -int(c.count), -c.elementBytes())
	c.free(&q.allocator)
	g := &q.groups[at.group]
	all := q.chunksOf(g)
	copy(all[at.chunk:], all[at.chunk+1:])
	g.chunks--
	capacity := q.blockSize(g.at) / chunkBytes
	switch used := int(g.chunks); {
	case used == 0:
		q.removeGroup(at.group)
	case used <= capacity/4:
		q.resizeGroup(g, max(capacity/2, groupMin))
	}
}

func (q *quicklist) removeGroup(i int) {
	q.free(q.groups[i].at)
	q.bytes -= chunkGroupBytes
	if i == 0 {
		q.groups = q.groups[1:] // the space is reclaimed when the slice is next reallocated
	} else {
		q.groups = slices.Delete(q.groups, i, i+1)
	}
}

// chunkReleaseCost is the cost of freeing one chunk in Release's budget.
const chunkReleaseCost = 2

func (q *quicklist) Release(budget int) (done bool) {
	q.releasing = true
	for len(q.groups) > 0 && budget > 0 {
		i := len(q.groups) - 1
		g := &q.groups[i]
		for ; g.chunks > 0 && budget > 0; budget -= chunkReleaseCost {
			g.chunks--
			c := q.chunkOf(g, int(g.chunks))
			c.free(&q.allocator)
		}
		if g.chunks == 0 {
			q.removeGroup(i)
		}
	}
	return len(q.groups) == 0
}

// Evacuate implements Object. The cursor is a group index, with a chunk index in the low bits.
func (q *quicklist) Evacuate(from uint64, budget int) (looked int, next uint64) {
	const shift = 8
	at := chunkPos{int(from >> shift), int(from & (1<<shift - 1))}
	for at.group < len(q.groups) {
		g := &q.groups[at.group]
		if at.chunk == 0 {
			g.at = q.evacuate(g.at)
		}
		for ; at.chunk < int(g.chunks); at.chunk++ {
			if looked >= budget {
				return looked, uint64(at.group)<<shift | uint64(at.chunk)
			}
			c := q.chunkOf(g, at.chunk)
			was := c.at
			if c.evacuate(&q.allocator); c.at != was {
				looked += int(c.n) / evacuateUnit
			}
			looked++
		}
		at = chunkPos{at.group + 1, 0}
	}
	return looked, 0
}
