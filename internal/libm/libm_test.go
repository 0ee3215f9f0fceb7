package libm

import (
	"math"
	"math/big"
	"strconv"
	"testing"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

// Results that a float64 can represent must be exact.
func TestExactResults(t *testing.T) {
	for n := -307; n <= 308; n++ {
		power, _ := strconv.ParseFloat("1e"+strconv.Itoa(n), 64)
		if Pow(10, float64(n)) != power || Log10(power) != float64(n) {
			t.Errorf("10^%d is %v, and log10 of 1e%[1]d is %[3]v", n, Pow(10, float64(n)), Log10(power))
		}
	}
	for n := -1080; n <= 1030; n++ {
		if got := Pow(2, float64(n)); got != math.Ldexp(1, n) {
			t.Errorf("2^%d is %v", n, got)
		}
	}
	for a := 2.0; a < 1000; a++ {
		if Pow(a*a, 1.5) != a*a*a || Pow(a*a*a*a, 0.25) != a || Pow(-a, 3) != -a*a*a || Pow(a, -1) != 1/a {
			t.Errorf("a power of %v is wrong", a)
		}
	}
}

// series sums x^n/n! with 400 bits, for n = first, first+step and so on. With a step of 2, the signs alternate.
func series(x float64, first, step int) float64 {
	number := func(f float64) *big.Float { return big.NewFloat(f).SetPrec(400) }
	total, term := number(0), number(1)
	for n := range 150 {
		switch {
		case n < first || (n-first)%step != 0:
		case step == 2 && (n-first)%4 != 0:
			total.Sub(total, term)
		default:
			total.Add(total, term)
		}
		term.Quo(term.Mul(term, number(x)), number(float64(n+1)))
	}
	f, _ := total.Float64()
	return f
}

// TestCorrectlyRounded compares with Taylor series in arbitrary precision.
func TestCorrectlyRounded(t *testing.T) {
	for x := -19.9; x < 20; x += 0.173 {
		if Exp(x) != series(x, 0, 1) || Sin(x) != series(x, 1, 2) || Cos(x) != series(x, 0, 2) {
			t.Errorf("exp, sin and cos of %v are %v, %v and %v", x, Exp(x), Sin(x), Cos(x))
		}
	}
}

// TestCloseToPackageMath covers all signs, sizes and special values. Where package math is itself inaccurate or
// overflows early, TestScriptsLikeRedis has the cases.
func TestCloseToPackageMath(t *testing.T) {
	values := []float64{0, 1, 2, 3, 0.5, 5e-300, 1e-20, 1e20, 1e300, 800, math.Inf(1), math.NaN()}
	random := testenv.Rand(t)
	for range 40 {
		values = append(values, math.Pow(10, random.Float64()*6-4))
	}
	for _, x := range values {
		values = append(values, -x)
	}
	check := func(name string, x, y, got, want float64) {
		near := isFiniteNonzero(want) && math.Abs(got-want) <= 1e-9*math.Abs(want)+1e-320
		if !near && math.Float64bits(got) != math.Float64bits(want) && (!math.IsNaN(got) || !math.IsNaN(want)) {
			t.Errorf("%s(%v, %v) is %v, not %v", name, x, y, got, want)
		}
	}
	for _, x := range values {
		for name, f := range map[string][2]func(float64) float64{
			"exp": {Exp, math.Exp}, "log": {Log, math.Log}, "log10": {Log10, math.Log10},
			"sin": {Sin, math.Sin}, "cos": {Cos, math.Cos}, "tan": {Tan, math.Tan},
			"asin": {Asin, math.Asin}, "acos": {Acos, math.Acos}, "atan": {Atan, math.Atan},
			"sinh": {Sinh, math.Sinh}, "cosh": {Cosh, math.Cosh}, "tanh": {Tanh, math.Tanh},
		} {
			check(name, x, 0, f[0](x), f[1](x))
		}
		for _, y := range values {
			check("pow", x, y, Pow(x, y), math.Pow(x, y))
			check("atan2", x, y, Atan2(x, y), math.Copysign(math.Atan2(x, y), x))
		}
	}
}
