package lua

import (
	"strings"

	"github.com/ringcache/ringcache/internal/longcopy"
)

var stringFunctions = map[string]func(*Call) Value{
	"byte": stringByte, "char": stringChar, "dump": stringDump, "find": func(c *Call) Value { return stringFind(c, true) },
	"format": stringFormat, "gmatch": stringGmatch, "gsub": stringGsub, "len": stringLen,
	"lower": stringLower, "match": func(c *Call) Value { return stringFind(c, false) }, "rep": stringRep,
	"reverse": stringReverse, "sub": stringSub, "upper": stringUpper,
}

func stringLen(c *Call) Value { return Int(len(c.CheckString(1))) }

// fromEnd resolves a negative string index, which counts from the end.
func fromEnd(i, length int) int {
	if i < 0 {
		i += length + 1
	}
	return max(i, 0)
}

func stringSub(c *Call) Value {
	s := c.CheckString(1)
	from := max(fromEnd(c.CheckInteger(2), len(s)), 1)
	to := min(fromEnd(c.OptInteger(3, -1), len(s)), len(s))
	if from > to {
		return textEmpty
	}
	return c.Part(s[from-1 : to])
}

var textEmpty = Constant("")

func stringReverse(c *Call) Value {
	s := c.CheckString(1)
	b := c.NewBuffer()
	b.Grow(len(s))
	for i := len(s) - 1; i >= 0; i-- {
		b.B = append(b.B, s[i])
	}
	return b.Value()
}

// mapBytes returns the first Lua argument, a string, with every byte transformed by the given function.
func (c *Call) mapBytes(each func(byte) byte) Value {
	s := c.CheckString(1)
	b := c.NewBuffer()
	b.Grow(len(s))
	for i := range len(s) {
		b.B = append(b.B, each(s[i]))
	}
	return b.Value()
}

func stringLower(c *Call) Value {
	return c.mapBytes(func(b byte) byte {
		if isUpper(b) {
			return b + 0x20
		}
		return b
	})
}

func stringUpper(c *Call) Value {
	return c.mapBytes(func(b byte) byte {
		if isLower(b) {
			return b - 0x20
		}
		return b
	})
}

func stringRep(c *Call) Value {
	s, n := c.CheckString(1), c.CheckInt(2)
	if n <= 0 || s == "" {
		return textEmpty
	}
	size := uint64(len(s)) * uint64(n)
	c.st.mem.charge(int(min(size, uint64(c.st.mem.limit))))
	return unchargedString(longcopy.Repeat(s, n))
}

func stringByte(c *Call) Value {
	s := c.CheckString(1)
	from := fromEnd(c.OptInteger(2, 1), len(s))
	to := min(fromEnd(c.OptInteger(3, from), len(s)), len(s))
	from = max(from, 1)
	if from > to {
		return c.Return()
	}
	if to-from >= maxValues-len(c.Args) {
		c.Errorf("stack overflow (string slice too long)")
	}
	vs := make([]Value, 0, to-from+1)
	for i := from; i <= to; i++ {
		vs = append(vs, Int(int(s[i-1])))
	}
	return c.Return(vs...)
}

func stringChar(c *Call) Value {
	b := c.NewBuffer()
	for i := range c.Args {
		code := c.CheckInt(i + 1)
		if code < 0 || code > 255 {
			c.ArgError(i+1, "invalid value")
		}
		b.AddByte(byte(code))
	}
	return b.Value()
}

func stringDump(c *Call) Value {
	if v := c.CheckFunction(1); v.Function() == nil || v.Function().proto == nil {
		c.Errorf("unable to dump given function")
	}
	return c.Text(binaryMark) // bytecode cannot be loaded, so the signature is enough
}

// magic lists the special characters of patterns.
const magic = "^$*+?.([%-"

