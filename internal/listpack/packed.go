// Package listpack reads and edits Redis's listpack format.
//
// [Packed] trusts its bytes, and is on the path of every command for a small collection, so its accessors must stay
// small enough to inline. Bytes from outside go through [Check] first, or through a [Reader].
//
// Package digest has a second decoder on purpose, so that a verification does not share a bug with what it verifies.
package listpack

import (
	"bytes"
	"encoding/binary"
	"slices"

	"github.com/ringcache/ringcache/internal/decimal"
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
// result, so copy a value from the keyspace first. They panic only if the size would exceed [MaxSize] (see Fits), or
// if no element starts at a position.
//
// Source: https://github.com/antirez/listpack/blob/master/listpack.md. Tests compare the format with redis-server's.
type Packed []byte

// MaxSize is the maximum size of a Packed: 1 GB as in Redis, a quarter of what its size field can hold.
const MaxSize = 1 << 30

// The layout, for callers that edit the bytes in place. Sizes are in bytes.
const (
	HeaderSize     = 6              // before the first element
	FrameSize      = HeaderSize + 1 // of an empty listpack
	MaxOverhead    = 10             // of an element: encoding 5, backlen 5
	MinElementSize = 2              // of the smallest element

	Terminator = 0xFF // the terminator
)

// uncounted is the count that means "unknown, or at least this many".
const uncounted = 1<<16 - 1

// Pos is the byte offset of an element, or of the end, in a Packed. It is valid until the Packed changes.
type Pos int

// New returns an empty Packed, reusing buf if it is large enough.
func New(buf []byte) Packed {
	return append(buf[:0], FrameSize, 0, 0, 0, 0, 0, Terminator)
}

// Bytes returns the size of p in bytes.
func (p Packed) Bytes() int { return len(p) }

// Fits reports whether an element of n bytes can be added without exceeding MaxSize.
func (p Packed) Fits(n int) bool { return n <= MaxSize-MaxOverhead-len(p) }

// Len returns the number of elements. For 65535 or more it takes linear time.
func (p Packed) Len() int {
	if n := p.Count(); n != uncounted {
		return n
	}
	return p.countByWalking()
}

// Count returns the header's count field. Unlike Len, it is 65535 if the count is unknown or greater.
func (p Packed) Count() int { return int(binary.LittleEndian.Uint16(p[4:])) }

func (p Packed) countByWalking() int {
	n := 0
	for pos := p.First(); !p.AtEnd(pos); pos = p.After(pos) {
		n++
	}
	return n
}

// End returns the position of the terminator.
func (p Packed) End() Pos { return Pos(len(p) - 1) }

// shortSizes maps the first byte of an integer or a short string to the element's size, and other bytes to 0.
var shortSizes = func() (sizes [256]uint8) {
	for c := range tagInt64 + 1 {
		if c < tagStr12 || c > tagStr32 {
			head, data := decodeHead([]byte{0: byte(c), 8: 0})
			sizes[c] = uint8(posAfter(0, head+data))
		}
	}
	return sizes
}()

// After returns the position that follows the element at pos. Like At, it also works on elements without a header.
func (p Packed) After(pos Pos) Pos {
	if size := shortSizes[p[pos]]; size != 0 {
		return pos + Pos(size)
	}
	if p[pos]&^0x0F == tagStr12 {
		return posAfter(pos, 2+p.str12Len(pos))
	}
	head, data := p.head(pos)
	return posAfter(pos, head+data)
}

// str12Len returns the length of the string at pos, which has the encoding tagStr12.
func (p Packed) str12Len(pos Pos) int { return int(p[pos]&0x0F)<<8 | int(p[pos+1]) }

// posAfter returns the position after an element at pos whose encoding and data take size bytes.
func posAfter(pos Pos, size int) Pos { return pos + Pos(size+backlenSize(size)) }

// head returns the sizes of the encoding and of the data of the element at pos.
func (p Packed) head(pos Pos) (head, data int) {
	head, data = decodeHead(p[pos:])
	if head == 0 {
		panic("listpack: no element begins at this position of a packed collection")
	}
	return head, data
}

// AtEnd reports whether pos is past the last element.
func (p Packed) AtEnd(pos Pos) bool { return pos == p.End() }

// First returns the position of the first element, or the end if p is empty.
func (p Packed) First() Pos { return HeaderSize }

// Last returns the position of the last element, or the end if p is empty.
func (p Packed) Last() Pos {
	pos, _ := p.Prev(p.End())
	return pos
}

// Next returns the position of the element after pos, or the end and false.
func (p Packed) Next(pos Pos) (Pos, bool) {
	if p.AtEnd(pos) {
		return pos, false
	}
	pos = p.After(pos)
	return pos, !p.AtEnd(pos)
}

// Prev returns the position of the element before pos, or pos and false.
func (p Packed) Prev(pos Pos) (Pos, bool) {
	if pos <= HeaderSize {
		return pos, false
	}
	n, size := readBacklen(p[:pos])
	return pos - Pos(n+size), true
}

// Seek returns the position of an element by index, or the end and false. Negative indexes count from the end.
func (p Packed) Seek(index int) (Pos, bool) {
	if n := p.Count(); n != uncounted { // walk from the nearer end
		switch {
		case index >= n || index < -n:
			return p.End(), false
		case index > n/2:
			index -= n
		case index < -n/2:
			index += n
		}
	}
	if index < 0 {
		pos, ok := p.Prev(p.End())
		for ; ok && index < -1; index++ {
			pos, ok = p.Prev(pos)
		}
		if !ok {
			return p.End(), false
		}
		return pos, true
	}
	pos := p.First()
	for ; index > 0 && !p.AtEnd(pos); index-- {
		pos = p.After(pos)
	}
	return pos, !p.AtEnd(pos)
}

// At returns the element at pos. Its string aliases p.
func (p Packed) At(pos Pos) Element {
	if c := p[pos]; c >= tagStr6 && c < tagInt13 { // fast path: a short string
		end := pos + 1 + Pos(c&^tagStr6)
		return Element{Str: p[pos+1 : end : end]}
	}
	head, data := p.head(pos)
	b := p[pos:]
	if n, ok := decodeInt(b, head); ok {
		return Element{Int: n, IsInt: true}
	}
	return Element{Str: b[head : head+data : head+data]}
}

// Find returns the first position of elem at or after from, or the end and false. It skips skip elements after each
// comparison, so a skip of 1 searches only the fields of a hash.
func (p Packed) Find(from Pos, skip int, elem []byte) (Pos, bool) {
	want, isInt := decimal.ParseInt(elem)
	switch n := len(elem); {
	case !isInt && n > 0 && n < str6Limit:
		return p.findShort(from, skip, elem)
	case n >= str6Limit && n < str12Limit:
		return p.findMedium(from, skip, elem)
	}
	for pos, end := from, p.End(); pos != end; {
		head, data := p.head(pos)
		b := p[pos:]
		if data == len(elem) && bytes.Equal(b[head:head+data], elem) && p.At(pos).Is(elem) {
			return pos, true // Is tells the empty string from an integer, which also has no data
		}
		if isInt && data == 0 {
			if n, ok := decodeInt(b, head); ok && n == want {
				return pos, true
			}
		}
		pos = posAfter(pos, head+data)
		for i := 0; i < skip && pos != end; i++ {
			pos = p.After(pos)
		}
	}
	return p.End(), false
}

// findShort implements Find for a short string. Names often share a prefix, so it compares their last bytes first.
func (p Packed) findShort(from Pos, skip int, elem []byte) (Pos, bool) {
	n := Pos(len(elem))
	kind, last := byte(tagStr6|n), elem[n-1]
	for pos, end, left := from, p.End(), 0; pos != end; left-- {
		c := p[pos]
		if left == 0 {
			if c == kind && p[pos+n] == last && string(p[pos+1:pos+1+n]) == string(elem) {
				return pos, true
			}
			left = skip + 1
		}
		switch {
		case c < tagStr6:
			pos += 2
		case c < tagInt13:
			pos += 2 + Pos(c&^tagStr6)
		default:
			pos = p.After(pos)
		}
	}
	return p.End(), false
}

// findMedium implements Find for a string with the encoding tagStr12.
func (p Packed) findMedium(from Pos, skip int, elem []byte) (Pos, bool) {
	n := Pos(len(elem))
	high, low := byte(tagStr12|n>>8), byte(n)
	for pos, end, left := from, p.End(), 0; pos != end; left-- {
		if left == 0 {
			if p[pos] == high && p[pos+1] == low && string(p[pos+2:pos+2+n]) == string(elem) {
				return pos, true
			}
			left = skip + 1
		}
		pos = p.After(pos)
	}
	return p.End(), false
}

// Append adds an element at the end. elem may alias p.
func (p Packed) Append(elem []byte) Packed { return p.Splice(p.End(), 0, Encode(elem)) }

// AppendInt adds an integer element at the end.
func (p Packed) AppendInt(n int64) Packed { return p.Splice(p.End(), 0, EncodeInt(n)) }

// Insert adds elem, which must not alias p, before or after pos. Inserting before the end appends.
func (p Packed) Insert(pos Pos, before bool, elem []byte) Packed {
	if !before {
		pos = p.After(pos)
	}
	return p.Splice(pos, 0, Encode(elem))
}

// Replace overwrites the element at pos with elem, which must not alias p, and also returns the next position.
func (p Packed) Replace(pos Pos, elem []byte) (Packed, Pos) {
	next := p.After(pos)
	e := Encode(elem)
	return p.Splice(pos, int(next-pos), e), pos + Pos(e.Size())
}

// Splice replaces the old bytes of the element at pos with e. If old is 0, it inserts e.
func (p Packed) Splice(pos Pos, old int, e Encoded) Packed {
	size := e.Size()
	grow := size - old
	if grow > MaxSize-len(p) {
		panic("listpack: a packed collection gets too long")
	}
	was := len(p)
	if grow > 0 {
		p = slices.Grow(p, grow)[:was+grow]
	}
	copy(p[int(pos)+size:], p[int(pos)+old:was])
	p = p[:was+grow]
	e.Put(p[pos:])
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
		next = p.After(next)
	}
	if gone == 0 {
		return p
	}
	p = append(p[:pos], p[next:]...)
	p.setHeader(-gone)
	return p
}

