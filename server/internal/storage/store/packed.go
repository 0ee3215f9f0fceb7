package store

import (
	"bytes"
	"encoding/binary"
	"slices"
)

// Packed is a small collection in Redis's listpack format, so DUMP and RESTORE copy it unchanged.
//
//	listpack:  | total size, 4 bytes | count, 2 bytes (65535 = unknown) | element | element | ... | 0xFF |
//	element:   | encoding | data | backlen |
//
// A string that is a canonical decimal int64 is stored as an integer. Each element uses the shortest encoding that
// holds it. Numbers are little-endian, except those of 12 and 13 bits, whose high bits come first.
//
//	0nnnnnnn                    an integer from 0 to 127
//	10llllll                    a string of up to 63 bytes
//	110nnnnn nnnnnnnn           a signed 13-bit integer
//	1110llll llllllll           a string of up to 4095 bytes
//	0xF0 and 4 bytes            a longer string
//	0xF1, 0xF2, 0xF3, 0xF4      a signed integer of 2, 3, 4 or 8 bytes
//
// The backlen is the size of encoding and data, for iterating backwards. It has 7 bits per byte, lowest last, and the
// top bit means that more bytes precede. See [backlenSize].
//
// Access takes linear time. Like append, mutating methods work in place if the capacity suffices, and return the
// result, so copy a value from the keyspace first. They panic only if the size would exceed [PackedMax] (see Fits), or
// if no element starts at a position.
//
// Source: https://github.com/antirez/listpack/blob/master/listpack.md. Tests compare the format with redis-server's.
type Packed []byte

// PackedMax is the maximum size of a Packed: 1 GB as in Redis, a quarter of what its size field can hold.
const PackedMax = 1 << 30

const (
	packedHeader    = 6         // bytes before the first element
	packedEnd       = 0xFF      // terminator byte
	packedUncounted = 1<<16 - 1 // count that means "unknown, or at least this many"
	packedOverhead  = 10        // maximum overhead per element: encoding 5, backlen 5
	packedMinimum   = 2         // minimum size of an element
)

// Pos is the byte offset of an element, or of the end, in a Packed. It is valid until the Packed changes.
type Pos int

// NewPacked returns an empty Packed, reusing buf if it is large enough.
func NewPacked(buf []byte) Packed {
	return append(buf[:0], packedHeader+1, 0, 0, 0, 0, 0, packedEnd)
}

// Bytes returns the size of p in bytes.
func (p Packed) Bytes() int { return len(p) }

// Fits reports whether an element of n bytes can be added without exceeding PackedMax.
func (p Packed) Fits(n int) bool { return n <= PackedMax-packedOverhead-len(p) }

// Len returns the number of elements. For 65535 or more it takes linear time.
func (p Packed) Len() int {
	if n := p.count(); n != packedUncounted {
		return n
	}
	return p.countByWalking()
}

// count returns the header's count field, which may be packedUncounted.
func (p Packed) count() int { return int(binary.LittleEndian.Uint16(p[4:])) }

func (p Packed) countByWalking() int {
	n := 0
	for pos := p.First(); !p.AtEnd(pos); pos = p.after(pos) {
		n++
	}
	return n
}

func (p Packed) end() Pos { return Pos(len(p) - 1) }

// shortSizes maps the first byte of an integer or a short string to the element's size, and other bytes to 0.
var shortSizes = func() (sizes [256]uint8) {
	for c := range packedInt64 + 1 {
		if c < packedStr12 || c > packedStr32 {
			head, data := packedHead([]byte{0: byte(c), 8: 0})
			sizes[c] = uint8(posAfter(0, head+data))
		}
	}
	return sizes
}()

// after returns the position that follows the element at pos.
func (p Packed) after(pos Pos) Pos {
	if size := shortSizes[p[pos]]; size != 0 {
		return pos + Pos(size)
	}
	if p[pos]&^0x0F == packedStr12 {
		return posAfter(pos, 2+p.str12Len(pos))
	}
	head, data := p.head(pos)
	return posAfter(pos, head+data)
}

