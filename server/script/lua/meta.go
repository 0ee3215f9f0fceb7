package lua

import (
	"math"
	"unsafe"

	"github.com/ringcache/ringcache/internal/libm"
	"github.com/ringcache/ringcache/internal/longcopy"
)

// The names of metamethods.
var (
	eventIndex    = Constant("__index")
	eventNewIndex = Constant("__newindex")
	eventCall     = Constant("__call")
	eventConcat   = Constant("__concat")
	eventEqual    = Constant("__eq")
	eventLess     = Constant("__lt")
	eventLessEq   = Constant("__le")
	eventProtect  = Constant("__metatable")
	eventToString = Constant("__tostring")
)

// operator is an arithmetic operator.
type operator uint8

const (
	opAdd operator = iota
	opSub
	opMul
	opDiv
	opMod
	opPow
	opMinus // unary minus
)

var arithmeticEvents = [...]Value{
	Constant("__add"), Constant("__sub"), Constant("__mul"), Constant("__div"), Constant("__mod"), Constant("__pow"), Constant("__unm"),
}

// maxChain limits the length of __index and __newindex chains.
const maxChain = 100

func (st *State) metatable(v Value) *Table {
	switch v.Kind() {
	case KindTable:
		return v.table().meta
	case KindUserdata:
		return v.userdata().meta
	case KindString:
		return st.stringMeta
	}
	return nil
}

// metamethod returns v's handler for event, or Nil.
func (st *State) metamethod(v Value, event Value) Value {
	if meta := st.metatable(v); meta != nil {
		return meta.GetStr(event)
	}
	return Nil
}

// callMetamethod calls handler. The call site it passes has a line but no name.
func (c *Call) callMetamethod(at *site, handler Value, args ...Value) Value {
	st := c.st
	if st.native++; st.native > maxNative {
		st.native--
		c.failAt(at, "C stack overflow")
	}
	callee := st.pushFrame()
	args = callee.r[:copy(callee.r[:], args)]
	v := callee.enter(c, at.bare(), handler, args)
	st.free = callee
	st.native--
	return v
}

// index evaluates v[key], with metamethods.
func (c *Call) index(v, key Value, at *site) Value {
	for range maxChain {
		var handler Value
		if t := v.Table(); t != nil {
			if found := t.find(key); found != nil && found.ref != nil {
				return *found
			}
			if t.meta == nil {
				return Nil
			}
			if handler = t.meta.GetStr(eventIndex); handler.ref == nil {
				return Nil
			}
		} else if handler = c.st.metamethod(v, eventIndex); handler.ref == nil {
			c.failName(at, "index", v)
		}
		if handler.ref.kind == KindFunction {
			return c.callMetamethod(at, handler, v, key)
		}
		v, at = handler, at.bare()
	}
	c.failAt(at, "loop in gettable")
	return Nil
}

// setIndex performs v[key] = to, with metamethods.
func (c *Call) setIndex(v, key, to Value, at *site) {
	for range maxChain {
		var handler Value
		if t := v.Table(); t != nil {
			slot := t.slotFor(c, key, at)
			if slot.ref != nil || t.meta == nil {
				*slot = to
				return
			}
			if handler = t.meta.GetStr(eventNewIndex); handler.ref == nil {
				*slot = to
				return
			}
		} else if handler = c.st.metamethod(v, eventNewIndex); handler.ref == nil {
			c.failName(at, "index", v)
		}
		if handler.ref.kind == KindFunction {
			c.callMetamethod(at, handler, v, key, to)
			return
		}
		v, at = handler, at.bare()
	}
	c.failAt(at, "loop in settable")
}

// slotFor is like [Table.slot], but raises Lua errors for read-only tables and invalid keys.
func (t *Table) slotFor(c *Call, key Value, at *site) *Value {
	if t.readonly {
		c.failAt(at, "Attempt to modify a readonly table")
	}
	if v := t.find(key); v != nil {
		return v
	}
	if key.ref == nil {
		c.failAt(at, "table index is nil")
	}
	if key.ref == &numberTag && key.num != key.num {
		c.failAt(at, "table index is NaN")
	}
	return t.insert(&c.st.mem, key)
}

// RawSet sets a key without metatables, as rawset() does.
func (c *Call) RawSet(t *Table, key, to Value) { *t.slotFor(c, key, c.site) = to }

// Index evaluates v[key], with metamethods.
func (c *Call) Index(v, key Value) Value { return c.index(v, key, nil) }

// operands holds the sites of an operator's operands, for error messages.
type operands struct{ a, b site }

// toNumber returns v as a number, converting numeric strings.
func toNumber(v Value) (float64, bool) {
	if v.ref == &numberTag {
		return v.num, true
	}
	if s, ok := v.Str(); ok {
		return parseNumber(s)
	}
	return 0, false
}

func compute(op operator, a, b float64) float64 {
	switch op {
	case opAdd:
		return a + b
	case opSub:
		return a - b
	case opMul:
		return a * b
	case opDiv:
		return a / b
	case opMod:
		return a - float64(math.Floor(a/b)*b)
	case opPow:
		return libm.Pow(a, b)
	}
	return -a
}

// arith is the slow path of arithmetic: string coercion and metamethods.
func (c *Call) arith(op operator, a, b Value, at *operands) Value {
	x, okA := toNumber(a)
	y, okB := toNumber(b)
	if okA && okB {
		return Number(compute(op, x, y))
	}
	event := arithmeticEvents[op]
	handler := c.st.metamethod(a, event)
	if handler.ref == nil {
		handler = c.st.metamethod(b, event)
	}
	if handler.ref != nil {
		return c.callMetamethod(&at.a, handler, a, b)
	}
	if okA {
		c.failName(&at.b, "perform arithmetic on", b)
	}
	c.failName(&at.a, "perform arithmetic on", a)
	return Nil
}

