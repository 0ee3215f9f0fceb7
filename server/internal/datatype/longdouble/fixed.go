package longdouble

import (
	"bytes"
	"math/bits"
	"strconv"
)

// fixed is a 128-bit magnitude with 88 fraction bits. It holds any long double between 2^-23 and 2^39 exactly, and the
// sum of two. So everyday numbers get the same digits as with big.Float, without its allocations.
type fixed struct{ hi, lo uint64 }

const (
	fixedPoint        = 24 // fraction bits in hi
	fixedIntBits      = 64 - fixedPoint
	maxFixedIntDigits = 11 // 10^11 is below 2^37
	maxFixedDecimals  = 19 // 10^19 is below 2^64
)

// addFixed is AddText for plain decimal numbers of moderate size. It returns false for all others.
func addFixed(a, b []byte) (sum []byte, ok bool) {
	x, xNegative, xOK := parseFixed(a)
	y, yNegative, yOK := parseFixed(b)
	if !xOK || !yOK {
		return nil, false
	}
	if x.hi < y.hi || x.hi == y.hi && x.lo < y.lo {
		x, y, xNegative, yNegative = y, x, yNegative, xNegative
	}
	var carry uint64
	if xNegative == yNegative {
		x.lo, carry = bits.Add64(x.lo, y.lo, 0)
		x.hi += y.hi + carry
	} else {
		x.lo, carry = bits.Sub64(x.lo, y.lo, 0)
		x.hi -= y.hi + carry
	}
	return x.rounded().format(xNegative), true
}

// IsPlain reports whether s is a plain decimal number of moderate size. Unlike Parse, it does not allocate.
func IsPlain(s []byte) bool {
	_, _, ok := parseFixed(s)
	return ok
}

// parseFixed returns the long double that is nearest to a number such as -12.5.
func parseFixed(s []byte) (x fixed, negative, ok bool) {
	if len(s) > len("-.")+maxFixedIntDigits+maxFixedDecimals {
		return x, false, false
	}
	s, negative = bytes.CutPrefix(s, []byte("-"))
	before, after, _ := bytes.Cut(s, []byte("."))
	whole, _, wholeOK := parseDigits(before, maxFixedIntDigits)
	decimals, scale, decimalsOK := parseDigits(after, maxFixedDecimals)
	if len(before) == 0 || !wholeOK || !decimalsOK {
		return x, false, false
	}
	high, rest := bits.Div64(decimals, 0, scale)
	low, rest := bits.Div64(rest, 0, scale)
	x = fixed{whole<<fixedPoint | high>>fixedIntBits, high<<fixedPoint | low>>fixedIntBits}
	if low<<fixedPoint|rest != 0 {
		x.lo |= 1 // a sticky bit, so that an inexact number is never a tie
	}
	hasGuardBits := x.hi >= 2
	return x.rounded(), negative, hasGuardBits || x == fixed{}
}

// parseDigits returns the value of up to most decimal digits, and 10 to the power of their number.
func parseDigits(s []byte, most int) (n, scale uint64, ok bool) {
	scale = 1
	for _, d := range s {
		if !isDigit(d, 10) {
			return 0, 0, false
		}
		n, scale = n*10+uint64(d-'0'), scale*10
	}
	return n, scale, len(s) <= most
}

// rounded rounds x to 64 significant bits, with ties to even.
func (x fixed) rounded() fixed {
	excess := bits.Len64(x.hi)
	if excess == 0 {
		return x
	}
	dropped := uint64(1)<<excess - 1
	lo, carry := bits.Add64(x.lo, dropped>>1, x.lo>>excess&1)
	return fixed{x.hi + carry, lo &^ dropped}
}

// format is Format for a fixed.
func (x fixed) format(negative bool) []byte {
	const scale, half, maxLen = 1e17, 1 << 63, 32
	decimals, rest := bits.Mul64(x.hi<<fixedIntBits|x.lo>>fixedPoint, scale)
	more, lowest := bits.Mul64(x.lo<<fixedIntBits, scale)
	rest, carry := bits.Add64(rest, more, 0)
	if decimals += carry; rest > half || rest == half && lowest|decimals&1 != 0 {
		decimals++
	}
	whole, decimals := x.hi>>fixedPoint+decimals/scale, decimals%scale
	text := make([]byte, 0, maxLen)
	if negative && whole|decimals != 0 {
		text = append(text, '-')
	}
	if text = strconv.AppendUint(text, whole, 10); decimals == 0 {
		return text
	}
	point := len(text)
	text = strconv.AppendUint(text, scale+decimals, 10) // the leading 1 keeps the zeros after the point
	text[point] = '.'
	return bytes.TrimRight(text, "0")
}