// str12Len returns the length of the string at pos, which has the encoding packedStr12.
func (p Packed) str12Len(pos Pos) int { return int(p[pos]&0x0F)<<8 | int(p[pos+1]) }

// posAfter returns the position after an element at pos whose encoding and data take size bytes.
func posAfter(pos Pos, size int) Pos { return pos + Pos(size+backlenSize(size)) }

// head returns the sizes of the encoding and of the data of the element at pos.
func (p Packed) head(pos Pos) (head, data int) {
	head, data = packedHead(p[pos:])
	if head == 0 {
		panic("store: no element begins at this position of a packed collection")
	}
	return head, data
}

// AtEnd reports whether pos is past the last element.
func (p Packed) AtEnd(pos Pos) bool { return pos == p.end() }

// First returns the position of the first element, or the end if p is empty.
func (p Packed) First() Pos { return packedHeader }

// Last returns the position of the last element, or the end if p is empty.
func (p Packed) Last() Pos {
	pos, _ := p.Prev(p.end())
	return pos
}

// Next returns the position of the element after pos, or the end and false.
func (p Packed) Next(pos Pos) (Pos, bool) {
	if p.AtEnd(pos) {
		return pos, false
	}
	pos = p.after(pos)
	return pos, !p.AtEnd(pos)
}

// Prev returns the position of the element before pos, or pos and false.
func (p Packed) Prev(pos Pos) (Pos, bool) {
	if pos <= packedHeader {
		return pos, false
	}
	n, size := readBacklen(p[:pos])
	return pos - Pos(n+size), true
}

// Seek returns the position of an element by index, or the end and false. Negative indexes count from the end.
func (p Packed) Seek(index int) (Pos, bool) {
	if n := p.count(); n != packedUncounted { // walk from the nearer end
		switch {
		case index >= n || index < -n:
			return p.end(), false
		case index > n/2:
			index -= n
		case index < -n/2:
			index += n
		}
	}
	if index < 0 {
		pos, ok := p.Prev(p.end())
		for ; ok && index < -1; index++ {
			pos, ok = p.Prev(pos)
		}
		if !ok {
			return p.end(), false
		}
		return pos, true
	}
	pos := p.First()
	for ; index > 0 && !p.AtEnd(pos); index-- {
		pos = p.after(pos)
	}
	return pos, !p.AtEnd(pos)
}

// At returns the element at pos. Its string aliases p.
func (p Packed) At(pos Pos) Element {
	if c := p[pos]; c >= packedStr6 && c < packedInt13 { // fast path: a short string
		end := pos + 1 + Pos(c&^packedStr6)
		return Element{Str: p[pos+1 : end : end]}
	}
	head, data := p.head(pos)
	b := p[pos:]
	if n, ok := packedInt(b, head); ok {
		return Element{Int: n, IsInt: true}
	}
	return Element{Str: b[head : head+data : head+data]}
}

// Find returns the first position of elem at or after from, or the end and false. It skips skip elements after each
// comparison, so a skip of 1 searches only the fields of a hash.
func (p Packed) Find(from Pos, skip int, elem []byte) (Pos, bool) {
	want, isInt := ParseInt(elem)
	switch n := len(elem); {
	case !isInt && n > 0 && n < packedShort:
		return p.findShort(from, skip, elem)
	case n >= packedShort && n < packedLong:
		return p.findMedium(from, skip, elem)
	}
	for pos, end := from, p.end(); pos != end; {
		head, data := p.head(pos)
		b := p[pos:]
		if data == len(elem) && bytes.Equal(b[head:head+data], elem) && p.At(pos).Is(elem) {
			return pos, true // Is tells the empty string from an integer, which also has no data
		}
		if isInt && data == 0 {
			if n, ok := packedInt(b, head); ok && n == want {
				return pos, true
			}
		}
		pos = posAfter(pos, head+data)
		for i := 0; i < skip && pos != end; i++ {
			pos = p.after(pos)
		}
	}
	return p.end(), false
}

