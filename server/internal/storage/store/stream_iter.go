package store

import (
	"unsafe"

	"github.com/ringcache/ringcache/internal/prefetch"
)

// StreamIter iterates over a stream's undeleted entries. It is valid until the stream changes.
type StreamIter struct {
	s      *Stream
	lo, hi StreamID
	rev    bool

	node int
	p    Packed // the current node's listpack; nil before the first node
	head nodeHead
	pos  Pos // start of the next entry or, in reverse, its end

	entry   streamEntry
	flagsAt Pos
	field   Pos // next field name for Pair, if the entry uses the master entry's fields
	value   Pos // next unread element of the entry
	left    int // unread elements of the entry
}

// Iter returns an iterator over the ids from lo to hi, or in reverse from hi to lo, both included.
func (s *Stream) Iter(lo, hi StreamID, rev bool) StreamIter {
	it := StreamIter{s: s, lo: lo, hi: hi, rev: rev}
	if rev {
		it.node = s.nodeFor(hi) + 1
	} else {
		it.node = max(0, s.nodeFor(lo)) - 1
	}
	return it
}

// ID returns the ID of the current entry.
func (it *StreamIter) ID() StreamID { return it.entry.id }

// Fields returns the number of fields of the current entry.
func (it *StreamIter) Fields() int { return it.entry.fields }

// Next finds the next entry and reports whether there is one.
func (it *StreamIter) Next() bool {
	if it.rev {
		return it.prev()
	}
	for {
		if it.p == nil || it.skip() {
			if it.node++; it.node >= len(it.s.nodes) {
				return false
			}
			it.enter()
			if it.pos = it.head.entries; it.s.nodes[it.node].id.Less(it.lo) {
				it.prefetchNode()
			}
			if it.p.AtEnd(it.pos) {
				continue
			}
		}
		it.read(it.pos)
		it.left = it.entry.elements + 1
		// A deleted entry never ends the iteration: after XSETID, later entries may have lower IDs.
		if it.entry.flags&entryDeleted == 0 && !it.entry.id.Less(it.lo) {
			return !it.hi.Less(it.entry.id)
		}
	}
}

// skip moves past the current entry, and reports whether that was the node's last.
func (it *StreamIter) skip() bool {
	it.pos = it.value
	for ; it.left > 0; it.left-- {
		it.pos = it.p.After(it.pos)
	}
	return it.p.AtEnd(it.pos)
}

func (it *StreamIter) prev() bool {
	for {
		if it.p == nil || it.pos == it.head.entries {
			if it.node--; it.node < 0 {
				return false
			}
			it.enter()
			if it.pos = it.p.End(); it.pos == it.head.entries {
				continue
			}
		}
		it.pos = streamEntryBefore(it.p, it.pos)
		it.read(it.pos)
		if it.entry.flags&entryDeleted == 0 && !it.hi.Less(it.entry.id) {
			return !it.entry.id.Less(it.lo)
		}
	}
}

func (it *StreamIter) enter() {
	it.p = it.s.packed(it.node)
	it.head = readNodeHead(it.p)
}

// prefetchNode fetches the start of a node whose first entries are about to be skipped. The length of each entry leads
// to the next, so their cache misses would come one after the other.
func (it *StreamIter) prefetchNode() {
	const cacheLine, most = 64, 1024
	for at := cacheLine; at < min(len(it.p), most); at += cacheLine {
		prefetch.Line(unsafe.Pointer(&it.p[at]))
	}
}

func (it *StreamIter) read(pos Pos) {
	it.flagsAt = pos
	it.entry = streamEntryAt(it.p, pos, &it.head, it.s.nodes[it.node].id)
	it.value, it.field = it.entry.values, 0
	if it.entry.flags&entrySame != 0 {
		it.field = it.head.fieldAt
	}
}

// Pair returns the entry's next field and value. Call it at most Fields times.
func (it *StreamIter) Pair() (field, value Element) {
	if it.entry.flags&entrySame != 0 {
		field = it.p.At(it.field)
		it.field = it.p.After(it.field)
		it.left--
	} else {
		field = it.p.At(it.value)
		it.value = it.p.After(it.value)
		it.left -= 2
	}
	value = it.p.At(it.value)
	it.value = it.p.After(it.value)
	return field, value
}
