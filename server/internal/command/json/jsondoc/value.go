// Package jsondoc stores a JSON document as one byte string, which can be searched and edited without parsing.
//
// A value starts with a tag byte, which gives its kind, and either its length or the width of a length that follows.
// Numbers and strings are kept as the text that JSON.GET prints, without quotes, so output is a copy. A container is:
//
//	tag  length  children  [ offsets  [ low hash bytes  high hash bytes ]  count ]
//
// A child of an object is a string and a value. The tag counts up to 16 children. A larger container ends with an
// index: the offset of every 16th child and, for an object, a 16-bit hash of each name. Length, offsets and count take
// 1, 2 or 4 bytes each, whichever suffices. The index comes last, so that appending does not move the other children.
//
// The layout is canonical: within a process, equal texts have equal bytes, whatever edits have produced them. A tree of
// nodes would spare an edit from moving the bytes after it, but takes several times the memory.
package jsondoc

import (
	"bytes"
	"encoding/binary"
	"errors"
)

// Limits of a document.
const (
	MaxSize  = 64 << 20 // bytes, as stored
	MaxDepth = 128      // containers within each other
)

// Errors for a document that would exceed a limit.
var (
	ErrTooLarge = errors.New("ERR JSON document too large: the limit is 64 MB")
	ErrTooDeep  = errors.New("ERR recursion limit exceeded")
)

// Kind is the type of a value.
type Kind uint8

// The kinds.
const (
	Null Kind = iota
	Boolean
	Integer
	Float
	String
	Array
	Object
)

// String returns the name that JSON.TYPE reports.
func (k Kind) String() string {
	return [...]string{"null", "boolean", "integer", "number", "string", "array", "object"}[k]
}

const (
	maxNumberLen   = 24 // bytes, as in -1.2345678901234567e-308
	maxShortString = 90 // bytes
	stride         = 16 // children for each offset of an index
	indexed        = stride + 1
	widths         = 3
	maxHeader      = 5 // bytes of a tag and the widest length

	tagNull       = 0
	tagFalse      = 1
	tagTrue       = 2
	tagInteger    = 3                             // plus the length
	tagFloat      = tagInteger + maxNumberLen + 1 // plus the length
	tagString     = tagFloat + maxNumberLen + 1   // plus the length
	tagLongString = tagString + maxShortString + 1
	tagContainer  = tagLongString + 1 // see containerTag
)

type tagInfo struct {
	kind  Kind
	width uint8 // bytes of the length that follows the tag
	size  uint8 // bytes of the whole value, if width is 0
	count uint8 // children, or indexed
}

var tags = func() (t [256]tagInfo) {
	t[tagNull] = tagInfo{kind: Null, size: 1}
	t[tagFalse] = tagInfo{kind: Boolean, size: 1}
	t[tagTrue] = t[tagFalse]
	for n := range uint8(maxNumberLen + 1) {
		t[tagInteger+n] = tagInfo{kind: Integer, size: 1 + n}
		t[tagFloat+n] = tagInfo{kind: Float, size: 1 + n}
	}
	for n := range uint8(maxShortString + 1) {
		t[tagString+n] = tagInfo{kind: String, size: 1 + n}
	}
	t[tagLongString] = tagInfo{kind: String, width: 4}
	for _, kind := range []Kind{Array, Object} {
		for _, width := range [widths]int{1, 2, 4} {
			for n := range indexed + 1 {
				t[containerTag(kind, width, n)] = tagInfo{kind: kind, width: uint8(width), count: uint8(n)}
			}
		}
	}
	return t
}()

func containerTag(kind Kind, width, count int) byte {
	return byte(tagContainer + (int(kind-Array)*widths+width/2)*(indexed+1) + min(count, indexed))
}

func getUint(b []byte, width int) int {
	switch width {
	case 1:
		return int(b[0])
	case 2:
		return int(binary.LittleEndian.Uint16(b))
	}
	return int(binary.LittleEndian.Uint32(b))
}

func appendUint(dst []byte, width, n int) []byte {
	switch width {
	case 1:
		return append(dst, byte(n))
	case 2:
		return binary.LittleEndian.AppendUint16(dst, uint16(n))
	}
	return binary.LittleEndian.AppendUint32(dst, uint32(n))
}

// sizeAt returns the size of the value that starts at b[at].
func sizeAt(b []byte, at int) int {
	t := &tags[b[at]]
	if t.width == 0 {
		return int(t.size)
	}
	return getUint(b[at+1:], int(t.width))
}

// Value is exactly the bytes of a document, or of a value within one. Only this package may produce them.
type Value []byte

// Kind returns the type of v.
func (v Value) Kind() Kind { return tags[v[0]].kind }

// IsContainer reports whether v is an array or an object.
func (v Value) IsContainer() bool { return v[0] >= tagContainer }

// IsNumber reports whether v is an Integer or a Float.
func (v Value) IsNumber() bool { return v[0] >= tagInteger && v[0] < tagString }

// IsTrue reports whether v is the Boolean true.
func (v Value) IsTrue() bool { return v[0] == tagTrue }

// Text returns the JSON text of a number, or that of a string without its quotes.
func (v Value) Text() []byte { return v[1+tags[v[0]].width:] }

// Offset identifies a value within a document. Offsets ascend in document order.
type Offset int32

// OffsetOf returns the position of inner, which must have been obtained from v.
func (v Value) OffsetOf(inner Value) Offset { return Offset(cap(v) - cap(inner)) }

// At is the inverse of OffsetOf.
func (v Value) At(at Offset) Value { return v[at:][:sizeAt(v, int(at))] }

// Depth returns how many containers of v are within each other.
func (v Value) Depth() (depth int) {
	if !v.IsContainer() {
		return 0
	}
	for it := v.Children(); it.Next(); {
		depth = max(depth, it.Value.Depth())
	}
	return depth + 1
}

// Equal compares values, ignoring the order of members. An Integer never equals a Float.
func Equal(a, b Value) bool {
	if a[0] != b[0] || len(a) != len(b) {
		return false
	}
	if !a.IsContainer() {
		return bytes.Equal(a, b)
	}
	if a.Len() != b.Len() {
		return false
	}
	members := finder{object: b}
	for x, y := a.Children(), b.Children(); x.Next() && y.Next(); {
		other := y.Value
		if !bytes.Equal(x.Name, y.Name) {
			other = members.find(x.Name.Text())
		}
		if other == nil || !Equal(x.Value, other) {
			return false
		}
	}
	return true
}
