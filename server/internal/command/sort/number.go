package sort

import (
	"bytes"
	"errors"
	"math"
	"math/big"
	"strconv"
	"strings"

	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// sortScore parses a score like C's strtod: it skips leading spaces, accepts hexadecimal and "inf", and stops at NUL.
// An empty string is zero.
func sortScore(s []byte) (float64, bool) {
	if n, ok := store.ParseInt(s); ok { // fast path: an integer
		return float64(n), true
	}
	if s = command.TruncateAtNUL(s); len(s) == 0 {
		return 0, true
	}
	return parseNumber(bytes.TrimLeft(s, " \t\n\v\f\r"))
}

// parseNumber parses all of s like strtod. It rejects NaN, overflow and inexact underflow.
func parseNumber(s []byte) (float64, bool) {
	text := string(s)
	f, err := strconv.ParseFloat(text, 64)
	if errors.Is(err, strconv.ErrSyntax) && bytes.ContainsAny(s, "xX") {
		text += "p0" // Go requires an exponent in hexadecimal floats
		f, err = strconv.ParseFloat(text, 64)
	}
	if err != nil || math.IsNaN(f) || bytes.IndexByte(s, '_') >= 0 || math.Abs(f) < minNormal && !isExact(text, f) {
		return 0, false
	}
	return f, true
}

const minNormal = 0x1p-1022

// isExact reports whether the zero or subnormal f represents text exactly.
func isExact(text string, f float64) bool {
	const (
		prec    = 2048 // bits; about twice the fraction bits of any double
		longest = 4096 // longest text that is checked, because parsing takes quadratic time
	)
	if digits := strings.TrimLeft(text, "+-0xX."); digits == "" || strings.ContainsAny(digits[:1], "eEpP") {
		return true // nothing but zeros
	}
	if len(text) > longest {
		return false
	}
	z, _, err := big.ParseFloat(text, 0, prec, big.ToNearestEven)
	return err == nil && z.Cmp(big.NewFloat(f)) == 0
}
