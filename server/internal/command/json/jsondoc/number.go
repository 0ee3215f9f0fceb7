package jsondoc

import (
	"bytes"
	"cmp"
	"math/big"
	"strconv"
)

// Package strconv takes 30 µs to parse a subnormal number such as 5e-324, which is 500 times its usual time.

// parseFloat parses a valid JSON number.
func parseFloat(text []byte) (float64, error) {
	// So few digits are never near enough to a tie for rounding twice to matter.
	const maxLen, bits = 40, 256
	if i := bytes.LastIndexByte(text, '-'); i > 0 && len(text) <= maxLen {
		if exponent, _ := strconv.Atoi(string(text[i:])); exponent < -290 && exponent > -400 {
			wide, _, _ := big.ParseFloat(string(text), 10, bits, big.ToNearestEven)
			f, _ := wide.Float64()
			return f, nil
		}
	}
	return strconv.ParseFloat(string(text), 64)
}

// CompareNumbers compares two numbers as int64 if both fit, and otherwise as float64. Stored floats have the shortest
// text that identifies them, so they need no conversion.
func CompareNumbers(a, b Value) int {
	if x, ok := a.Int(); ok {
		if y, ok := b.Int(); ok {
			return cmp.Compare(x, y)
		}
	}
	x, y := a.decimal(), b.decimal()
	if x.sign != y.sign {
		return cmp.Compare(x.sign, y.sign)
	}
	return x.sign * cmp.Or(cmp.Compare(x.exponent, y.exponent), cmp.Compare(x.digits, y.digits))
}

// decimal is sign × digits × 10^exponent. It has 18 digits, unless the sign is 0.
type decimal struct {
	sign, exponent int
	digits         uint64
}

func (v Value) decimal() decimal {
	if v.Kind() == Integer && len(v.Text()) > exactDigits {
		v = AppendFloat(make([]byte, 0, 2*maxNumberLen), v.Float())
	}
	d, inFraction := decimal{sign: 1}, 0
	mantissa, exponent, scaled := bytes.Cut(v.Text(), []byte("e"))
	if scaled {
		d.exponent, _ = strconv.Atoi(string(exponent))
	}
	for _, c := range mantissa {
		switch c {
		case '-':
			d.sign = -1
		case '.':
			inFraction = 1
		default:
			d.digits, d.exponent = 10*d.digits+uint64(c-'0'), d.exponent-inFraction
		}
	}
	if d.digits == 0 {
		return decimal{}
	}
	for ; d.digits < 1e17; d.exponent-- {
		d.digits *= 10
	}
	return d
}
