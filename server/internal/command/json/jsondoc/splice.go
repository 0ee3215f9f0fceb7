package jsondoc

import (
	"encoding/binary"
	"slices"
)

// Storage holds the bytes of a document.
type Storage interface {
	// Bytes returns the document. Any change invalidates the result.
	Bytes() []byte
	// Splice replaces the bytes [from, to) with n others, and returns those. If n is to-from, they keep their content.
	Splice(from, to, n int) []byte
	// Replace stores a copy of b.
	Replace(b []byte)
}

// Buffer is a Storage on the heap.
type Buffer []byte

// Bytes implements Storage.
func (b *Buffer) Bytes() []byte { return *b }

// Replace implements Storage.
func (b *Buffer) Replace(with []byte) { *b = append((*b)[:0], with...) }

// Splice implements Storage.
func (b *Buffer) Splice(from, to, n int) []byte {
	if old, growth := *b, n-(to-from); growth != 0 {
		*b = slices.Grow(old, max(growth, 0))[:len(old)+growth]
		copy((*b)[from+n:], old[to:])
	}
	return (*b)[from:][:n:n]
}

func write(st Storage, from, to int, data []byte) { copy(st.Splice(from, to, len(data)), data) }

// ancestor is a container on the way to an edit's target.
type ancestor struct {
	shape
	at    int // position in the storage
	child int // number of the child that contains the target
}

// splicer makes one edit in place. It changes the target, and then the lengths and offsets of its ancestors.
type splicer struct {
	Edit
	at        int // position of the target
	ancestors []ancestor
	header    [maxHeader]byte
	index     []byte
	moved     []byte // see fillHole
}

// plan prepares an edit within the value at doc[root:], which is inside depth containers. It returns the number of
// bytes by which that value will grow.
func (p *splicer) plan(doc Value, root, depth int, edit Edit) (growth int, err error) {
	p.Edit, p.at, p.ancestors = edit, int(doc.OffsetOf(edit.target)), p.ancestors[:0]
	if p.op == opReplace && p.depth == 0 && len(p.data) == len(p.target) {
		return 0, nil
	}
	for at := root; at != p.at; {
		v := doc.At(Offset(at))
		s := v.shape()
		i, inner := s.childAround(v, p.at-at)
		p.ancestors = append(p.ancestors, ancestor{s, at, i})
		at += inner
	}
	if depth+len(p.ancestors)+p.depth > MaxDepth {
		return 0, ErrTooDeep
	}
	if p.op == opRemove {
		parent := p.ancestors[len(p.ancestors)-1]
		p.Edit = Cut(doc.At(Offset(parent.at)), parent.child, parent.child+1)
		p.leavesHole = parent.kind == Object && parent.child < parent.count-1
		p.at, p.ancestors = parent.at, p.ancestors[:len(p.ancestors)-1]
	}
	growth = p.newSize() - len(p.target)
	for _, a := range slices.Backward(p.ancestors) {
		growth = newShape(a.kind, a.count, a.body+growth).size() - a.size()
	}
	return growth, nil
}

func (p *splicer) newSize() int {
	switch p.op {
	case opConcat:
		n := len(p.target.Text()) + len(p.data)
		return len(appendStringHeader(p.header[:0], n)) + n
	case opSplice:
		_, after, _, _ := p.spliced()
		return after.size()
	default:
		return len(p.data)
	}
}

// spliced returns the shapes of the target of an opSplice, and the range of its dropped bytes.
func (p *splicer) spliced() (before, after shape, from, to int) {
	s := p.target.shape()
	from, to = s.childStart(p.target, p.first), s.childStart(p.target, p.first+p.drop)
	return s, newShape(s.kind, s.count-p.drop+p.add, s.body-(to-from)+len(p.data)), from, to
}

// apply makes the planned edit. The target's bytes are invalid after the first write.
func (p *splicer) apply(st Storage) {
	if p.leavesHole {
		p.fillHole(st)
		return
	}
	growth, end := p.newSize()-len(p.target), p.at+len(p.target)
	switch p.op {
	case opConcat:
		n := len(p.target.Text())
		write(st, end, end, p.data)
		write(st, p.at, end-n, appendStringHeader(p.header[:0], n+len(p.data)))
	case opSplice:
		p.spliceChildren(st)
	default:
		write(st, p.at, end, p.data)
	}
	for i := len(p.ancestors) - 1; i >= 0 && growth != 0; i-- {
		growth = p.resize(st, &p.ancestors[i], growth)
	}
}

