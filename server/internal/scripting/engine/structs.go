package engine

import (
	"math"
	"slices"
	"strings"

	"github.com/ringcache/ringcache/server/script/lua"
)

// structFunctions implements Roberto Ierusalimschy's struct library, which packs values like C structs.
var structFunctions = map[string]func(*lua.Call) lua.Value{"pack": structPack, "unpack": structUnpack, "size": structSize}

// maxIntegerBytes is how many bytes an integer may have.
const maxIntegerBytes = 32

// numberSizes has the default size in bytes of each option that stands for a number.
var numberSizes = [256]uint8{'b': 1, 'B': 1, 'h': 2, 'H': 2, 'i': 4, 'I': 4, 'f': 4, 'l': 8, 'L': 8, 'T': 8, 'd': 8}

// layout parses a format string, tracking the current byte order and alignment.
type layout struct {
	c         *lua.Call
	rest      string // unparsed part of the format
	bigEndian bool
	align     int
}

func newLayout(c *lua.Call) layout {
	return layout{c: c, rest: untilZero(c.CheckString(1)), align: 1}
}

// number consumes a decimal number from the format. If there is none, it returns the given default.
func (l *layout) number(otherwise int) int {
	if l.rest == "" || l.rest[0]-'0' > 9 {
		return otherwise
	}
	n := 0
	for l.rest != "" && l.rest[0]-'0' <= 9 {
		if n = n*10 + int(l.rest[0]-'0'); n > math.MaxInt32 {
			l.c.Errorf("integral size overflow")
		}
		l.rest = l.rest[1:]
	}
	return n
}

// next returns the next option, its size, and the padding needed before it at offset at.
func (l *layout) next(at int) (option byte, size, gap int) {
	option, l.rest = l.rest[0], l.rest[1:]
	switch size = int(numberSizes[option]); option {
	case 'x':
		size = 1
	case 'c':
		return option, l.number(1), 0
	case 'i', 'I':
		if size = l.number(size); size > maxIntegerBytes {
			l.c.Errorf("integral size %d is larger than limit of %d", size, maxIntegerBytes)
		}
	}
	if size == 0 {
		return option, 0, 0
	}
	unit := min(size, l.align)
	return option, size, (unit - at&(unit-1)) & (unit - 1)
}

// control applies a byte order or alignment option.
func (l *layout) control(option byte) {
	switch option {
	case ' ':
	case '>', '<':
		l.bigEndian = option == '>'
	case '!':
		if l.align = l.number(8); l.align <= 0 || l.align&(l.align-1) != 0 {
			l.c.Errorf("alignment %d is not a power of 2", l.align)
		}
	default:
		l.c.ArgError(1, "invalid format option '"+string([]byte{option})+"'")
	}
}

func (l *layout) putInteger(b *lua.Buffer, n uint64, size int) {
	b.Grow(size)
	from := len(b.B)
	for range size {
		b.B, n = append(b.B, byte(n)), n>>8
	}
	if l.bigEndian {
		slices.Reverse(b.B[from:])
	}
}

// nextArg returns the number of the argument after arg. Redis reports the first missing one as nil.
func nextArg(c *lua.Call, arg int) int {
	if arg == len(c.Args) {
		c.Args = append(slices.Clip(c.Args), lua.Nil)
	}
	return arg + 1
}

