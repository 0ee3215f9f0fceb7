package listpack

import (
	"bytes"
	"encoding/binary"
)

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

// HasShortBacklen reports whether the untrusted listpack b has an element whose backlen lacks the leading zero: see
// [IsBacklenAmbiguous].
func HasShortBacklen(b []byte) bool {
	for pos := HeaderSize; pos < len(b); {
		head, data := decodeHead(b[pos:])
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

// ShortenBacklens returns a copy of p without the leading zeros of backlens, or nil if it has none.
func (p Packed) ShortenBacklens() (out []byte) {
	const stringHeader = 5 // of a long element
	copied := 0
	for pos := p.First(); !p.AtEnd(pos); pos, _ = p.Next(pos) {
		if s := p.At(pos).Str; IsBacklenAmbiguous(s) {
			zero := int(pos) + stringHeader + len(s)
			out, copied = append(append(out, p[copied:zero]...), p[zero+1]&^0x80), zero+2
		}
	}
	if out == nil {
		return nil
	}
	out = append(out, p[copied:]...)
	binary.LittleEndian.PutUint32(out, uint32(len(out)))
	return out
}