func (p *splicer) spliceChildren(st Storage) {
	before, after, from, to := p.spliced()
	if before.width != after.width || (before.count < indexed) != (after.count < indexed) {
		write(st, p.at+from, p.at+to, p.data)
		p.reshape(st, p.at, before, after)
		return
	}
	if p.index = p.index[:0]; after.count >= indexed {
		p.deriveIndex(before, after, from)
	}
	if to == before.bodyEnd() { // one splice moves the rest of the document only once
		gap := st.Splice(p.at+from, p.at+before.size(), len(p.data)+len(p.index))
		copy(gap[copy(gap, p.data):], p.index)
	} else {
		write(st, p.at+before.bodyEnd(), p.at+before.size(), p.index)
		write(st, p.at+from, p.at+to, p.data)
	}
	write(st, p.at, p.at+before.header(), after.appendHeader(p.header[:0]))
}

// deriveIndex computes the target's new index from its old one, which has the same width.
func (p *splicer) deriveIndex(before, after shape, from int) {
	v := p.target
	kept := max(p.first-1, 0) / stride
	index := append(p.index, v[before.bodyEnd():][:kept*before.width]...)
	i := (kept + 1) * stride
	for at, last := 0, p.first; i < p.first+p.add; i += stride {
		at, last = after.skip(p.data, at, i-last), i
		index = appendUint(index, after.width, from+at-after.header())
	}
	for shift := after.body - before.body - after.header(); i < after.count; i += stride {
		index = appendUint(index, after.width, before.childStart(v, i-p.add+p.drop)+shift)
	}
	if after.kind == Object {
		low, high := before.hashes(v)
		for n, plane := range [][]byte{low, high} {
			index = append(index, plane[:p.first]...)
			for it := (Iterator{rest: p.data, named: true}); it.Next(); {
				index = append(index, byte(hashName(it.Name.Text())>>(8*n)))
			}
			index = append(index, plane[p.first+p.drop:]...)
		}
	}
	p.index = appendUint(index, after.width, after.count)
}

// reshape rebuilds the header and the index of a container whose children have changed.
func (p *splicer) reshape(st Storage, at int, before, after shape) {
	from := at + before.header()
	to := from + after.body
	p.index = after.appendIndex(p.index[:0], st.Bytes()[from:to])
	write(st, to, to+before.indexSize(), p.index)
	write(st, at, from, after.appendHeader(p.header[:0]))
}

// resize updates a container whose child has grown, and returns its own growth.
func (p *splicer) resize(st Storage, a *ancestor, growth int) int {
	after := newShape(a.kind, a.count, a.body+growth)
	if after.width != a.width {
		p.reshape(st, a.at, a.shape, after)
		return after.size() - a.size()
	}
	write(st, a.at, a.at+a.header(), after.appendHeader(p.header[:0]))
	index := a.at + after.bodyEnd()
	if from, to := index+a.child/stride*a.width, index+a.offsets()*a.width; from < to {
		addToAll(st.Splice(from, to, to-from), a.width, growth)
	}
	return growth
}

// addToAll adds n to each integer in b. No sum overflows its width, so one addition serves eight bytes.
func addToAll(b []byte, width, n int) {
	le := binary.LittleEndian
	lanes := uint64(n) * [...]uint64{1: 0x0101010101010101, 2: 0x0001000100010001, 4: 0x0000000100000001}[width]
	for ; len(b) > 32; b = b[32:] {
		le.PutUint64(b, le.Uint64(b)+lanes)
		le.PutUint64(b[8:], le.Uint64(b[8:])+lanes)
		le.PutUint64(b[16:], le.Uint64(b[16:])+lanes)
		le.PutUint64(b[24:], le.Uint64(b[24:])+lanes)
	}
	for ; len(b) > 0; b = b[width:] {
		appendUint(b[:0], width, getUint(b, width)+n)
	}
}
