package store

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"slices"
)

// Intset is a small set of integers in Redis's intset format, so DUMP and RESTORE copy it unchanged.
//
//	| width, 4 bytes | count, 4 bytes | integer | integer | ... |
//
// The integers are sorted and little-endian. All have the same width (2, 4 or 8 bytes), which never shrinks. Lookup is
// a binary search; insertion and removal shift the later members.
//
// Source: https://github.com/redis/redis/blob/7.2/src/intset.h. Tests compare the format with redis-server's.
type Intset []byte

const (
	intsetHeader    = 8       // bytes before the first integer
	intsetMaxLen    = 1 << 30 // hard cap on set-max-intset-entries; that many 8-byte members exceed 4 GB
	intsetNarrow    = 2       // minimum width in bytes
	intsetWidest    = 8
	intsetFieldSize = 4 // size in bytes of each header field
)

// newIntset returns an empty Intset, reusing buf if it is large enough.
func newIntset(buf []byte) Intset { return append(buf[:0], intsetNarrow, 0, 0, 0, 0, 0, 0, 0) }

// Len returns the number of members, which is 0 for nil.
func (s Intset) Len() int {
	if s == nil {
		return 0
	}
	return int(binary.LittleEndian.Uint32(s[intsetFieldSize:]))
}

func (s Intset) width() int { return int(s[0]) }

func (s Intset) setLen(n int) { binary.LittleEndian.PutUint32(s[intsetFieldSize:], uint32(n)) }

// At returns the member at index i, in ascending order.
func (s Intset) At(i int) int64 { return s.atWidth(s.width(), i) }

// atWidth is At for an explicit width.
func (s Intset) atWidth(width, i int) int64 {
	b := s[intsetHeader+i*width:]
	switch width {
	case intsetNarrow:
		return int64(int16(binary.LittleEndian.Uint16(b)))
	case intsetWidest:
		return int64(binary.LittleEndian.Uint64(b))
	}
	return int64(int32(binary.LittleEndian.Uint32(b)))
}

func (s Intset) put(width, i int, v int64) {
	b := s[intsetHeader+i*width:]
	switch width {
	case intsetNarrow:
		binary.LittleEndian.PutUint16(b, uint16(v))
	case intsetWidest:
		binary.LittleEndian.PutUint64(b, uint64(v))
	default:
		binary.LittleEndian.PutUint32(b, uint32(v))
	}
}

// intWidth returns the smallest width in bytes that holds v.
func intWidth(v int64) int {
	switch {
	case v == int64(int16(v)):
		return intsetNarrow
	case v == int64(int32(v)):
		return 4
	}
	return intsetWidest
}

// Find returns the index of v, or its insertion point and false.
func (s Intset) Find(v int64) (i int, found bool) {
	width, low, high := s.width(), 0, s.Len()
	if high == 0 || v > s.atWidth(width, high-1) {
		return high, false // fast path: new members are often the greatest
	}
	for low < high {
		mid := int(uint(low+high) >> 1)
		if s.atWidth(width, mid) < v {
			low = mid + 1
		} else {
			high = mid
		}
	}
	return low, s.atWidth(width, low) == v
}

// sizeWith returns the size in bytes after adding v.
func (s Intset) sizeWith(v int64) int { return intsetHeader + (s.Len()+1)*max(s.width(), intWidth(v)) }

// insert adds the new member v at index i. s must already be extended to sizeWith(v) bytes.
func (s Intset) insert(i int, v int64) {
	n, was, width := s.Len(), s.width(), max(s.width(), intWidth(v))
	if width == was {
		at := intsetHeader + i*width
		copy(s[at+width:], s[at:intsetHeader+n*width])
	} else { // v needs a greater width, so re-encode all members
		for j := n - 1; j >= 0; j-- {
			to := j
			if j >= i {
				to++
			}
			s.put(width, to, s.atWidth(was, j))
		}
		s[0] = byte(width)
	}
	s.put(width, i, v)
	s.setLen(n + 1)
}

// Add adds v, in place if the capacity suffices. It returns the set and whether v is new.
func (s Intset) Add(v int64) (Intset, bool) {
	i, found := s.Find(v)
	if found {
		return s, false
	}
	n := s.sizeWith(v)
	s = slices.Grow(s, n-len(s))[:n]
	s.insert(i, v)
	return s, true
}

// remove deletes member i in place, and returns the shortened set.
func (s Intset) remove(i int) Intset {
	width := s.width()
	at := intsetHeader + i*width
	copy(s[at:], s[at+width:])
	s.setLen(s.Len() - 1)
	return s[:len(s)-width]
}

// longest returns the length of the longest member in decimal.
func (s Intset) longest() int {
	n := s.Len()
	if n == 0 {
		return 0
	}
	return max(decimalLen(s.At(0)), decimalLen(s.At(n-1)))
}

// ErrIntset is wrapped by all errors of CheckIntset.
var ErrIntset = errors.New("malformed intset")

var (
	errIntsetHeader = fmt.Errorf("%w: invalid header or length", ErrIntset)
	errIntsetOrder  = fmt.Errorf("%w: integers are not sorted", ErrIntset)
)

// CheckIntset validates untrusted bytes, such as a RESTORE payload, as a non-empty Intset. Errors wrap ErrIntset.
func CheckIntset(b []byte) (Intset, error) {
	if len(b) <= intsetHeader || len(b) > math.MaxUint32 {
		return nil, errIntsetHeader
	}
	width, n := uint64(binary.LittleEndian.Uint32(b)), uint64(binary.LittleEndian.Uint32(b[intsetFieldSize:]))
	if width != intsetNarrow && width != 4 && width != intsetWidest || n == 0 || intsetHeader+n*width != uint64(len(b)) {
		return nil, errIntsetHeader
	}
	s := Intset(b)
	for i := 1; i < int(n); i++ {
		if s.At(i-1) >= s.At(i) {
			return nil, errIntsetOrder
		}
	}
	return s, nil
}
