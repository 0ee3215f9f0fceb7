package engine

import (
	"encoding/binary"
	"math"

	"github.com/ringcache/ringcache/server/script/lua"
)

// maxMsgpackDepth is how deeply tables are packed. Deeper ones become nil.
const maxMsgpackDepth = 16

// newMsgpack returns a library compatible with Salvatore Sanfilippo's lua-cmsgpack.
func newMsgpack() *lua.Table {
	t := lua.NewLibrary(map[string]func(*lua.Call) lua.Value{
		"pack":   msgpackPack,
		"unpack": func(c *lua.Call) lua.Value { return msgpackUnpack(c, 0, 0) },
		"unpack_one": func(c *lua.Call) lua.Value {
			return msgpackUnpack(c, 1, c.OptInteger(2, 0))
		},
		"unpack_limit": func(c *lua.Call) lua.Value {
			limit := c.CheckInteger(2)
			return msgpackUnpack(c, limit, c.OptInteger(3, 0))
		},
	})
	t.Put("_NAME", lua.Constant("cmsgpack"))
	t.Put("_VERSION", lua.Constant("lua-cmsgpack 0.4.0"))
	t.Put("_COPYRIGHT", lua.Constant("Copyright (C) 2012, Salvatore Sanfilippo"))
	t.Put("_DESCRIPTION", lua.Constant("MessagePack C implementation for Lua"))
	return t
}

// packer writes values as MessagePack.
type packer struct {
	*lua.Buffer
	c *lua.Call
}

func msgpackPack(c *lua.Call) lua.Value {
	if len(c.Args) == 0 {
		c.ArgError(0, "MessagePack pack needs input.")
	}
	p := &packer{c.NewBuffer(), c}
	for _, v := range c.Args {
		p.add(v, 0)
	}
	return p.Value()
}

// head writes a type byte, followed by the low size bytes of n in big-endian order.
func (p *packer) head(kind byte, n uint64, size int) {
	p.Grow(9)
	p.B = append(p.B, kind)
	var b [8]byte
	binary.BigEndian.PutUint64(b[:], n)
	p.B = append(p.B, b[8-size:]...)
}

func (p *packer) add(v lua.Value, depth int) {
	switch v.Kind() {
	case lua.KindString:
		s, _ := v.Str()
		switch n := uint64(len(s)); {
		case n < 32:
			p.head(0xa0|byte(n), 0, 0)
		case n <= math.MaxUint8:
			p.head(0xd9, n, 1)
		case n <= math.MaxUint16:
			p.head(0xda, n, 2)
		default:
			p.head(0xdb, n, 4)
		}
		p.Add(s)
	case lua.KindBool:
		if v.Truth() {
			p.head(0xc3, 0, 0)
		} else {
			p.head(0xc2, 0, 0)
		}
	case lua.KindNumber:
		f := v.Float()
		if n := lua.ToInt64(f); float64(n) == f {
			p.integer(n)
		} else if float64(float32(f)) == f {
			p.head(0xca, uint64(math.Float32bits(float32(f))), 4)
		} else {
			p.head(0xcb, math.Float64bits(f), 8)
		}
	case lua.KindTable:
		if depth == maxMsgpackDepth {
			p.head(0xc0, 0, 0)
			return
		}
		p.c.Check()
		p.table(v.Table(), depth+1)
	default:
		p.head(0xc0, 0, 0)
	}
}

func (p *packer) integer(n int64) {
	switch {
	case n >= -32 && n <= math.MaxInt8:
		p.head(byte(n), 0, 0)
	case n >= 0 && n <= math.MaxUint8:
		p.head(0xcc, uint64(n), 1)
	case n >= 0 && n <= math.MaxUint16:
		p.head(0xcd, uint64(n), 2)
	case n >= 0 && n <= math.MaxUint32:
		p.head(0xce, uint64(n), 4)
	case n >= 0:
		p.head(0xcf, uint64(n), 8)
	case n >= math.MinInt8:
		p.head(0xd0, uint64(n), 1)
	case n >= math.MinInt16:
		p.head(0xd1, uint64(n), 2)
	case n >= math.MinInt32:
		p.head(0xd2, uint64(n), 4)
	default:
		p.head(0xd3, uint64(n), 8)
	}
}

