package libm

import "math"

// steps is the number of table entries per power of two.
const steps = 64

// The float64s that are nearest to ln 2 and to 1/ln 10.
const (
	ln2Hi    = 0x1.62e42fefa39efp-1
	log10EHi = 0x1.bcb7b1526e50ep-2
)

var (
	lnStep = double{ln2Hi / steps, (math.Ln2 - ln2Hi) / steps}
	log10E = double{log10EHi, math.Log10E - log10EHi}
)

// roots has 2^(i/steps).
var roots = func() (list [steps]double) {
	for i := range list {
		x := lnStep.times(float64(i))
		for n := len(inverseFactorials) - 1; n >= 0; n-- {
			list[i] = list[i].mul(x).add(inverseFactorials[n])
		}
	}
	return list
}()

// maxExponent is an x beyond which e^x overflows, and e^-x underflows.
const maxExponent = 750

// exp returns e^x as m * 2^k. |x| must be at most maxExponent.
func exp(x double) (m double, k int) {
	n := math.RoundToEven(x.hi * (steps / math.Ln2))
	r := x.sub(lnStep.times(n)) // |r| < 0.0055, so the higher terms of the series need no extra precision
	h := r.hi
	rest := h * h * h * (1.0/6 + h*(1.0/24+h*(1.0/120+h*(1.0/720+h*(1.0/5040+h/40320)))))
	r = r.add(r.mul(r).times(0.5)).add(double{hi: rest})
	root := roots[int(n)&(steps-1)]
	return root.add(root.mul(r)), (int(n) - int(n)&(steps-1)) / steps
}

// log returns ln x for a positive, finite x. With c = 2^k * roots[n] near x, ln x = ln c + 2 artanh((x-c)/(x+c)).
func log(x float64) double {
	fraction, k := math.Frexp(x)
	n := nearestRoot(2 * fraction)
	m := double{hi: 2 * fraction}
	if n == steps {
		m.hi, n, k = fraction, 0, k+1
	}
	s := m.sub(roots[n]).div(m.add(roots[n]))
	q := s.hi * s.hi
	series := 1.0/3 + float64(q*(1.0/5+float64(q*(1.0/7+q/9)))) // the conversions prevent fused multiply-adds
	s = s.add(double{hi: float64(s.hi * q * series)})
	return lnStep.times(float64((k-1)*steps + n)).add(s.times(2))
}

// nearestRoot returns the n for which 2^(n/steps) is nearest to an m in [1, 2). It avoids math.Log, whose last bit
// depends on the architecture.
func nearestRoot(m float64) (n int) {
	const halfStep = 1.0054299011128027 // 2^(1/(2*steps))
	if m *= halfStep; m >= 2 {
		return steps
	}
	for width := steps / 2; width > 0; width /= 2 {
		if roots[n+width].hi <= m {
			n += width
		}
	}
	return n
}

// Exp returns e^x.
func Exp(x float64) float64 {
	if math.Abs(x) <= maxExponent {
		m, k := exp(double{hi: x})
		return math.Ldexp(m.hi, k)
	}
	return special(math.Exp(x), x, 0)
}

// Log returns the natural logarithm of x. All architectures give the same result.
func Log(x float64) float64 {
	if x > 0 && isFiniteNonzero(x) {
		return log(x).hi
	}
	return math.Log(x)
}

// Log10 returns the decimal logarithm of x.
func Log10(x float64) float64 {
	if x > 0 && isFiniteNonzero(x) {
		return log(x).mul(log10E).hi
	}
	return math.Log(x)
}

// Pow returns x^y.
func Pow(x, y float64) float64 {
	size, isInt := math.Abs(x), y == math.Trunc(y)
	switch {
	case y == 2:
		return x * x
	case !isFiniteNonzero(x) || !isFiniteNonzero(y) || size == 1 || x < 0 && !isInt:
		return special(math.Pow(x, y), x, y)
	case isInt && y > 0 && y <= 64 && size > 0x1p-14 && size < 0x1p14: // the common case, which cannot overflow
		result, square := one, double{hi: x}
		for n := int(y); n > 1; n /= 2 {
			if n%2 == 1 {
				result = result.mul(square)
			}
			square = square.mul(square)
		}
		return result.mul(square).hi
	}
	sign := 1.0
	if x < 0 && math.Mod(y, 2) != 0 {
		sign = -1
	}
	l := log(size)
	if math.Abs(l.hi*y) > maxExponent {
		return sign * math.Exp(l.hi*y)
	}
	m, k := exp(l.times(y))
	return sign * math.Ldexp(m.hi, k)
}

// tiny is a size below which x is the rounded result of sin x, tan x, sinh x and their like.
const tiny = 0x1p-27

// hyperbolic returns sinh x and cosh x as multiples of 2^k. x must be from 0 to maxExponent.
func hyperbolic(x float64) (sinh, cosh double, k int) {
	m, k := exp(double{hi: x})
	inverse := one.div(m).ldexp(-2 * k)
	return m.sub(inverse), m.add(inverse), k - 1
}

// Sinh returns the hyperbolic sine of x.
func Sinh(x float64) float64 {
	if size := math.Abs(x); size >= tiny && size <= maxExponent {
		sinh, _, k := hyperbolic(size)
		return math.Copysign(math.Ldexp(sinh.hi, k), x)
	}
	return special(math.Sinh(x), x, 0)
}

// Cosh returns the hyperbolic cosine of x.
func Cosh(x float64) float64 {
	if size := math.Abs(x); size <= maxExponent {
		_, cosh, k := hyperbolic(size)
		return math.Ldexp(cosh.hi, k)
	}
	return special(math.Cosh(x), x, 0)
}

// Tanh returns the hyperbolic tangent of x.
func Tanh(x float64) float64 {
	if size := math.Abs(x); size >= tiny && size <= maxExponent {
		sinh, cosh, _ := hyperbolic(size)
		return math.Copysign(sinh.div(cosh).hi, x)
	}
	return special(math.Tanh(x), x, 0)
}
