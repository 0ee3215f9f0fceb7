package jsondoc

import (
	"bytes"
	"hash/maphash"
	"math"
	"slices"
	"sort"
)

// nameSeed is random, so that clients cannot choose names that collide.
var nameSeed = maphash.MakeSeed()

func hashName(text []byte) uint64 { return maphash.Bytes(nameSeed, text) }

// shape determines where the parts of a container are.
type shape struct {
	kind  Kind
	width int
	count int
	body  int // bytes of the children
}

func newShape(kind Kind, count, body int) shape {
	s := shape{kind, 1, count, body}
	if s.size() > math.MaxUint8 {
		if s.width = 2; s.size() > math.MaxUint16 {
			s.width = 4
		}
	}
	return s
}

func (s shape) header() int  { return 1 + s.width }
func (s shape) bodyEnd() int { return s.header() + s.body }
func (s shape) size() int    { return s.bodyEnd() + s.indexSize() }

// offsets returns the number of offsets in the index. The first child needs none.
func (s shape) offsets() int { return (s.count - 1) / stride }

func (s shape) indexSize() int {
	if s.count < indexed {
		return 0
	}
	n := (s.offsets() + 1) * s.width
	if s.kind == Object {
		n += 2 * s.count
	}
	return n
}

func (s shape) appendHeader(dst []byte) []byte {
	return appendUint(append(dst, containerTag(s.kind, s.width, s.count)), s.width, s.size())
}

// skip returns the position of the nth child after the one at body[at].
func (s shape) skip(body []byte, at, n int) int {
	if s.kind == Object {
		n *= 2
	}
	for range n {
		at += sizeAt(body, at)
	}
	return at
}

// appendIndex computes the index of the children in body.
func (s shape) appendIndex(dst, body []byte) []byte {
	if s.count < indexed {
		return dst
	}
	at := 0
	for range s.offsets() {
		at = s.skip(body, at, stride)
		dst = appendUint(dst, s.width, at)
	}
	if s.kind == Object {
		low := len(dst)
		dst = slices.Grow(dst, 2*s.count)[:low+2*s.count]
		for it := (Iterator{rest: body, named: true}); it.Next(); low++ {
			h := hashName(it.Name.Text())
			dst[low], dst[low+s.count] = byte(h), byte(h>>8)
		}
	}
	return appendUint(dst, s.width, s.count)
}

// begin starts a container or a string at len(dst). The caller appends the content, and calls finish or finishString.
func begin(dst []byte) []byte { return append(dst, 0, 0, 0, 0, 0) }

// finish completes the container at dst[start:].
func finish(dst []byte, start int, kind Kind, count int) []byte {
	body := dst[start+maxHeader:]
	s := newShape(kind, count, len(body))
	if head := s.appendHeader(dst[:start]); s.header() < maxHeader {
		dst = append(head, body...)
	}
	return s.appendIndex(dst, dst[start+s.header():])
}

// Len returns the number of a container's children, or 0 for a scalar.
func (v Value) Len() int {
	t := &tags[v[0]]
	if t.count < indexed {
		return int(t.count)
	}
	return getUint(v[len(v)-int(t.width):], int(t.width))
}

func (v Value) shape() shape {
	s := shape{kind: v.Kind(), width: int(tags[v[0]].width), count: v.Len()}
	s.body = len(v) - s.header() - s.indexSize()
	return s
}

// blockStart returns the position in v of child number block*stride.
func (s shape) blockStart(v Value, block int) int {
	if block == 0 {
		return s.header()
	}
	return s.header() + getUint(v[s.bodyEnd()+(block-1)*s.width:], s.width)
}

// childStart returns the position in v of child i, or of the end of the children.
func (s shape) childStart(v Value, i int) int {
	if i == s.count {
		return s.bodyEnd()
	}
	return s.skip(v, s.blockStart(v, i/stride), i%stride)
}

// childAround returns the number of the child that contains v[target], and the position of its value.
func (s shape) childAround(v Value, target int) (i, at int) {
	block := sort.Search(s.offsets(), func(b int) bool { return s.blockStart(v, b+1) > target })
	for i, at = block*stride, s.blockStart(v, block); ; i++ {
		if s.kind == Object {
			at += sizeAt(v, at)
		}
		end := at + sizeAt(v, at)
		if end > target {
			return i, at
		}
		at = end
	}
}

// hashes returns the two planes of an indexed object's name hashes.
func (s shape) hashes(v Value) (low, high []byte) {
	b := v[s.bodyEnd()+s.offsets()*s.width:]
	return b[:s.count], b[s.count : 2*s.count]
}

// Element returns element i of an array, which must exist.
func (v Value) Element(i int) Value { return v.At(Offset(v.shape().childStart(v, i))) }

// Member returns the value of an object's member, or nil. name has the form of [Value.Text].
func (v Value) Member(name []byte) Value {
	s := v.shape()
	if s.count < indexed {
		for at := s.header(); at < len(v); at += sizeAt(v, at) {
			own := v.At(Offset(at))
			if at += len(own); bytes.Equal(own.Text(), name) {
				return v.At(Offset(at))
			}
		}
		return nil
	}
	h := hashName(name)
	low, high := s.hashes(v)
	for i := 0; ; i++ {
		n := bytes.IndexByte(low[i:], byte(h))
		if n < 0 {
			return nil
		}
		if i += n; high[i] != byte(h>>8) {
			continue
		}
		at := s.childStart(v, i)
		if own := v.At(Offset(at)); bytes.Equal(own.Text(), name) {
			return v.At(Offset(at + len(own)))
		}
	}
}

// Iterator visits the children of a container.
type Iterator struct {
	Name  Value // nil in an array
	Value Value
	rest  Value
	named bool
}

// Children returns an iterator that stands before the first child of a container.
func (v Value) Children() Iterator { return v.ChildrenFrom(0) }

// ChildrenFrom returns an iterator that stands before child i.
func (v Value) ChildrenFrom(i int) Iterator {
	s := v.shape()
	return Iterator{rest: v[s.childStart(v, i):s.bodyEnd()], named: s.kind == Object}
}

// Next advances to the next child, and reports whether there is one.
func (it *Iterator) Next() bool {
	rest := it.rest
	if len(rest) == 0 {
		return false
	}
	if it.named {
		n := sizeAt(rest, 0)
		it.Name, rest = rest[:n], rest[n:]
	}
	n := sizeAt(rest, 0)
	it.Value, it.rest = rest[:n], rest[n:]
	return true
}
