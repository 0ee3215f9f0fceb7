package lua

import (
	"math"
	"strconv"
	"strings"
)

// parseNumber implements string-to-number coercion. It allows surrounding spaces and stops at a NUL byte.
func parseNumber(s string) (float64, bool) {
	f, n := ScanNumber(s)
	if n == 0 {
		return 0, false
	}
	for ; n < len(s) && s[n] != 0; n++ {
		if !isSpace(s[n]) {
			return 0, false
		}
	}
	return f, true
}

// ScanNumber parses a prefix of s like C's strtod. n is its length, or 0 if there is no number.
func ScanNumber(s string) (f float64, n int) {
	for n < len(s) && isSpace(s[n]) {
		n++
	}
	start := n
	if n < len(s) && (s[n] == '-' || s[n] == '+') {
		n++
	}
	if rest := s[n:]; len(rest) > 2 && rest[0] == '0' && rest[1]|0x20 == 'x' {
		if f, more := scanHex(rest[2:]); more > 0 {
			return signed(f, s[start]), n + 2 + more
		}
	}
	digits := span(s[n:], isDigit)
	end := n + digits
	if end < len(s) && s[end] == '.' {
		fraction := span(s[end+1:], isDigit)
		if digits+fraction > 0 {
			end += 1 + fraction
		}
		digits += fraction
	}
	if digits == 0 {
		f, word := scanWord(s[n:])
		if word == 0 {
			return 0, 0
		}
		return signed(f, s[start]), n + word
	}
	if end < len(s) && s[end]|0x20 == 'e' {
		exponent := end + 1
		if exponent < len(s) && (s[exponent] == '-' || s[exponent] == '+') {
			exponent++
		}
		if more := span(s[exponent:], isDigit); more > 0 {
			end = exponent + more
		}
	}
	if end-n < 16 && digits == end-n { // fast path: integers of up to 15 digits are exact
		var whole int64
		for _, c := range []byte(s[n:end]) {
			whole = whole*10 + int64(c-'0')
		}
		return signed(float64(whole), s[start]), end
	}
	f, _ = strconv.ParseFloat(s[n:end], 64) // overflow yields infinity, as in C
	return signed(f, s[start]), end
}

func signed(f float64, sign byte) float64 {
	if sign == '-' {
		return -f
	}
	return f
}

// scanHex parses a hexadecimal float after its 0x prefix.
func scanHex(s string) (f float64, n int) {
	n = span(s, isHex)
	digits := n
	if n < len(s) && s[n] == '.' {
		if fraction := span(s[n+1:], isHex); digits+fraction > 0 {
			n, digits = n+1+fraction, digits+fraction
		}
	}
	if digits == 0 {
		return 0, 0
	}
	number, exponent := "0x"+s[:n], "p0"
	if n < len(s) && s[n]|0x20 == 'p' {
		at := n + 1
		if at < len(s) && (s[at] == '-' || s[at] == '+') {
			at++
		}
		if more := span(s[at:], isDigit); more > 0 {
			exponent, n = s[n:at+more], at+more
		}
	}
	f, _ = strconv.ParseFloat(number+exponent, 64)
	return f, n
}

// scanWord parses "infinity", "inf" and "nan".
func scanWord(s string) (f float64, n int) {
	for _, w := range []struct {
		word string
		f    float64
	}{{"infinity", math.Inf(1)}, {"inf", math.Inf(1)}, {"nan", math.NaN()}} {
		if len(s) >= len(w.word) && strings.EqualFold(s[:len(w.word)], w.word) {
			return w.f, len(w.word)
		}
	}
	return 0, 0
}

// span returns the length of the longest prefix of s whose bytes satisfy class.
func span(s string, class func(byte) bool) (n int) {
	for n < len(s) && class(s[n]) {
		n++
	}
	return n
}

// isSpace and the following functions match C's ctype.h for ASCII, as in Redis's locale.
func isSpace(c byte) bool { return c == ' ' || c >= '\t' && c <= '\r' }
func isDigit(c byte) bool { return c-'0' < 10 }
func isLower(c byte) bool { return c-'a' < 26 }
func isUpper(c byte) bool { return c-'A' < 26 }
func isAlpha(c byte) bool { return c|0x20-'a' < 26 && c|0x20 >= 'a' }
func isAlnum(c byte) bool { return isAlpha(c) || isDigit(c) }
func isHex(c byte) bool   { return isDigit(c) || c|0x20 >= 'a' && c|0x20 <= 'f' }
func isCntrl(c byte) bool { return c < ' ' || c == 0x7f }
func isPunct(c byte) bool { return c > ' ' && c < 0x7f && !isAlnum(c) }
