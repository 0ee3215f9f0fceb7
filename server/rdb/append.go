package rdb

import (
	"encoding/binary"
	"math"
	"slices"
)

// The top two bits of a length's first byte select its encoding.
const (
	len6    = 0 << 6 // the length is in the low 6 bits
	len14   = 1 << 6 // the length is in the low 6 bits and the next byte, big endian
	len32   = 2 << 6 // the length is in the next 4 bytes, big endian
	len64   = len32 + 1
	special = 3 << 6 // not a length: the other 6 bits select a string encoding
)

// Special string encodings.
const (
	encInt8  = special + iota // an int8 follows; the string is its decimal form
	encInt16                  // a little-endian int16 follows
	encInt32                  // a little-endian int32 follows
	encLZF                    // compressed length, original length, LZF data
)

const (
	maxIntText  = len("-2147483648")
	compressMin = 21 // length of the shortest string that Redis compresses
	// compressMax is the longest string that is compressed. A megabyte already stalls an event loop for milliseconds.
	compressMax = 1 << 20
	// compressGain is how many bytes compression must save at least, as in Redis.
	compressGain = 4
)

// AppendType appends the type that a payload begins with.
func AppendType(dst []byte, t Type) []byte { return append(dst, byte(t)) }

// AppendLength appends a length, or a number of elements.
func AppendLength(dst []byte, n uint64) []byte {
	switch {
	case n < 1<<6:
		return append(dst, byte(len6|n))
	case n < 1<<14:
		return binary.BigEndian.AppendUint16(dst, uint16(len14<<8|n))
	case n <= math.MaxUint32:
		return binary.BigEndian.AppendUint32(append(dst, len32), uint32(n))
	default:
		return binary.BigEndian.AppendUint64(append(dst, len64), n)
	}
}

// lengthSize returns how many bytes AppendLength appends.
func lengthSize(n uint64) int {
	switch {
	case n < 1<<6:
		return 1
	case n < 1<<14:
		return 2
	case n <= math.MaxUint32:
		return 5
	default:
		return 9
	}
}

// AppendString appends a string as Redis does: as an integer if it is a canonical int32, and compressed if that saves
// space. It does not allocate if dst has len(s)+9 bytes of spare capacity.
func AppendString(dst, s []byte) []byte {
	if n, ok := parseInt32(s); ok {
		return appendInt(dst, n)
	}
	if len(s) >= compressMin && len(s) <= compressMax {
		if dst, ok := appendLZF(dst, s); ok {
			return dst
		}
	}
	dst = slices.Grow(dst, lengthSize(uint64(len(s)))+len(s))
	return append(AppendLength(dst, uint64(len(s))), s...)
}

// AppendFloat64 appends a number in 8 bytes, as in sorted sets.
func AppendFloat64(dst []byte, f float64) []byte {
	return binary.LittleEndian.AppendUint64(dst, math.Float64bits(f))
}

func appendInt(dst []byte, n int32) []byte {
	switch {
	case n == int32(int8(n)):
		return append(dst, encInt8, byte(n))
	case n == int32(int16(n)):
		return binary.LittleEndian.AppendUint16(append(dst, encInt16), uint16(n))
	default:
		return binary.LittleEndian.AppendUint32(append(dst, encInt32), uint32(n))
	}
}

// appendLZF appends s compressed, or returns false if that saves too little.
func appendLZF(dst, s []byte) ([]byte, bool) {
	maxLen := len(s) - compressGain
	from := len(dst)
	dst = slices.Grow(dst, len(s)+9)
	dst = append(dst, encLZF)
	// The compressed length comes first but is not known yet. Reserve its maximum size, and close the gap afterwards.
	guess := lengthSize(uint64(maxLen)) + lengthSize(uint64(len(s)))
	begin := len(dst) + guess
	packed, ok := compress(dst[:begin], s, maxLen)
	if !ok {
		return dst[:from], false
	}
	n := len(packed) - begin
	dst = AppendLength(AppendLength(dst, uint64(n)), uint64(len(s)))
	return append(dst, packed[begin:]...), true
}

// parseInt32 reads the canonical decimal form of an int32: no sign but '-', no leading zeros or spaces.
func parseInt32(s []byte) (int32, bool) {
	if len(s) == 0 || len(s) > maxIntText {
		return 0, false
	}
	digits := s
	if s[0] == '-' {
		digits = s[1:]
	}
	if len(digits) == 0 || digits[0] == '0' && len(s) > 1 {
		return 0, false
	}
	n := int64(0) // 11 digits cannot overflow
	for _, c := range digits {
		if c < '0' || c > '9' {
			return 0, false
		}
		n = n*10 + int64(c-'0')
	}
	if s[0] == '-' {
		n = -n
	}
	return int32(n), n >= math.MinInt32 && n <= math.MaxInt32
}
