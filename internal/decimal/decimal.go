// Package decimal parses integers like Redis, and formats floating-point numbers like Redis 7.2, as the shortest text
// that round-trips.
//
// Redis uses Grisu2, which emits an extra digit for about one number in a thousand. This package never does.
package decimal

import (
	"math"
	"strconv"
)

// MaxLen is the maximum length of a formatted number: sign, digit, point, 16 digits, e-308.
const MaxLen = 24

// maxInt is the largest magnitude that is formatted as an integer.
const maxInt = 1 << 62

// Int converts f to an integer, and reports whether Append formats it as one.
func Int(f float64) (int64, bool) {
	if f < -maxInt || f > maxInt || f == 0 && math.Signbit(f) {
		return 0, false
	}
	n := int64(f)
	return n, float64(n) == f
}

// Append appends f: 0.1, 3, -1.5e+300, inf, -inf or nan.
func Append(dst []byte, f float64) []byte {
	if n, ok := Int(f); ok {
		return strconv.AppendInt(dst, n, 10)
	}
	switch {
	case math.IsNaN(f):
		return append(dst, "nan"...)
	case math.IsInf(f, 1):
		return append(dst, "inf"...)
	case math.IsInf(f, -1):
		return append(dst, "-inf"...)
	case f == 0:
		return append(dst, "-0"...)
	case f < 0:
		dst = append(dst, '-')
		f = -f
	}
	var buf [MaxLen]byte
	return reformat(dst, strconv.AppendFloat(buf[:0], f, 'e', -1, 64))
}

// reformat appends text, which is in %e format. It drops the exponent unless that makes the result much longer.
func reformat(dst, text []byte) []byte {
	var digits [17]byte
	n, at := 0, 0
	for ; text[at] != 'e'; at++ {
		if text[at] != '.' {
			digits[n] = text[at]
			n++
		}
	}
	exp, _ := strconv.Atoi(string(text[at+1:]))
	zeros := exp - n + 1 // trailing zeros; if negative, the number of digits after the point
	switch size := max(exp, -exp); {
	case zeros >= 0 && size < n+7:
		return appendZeros(append(dst, digits[:n]...), zeros)
	case zeros < 0 && (zeros > -7 || size < 4):
		if intDigits := n + zeros; intDigits > 0 {
			return append(append(append(dst, digits[:intDigits]...), '.'), digits[intDigits:n]...)
		}
		return append(appendZeros(append(dst, "0."...), -zeros-n), digits[:n]...)
	}
	dst = append(dst, digits[0])
	if n > 1 {
		dst = append(append(dst, '.'), digits[1:n]...)
	}
	if dst = append(dst, 'e', '+'); exp < 0 {
		dst[len(dst)-1] = '-'
	}
	return strconv.AppendInt(dst, int64(max(exp, -exp)), 10)
}

func appendZeros(dst []byte, n int) []byte {
	for range n {
		dst = append(dst, '0')
	}
	return dst
}
