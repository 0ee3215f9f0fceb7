// Package libm has the elementary functions of Lua's math library, with the results that Redis gets from the C library.
//
// Package math can be several ulps off: its Pow(8, 1.0/3) is below 2, which floor or an integer reply turns into 1.
// These functions compute with at least 60 bits and round once. So a result is exact if a float64 can hold it, and
// almost always correctly rounded otherwise.
package libm

import "math"

// double is a double-double number: the sum of hi and lo, where hi is that sum rounded. It has about 106 bits.
type double struct{ hi, lo float64 }

var one = double{hi: 1}

// sum is a + b without rounding (Knuth's TwoSum).
func sum(a, b float64) double {
	s := a + b
	v := s - a
	return double{s, (a - (s - v)) + (b - v)}
}

// product is a * b without rounding.
func product(a, b float64) double {
	p := float64(a * b) // the conversion keeps the compiler from fusing it with a later addition
	return double{p, math.FMA(a, b, -p)}
}

// normalize returns hi + lo without rounding (Dekker's Fast2Sum). It requires |lo| <= |hi|.
func normalize(hi, lo float64) double {
	s := hi + lo
	return double{s, lo - (s - hi)}
}

func (a double) neg() double { return double{-a.hi, -a.lo} }

func (a double) add(b double) double {
	s := sum(a.hi, b.hi)
	return sum(s.hi, s.lo+(a.lo+b.lo))
}

func (a double) sub(b double) double { return a.add(b.neg()) }

func (a double) mul(b double) double {
	p := product(a.hi, b.hi)
	return normalize(p.hi, p.lo+(float64(a.hi*b.lo)+float64(a.lo*b.hi)))
}

func (a double) times(b float64) double { return a.mul(double{hi: b}) }

func (a double) div(b double) double {
	q := a.hi / b.hi
	return normalize(q, a.sub(b.times(q)).hi/b.hi)
}

// sqrt returns the square root. The receiver must be positive.
func (a double) sqrt() double {
	r := math.Sqrt(a.hi)
	return normalize(r, a.sub(product(r, r)).hi/(2*r))
}

// ldexp is a * 2^n.
func (a double) ldexp(n int) double { return double{math.Ldexp(a.hi, n), math.Ldexp(a.lo, n)} }

// inverseFactorials has 1/n! for Taylor series.
var inverseFactorials = func() (list [28]double) {
	list[0] = one
	for n := 1; n < len(list); n++ {
		list[n] = list[n-1].div(double{hi: float64(n)})
	}
	return list
}()

// invalid is the result of an invalid operation. On x86-64 it has the sign bit, and prints as -nan.
var invalid = math.Copysign(math.NaN(), -1)

// special returns package math's result for the arguments x and y, replacing a NaN by the one that C would return.
func special(result, x, y float64) float64 {
	switch {
	case !math.IsNaN(result):
		return result
	case math.IsNaN(x):
		return x
	case math.IsNaN(y):
		return y
	}
	return invalid
}

func isFiniteNonzero(x float64) bool { return x != 0 && math.Abs(x) <= math.MaxFloat64 }

// Mod is fmod of C.
func Mod(x, y float64) float64 { return special(math.Mod(x, y), x, y) }
