package store

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"strconv"
)

// Element is an element of a Packed: the integer Int, or the string Str.
type Element struct {
	Str   []byte
	Int   int64
	IsInt bool
}

// Append appends the text of the element to dst.
func (e Element) Append(dst []byte) []byte {
	if e.IsInt {
		return strconv.AppendInt(dst, e.Int, 10)
	}
	return append(dst, e.Str...)
}

// Is reports whether text is the text of the element.
func (e Element) Is(text []byte) bool {
	if !e.IsInt {
		return bytes.Equal(e.Str, text)
	}
	n, ok := ParseInt(text)
	return ok && n == e.Int
}

// The lowest first byte of each encoding: see [Packed].
const (
	packedStr6  = 0x80 // a first byte below this is a 7-bit integer
	packedInt13 = 0xC0
	packedStr12 = 0xE0
	packedStr32 = 0xF0
	packedInt16 = 0xF1
	packedInt24 = 0xF2
	packedInt32 = 0xF3
	packedInt64 = 0xF4 // a first byte above this is not a valid encoding
)

// Lengths of strings that take the next longer encoding, in bytes.
const (
	packedShort = 1 << 6
	packedLong  = 1 << 12
)

// packedHead returns the sizes of the encoding and string data of the element at the start of b. Integers have no data.
// head is 0 if b does not start with a complete encoding.
func packedHead(b []byte) (head, data int) {
	if len(b) == 0 {
		return 0, 0
	}
	switch c := b[0]; {
	case c < packedStr6:
		return 1, 0
	case c < packedInt13:
		return 1, int(c &^ packedStr6)
	case c < packedStr12:
		head = 2
	case c < packedStr32:
		if len(b) < 2 {
			return 0, 0
		}
		return 2, int(c&^packedStr12)<<8 | int(b[1])
	case c == packedStr32:
		if len(b) < 5 {
			return 0, 0
		}
		return 5, int(binary.LittleEndian.Uint32(b[1:]))
	case c <= packedInt32:
		head = int(c-packedInt16) + 3
	case c == packedInt64:
		head = 9
	}
	if head > len(b) {
		return 0, 0
	}
	return head, 0
}

// packedInt decodes the integer at the start of b, whose encoding takes head bytes. It returns false for a string.
func packedInt(b []byte, head int) (int64, bool) {
	switch c := b[0]; {
	case c < packedStr6:
		return int64(c), true
	case c >= packedInt13 && c < packedStr12:
		return signed(uint64(c&^packedInt13)<<8|uint64(b[1]), 13), true
	case c >= packedInt16:
		var n uint64
		for i := head - 1; i > 0; i-- {
			n = n<<8 | uint64(b[i])
		}
		return signed(n, (head-1)*8), true
	}
	return 0, false
}

// signed sign-extends the low bits of n.
func signed(n uint64, bits int) int64 {
	unused := 64 - bits
	return int64(n<<unused) >> unused
}

// packedElement is an element with its chosen encoding, ready to be written.
type packedElement struct {
	text []byte // nil for an integer
	num  int64
	head int // bytes of the encoding
	kind byte
}

// packText chooses the shortest encoding for s, which may be an integer encoding.
func packText(s []byte) packedElement {
	if n, ok := ParseInt(s); ok {
		return packInt(n)
	}
	switch n := len(s); {
	case n < packedShort:
		return packedElement{text: s, head: 1, kind: packedStr6}
	case n < packedLong:
		return packedElement{text: s, head: 2, kind: packedStr12}
	}
	return packedElement{text: s, head: 5, kind: packedStr32}
}

func packInt(n int64) packedElement {
	switch magnitude := n ^ n>>63; { // the significant bits of n, without the sign
	case n >= 0 && n < 1<<7:
		return packedElement{num: n, head: 1}
	case magnitude < 1<<12:
		return packedElement{num: n, head: 2, kind: packedInt13}
	case magnitude <= math.MaxInt16:
		return packedElement{num: n, head: 3, kind: packedInt16}
	case magnitude < 1<<23:
		return packedElement{num: n, head: 4, kind: packedInt24}
	case magnitude <= math.MaxInt32:
		return packedElement{num: n, head: 5, kind: packedInt32}
	}
	return packedElement{num: n, head: 9, kind: packedInt64}
}

// total returns the element's encoded size, including the backlen.
func (e packedElement) total() int {
	n := e.head + len(e.text)
	return n + backlenSize(n)
}

// put writes the element to the start of b, which must be large enough.
func (e packedElement) put(b []byte) {
	n := len(e.text)
	switch e.kind {
	case 0:
		b[0] = byte(e.num)
	case packedInt13:
		b[0], b[1] = packedInt13|byte(e.num>>8)&0x1F, byte(e.num)
	case packedStr6:
		b[0] = packedStr6 | byte(n)
	case packedStr12:
		b[0], b[1] = packedStr12|byte(n>>8), byte(n)
	case packedStr32:
		b[0] = packedStr32
		binary.LittleEndian.PutUint32(b[1:], uint32(n))
	default:
		b[0] = e.kind
		for i := 1; i < e.head; i++ {
			b[i] = byte(e.num >> (8 * (i - 1)))
		}
	}
	putBacklen(b[e.head+copy(b[e.head:], e.text):], e.head+n)
}

