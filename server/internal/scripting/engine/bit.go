package engine

import (
	"math"
	"math/bits"

	"github.com/ringcache/ringcache/server/script/lua"
)

// bitFunctions implements Mike Pall's Lua BitOp library, on 32-bit integers.
var bitFunctions = map[string]func(*lua.Call) lua.Value{
	"tobit":  func(c *lua.Call) lua.Value { return signed(word(c, 1)) },
	"bnot":   func(c *lua.Call) lua.Value { return signed(^word(c, 1)) },
	"bswap":  func(c *lua.Call) lua.Value { return signed(bits.ReverseBytes32(word(c, 1))) },
	"band":   fold(func(a, b uint32) uint32 { return a & b }),
	"bor":    fold(func(a, b uint32) uint32 { return a | b }),
	"bxor":   fold(func(a, b uint32) uint32 { return a ^ b }),
	"lshift": shift(func(a uint32, n int) uint32 { return a << n }),
	"rshift": shift(func(a uint32, n int) uint32 { return a >> n }),
	"arshift": shift(func(a uint32, n int) uint32 {
		return uint32(int32(a) >> n)
	}),
	"rol":   shift(bits.RotateLeft32),
	"ror":   shift(func(a uint32, n int) uint32 { return bits.RotateLeft32(a, -n) }),
	"tohex": bitHex,
}

// word returns argument i, rounded and truncated to 32 bits.
func word(c *lua.Call, i int) uint32 {
	f, ok := lua.ToNumber(c.Arg(i))
	const shifted = 1<<52 + 1<<51 // adding this moves the integer into the low bits of the mantissa
	w := uint32(math.Float64bits(f + shifted))
	if w == 0 && !ok {
		c.CheckNumber(i)
	}
	return w
}

func signed(w uint32) lua.Value { return lua.Number(float64(int32(w))) }

func fold(f func(a, b uint32) uint32) func(*lua.Call) lua.Value {
	return func(c *lua.Call) lua.Value {
		w := word(c, 1)
		for i := len(c.Args); i > 1; i-- {
			w = f(w, word(c, i))
		}
		return signed(w)
	}
}

func shift(f func(a uint32, n int) uint32) func(*lua.Call) lua.Value {
	return func(c *lua.Call) lua.Value {
		w := word(c, 1)
		return signed(f(w, int(word(c, 2)&31)))
	}
}

func bitHex(c *lua.Call) lua.Value {
	w, n, digits := word(c, 1), int64(8), "0123456789abcdef"
	if len(c.Args) > 1 {
		n = int64(int32(word(c, 2)))
	}
	if n < 0 {
		n, digits = -n, "0123456789ABCDEF"
	}
	var text [8]byte
	n = min(n, int64(len(text)))
	for i := n - 1; i >= 0; i-- {
		text[i] = digits[w&15]
		w >>= 4
	}
	return c.Text(string(text[:n]))
}
