package lua

import (
	"strconv"
	"strings"
)

// baseFunctions is the base library, without print and the file functions.
var baseFunctions = map[string]func(*Call) Value{
	"assert": baseAssert, "collectgarbage": baseCollect, "error": baseError, "gcinfo": baseInfo, "getfenv": baseGetfenv,
	"getmetatable": baseGetmetatable, "load": baseLoad, "loadstring": baseLoadstring, "newproxy": baseNewproxy,
	"pairs": basePairs, "ipairs": baseIpairs, "pcall": basePcall, "rawequal": baseRawequal, "rawget": baseRawget,
	"rawset": baseRawset, "select": baseSelect, "setfenv": baseSetfenv, "setmetatable": baseSetmetatable,
	"tonumber": baseTonumber, "tostring": baseTostring, "type": baseType, "unpack": baseUnpack, "xpcall": baseXpcall,
}

func baseAssert(c *Call) Value {
	c.CheckAny(1)
	if !c.Arg(1).Truth() {
		c.Errorf("%s", cString(c.OptString(2, "assertion failed!")))
	}
	return c.Return(c.Args...)
}

// baseCollect implements collectgarbage, which reports memory use but never collects.
func baseCollect(c *Call) Value {
	switch c.CheckOption(1, "collect", "stop", "restart", "collect", "count", "step", "setpause", "setstepmul") {
	case 3:
		return Number(float64(c.st.mem.used) / 1024)
	case 4:
		return False
	}
	return Int(0)
}

func baseInfo(c *Call) Value { return Int(c.st.mem.used / 1024) }

func baseError(c *Call) Value {
	v, level := c.Arg(1), c.OptInt(2, 1)
	if isText(v) && level > 0 {
		s, _ := v.Str()
		if v.IsNumber() {
			s = numberText(v.num)
		}
		v = c.st.String(c.where(level) + s)
	}
	c.Throw(v)
	return Nil
}

func baseGetmetatable(c *Call) Value {
	c.CheckAny(1)
	meta := c.st.metatable(c.Arg(1))
	if meta == nil {
		return Nil
	}
	if v := meta.GetStr(eventProtect); v.ref != nil {
		return v
	}
	return Value{ref: &meta.object}
}

func baseSetmetatable(c *Call) Value {
	meta := c.Arg(2)
	t := c.CheckTable(1)
	if len(c.Args) < 2 || !meta.IsNil() && meta.Table() == nil {
		c.ArgError(2, "nil or table expected")
	}
	if t.meta != nil && t.meta.GetStr(eventProtect).ref != nil {
		c.Errorf("cannot change a protected metatable")
	}
	if t.readonly {
		c.failAt(c.site, "Attempt to modify a readonly table")
	}
	t.meta = meta.Table()
	return c.Arg(1)
}

func baseRawequal(c *Call) Value {
	c.CheckAny(1)
	c.CheckAny(2)
	return Bool(Equal(c.Arg(1), c.Arg(2)))
}

func baseRawget(c *Call) Value {
	t := c.CheckTable(1)
	c.CheckAny(2)
	return t.Get(c.Arg(2))
}

func baseRawset(c *Call) Value {
	t := c.CheckTable(1)
	c.CheckAny(2)
	c.CheckAny(3)
	c.RawSet(t, c.Arg(2), c.Arg(3))
	return c.Arg(1)
}

func baseNext(c *Call) Value {
	t := c.CheckTable(1)
	k, v, ok := t.Next(c.Arg(2))
	if !ok {
		c.Throw(c.st.String("invalid key to 'next'"))
	}
	if k.ref == nil {
		return Nil
	}
	return c.Return(k, v)
}

func basePairs(c *Call) Value {
	c.CheckTable(1)
	return c.Return(nextFunction, c.Arg(1), Nil)
}

func baseIpairs(c *Call) Value {
	c.CheckTable(1)
	return c.Return(ipairsStep, c.Arg(1), Int(0))
}

func baseIpairsStep(c *Call) Value {
	i := c.CheckInt(2) + 1
	v := c.CheckTable(1).GetInt(i)
	if v.ref == nil {
		return c.Return()
	}
	return c.Return(Int(i), v)
}

func baseSelect(c *Call) Value {
	n := len(c.Args)
	if s, ok := c.Arg(1).Str(); ok && strings.HasPrefix(s, "#") {
		return Int(n - 1)
	}
	i := c.CheckInt(1)
	switch {
	case i < 0:
		i += n
	case i > n:
		i = n
	}
	if i < 1 {
		c.ArgError(1, "index out of range")
	}
	return c.Return(c.Args[i:]...)
}