// table writes an array if the keys are 1 to n, and otherwise a map.
func (p *packer) table(t *lua.Table, depth int) {
	most, n, isArray := 0.0, 0, true
	for k := range t.All {
		f := k.Float()
		if f <= 0 || f != math.Trunc(f) || f > math.MaxInt32 {
			isArray = false
		}
		most = max(most, f)
		n++
	}
	small, kind := byte(0x80), byte(0xde)
	if isArray = isArray && most == float64(n); isArray {
		small, kind = 0x90, 0xdc
	}
	switch {
	case n <= 15:
		p.head(small|byte(n), 0, 0)
	case n <= math.MaxUint16:
		p.head(kind, uint64(n), 2)
	default:
		p.head(kind+1, uint64(n), 4)
	}
	if isArray {
		for i := range n {
			p.add(t.GetInt(i+1), depth)
		}
		return
	}
	for k, v := range t.All {
		p.add(k, depth)
		p.add(v, depth)
	}
}

type unpacker struct {
	c  *lua.Call
	st *state
	s  string // unread input
}

// msgpackUnpack reads up to limit values from offset on, or all if both are 0.
func msgpackUnpack(c *lua.Call, limit, offset int) lua.Value {
	s := c.CheckString(1)
	switch {
	case offset < 0 || limit < 0:
		c.Errorf("Invalid request to unpack with offset of %d and limit of %d.", int32(offset), int32(len(s)))
	case offset > len(s):
		c.Errorf("Start offset %d greater than input length %d.", int32(offset), int32(len(s)))
	}
	all := limit == 0 && offset == 0
	u := &unpacker{c, stateOf(c), s[offset:]}
	var vs []lua.Value
	if !all {
		vs = append(vs, lua.Nil)
	}
	for n := 0; u.s != "" && (all || n < limit); n++ {
		if n == maxUnpacked {
			c.Errorf("stack overflow (too many return values at once; use unpack_one or unpack_limit instead.)")
		}
		v := u.read(0)
		c.Keep(v)
		vs = append(vs, v)
	}
	if !all {
		next := len(s) - len(u.s)
		if u.s == "" {
			next = -1
		}
		vs[0] = lua.Int(next)
	}
	return c.Return(vs...)
}

// take returns the next n bytes.
func (u *unpacker) take(n int) string {
	if n > len(u.s) {
		u.c.Errorf("Missing bytes in input.")
	}
	var head string
	head, u.s = u.s[:n], u.s[n:]
	return head
}

// uint reads a big-endian unsigned integer of n bytes.
func (u *unpacker) uint(n int) (v uint64) {
	for _, b := range []byte(u.take(n)) {
		v = v<<8 | uint64(b)
	}
	return v
}

func (u *unpacker) read(depth int) lua.Value {
	kind := u.take(1)[0]
	switch {
	case kind < 0x80:
		return lua.Int(int(kind))
	case kind >= 0xe0:
		return lua.Int(int(int8(kind)))
	case kind < 0x90:
		return u.table(int(kind&15), true, depth)
	case kind < 0xa0:
		return u.table(int(kind&15), false, depth)
	case kind < 0xc0:
		return u.c.Part(u.take(int(kind & 31)))
	}
	switch kind {
	case 0xc0:
		return lua.Nil
	case 0xc2:
		return lua.False
	case 0xc3:
		return lua.True
	case 0xca:
		return lua.Number(float64(math.Float32frombits(uint32(u.uint(4)))))
	case 0xcb:
		return lua.Number(math.Float64frombits(u.uint(8)))
	case 0xcc, 0xcd, 0xce, 0xcf:
		return lua.Number(float64(int64(u.uint(1 << (kind - 0xcc)))))
	case 0xd0:
		return lua.Int(int(int8(u.uint(1))))
	case 0xd1:
		return lua.Int(int(int16(u.uint(2))))
	case 0xd2:
		return lua.Int(int(int32(u.uint(4))))
	case 0xd3:
		return lua.Number(float64(int64(u.uint(8))))
	case 0xd9, 0xda, 0xdb:
		return u.c.Part(u.take(int(u.uint(1 << (kind - 0xd9)))))
	case 0xdc, 0xdd:
		return u.table(int(u.uint(2<<(kind-0xdc))), false, depth)
	case 0xde, 0xdf:
		return u.table(int(u.uint(2<<(kind-0xde))), true, depth)
	}
	u.c.Errorf("Bad data format in input.")
	return lua.Nil
}

func (u *unpacker) table(n int, pairs bool, depth int) lua.Value {
	if depth > maxUnpacked {
		u.c.Errorf("stack overflow (in function mp_decode_to_lua_array)")
	}
	u.c.Check()
	t := u.st.NewTable(0, 0)
	u.c.Keep(t.Value())
	for i := range n {
		key := lua.Int(i + 1)
		if pairs {
			key = u.read(depth + 1)
		}
		u.c.RawSet(t, key, u.read(depth+1))
	}
	u.c.Drop()
	return t.Value()
}