// equal evaluates a == b, with metamethods.
func (c *Call) equal(a, b Value, line int) bool {
	if Equal(a, b) {
		return true
	}
	if k := a.Kind(); k != b.Kind() || k != KindTable && k != KindUserdata {
		return false
	}
	handler := c.st.metamethod(a, eventEqual)
	if handler.ref == nil || !Equal(handler, c.st.metamethod(b, eventEqual)) {
		return false
	}
	return c.callMetamethod(&site{line: line}, handler, a, b).Truth()
}

func (c *Call) less(a, b Value, line int) bool {
	if a.ref == &numberTag && b.ref == &numberTag {
		return a.num < b.num
	}
	if a.Kind() == KindString && b.Kind() == KindString {
		return a.text().s < b.text().s
	}
	if v, ok := c.compareBy(eventLess, a, b, line); ok {
		return v
	}
	return c.failCompare(a, b, line)
}

func (c *Call) lessEqual(a, b Value, line int) bool {
	if a.ref == &numberTag && b.ref == &numberTag {
		return a.num <= b.num
	}
	if a.Kind() == KindString && b.Kind() == KindString {
		return a.text().s <= b.text().s
	}
	if v, ok := c.compareBy(eventLessEq, a, b, line); ok {
		return v
	}
	if v, ok := c.compareBy(eventLess, b, a, line); ok {
		return !v
	}
	return c.failCompare(a, b, line)
}

// compareBy compares by a metamethod that both values have.
func (c *Call) compareBy(event, a, b Value, line int) (v, ok bool) {
	if a.Kind() != b.Kind() {
		return false, false
	}
	handler := c.st.metamethod(a, event)
	if handler.ref == nil || !Equal(handler, c.st.metamethod(b, event)) {
		return false, false
	}
	return c.callMetamethod(&site{line: line}, handler, a, b).Truth(), true
}

func (c *Call) failCompare(a, b Value, line int) bool {
	at := &site{line: line}
	if c.fn == nil || c.fn.proto == nil {
		at = nil
	}
	if a.Kind().String() == b.Kind().String() {
		c.failAt(at, "attempt to compare two %s values", a.Kind())
	}
	c.failAt(at, "attempt to compare %s with %s", a.Kind(), b.Kind())
	return false
}

// isText reports whether v is a string or a number.
func isText(v Value) bool { return v.ref == &numberTag || v.Kind() == KindString }

// concat joins values from the right, as v1 .. (v2 .. v3) does.
func (c *Call) concat(vs []Value, at []site) Value {
	for len(vs) > 1 {
		n := len(vs)
		from := n
		for from > 0 && isText(vs[from-1]) {
			from--
		}
		if n-from >= 2 {
			vs[from] = c.join(vs[from:])
			vs = vs[:from+1]
			continue
		}
		a, b := vs[n-2], vs[n-1]
		handler := c.st.metamethod(a, eventConcat)
		if handler.ref == nil {
			handler = c.st.metamethod(b, eventConcat)
		}
		if handler.ref == nil {
			if isText(a) {
				c.failName(&at[n-1], "concatenate", b)
			}
			c.failName(&at[n-2], "concatenate", a)
		}
		vs[n-2] = c.callMetamethod(&at[n-2], handler, a, b)
		vs = vs[:n-1]
	}
	return vs[0]
}

// join concatenates strings and numbers.
func (c *Call) join(vs []Value) Value {
	n := 0
	for i, v := range vs {
		if v.ref == &numberTag {
			vs[i] = c.st.String(numberText(v.num))
		}
		n += len(vs[i].text().s)
	}
	switch {
	case n == len(vs[0].text().s):
		return vs[0]
	case n == len(vs[len(vs)-1].text().s):
		return vs[len(vs)-1]
	}
	c.st.mem.charge(n + textBytes)
	b := longcopy.Alloc(n)
	for _, v := range vs {
		b = longcopy.Append(b, longcopy.UnsafeBytes(v.text().s))
	}
	return unchargedString(longcopy.UnsafeString(b))
}

// numberText formats f as Lua does.
func numberText(f float64) string {
	var buffer [40]byte
	return string(AppendNumber(buffer[:0], f))
}

// length evaluates #v.
func (c *Call) length(v Value, at *site) Value {
	switch v.Kind() {
	case KindTable:
		return Int(v.table().Len())
	case KindString:
		return Int(len(v.text().s))
	}
	handler := c.st.metamethod(v, eventLen)
	if handler.ref == nil {
		c.failName(at, "get length of", v)
	}
	return c.callMetamethod(at, handler, v, Nil)
}

var eventLen = Constant("__len")

// ToText converts v as tostring() does.
func (c *Call) ToText(v Value) Value {
	if handler := c.st.metamethod(v, eventToString); handler.ref != nil {
		return c.callMetamethod(nil, handler, v)
	}
	if v.Kind() == KindString {
		return v
	}
	return c.st.String(plain(v))
}

// plain converts v to text, ignoring __tostring.
func plain(v Value) string {
	switch v.Kind() {
	case KindString:
		return v.text().s
	case KindNumber:
		return numberText(v.num)
	case KindNil:
		return "nil"
	case KindBool:
		if v == True {
			return "true"
		}
		return "false"
	case KindPointer:
		return "userdata: (nil)"
	}
	return v.Kind().String() + ": 0x" + hex(uintptr(unsafe.Pointer(v.ref)))
}