// stringFind implements string.find if find is set, and string.match otherwise.
func stringFind(c *Call, find bool) Value {
	s, pat := c.CheckString(1), c.CheckString(2)
	from := min(max(fromEnd(c.OptInteger(3, 1), len(s))-1, 0), len(s))
	if find && (c.Arg(4).Truth() || !strings.ContainsAny(cString(pat), magic)) {
		i := strings.Index(s[from:], pat)
		if i < 0 {
			return Nil
		}
		return c.Return(Int(from+i+1), Int(from+i+len(pat)))
	}
	m := c.newMatcher(s, pat)
	start := 0
	if strings.HasPrefix(m.pat, "^") {
		start = 1
	}
	for ; from <= len(s); from++ {
		m.level = 0
		if to := m.match(from, start); to >= 0 {
			if find {
				return c.Return(m.appendCaptures([]Value{Int(from + 1), Int(to)}, false, from, to)...)
			}
			return c.Return(m.appendCaptures(nil, true, from, to)...)
		}
		if start == 1 {
			break
		}
	}
	return Nil
}

func stringGmatch(c *Call) Value {
	c.CheckString(1)
	c.CheckString(2)
	return c.st.NewFunction("gmatch", func(c *Call) Value {
		s, pat := c.textOf(c.Bound(0)), c.textOf(c.Bound(1))
		m := c.newMatcher(s, pat)
		for from := int(c.Bound(2).Float()); from <= len(s); from++ {
			m.level = 0
			if to := m.match(from, 0); to >= 0 {
				next := to
				if to == from { // advance past an empty match
					next++
				}
				c.SetBound(2, Int(next))
				return c.Return(m.appendCaptures(nil, true, from, to)...)
			}
		}
		c.SetBound(2, Int(len(s)+1))
		return c.Return()
	}, c.Arg(1), c.Arg(2), Int(0))
}

func stringGsub(c *Call) Value {
	s, pat, by := c.CheckString(1), c.CheckString(2), c.Arg(3)
	most := c.OptInt(4, len(s)+1)
	switch by.Kind() {
	case KindNumber, KindString, KindFunction, KindTable:
	default:
		c.ArgError(3, "string/function/table expected")
	}
	m, b := c.newMatcher(s, pat), c.NewBuffer()
	start := 0
	if strings.HasPrefix(m.pat, "^") {
		start = 1
	}
	from, count := 0, 0
	for count < most {
		m.level = 0
		to := m.match(from, start)
		if to >= 0 {
			count++
			m.replace(b, by, from, to)
		}
		switch {
		case to > from:
			from = to
		case from < len(s):
			b.AddByte(s[from])
			from++
		default:
			most = count
		}
		if start == 1 {
			break
		}
	}
	b.Add(s[from:])
	return c.Return(b.Value(), Int(count))
}

// replace appends gsub's replacement for the match src[from:to].
func (m *matcher) replace(b *Buffer, by Value, from, to int) {
	c := m.c
	var v Value
	switch by.Kind() {
	case KindFunction:
		kept := len(c.st.temps)
		v = c.Invoke(by, m.appendCaptures(nil, true, from, to)...)
		c.st.temps = c.st.temps[:kept]
	case KindTable:
		v = c.Index(by, m.capture(0, from, to))
	default:
		m.expand(b, c.textOf(by), from, to)
		return
	}
	switch {
	case !v.Truth():
		b.Add(m.src[from:to])
	case !isText(v):
		c.Errorf("invalid replacement value (a %s)", v.Kind())
	default:
		b.Add(c.textOf(v))
	}
}

// expand appends text, substituting the match for %0 and captures for %1 to %9.
func (m *matcher) expand(b *Buffer, text string, from, to int) {
	for i := 0; i < len(text); i++ {
		if text[i] != '%' {
			b.AddByte(text[i])
			continue
		}
		i++
		switch {
		case i == len(text):
			b.AddByte(0) // C Lua copies the terminating NUL here
		case !isDigit(text[i]):
			b.AddByte(text[i])
		case text[i] == '0':
			b.Add(m.src[from:to])
		default:
			b.Add(m.c.textOf(m.capture(int(text[i]-'1'), from, to)))
		}
	}
}
