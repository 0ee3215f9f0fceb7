package lua

import (
	"math"
	"strconv"
	"unsafe"
)

// Kind is a Lua type.
type Kind uint8

// The Lua types. KindPointer is light userdata, whose only value is [Null].
const (
	KindNil Kind = iota
	KindBool
	KindPointer
	KindNumber
	KindString
	KindTable
	KindFunction
	KindUserdata
	KindThread
)

var kindNames = [...]string{"nil", "boolean", "userdata", "number", "string", "table", "function", "userdata", "thread"}

// String returns the name that type() gives.
func (k Kind) String() string { return kindNames[k] }

// object is the header of every type that a Value can point to. It must be their first field.
type object struct {
	kind   Kind
	shared bool   // immutable, and shared by all runs
	mark   uint32 // memory.epoch of the last mark pass that reached it
}

// Values that need no allocation point to one of these tags.
var (
	numberTag = object{kind: KindNumber, shared: true}
	trueTag   = object{kind: KindBool, shared: true}
	falseTag  = object{kind: KindBool, shared: true}
	nullTag   = object{kind: KindPointer, shared: true}
)

// Value is a Lua value. The zero value is nil.
type Value struct {
	ref *object
	num float64 // the number's value; valid only if ref is &numberTag
}

// Singleton values.
var (
	Nil   = Value{}
	True  = Value{ref: &trueTag}
	False = Value{ref: &falseTag}
	Null  = Value{ref: &nullTag} // the null light userdata, used as cjson.null
)

// text is a Lua string.
type text struct {
	object
	hash   uint32
	hashed bool
	s      string
}

// Number makes a number.
func Number(f float64) Value { return Value{&numberTag, f} }

// Int makes a number from an integer.
func Int(n int) Value { return Value{&numberTag, float64(n)} }

// Bool returns True or False.
func Bool(b bool) Value {
	if b {
		return True
	}
	return False
}

// Constant returns a string that all runs may share. Its memory is not charged to any run.
func Constant(s string) Value {
	t := &text{object: object{kind: KindString, shared: true}, s: s}
	t.hashCode()
	return Value{ref: &t.object}
}

// Kind returns the type of v.
func (v Value) Kind() Kind {
	if v.ref == nil {
		return KindNil
	}
	return v.ref.kind
}

// IsNil reports whether v is nil.
func (v Value) IsNil() bool { return v.ref == nil }

// Truth reports whether v is neither nil nor false.
func (v Value) Truth() bool { return v.ref != nil && v.ref != &falseTag }

// IsNumber reports whether v is a number.
func (v Value) IsNumber() bool { return v.ref == &numberTag }

// Float returns a number's value, or 0 for other kinds.
func (v Value) Float() float64 {
	if v.ref == &numberTag {
		return v.num
	}
	return 0
}

// Str returns a string's bytes; ok is false for other kinds.
func (v Value) Str() (s string, ok bool) {
	if v.ref != nil && v.ref.kind == KindString {
		return v.text().s, true
	}
	return "", false
}

// Table returns a table, or nil for other kinds.
func (v Value) Table() *Table {
	if v.ref != nil && v.ref.kind == KindTable {
		return v.table()
	}
	return nil
}

// Function returns a function, or nil for other kinds.
func (v Value) Function() *Function {
	if v.ref != nil && v.ref.kind == KindFunction {
		return v.function()
	}
	return nil
}

// text and the following casts are unchecked: the caller must know v's kind.
func (v Value) text() *text         { return (*text)(unsafe.Pointer(v.ref)) }
func (v Value) table() *Table       { return (*Table)(unsafe.Pointer(v.ref)) }
func (v Value) function() *Function { return (*Function)(unsafe.Pointer(v.ref)) }
func (v Value) thread() *thread     { return (*thread)(unsafe.Pointer(v.ref)) }
func (v Value) userdata() *userdata { return (*userdata)(unsafe.Pointer(v.ref)) }

// userdata is the result of newproxy. It has only a metatable.
type userdata struct {
	object
	meta *Table
}

// Equal compares two values without their metatables.
func Equal(a, b Value) bool {
	if a.ref == b.ref {
		return a.ref != &numberTag || a.num == b.num
	}
	return a.ref != nil && b.ref != nil && a.ref.kind == KindString && b.ref.kind == KindString && a.text().s == b.text().s
}

// hashCode hashes all bytes, like Redis's Lua and unlike stock 5.1. The hash determines table order, so JSON encodings
// match Redis's.
func (t *text) hashCode() uint32 {
	if t.hashed {
		return t.hash
	}
	h := uint32(len(t.s))
	for i := len(t.s) - 1; i >= 0; i-- {
		h ^= h<<5 + h>>2 + uint32(t.s[i])
	}
	t.hash, t.hashed = h, true
	return h
}

// AppendNumber appends f in Lua's number format, %.14g.
func AppendNumber(dst []byte, f float64) []byte {
	if f == math.Trunc(f) && math.Abs(f) < 1e14 && (f != 0 || !math.Signbit(f)) {
		return strconv.AppendInt(dst, int64(f), 10)
	}
	return appendG(dst, f, 14)
}

// appendG appends f as %.*g does in C.
func appendG(dst []byte, f float64, digits int) []byte {
	if s := notFinite(f); s != "" {
		return append(dst, s...)
	}
	return strconv.AppendFloat(dst, f, 'g', digits, 64)
}

// notFinite returns C's spelling of an infinity or NaN, or "" if f is finite.
func notFinite(f float64) string {
	switch {
	case math.IsInf(f, 1):
		return "inf"
	case math.IsInf(f, -1):
		return "-inf"
	case f == f:
		return ""
	case math.Signbit(f):
		return "-nan"
	}
	return "nan"
}

// toInt32 converts like C on x86-64: out-of-range values become math.MinInt32.
func toInt32(f float64) int32 {
	if f > -2147483649 && f < 2147483648 {
		return int32(f)
	}
	return math.MinInt32
}

// ToInt64 converts like C on x86-64: out-of-range values become math.MinInt64.
func ToInt64(f float64) int64 {
	if f >= -9223372036854775808 && f < 9223372036854775808 {
		return int64(f)
	}
	return math.MinInt64
}

// ToUint64 converts like C on x86-64.
func ToUint64(f float64) uint64 {
	switch {
	case f >= 1<<64:
		return 0
	case f >= 1<<63:
		return uint64(f)
	}
	return uint64(ToInt64(f))
}

// AppendG appends f as %.*g does in C.
func AppendG(dst []byte, f float64, digits int) []byte { return appendG(dst, f, digits) }
