package lua

import (
	"math"
	"math/rand/v2"

	"github.com/ringcache/ringcache/internal/libm"
)

// math.deg and math.rad use the same constant as PUC-Rio Lua, so that they round alike.
const radiansPerDegree = math.Pi / 180

func wrapUnary(f func(float64) float64) func(*Call) Value {
	return func(c *Call) Value { return Number(f(c.CheckNumber(1))) }
}

func wrapBinary(f func(a, b float64) float64) func(*Call) Value {
	return func(c *Call) Value {
		b := c.CheckNumber(2) // the C implementation checks the last argument first
		return Number(f(c.CheckNumber(1), b))
	}
}

var mathFunctions = map[string]func(*Call) Value{
	"abs": wrapUnary(math.Abs), "acos": wrapUnary(libm.Acos), "asin": wrapUnary(libm.Asin), "atan": wrapUnary(libm.Atan), "atan2": wrapBinary(libm.Atan2),
	"ceil": wrapUnary(math.Ceil), "cos": wrapUnary(libm.Cos), "cosh": wrapUnary(libm.Cosh), "exp": wrapUnary(libm.Exp), "floor": wrapUnary(math.Floor),
	"fmod": wrapBinary(libm.Mod), "mod": wrapBinary(libm.Mod), "log": wrapUnary(libm.Log), "log10": wrapUnary(libm.Log10), "pow": wrapBinary(libm.Pow),
	"sin": wrapUnary(libm.Sin), "sinh": wrapUnary(libm.Sinh), "sqrt": wrapUnary(math.Sqrt), "tan": wrapUnary(libm.Tan), "tanh": wrapUnary(libm.Tanh),
	"deg": wrapUnary(func(f float64) float64 { return f / radiansPerDegree }),
	"rad": wrapUnary(func(f float64) float64 { return f * radiansPerDegree }),
	"max": func(c *Call) Value { return c.extreme(func(a, b float64) bool { return a > b }) },
	"min": func(c *Call) Value { return c.extreme(func(a, b float64) bool { return a < b }) },
	"frexp": func(c *Call) Value {
		f, e := math.Frexp(c.CheckNumber(1))
		return c.Return(Number(f), Int(e))
	},
	"ldexp": func(c *Call) Value {
		by := c.CheckInt(2)
		return Number(math.Ldexp(c.CheckNumber(1), by))
	},
	"modf": func(c *Call) Value {
		f := c.CheckNumber(1)
		if math.IsInf(f, 0) {
			return c.Return(Number(f), Number(math.Copysign(0, f)))
		}
		whole := math.Trunc(f)
		return c.Return(Number(whole), Number(math.Copysign(f-whole, f)))
	},
	"random": mathRandom, "randomseed": mathRandomseed,
}

// extreme implements math.min and math.max.
func (c *Call) extreme(before func(a, b float64) bool) Value {
	best := c.CheckNumber(1)
	for i := 2; i <= len(c.Args); i++ {
		if f := c.CheckNumber(i); before(f, best) {
			best = f
		}
	}
	return Number(best)
}

// random is the generator of math.random. After math.randomseed it is C's drand48, as Redis guarantees. Each run starts
// with Go's generator instead, or all States would produce the same sequence.
type random struct {
	state  uint64
	seeded bool
}

func (r *random) seed(n int32) { *r = random{uint64(uint32(n))<<16 | 0x330e, true} }

// next returns a number in [0, 2^31).
func (r *random) next() int32 {
	if !r.seeded {
		return rand.Int32()
	}
	r.state = (r.state*0x5deece66d + 0xb) & (1<<48 - 1)
	return int32(r.state >> 17)
}

func mathRandom(c *Call) Value {
	r := float64(c.st.random.next()%math.MaxInt32) / math.MaxInt32
	switch len(c.Args) {
	case 0:
		return Number(r)
	case 1:
		most := c.CheckInt(1)
		if most < 1 {
			c.ArgError(1, "interval is empty")
		}
		return Number(math.Floor(r*float64(most)) + 1)
	case 2:
		least, most := c.CheckInt(1), c.CheckInt(2)
		if least > most {
			c.ArgError(2, "interval is empty")
		}
		return Number(math.Floor(r*float64(int32(most-least+1))) + float64(least))
	}
	c.Errorf("wrong number of arguments")
	return Nil
}

func mathRandomseed(c *Call) Value {
	c.st.random.seed(int32(c.CheckInt(1)))
	return c.Return()
}