// findShort implements Find for a short string. Names often share a prefix, so it compares their last bytes first.
func (p Packed) findShort(from Pos, skip int, elem []byte) (Pos, bool) {
	n := Pos(len(elem))
	kind, last := byte(packedStr6|n), elem[n-1]
	for pos, end, left := from, p.end(), 0; pos != end; left-- {
		c := p[pos]
		if left == 0 {
			if c == kind && p[pos+n] == last && string(p[pos+1:pos+1+n]) == string(elem) {
				return pos, true
			}
			left = skip + 1
		}
		switch {
		case c < packedStr6:
			pos += 2
		case c < packedInt13:
			pos += 2 + Pos(c&^packedStr6)
		default:
			pos = p.after(pos)
		}
	}
	return p.end(), false
}

// findMedium implements Find for a string with the encoding packedStr12.
func (p Packed) findMedium(from Pos, skip int, elem []byte) (Pos, bool) {
	n := Pos(len(elem))
	high, low := byte(packedStr12|n>>8), byte(n)
	for pos, end, left := from, p.end(), 0; pos != end; left-- {
		if left == 0 {
			if p[pos] == high && p[pos+1] == low && string(p[pos+2:pos+2+n]) == string(elem) {
				return pos, true
			}
			left = skip + 1
		}
		pos = p.after(pos)
	}
	return p.end(), false
}

// Append adds an element at the end. elem may alias p.
func (p Packed) Append(elem []byte) Packed { return p.splice(p.end(), 0, packText(elem)) }

// AppendInt adds an integer element at the end.
func (p Packed) AppendInt(n int64) Packed { return p.splice(p.end(), 0, packInt(n)) }

// Insert adds elem, which must not alias p, before or after pos. Inserting before the end appends.
func (p Packed) Insert(pos Pos, before bool, elem []byte) Packed {
	if !before {
		pos = p.after(pos)
	}
	return p.splice(pos, 0, packText(elem))
}

// Replace overwrites the element at pos with elem, which must not alias p, and also returns the next position.
func (p Packed) Replace(pos Pos, elem []byte) (Packed, Pos) {
	next := p.after(pos)
	e := packText(elem)
	return p.splice(pos, int(next-pos), e), pos + Pos(e.total())
}

// splice replaces the old bytes of the element at pos with e. If old is 0, it inserts e.
func (p Packed) splice(pos Pos, old int, e packedElement) Packed {
	size := e.total()
	grow := size - old
	if grow > PackedMax-len(p) {
		panic("store: a packed collection gets too long")
	}
	was := len(p)
	if grow > 0 {
		p = slices.Grow(p, grow)[:was+grow]
	}
	copy(p[int(pos)+size:], p[int(pos)+old:was])
	p = p[:was+grow]
	e.put(p[pos:])
	added := 0
	if old == 0 {
		added = 1
	}
	p.setHeader(added)
	return p
}

// Delete removes up to n elements starting at pos. Afterwards pos refers to the next element, or the end.
func (p Packed) Delete(pos Pos, n int) Packed {
	next, gone := pos, 0
	for ; gone < n && !p.AtEnd(next); gone++ {
		next = p.after(next)
	}
	if gone == 0 {
		return p
	}
	p = append(p[:pos], p[next:]...)
	p.setHeader(-gone)
	return p
}

// recount rewrites the header for the current size and n elements.
func (p Packed) recount(n int) {
	binary.LittleEndian.PutUint32(p, uint32(len(p)))
	binary.LittleEndian.PutUint16(p[4:], uint16(min(n, packedUncounted)))
}

// setHeader rewrites the header for the current size, and adjusts the count by added. An unknown count is recomputed
// once p is too short to hold packedUncounted elements, so that Len is fast again.
func (p Packed) setHeader(added int) {
	binary.LittleEndian.PutUint32(p, uint32(len(p)))
	n := p.count()
	switch {
	case n != packedUncounted:
		n = min(n+added, packedUncounted)
	case added < 0 && len(p) < packedHeader+1+packedUncounted*packedMinimum:
		n = p.countByWalking()
	}
	binary.LittleEndian.PutUint16(p[4:], uint16(n))
}
