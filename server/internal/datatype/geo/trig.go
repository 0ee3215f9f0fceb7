package geo

import "math"

// GEOSEARCHSTORE STOREDIST exposes every digit of a distance. Redis's C library rounds almost correctly, while package
// math is sometimes off by one ulp. These functions round correctly in all but a few cases per ten thousand:
//   - sin(x) = sin(a)·cos(r) + cos(a)·sin(r), where a is the multiple of 1/64 nearest to x, and r = x-a is exact and at
//     most 1/128. A table holds sin(a) and cos(a) to about 106 bits. Only the term cos(a)·r needs more than 53 bits:
//     rounding the rest of the series costs at most 2^-15 ulp.
//   - asin(z) is one Newton step from an approximation y: y + (z - sin y)/cos y, with sin y as a float2.
//
// Products inside sums are wrapped in float64() to prevent fused multiply-add, whose results differ between CPUs.

// float2 is a double-double number: the unevaluated sum hi+lo, where lo is below half an ulp of hi.
type float2 struct{ hi, lo float64 }

// twoSum returns a+b exactly (Dekker's Fast2Sum). It requires |a| >= |b| or a == 0.
func twoSum(a, b float64) float2 {
	s := a + b
	return float2{s, b - (s - a)}
}

// twoProduct returns a*b exactly.
func twoProduct(a, b float64) float2 {
	p := float64(a * b)
	return float2{p, math.FMA(a, b, -p)}
}

// plus adds, to about 100 bits.
func (p float2) plus(q float2) float2 {
	s := p.hi + q.hi
	d := s - p.hi
	rest := (p.hi - (s - d)) + (q.hi - d)
	return twoSum(s, rest+(p.lo+q.lo))
}

// times multiplies, to about 100 bits.
func (p float2) times(q float2) float2 {
	t := twoProduct(p.hi, q.hi)
	return twoSum(t.hi, t.lo+(float64(p.hi*q.lo)+float64(p.lo*q.hi)))
}

const (
	angleSteps = 64      // table entries per radian
	angleMax   = math.Pi // the greatest angle that the table serves
	angleCount = 202     // table entries up to π
	smallAngle = 0.0078  // below it, the nearest table entry is 0; it covers distances of up to 99 km
)

// angleTable holds the sine and cosine of each multiple of 1/angleSteps.
var angleTable = makeAngles()

type tableAngle struct{ sin, cos float2 }

// makeAngles builds the table by repeated rotation. After 200 rotations, 95 bits are still accurate.
func makeAngles() (t [angleCount]tableAngle) {
	const ( // Taylor series, which the compiler evaluates to hundreds of bits
		x   = 1.0 / angleSteps
		xx  = x * x
		sin = x * (1 - xx/6*(1-xx/20*(1-xx/42*(1-xx/72*(1-xx/110*(1-xx/156*(1-xx/210*(1-xx/272))))))))
		cos = 1 - xx/2*(1-xx/12*(1-xx/30*(1-xx/56*(1-xx/90*(1-xx/132*(1-xx/182*(1-xx/240*(1-xx/306))))))))

		sinHi = 0x3fff5555dddda0p-60 // the leading 50 bits or so of sin and cos
		cosHi = 0x3ffe0002aaa93p-50
	)
	s, c := twoSum(sinHi, sin-sinHi), twoSum(cosHi, cos-cosHi)
	t[0].cos.hi = 1
	for i := 1; i < len(t); i++ {
		p := t[i-1]
		down := p.sin.times(s)
		t[i].sin = p.sin.times(c).plus(p.cos.times(s))
		t[i].cos = p.cos.times(c).plus(float2{-down.hi, -down.lo})
	}
	return t
}

// nearAngle returns the table entry nearest to x, which must be in [0, angleMax], and the remainder.
func nearAngle(x float64) (a *tableAngle, rest float64) {
	i := int(x*angleSteps + 0.5)
	return &angleTable[i], x - float64(i)/angleSteps
}

// sinCosRest is sin(r) - r and cos(r) - 1, for |r| <= 1/128.
func sinCosRest(r float64) (sin, cos float64) {
	rr := r * r
	sin = -r * rr * (1.0/6 - float64(rr*(1.0/120-float64(rr*(1.0/5040-float64(rr/362880))))))
	cos = -rr * (1.0/2 - float64(rr*(1.0/24-float64(rr*(1.0/720-float64(rr/40320))))))
	return sin, cos
}

// sin2 is sin(x) for x in [0, angleMax], to about 68 bits.
func sin2(x float64) float2 {
	a, r := nearAngle(x)
	sin, cos := sinCosRest(r)
	return addAngle(a.sin, a.cos, r, sin, cos)
}

// addAngle is p·(1+cos) + q·(r+sin), for a small r.
func addAngle(p, q float2, r, sin, cos float64) float2 {
	t := twoProduct(q.hi, r)
	var s float2
	if math.Abs(p.hi) >= math.Abs(t.hi) {
		s = twoSum(p.hi, t.hi)
	} else {
		s = twoSum(t.hi, p.hi)
	}
	rest := float64(p.hi*cos) + float64(q.hi*sin)
	rest += p.lo + t.lo + float64(q.lo*r)
	return twoSum(s.hi, s.lo+rest)
}

func sinOf(x float64) float64 {
	switch {
	case x == 0, !(math.Abs(x) <= angleMax):
		return math.Sin(x)
	case math.Abs(x) < smallAngle: // what sin2 computes, without its terms of zero
		rest, _ := sinCosRest(x)
		return x + float64(rest)
	case x < 0:
		return -sin2(-x).hi
	}
	return sin2(x).hi
}

func cosOf(x float64) float64 {
	x = math.Abs(x)
	if !(x <= angleMax) {
		return math.Cos(x)
	}
	a, r := nearAngle(x)
	sin, cos := sinCosRest(r)
	return addAngle(a.cos, float2{-a.sin.hi, -a.sin.lo}, r, sin, cos).hi
}

// asinOf returns the arc sine of z in [0, 1], or NaN for a greater z.
func asinOf(z float64) float64 {
	if !(z > 0 && z < 1) {
		return math.Asin(z) // 0, π/2, NaN
	}
	if z < smallAngle {
		// The series decides only if its error cannot change the rounding, so both methods give the same result.
		const margin = 0x1p-40
		zz := z * z
		rest := z * zz * (1.0/6 + float64(zz*(3.0/40+float64(zz*(15.0/336+float64(zz*(105.0/3456)))))))
		if y := z + float64(rest*(1-margin)); y == z+float64(rest*(1+margin)) {
			return y
		}
	}
	return asinByNewton(z)
}

func asinByNewton(z float64) float64 {
	cos := math.Sqrt((1 - z) * (1 + z))
	y := math.Atan2(z, cos)
	s := sin2(y)
	return y + ((z-s.hi)-s.lo)/cos
}
