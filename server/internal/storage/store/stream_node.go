package store

// A stream node is a Packed in Redis's format. Entry IDs are deltas from the node's ID, which is its first entry's.
//
//	count | deleted | number of fields | field ... field | 0     the master entry
//	flags | ms | seq | [number of fields] | ... | elements       each entry, in ID order
//
// count and deleted are the numbers of live entries and tombstones. An entry with the entrySame flag has only values;
// others have a field count and field-value pairs. The last element counts the entry's others, for reverse iteration.

const (
	entryDeleted = 1 // entry flag: the entry is a tombstone
	entrySame    = 2
)

// streamNode is a node in a stream's directory: 40 bytes, without pointers.
type streamNode struct {
	id    StreamID // ID of the first entry, even if deleted; no entry's ID is lower
	data  span
	live  uint32 // undeleted entries
	total uint32 // entries including tombstones
}

// nodeHead is the parsed master entry of a node.
type nodeHead struct {
	fields  int
	fieldAt Pos
	entries Pos // position of the first entry after the master entry
}

func (p Packed) intAt(pos Pos) int64 {
	if c := p[pos]; c < packedStr6 {
		return int64(c)
	}
	return p.At(pos).Int
}

// nodeHead reads the master entry.
func (p Packed) nodeHead() (h nodeHead) {
	pos := p.after(p.after(packedHeader))
	h.fields = int(p.intAt(pos))
	h.fieldAt = p.after(pos)
	pos = h.fieldAt
	for range h.fields {
		pos = p.after(pos)
	}
	h.entries = p.after(pos)
	return h
}

// streamEntry is an entry of a node.
type streamEntry struct {
	id       StreamID
	flags    int64
	fields   int
	values   Pos // the first value or, without entrySame, the first field
	elements int // elements from values on, excluding the trailing count
}

// entryAt parses the header of the entry at pos. master is the node's ID.
func (p Packed) entryAt(pos Pos, h *nodeHead, master StreamID) (e streamEntry) {
	e.flags = p.intAt(pos)
	pos = p.after(pos)
	e.id.Ms = master.Ms + uint64(p.intAt(pos)) // ID deltas may wrap around, as in Redis
	pos = p.after(pos)
	e.id.Seq = master.Seq + uint64(p.intAt(pos))
	pos = p.after(pos)
	if e.flags&entrySame != 0 {
		e.fields, e.elements = h.fields, h.fields
	} else {
		e.fields = int(p.intAt(pos))
		e.elements = 2 * e.fields
		pos = p.after(pos)
	}
	e.values = pos
	return e
}

func (p Packed) entryEnd(e *streamEntry) Pos {
	pos := e.values
	for range e.elements {
		pos = p.after(pos)
	}
	return p.after(pos)
}

// entryBefore returns the position of the entry that ends at pos.
func (p Packed) entryBefore(pos Pos) Pos {
	pos, _ = p.Prev(pos)
	for n := p.intAt(pos); n > 0; n-- {
		pos, _ = p.Prev(pos)
	}
	return pos
}

// append appends an element to bytes that will be a Packed.
func (e packedElement) append(dst []byte) []byte {
	n := len(dst)
	size := e.total()
	if cap(dst)-n < size {
		dst = append(dst, make([]byte, size)...)
	} else {
		dst = dst[:n+size]
	}
	e.put(dst[n:])
	return dst
}

// appendEntry appends an entry, and returns the number of its elements too.
func appendEntry(dst []byte, delta StreamID, pairs [][]byte, same bool) ([]byte, int) {
	flags, fields := int64(0), len(pairs)/2
	elements := 3 + 2*fields + 1
	if same {
		flags, elements = entrySame, 3+fields
	}
	dst = packInt(flags).append(dst)
	dst = packInt(int64(delta.Ms)).append(dst) // ID deltas may wrap around, as in Redis
	dst = packInt(int64(delta.Seq)).append(dst)
	if same {
		for i := 1; i < len(pairs); i += 2 {
			dst = packText(pairs[i]).append(dst)
		}
	} else {
		dst = packInt(int64(fields)).append(dst)
		for _, s := range pairs {
			dst = packText(s).append(dst)
		}
	}
	return packInt(int64(elements)).append(dst), elements + 1
}

// newNodeBytes appends a node of one entry.
func newNodeBytes(dst []byte, pairs [][]byte) []byte {
	fields := len(pairs) / 2
	dst = append(dst, 0, 0, 0, 0, 0, 0)
	dst = packInt(1).append(dst)
	dst = packInt(0).append(dst)
	dst = packInt(int64(fields)).append(dst)
	for i := 0; i < len(pairs); i += 2 {
		dst = packText(pairs[i]).append(dst)
	}
	dst = packInt(0).append(dst)
	dst, n := appendEntry(dst, StreamID{}, pairs, true)
	dst = append(dst, packedEnd)
	Packed(dst).recount(4 + fields + n)
	return dst
}

// sameFields reports whether the fields of pairs are those of the master entry.
func (p Packed) sameFields(h *nodeHead, pairs [][]byte) bool {
	if h.fields != len(pairs)/2 {
		return false
	}
	pos := h.fieldAt
	for i := 0; i < len(pairs); i += 2 {
		if !p.At(pos).Is(pairs[i]) {
			return false
		}
		pos = p.after(pos)
	}
	return true
}

// shrinkToFit moves the span into the smallest block that holds it.
func (s *span) shrinkToFit(m *allocator) {
	if s.at == 0 || s.large != 0 || m.sh.mu.pool.classAt(ref(s.at)) == classOf(int(s.n)) {
		return
	}
	to := newSpan(m, int(s.n), 0)
	copy(to.data(m), s.data(m))
	s.free(m)
	*s = to
}
