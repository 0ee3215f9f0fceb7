package store

import (
	"bytes"
	"encoding/binary"
	"math"
	"strconv"
	"unsafe"

	"github.com/ringcache/ringcache/internal/decimal"
	"github.com/ringcache/ringcache/internal/listpack"
)

// ParseScore parses a score as Redis does with strtod: decimal, hexadecimal, or "inf" and "infinity" in any case. It
// rejects leading spaces, trailing text, NaN, overflow, and underflow to zero. Valid decimals do not allocate.
func ParseScore(text []byte) (float64, bool) {
	f, ok, inRange := parseFloat(text)
	return f, ok && inRange
}

// ParseScoreBound parses one end of a score range, where Redis is more lenient: it stops at a NUL, skips leading
// spaces, reads empty text as 0, and accepts overflow (as infinity) and underflow (as 0).
func ParseScoreBound(text []byte) (float64, bool) {
	if i := bytes.IndexByte(text, 0); i >= 0 {
		text = text[:i]
	}
	if len(text) == 0 {
		return 0, true
	}
	f, ok, _ := parseFloat(bytes.TrimLeft(text, " \t\n\v\f\r"))
	return f, ok
}

// parseFloat parses all of text as a number. inRange is false on overflow, or underflow to zero.
func parseFloat(text []byte) (f float64, ok, inRange bool) {
	if n, small := smallDecimal(text); small {
		return n, true, true
	}
	if len(text) == 0 || bytes.IndexByte(text, '_') >= 0 { // ParseFloat would accept '_' in hexadecimals
		return 0, false, false
	}
	digits := text
	if c := text[0]; c == '+' || c == '-' {
		digits = text[1:]
	}
	if len(digits) > 2 && digits[0] == '0' && digits[1]|0x20 == 'x' && !bytes.ContainsAny(digits, "pP") {
		text = append(append(make([]byte, 0, len(text)+2), text...), "p0"...) // ParseFloat requires an exponent
	}
	f, err := strconv.ParseFloat(unsafe.String(unsafe.SliceData(text), len(text)), 64)
	switch {
	case math.IsNaN(f):
		return 0, false, false
	case err != nil:
		return f, math.IsInf(f, 0), false // f is 0 after a syntax error
	}
	return f, true, f != 0 || !bytes.ContainsAny(mantissa(digits), "123456789abcdefABCDEF")
}

// mantissa returns the digits before the exponent.
func mantissa(digits []byte) []byte {
	marks := "eE"
	if len(digits) > 1 && digits[1]|0x20 == 'x' {
		marks = "pP"
	}
	if i := bytes.IndexAny(digits, marks); i >= 0 {
		return digits[:i]
	}
	return digits
}

// smallDecimal is the fast path for integers of up to 15 digits, which a float64 holds exactly.
func smallDecimal(text []byte) (float64, bool) {
	digits := text
	if len(digits) > 0 && digits[0] == '-' {
		digits = digits[1:]
	}
	if len(digits) == 0 || len(digits) > 15 {
		return 0, false
	}
	n := int64(0)
	for _, c := range digits {
		if c -= '0'; c > 9 {
			return 0, false
		}
		n = n*10 + int64(c)
	}
	f := float64(n)
	if len(digits) < len(text) {
		f = -f // preserves -0
	}
	return f, true
}

// maxScoreText is the longest score in bytes.
const maxScoreText = decimal.MaxLen

func appendScore(dst []byte, f float64) []byte { return decimal.Append(dst, f) }

// scoreInt returns f as an integer if a listpack stores it as one. -0 loses its sign.
func scoreInt(f float64) (int64, bool) {
	if f == 0 {
		return 0, true
	}
	return decimal.Int(f)
}

// In an oversized listpack, a score may be a string of a mark and its 8 bytes. No score's text begins with the mark.
const binaryScoreMark, binaryScoreLen = 0, 1 + scoreLen

// packScore encodes a score, using text as the buffer for a non-integer. An oversized listpack stands for a skiplist,
// so it keeps the sign of -0, and is not slowed down by decimal text.
func packScore(text *[maxScoreText]byte, f float64, oversized bool) listpack.Encoded {
	n, isInt := scoreInt(f)
	switch negativeZero := f == 0 && math.Signbit(f); {
	case oversized && (!isInt || negativeZero):
		return listpack.Encode(binary.LittleEndian.AppendUint64(append(text[:0], binaryScoreMark), math.Float64bits(f)))
	case isInt:
		return listpack.EncodeInt(n)
	}
	return listpack.Encode(appendScore(text[:0], f))
}

// scoreOf decodes an integer or decimal score in a packed sorted set. The element was validated when it was stored.
func scoreOf(e Element) float64 {
	if e.IsInt {
		return float64(e.Int)
	}
	f, err := strconv.ParseFloat(unsafe.String(unsafe.SliceData(e.Str), len(e.Str)), 64)
	if err != nil {
		f, _ = ParseScore(e.Str) // a RESTORE payload may use other strtod syntax
	}
	return f
}
