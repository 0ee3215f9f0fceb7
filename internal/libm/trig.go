package libm

import "math"

// The sum of these is pi/2, to 159 bits.
const (
	halfPi1 = 0x1.921fb54442d18p+0
	halfPi2 = 0x1.1a62633145c07p-54
	halfPi3 = math.Pi/2 - halfPi1 - halfPi2
)

// maxAngle is the largest |x|, in radians, that reduce handles accurately. Larger angles are left to package math.
const maxAngle = 0x1p48

// reduce returns r and n so that x = r + n*pi/2, with |r| about pi/4 at most.
func reduce(x float64) (r double, n int) {
	q := math.RoundToEven(x * (2 / math.Pi))
	return double{hi: x}.sub(product(q, halfPi1)).sub(product(q, halfPi2)).sub(product(q, halfPi3)), int(q)
}

// sine returns sin(r + n*pi/2) for a reduced r, from the Taylor series of the sine or the cosine.
func sine(r double, n int) double {
	const exact, last = 8, 22 // the terms from r^exact on are too small to need extra precision
	odd := 1 - n&1
	square := r.mul(r).neg()
	var s double
	for i := last + odd; i >= exact; i -= 2 {
		s.hi = s.hi*square.hi + inverseFactorials[i].hi
	}
	for i := exact - 2 + odd; i >= 0; i -= 2 {
		s = s.mul(square).add(inverseFactorials[i])
	}
	if odd == 1 {
		s = s.mul(r)
	}
	if n&2 != 0 {
		return s.neg()
	}
	return s
}

func isAngle(x float64) bool { return math.Abs(x) >= tiny && math.Abs(x) <= maxAngle }

// Sin returns the sine of x.
func Sin(x float64) float64 {
	if isAngle(x) {
		return sine(reduce(x)).hi
	}
	return special(math.Sin(x), x, 0)
}

// Cos returns the cosine of x.
func Cos(x float64) float64 {
	if isAngle(x) {
		r, n := reduce(x)
		return sine(r, n+1).hi
	}
	return special(math.Cos(x), x, 0)
}

// Tan returns the tangent of x.
func Tan(x float64) float64 {
	if isAngle(x) {
		r, n := reduce(x)
		return sine(r, n).div(sine(r, n+1)).hi
	}
	return special(math.Tan(x), x, 0)
}

// angle returns the angle of the point (x, y), whose coordinates must be 1 at most. It improves the estimate of package
// math by one step of Newton's method.
func angle(y, x double) float64 {
	estimate := math.Atan2(y.hi, x.hi)
	r, n := reduce(estimate)
	sin, cos := sine(r, n), sine(r, n+1)
	return estimate + y.mul(cos).sub(x.mul(sin)).hi/(x.hi*cos.hi+y.hi*sin.hi)
}

// Atan2 returns the angle of the point (x, y).
func Atan2(y, x float64) float64 {
	if !isFiniteNonzero(x) || !isFiniteNonzero(y) {
		return special(math.Atan2(y, x), x, y)
	}
	if x > 0 && math.Abs(y/x) < tiny*tiny {
		return y / x
	}
	_, k := math.Frexp(max(math.Abs(x), math.Abs(y)))
	return math.Copysign(angle(double{hi: math.Ldexp(math.Abs(y), -k)}, double{hi: math.Ldexp(x, -k)}), y)
}

// Atan returns the arctangent of x.
func Atan(x float64) float64 { return Atan2(x, 1) }

// leg returns the square root of 1 - x^2.
func leg(x float64) double { return sum(1, -x).mul(sum(1, x)).sqrt() }

// Asin returns the arcsine of x.
func Asin(x float64) float64 {
	switch size := math.Abs(x); {
	case size >= 1:
		return math.Asin(x)
	case size >= tiny:
		return angle(double{hi: x}, leg(x))
	}
	return x
}

// Acos returns the arccosine of x.
func Acos(x float64) float64 {
	switch size := math.Abs(x); {
	case size >= 1:
		return math.Acos(x)
	case size < 1:
		return angle(leg(x), double{hi: x})
	}
	return x
}
