package jsondoc

import (
	"bytes"
	"math/bits"
	"slices"
)

// nameTable is a temporary hash table of the names of one object, with linear probing. An entry is the position of a
// name in the object, or 0.
type nameTable []Offset

func (t *nameTable) reset(count int) {
	n := 2 << bits.Len(uint(count))
	*t = slices.Grow((*t)[:0], n)[:n]
	clear(*t)
}

// entry returns the entry that has the name, or else the empty one where it belongs.
func (t nameTable) entry(object Value, name []byte) *Offset {
	for i := hashName(name); ; i++ {
		if e := &t[i&uint64(len(t)-1)]; *e == 0 || bytes.Equal(object.At(*e).Text(), name) {
			return e
		}
	}
}

// fill enters the last member of each name, and returns the number of names.
func (t *nameTable) fill(object Value) (distinct int) {
	t.reset(object.Len())
	for it := object.Children(); it.Next(); {
		e := t.entry(object, it.Name.Text())
		if *e == 0 {
			distinct++
		}
		*e = object.OffsetOf(it.Name)
	}
	return distinct
}

func valueAfter(object Value, name Offset) Value {
	return object.At(name + Offset(sizeAt(object, int(name))))
}

// finishObject is finish for members whose names may repeat. A name keeps its first position and its last value.
func (t *nameTable) finishObject(dst []byte, start, count int) []byte {
	dst = finish(dst, start, Object, count)
	if count < 2 {
		return dst
	}
	distinct := t.fill(dst[start:])
	if distinct == count {
		return dst
	}
	object := Value(bytes.Clone(dst[start:]))
	dst = begin(dst[:start])
	for it := object.Children(); it.Next(); {
		// Once a name is written, its entry points back to its first member.
		if e, at := t.entry(object, it.Name.Text()), object.OffsetOf(it.Name); *e >= at {
			dst = append(append(dst, it.Name...), valueAfter(object, *e)...)
			*e = at
		}
	}
	return finish(dst, start, Object, distinct)
}

// finder looks up many members of one object in linear time, where [Value.Member] would take quadratic time.
type finder struct {
	object  Value
	table   nameTable
	lookups int
}

// maxScans is the number of lookups, and of members, up to which a finder builds no table.
const maxScans = 256

func (f *finder) find(name []byte) Value {
	if f.lookups++; min(f.lookups, f.object.Len()) <= maxScans {
		return f.object.Member(name)
	}
	if f.table == nil {
		f.table.fill(f.object)
	}
	if at := *f.table.entry(f.object, name); at != 0 {
		return valueAfter(f.object, at)
	}
	return nil
}