func structPack(c *lua.Call) lua.Value {
	if v, ok := packNumbers(c); ok {
		return v
	}
	l, b, arg, total := newLayout(c), c.NewBuffer(), 1, 0
	for l.rest != "" {
		option, size, gap := l.next(total)
		total += gap
		for range gap {
			b.AddByte(0)
		}
		switch option {
		case 'b', 'B', 'h', 'H', 'l', 'L', 'T', 'i', 'I':
			arg = nextArg(c, arg)
			l.putInteger(b, lua.ToUint64(c.CheckNumber(arg)), size)
		case 'x':
			b.AddByte(0)
		case 'f':
			arg = nextArg(c, arg)
			l.putInteger(b, uint64(math.Float32bits(float32(c.CheckNumber(arg)))), size)
		case 'd':
			arg = nextArg(c, arg)
			l.putInteger(b, math.Float64bits(c.CheckNumber(arg)), size)
		case 'c', 's':
			arg = nextArg(c, arg)
			s := c.CheckString(arg)
			if size == 0 {
				size = len(s)
			}
			if len(s) < size {
				c.ArgError(arg+1, "string too short")
			}
			b.Add(s[:size])
			if option == 's' {
				b.AddByte(0)
				size++
			}
		default:
			l.control(option)
		}
		total += size
	}
	return b.Value()
}

func (l *layout) getBits(data string) (n uint64) {
	for i := range len(data) {
		at := len(data) - 1 - i
		if l.bigEndian {
			at = i
		}
		n = n<<8 | uint64(data[at])
	}
	return n
}

func (l *layout) getInteger(data string, isSigned bool) float64 {
	n := l.getBits(data)
	if !isSigned {
		return float64(n)
	}
	// As in C on Redis's platforms, the shift count is taken modulo 64.
	if mask := ^uint64(0) << ((len(data)*8 - 1) & 63); n&mask != 0 {
		n |= mask
	}
	return float64(int64(n))
}

func structUnpack(c *lua.Call) lua.Value {
	l, data := newLayout(c), c.CheckString(2)
	at := c.OptInteger(3, 1)
	if at == 0 {
		c.ArgError(3, "offset must be 1 or greater")
	}
	at--
	var vs []lua.Value
	need := func(size int) {
		if at < 0 || size > len(data) || at > len(data)-size {
			c.ArgError(2, "data string too short")
		}
	}
	for l.rest != "" {
		option, size, gap := l.next(at)
		at += gap
		need(size)
		if len(vs) >= maxUnpacked {
			c.Errorf("stack overflow (too many results)")
		}
		switch option {
		case 'b', 'B', 'h', 'H', 'l', 'L', 'T', 'i', 'I':
			vs = append(vs, lua.Number(l.getInteger(data[at:at+size], option >= 'a')))
		case 'x':
		case 'f':
			vs = append(vs, lua.Number(float64(math.Float32frombits(uint32(l.getBits(data[at:at+size]))))))
		case 'd':
			vs = append(vs, lua.Number(math.Float64frombits(l.getBits(data[at:at+size]))))
		case 'c':
			if size == 0 {
				f, ok := 0.0, false
				if len(vs) > 0 {
					f, ok = lua.ToNumber(vs[len(vs)-1])
				}
				if !ok {
					c.Errorf("format 'c0' needs a previous size")
				}
				size = int(lua.ToInt64(f))
				vs = vs[:len(vs)-1]
				if size < 0 {
					size = len(data) + 1
				}
				need(size)
			}
			vs = append(vs, c.Part(data[at:at+size]))
		case 's':
			n := strings.IndexByte(data[at:], 0)
			if n < 0 {
				c.Errorf("unfinished string in data")
			}
			vs = append(vs, c.Part(data[at:at+n]))
			size = n + 1
		default:
			l.control(option)
		}
		at += size
	}
	return c.Return(append(vs, lua.Int(at+1))...)
}

// maxUnpacked is how many values a function may return.
const maxUnpacked = 7990

func structSize(c *lua.Call) lua.Value {
	l, at := newLayout(c), 0
	for l.rest != "" {
		option, size, gap := l.next(at)
		switch {
		case option == 's':
			c.ArgError(1, "option 's' has no fixed size")
		case option == 'c' && size == 0:
			c.ArgError(1, "option 'c0' has no fixed size")
		case option|0x20 < 'a' || option|0x20 > 'z':
			if option-'0' > 9 {
				l.control(option)
			}
		}
		at += gap + size
	}
	return lua.Int(at)
}