// Recount rewrites the header for the current size and n elements.
func (p Packed) Recount(n int) {
	binary.LittleEndian.PutUint32(p, uint32(len(p)))
	binary.LittleEndian.PutUint16(p[4:], uint16(min(n, uncounted)))
}

// setHeader rewrites the header for the current size, and adjusts the count by added. An unknown count is recomputed
// once p is too short to hold uncounted elements, so that Len is fast again.
func (p Packed) setHeader(added int) {
	binary.LittleEndian.PutUint32(p, uint32(len(p)))
	n := p.Count()
	switch {
	case n != uncounted:
		n = min(n+added, uncounted)
	case added < 0 && len(p) < FrameSize+uncounted*MinElementSize:
		n = p.countByWalking()
	}
	binary.LittleEndian.PutUint16(p[4:], uint16(n))
}

// Take returns the element at pos as a string or, if str is nil, an integer, and the next position. It is a faster At
// for loops, because an Element is returned through memory.
func (p Packed) Take(pos Pos) (str []byte, n int64, after Pos) {
	b := p[pos:]
	if c := b[0]; c < tagInt13 && c >= tagStr6 {
		size := int(c &^ tagStr6)
		return b[1 : 1+size : 1+size], 0, pos + 2 + Pos(size)
	}
	head, data := p.head(pos)
	after = posAfter(pos, head+data)
	if n, ok := decodeInt(b, head); ok {
		return nil, n, after
	}
	return b[head : head+data : head+data], 0, after
}

// TryInt returns the element at pos if it is an integer, without building an Element.
func (p Packed) TryInt(pos Pos) (int64, bool) { return decodeInt(p[pos:], int(shortSizes[p[pos]])-1) }

// HasShortString reports whether the element at pos is a string of n bytes, for an n below 64. Its data is at pos+1.
func (p Packed) HasShortString(pos Pos, n byte) bool { return p[pos] == tagStr6|n }

// IntAt returns the integer at pos, or 0 for a string. It is fastest for those from 0 to 127.
func (p Packed) IntAt(pos Pos) int64 {
	if c := p[pos]; c < tagStr6 {
		return int64(c)
	}
	return p.At(pos).Int
}
