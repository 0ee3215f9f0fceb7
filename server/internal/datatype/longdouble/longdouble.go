// Package longdouble emulates C's long double, which Redis uses for INCRBYFLOAT. On x86-64 it has a 64-bit mantissa and
// a 15-bit exponent. To return the same digits, the package uses big.Float, and rounds each operand and the sum.
package longdouble

import (
	"bytes"
	"math"
	"math/big"

	"github.com/ringcache/ringcache/server/resp"
)

const (
	// MantissaBits is the precision of a long double.
	MantissaBits = 64
	// The range of binary exponents, for a mantissa in [0.5, 1).
	maxExponent = 16384
	minExponent = -16445 + 1
	// maxFloatText is Redis's limit on the length of a number, in bytes.
	maxFloatText = 5*1024 - 1
	// maxDecimalExponent bounds the parsed exponent. Beyond it, any number of maxFloatText digits is out of range.
	maxDecimalExponent = 5000 + maxFloatText
)

// The finite range of a long double. These values must not be modified.
var (
	Max = new(big.Float).SetMantExp(new(big.Float).SetUint64(math.MaxUint64), maxExponent-MantissaBits)
	Min = new(big.Float).Neg(Max)
)

// Add returns x+y, which is infinite on overflow. At most one operand may be infinite.
func Add(x, y *big.Float) *big.Float {
	z := new(big.Float).SetPrec(MantissaBits).Add(x, y)
	if z.MantExp(nil) > maxExponent {
		z.SetInf(z.Signbit())
	}
	return z
}

// AddText returns the sum of two decimal numbers as text, or the error reply.
func AddText(a, b []byte) (sum []byte, errText string) {
	if sum, ok := addFixed(a, b); ok {
		return sum, ""
	}
	x, ok := Parse(a)
	if !ok {
		return nil, resp.ErrNotFloat
	}
	y, ok := Parse(b)
	if !ok {
		return nil, resp.ErrNotFloat
	}
	if x.IsInf() || y.IsInf() {
		return nil, resp.ErrNaN
	}
	z := Add(x, y)
	if z.IsInf() {
		return nil, resp.ErrNaN
	}
	return Format(z), ""
}

// Format formats z like C's "%.17Lf", without trailing zeros.
func Format(z *big.Float) []byte {
	p := z.Append(nil, 'f', 17)
	p = bytes.TrimRight(p, "0")
	p = bytes.TrimSuffix(p, []byte("."))
	if string(p) == "-0" {
		return p[1:]
	}
	return p
}

// Parse parses all of s like C's strtold. It rejects NaN, overflow and underflow.
func Parse(s []byte) (*big.Float, bool) {
	if len(s) == 0 || len(s) > maxFloatText {
		return nil, false
	}
	neg := false
	if s[0] == '+' || s[0] == '-' {
		neg = s[0] == '-'
		s = s[1:]
	}
	if isWord(s, "inf") || isWord(s, "infinity") {
		return new(big.Float).SetInf(neg), true
	}
	base := 10
	if len(s) > 2 && s[0] == '0' && s[1]|0x20 == 'x' {
		base = 16
		s = s[2:]
	}
	digits, scale, ok := splitNumber(s, base)
	if !ok {
		return nil, false
	}
	mant, ok := new(big.Int).SetString(string(digits), base)
	if !ok {
		return nil, false
	}
	z := new(big.Float).SetPrec(MantissaBits)
	if mant.Sign() != 0 {
		if scale > maxDecimalExponent || scale < -maxDecimalExponent*4 {
			return nil, false
		}
		scaleNumber(z, mant, scale, base)
		if e := z.MantExp(nil); e > maxExponent || e < minExponent {
			return nil, false
		}
	}
	if neg {
		z.Neg(z)
	}
	return z, true
}

// isWord compares ASCII letters, ignoring case. Equal lengths rule out the other characters that fold to them.
func isWord(s []byte, word string) bool {
	return len(s) == len(word) && bytes.EqualFold(s, []byte(word))
}

// splitNumber returns a number's digits without the point, and its exponent: of ten for base 10, of two for base 16.
func splitNumber(s []byte, base int) (digits []byte, scale int, ok bool) {
	mark, perDigit := byte('e'), 1
	if base == 16 {
		mark, perDigit = 'p', 4
	}
	point := false
	i := 0
mantissa:
	for ; i < len(s); i++ {
		switch d := s[i]; {
		case isDigit(d, base):
			digits = append(digits, d)
			if point {
				scale -= perDigit
			}
		case d == '.' && !point:
			point = true
		default:
			break mantissa
		}
	}
	if len(digits) == 0 {
		return nil, 0, false
	}
	if i == len(s) {
		return digits, scale, true
	}
	if s[i]|0x20 != mark {
		return nil, 0, false
	}
	exp, ok := parseExponent(s[i+1:])
	return digits, scale + exp, ok
}

// parseExponent parses a signed decimal integer, saturating at 100,000.
func parseExponent(s []byte) (n int, ok bool) {
	const enough = 100_000
	neg := len(s) > 0 && s[0] == '-'
	if neg || len(s) > 0 && s[0] == '+' {
		s = s[1:]
	}
	for _, d := range s {
		if !isDigit(d, 10) {
			return 0, false
		}
		n = min(n*10+int(d-'0'), enough)
	}
	if neg {
		n = -n
	}
	return n, len(s) > 0
}

func isDigit(c byte, base int) bool {
	return c >= '0' && c <= '9' || base == 16 && c|0x20 >= 'a' && c|0x20 <= 'f'
}

// scaleNumber sets z to mant times 10 (or 2) to the power of scale, rounded once.
func scaleNumber(z *big.Float, mant *big.Int, scale, base int) {
	if base == 16 {
		z.SetInt(mant)
		z.SetMantExp(z, scale)
		return
	}
	power := new(big.Int).Exp(big.NewInt(10), big.NewInt(int64(max(scale, -scale))), nil)
	if scale >= 0 {
		z.SetInt(mant.Mul(mant, power))
		return
	}
	z.SetRat(new(big.Rat).SetFrac(mant, power))
}