func baseTonumber(c *Call) Value {
	base := c.OptInt(2, 10)
	if base == 10 {
		c.CheckAny(1)
		if f, ok := toNumber(c.Arg(1)); ok {
			return Number(f)
		}
		return Nil
	}
	s := cString(c.CheckString(1))
	if base < 2 || base > 36 {
		c.ArgError(2, "base out of range")
	}
	s = strings.TrimFunc(s, func(r rune) bool { return r < 128 && isSpace(byte(r)) })
	negative := strings.HasPrefix(s, "-")
	if negative || strings.HasPrefix(s, "+") {
		s = s[1:]
	}
	if base == 16 && len(s) > 2 && s[0] == '0' && s[1]|0x20 == 'x' {
		s = s[2:]
	}
	inBase := func(b byte) bool { return isDigit(b) && int(b-'0') < base || isAlpha(b) && int(b|0x20-'a')+10 < base }
	if s == "" || span(s, inBase) < len(s) {
		return Nil
	}
	n, err := strconv.ParseUint(s, base, 64) // overflow saturates, as in strtoul
	if negative && err == nil {
		n = -n
	}
	return Number(float64(n))
}

func baseTostring(c *Call) Value {
	c.CheckAny(1)
	return c.ToText(c.Arg(1))
}

func baseType(c *Call) Value {
	c.CheckAny(1)
	return kindTexts[c.Arg(1).Kind()]
}

var kindTexts = func() (texts [len(kindNames)]Value) {
	for i, name := range kindNames {
		texts[i] = Constant(name)
	}
	return texts
}()

// optEnd returns argument i, defaulting to the length of t.
func (c *Call) optEnd(i int, t *Table) int {
	if c.Arg(i).IsNil() {
		return t.Len()
	}
	return c.CheckInt(i)
}

// maxValues is how many arguments and results a library function may have together, as in PUC Rio's Lua.
const maxValues = 8000

func baseUnpack(c *Call) Value {
	t := c.CheckTable(1)
	i, end := c.OptInt(2, 1), c.optEnd(3, t)
	if i > end {
		return c.Return()
	}
	if end-i >= maxValues-len(c.Args) {
		c.Errorf("too many results to unpack")
	}
	st := c.st
	st.mem.charge((end - i) * valueBytes)
	c.many, st.n = true, end-i+1
	st.more = st.more[:0]
	for n := i + 1; n <= end; n++ {
		st.more = append(st.more, t.GetInt(n))
	}
	return t.GetInt(i)
}

func baseNewproxy(c *Call) Value {
	u := &userdata{object: object{kind: KindUserdata}}
	c.st.mem.charge(tableBytes)
	switch v := c.Arg(1); {
	case v == True:
		u.meta = c.st.NewTable(0, 0)
	case v.Kind() == KindUserdata && v.userdata().meta != nil:
		u.meta = v.userdata().meta
	case v.Truth():
		c.ArgError(1, "boolean or proxy expected")
	}
	return Value{ref: &u.object}
}

// basePcall is the standard pcall. The host may replace it.
func basePcall(c *Call) Value {
	c.CheckAny(1)
	results, err := c.Try(c.Arg(1), c.Args[1:]...)
	if err != nil {
		return c.Return(False, err.Value)
	}
	return c.Return(append([]Value{True}, results...)...)
}

func baseXpcall(c *Call) Value {
	c.CheckAny(2)
	handler := c.Arg(2)
	results, err := c.Try(c.Arg(1))
	if err != nil {
		results, err := c.Try(handler, err.Value)
		if err != nil {
			return c.Return(False, c.Text("error in error handling"))
		}
		return c.Return(False, append(results, Nil)[0])
	}
	return c.Return(append([]Value{True}, results...)...)
}

// Try calls fn in protected mode and returns all its results. It does not catch errors that have Stopped set.
func (c *Call) Try(fn Value, args ...Value) ([]Value, *Error) {
	first, err := c.st.protect(func() Value { return c.Invoke(fn, args...) })
	if err == nil {
		return c.Results(first), nil
	}
	e := err.(*Error) //nolint:errorlint // protect returns no other
	if e.Stopped {
		panic(e)
	}
	return nil, e
}
