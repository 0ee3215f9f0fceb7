package store

import "github.com/ringcache/ringcache/internal/listpack"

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

// readNodeHead is the parsed master entry of a node.
type nodeHead struct {
	fields  int
	fieldAt Pos
	entries Pos // position of the first entry after the master entry
}

// readNodeHead reads the master entry.
func readNodeHead(p Packed) (h nodeHead) {
	pos := p.After(p.After(listpack.HeaderSize))
	h.fields = int(p.IntAt(pos))
	h.fieldAt = p.After(pos)
	pos = h.fieldAt
	for range h.fields {
		pos = p.After(pos)
	}
	h.entries = p.After(pos)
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

// streamEntryAt parses the header of the entry at pos. master is the node's ID.
func streamEntryAt(p Packed, pos Pos, h *nodeHead, master StreamID) (e streamEntry) {
	e.flags = p.IntAt(pos)
	pos = p.After(pos)
	e.id.Ms = master.Ms + uint64(p.IntAt(pos)) // ID deltas may wrap around, as in Redis
	pos = p.After(pos)
	e.id.Seq = master.Seq + uint64(p.IntAt(pos))
	pos = p.After(pos)
	if e.flags&entrySame != 0 {
		e.fields, e.elements = h.fields, h.fields
	} else {
		e.fields = int(p.IntAt(pos))
		e.elements = 2 * e.fields
		pos = p.After(pos)
	}
	e.values = pos
	return e
}

func streamEntryEnd(p Packed, e *streamEntry) Pos {
	pos := e.values
	for range e.elements {
		pos = p.After(pos)
	}
	return p.After(pos)
}

// streamEntryBefore returns the position of the entry that ends at pos.
func streamEntryBefore(p Packed, pos Pos) Pos {
	pos, _ = p.Prev(pos)
	for n := p.IntAt(pos); n > 0; n-- {
		pos, _ = p.Prev(pos)
	}
	return pos
}

// appendEntry appends an entry, and returns the number of its elements too.
func appendEntry(dst []byte, delta StreamID, pairs [][]byte, same bool) ([]byte, int) {
	flags, fields := int64(0), len(pairs)/2
	elements := 3 + 2*fields + 1
	if same {
		flags, elements = entrySame, 3+fields
	}
	dst = listpack.EncodeInt(flags).Append(dst)
	dst = listpack.EncodeInt(int64(delta.Ms)).Append(dst) // ID deltas may wrap around, as in Redis
	dst = listpack.EncodeInt(int64(delta.Seq)).Append(dst)
	if same {
		for i := 1; i < len(pairs); i += 2 {
			dst = listpack.Encode(pairs[i]).Append(dst)
		}
	} else {
		dst = listpack.EncodeInt(int64(fields)).Append(dst)
		for _, s := range pairs {
			dst = listpack.Encode(s).Append(dst)
		}
	}
	return listpack.EncodeInt(int64(elements)).Append(dst), elements + 1
}

// newNodeBytes appends a node of one entry.
func newNodeBytes(dst []byte, pairs [][]byte) []byte {
	fields := len(pairs) / 2
	dst = append(dst, 0, 0, 0, 0, 0, 0)
	dst = listpack.EncodeInt(1).Append(dst)
	dst = listpack.EncodeInt(0).Append(dst)
	dst = listpack.EncodeInt(int64(fields)).Append(dst)
	for i := 0; i < len(pairs); i += 2 {
		dst = listpack.Encode(pairs[i]).Append(dst)
	}
	dst = listpack.EncodeInt(0).Append(dst)
	dst, n := appendEntry(dst, StreamID{}, pairs, true)
	dst = append(dst, listpack.Terminator)
	Packed(dst).Recount(4 + fields + n)
	return dst
}

// sameFields reports whether the fields of pairs are those of the master entry.
func sameFields(p Packed, h *nodeHead, pairs [][]byte) bool {
	if h.fields != len(pairs)/2 {
		return false
	}
	pos := h.fieldAt
	for i := 0; i < len(pairs); i += 2 {
		if !p.At(pos).Is(pairs[i]) {
			return false
		}
		pos = p.After(pos)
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
