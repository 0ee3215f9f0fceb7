package listpack

import (
	"bytes"
	"encoding/binary"
	"math"
	"strconv"

	"github.com/ringcache/ringcache/internal/decimal"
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
	n, ok := decimal.ParseInt(text)
	return ok && n == e.Int
}

// The lowest first byte of each encoding: see [Packed].
const (
	tagStr6  = 0x80 // a first byte below this is a 7-bit integer
	tagInt13 = 0xC0
	tagStr12 = 0xE0
	tagStr32 = 0xF0
	tagInt16 = 0xF1
	tagInt24 = 0xF2
	tagInt32 = 0xF3
	tagInt64 = 0xF4 // a first byte above this is not a valid encoding
)

// Lengths of strings that take the next longer encoding, in bytes.
const (
	str6Limit  = 1 << 6
	str12Limit = 1 << 12
)

// decodeHead returns the sizes of the encoding and string data of the element at the start of b. Integers have no data.
// head is 0 if b does not start with a complete encoding.
func decodeHead(b []byte) (head, data int) {
	if len(b) == 0 {
		return 0, 0
	}
	switch c := b[0]; {
	case c < tagStr6:
		return 1, 0
	case c < tagInt13:
		return 1, int(c &^ tagStr6)
	case c < tagStr12:
		head = 2
	case c < tagStr32:
		if len(b) < 2 {
			return 0, 0
		}
		return 2, int(c&^tagStr12)<<8 | int(b[1])
	case c == tagStr32:
		if len(b) < 5 {
			return 0, 0
		}
		return 5, int(binary.LittleEndian.Uint32(b[1:]))
	case c <= tagInt32:
		head = int(c-tagInt16) + 3
	case c == tagInt64:
		head = 9
	}
	if head > len(b) {
		return 0, 0
	}
	return head, 0
}

// decodeInt decodes the integer at the start of b, whose encoding takes head bytes. It returns false for a string.
func decodeInt(b []byte, head int) (int64, bool) {
	switch c := b[0]; {
	case c < tagStr6:
		return int64(c), true
	case c >= tagInt13 && c < tagStr12:
		return signed(uint64(c&^tagInt13)<<8|uint64(b[1]), 13), true
	case c >= tagInt16:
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

// Encoded is an element with its chosen encoding, ready to be written. It aliases its text.
type Encoded struct {
	text []byte // nil for an integer
	num  int64
	head int // bytes of the encoding
	kind byte
}

// Encode chooses the shortest encoding for s, which may be an integer encoding.
func Encode(s []byte) Encoded {
	if n, ok := decimal.ParseInt(s); ok {
		return EncodeInt(n)
	}
	switch n := len(s); {
	case n < str6Limit:
		return Encoded{text: s, head: 1, kind: tagStr6}
	case n < str12Limit:
		return Encoded{text: s, head: 2, kind: tagStr12}
	}
	return Encoded{text: s, head: 5, kind: tagStr32}
}

// EncodeInt chooses the shortest encoding for n.
func EncodeInt(n int64) Encoded {
	switch magnitude := n ^ n>>63; { // the significant bits of n, without the sign
	case n >= 0 && n < 1<<7:
		return Encoded{num: n, head: 1}
	case magnitude < 1<<12:
		return Encoded{num: n, head: 2, kind: tagInt13}
	case magnitude <= math.MaxInt16:
		return Encoded{num: n, head: 3, kind: tagInt16}
	case magnitude < 1<<23:
		return Encoded{num: n, head: 4, kind: tagInt24}
	case magnitude <= math.MaxInt32:
		return Encoded{num: n, head: 5, kind: tagInt32}
	}
	return Encoded{num: n, head: 9, kind: tagInt64}
}

// Size returns the element's encoded size, including the backlen.
func (e Encoded) Size() int {
	n := e.head + len(e.text)
	return n + backlenSize(n)
}

// Put writes the element to the start of b, which must be large enough.
func (e Encoded) Put(b []byte) {
	n := len(e.text)
	switch e.kind {
	case 0:
		b[0] = byte(e.num)
	case tagInt13:
		b[0], b[1] = tagInt13|byte(e.num>>8)&0x1F, byte(e.num)
	case tagStr6:
		b[0] = tagStr6 | byte(n)
	case tagStr12:
		b[0], b[1] = tagStr12|byte(n>>8), byte(n)
	case tagStr32:
		b[0] = tagStr32
		binary.LittleEndian.PutUint32(b[1:], uint32(n))
	default:
		b[0] = e.kind
		for i := 1; i < e.head; i++ {
			b[i] = byte(e.num >> (8 * (i - 1)))
		}
	}
	putBacklen(b[e.head+copy(b[e.head:], e.text):], e.head+n)
}

// Text returns the element as a string, formatting an integer into digits.
func (e Element) Text(digits *[decimal.MaxIntLen]byte) []byte {
	if e.Str != nil {
		return e.Str
	}
	return e.Append(digits[:0])
}

// Append appends the element to bytes that will be a Packed.
func (e Encoded) Append(dst []byte) []byte {
	n := len(dst)
	size := e.Size()
	if cap(dst)-n < size {
		dst = append(dst, make([]byte, size)...)
	} else {
		dst = dst[:n+size]
	}
	e.Put(dst[n:])
	return dst
}