// backlenSize returns the size of the backlen for n. The limits are off by one, as in Redis 7: 16383 takes three bytes.
func backlenSize(n int) int {
	switch {
	case n < 1<<7:
		return 1
	case n < 1<<14-1:
		return 2
	case n < 1<<21-1:
		return 3
	case n < 1<<28-1:
		return 4
	}
	return 5
}

// IsBacklenAmbiguous reports whether servers disagree on the backlen of the string s. For three lengths, Redis 7 writes
// a leading zero that Redis 8.8 and Valkey 9.1 omit, and each refuses the other's listpack.
func IsBacklenAmbiguous(s []byte) bool {
	n := 5 + len(s)
	return n == 1<<14-1 || n == 1<<21-1 || n == 1<<28-1
}

// HasAmbiguousBacklen reports whether [IsBacklenAmbiguous] holds for any element.
func (p Packed) HasAmbiguousBacklen() bool {
	if len(p) < 1<<14-1 {
		return false
	}
	for pos := p.First(); !p.AtEnd(pos); pos, _ = p.Next(pos) {
		if IsBacklenAmbiguous(p.At(pos).Str) {
			return true
		}
	}
	return false
}

// matchBacklen returns the size of the backlen for n that b starts with, in either form, or 0 if there is none.
func matchBacklen(b []byte, n int) int {
	var buf [5]byte
	putBacklen(buf[:], n)
	want := buf[:backlenSize(n)]
	if want[0] == 0 && len(b) > 0 && b[0] != 0 {
		want = want[1:]
		want[0] &^= 0x80
	}
	if !bytes.HasPrefix(b, want) {
		return 0
	}
	return len(want)
}

// HasShortBacklen reports whether the untrusted listpack b has an element whose backlen lacks the leading zero: see
// [IsBacklenAmbiguous].
func HasShortBacklen(b []byte) bool {
	for pos := packedHeader; pos < len(b); {
		head, data := packedHead(b[pos:])
		size := head + data
		if head == 0 || size >= len(b)-pos {
			break
		}
		if n := matchBacklen(b[pos+size:], size); n != backlenSize(size) {
			return n != 0
		}
		pos += size + backlenSize(size)
	}
	return false
}

func putBacklen(b []byte, n int) {
	for i := backlenSize(n) - 1; i > 0; i-- {
		b[i] = byte(n) | 0x80
		n >>= 7
	}
	b[0] = byte(n)
}

// readBacklen reads the backlen that b ends with, and returns its size in bytes too.
func readBacklen(b []byte) (n, size int) {
	for {
		c := b[len(b)-1-size]
		n |= int(c&0x7F) << (7 * size)
		size++
		if c < 0x80 {
			return n, size
		}
	}
}

// ErrPacked is wrapped by all errors of Check.
var ErrPacked = errors.New("malformed listpack")

var (
	errPackedHeader  = fmt.Errorf("%w: invalid header or terminator", ErrPacked)
	errPackedElement = fmt.Errorf("%w: invalid element", ErrPacked)
	errPackedBacklen = fmt.Errorf("%w: invalid element back-length", ErrPacked)
	errPackedCount   = fmt.Errorf("%w: wrong element count", ErrPacked)
	errPackedMany    = fmt.Errorf("%w: too many elements", ErrPacked)
)

// Check validates untrusted bytes, such as a RESTORE payload, as a Packed of at most maxElements, so that no method
// reads out of bounds. Redis accepts non-minimal encodings, but lookups here compare encodings, so such input is
// re-encoded into a new slice. Errors wrap ErrPacked.
func Check(b []byte, maxElements int) (Packed, error) {
	if len(b) <= packedHeader || len(b) > PackedMax ||
		int(binary.LittleEndian.Uint32(b)) != len(b) || b[len(b)-1] != packedEnd {
		return nil, errPackedHeader
	}
	p := Packed(b)
	n, canonical := 0, true
	for pos := packedHeader; pos < len(b)-1; n++ {
		if n >= maxElements {
			return nil, errPackedMany
		}
		rest := b[pos : len(b)-1]
		head, data := packedHead(rest)
		size := head + data
		if head == 0 || size >= len(rest) {
			return nil, errPackedElement
		}
		backlen := matchBacklen(rest[size:], size)
		if backlen == 0 {
			return nil, errPackedBacklen
		}
		canonical = canonical && backlen == backlenSize(size) && packedShortest(rest, head, data)
		pos += size + backlen
	}
	if c := p.count(); c != n && c != packedUncounted {
		return nil, errPackedCount
	}
	if !canonical {
		p = p.rewritten()
	}
	return p, nil
}

// packedShortest reports whether the element that b begins with has the encoding that Append would give it.
func packedShortest(b []byte, head, data int) bool {
	e := packText(b[head : head+data])
	if n, ok := packedInt(b, head); ok {
		e = packInt(n)
	}
	return e.head == head && len(e.text) == data
}

// rewritten returns a copy of p with each element encoded as by Append.
func (p Packed) rewritten() Packed {
	to := NewPacked(make([]byte, 0, len(p)))
	for pos := p.First(); !p.AtEnd(pos); {
		if e := p.At(pos); e.IsInt {
			to = to.AppendInt(e.Int)
		} else {
			to = to.Append(e.Str)
		}
		head, data := packedHead(p[pos:])
		pos += Pos(head + data)
		pos += Pos(matchBacklen(p[pos:], head+data))
	}
	return to
}
