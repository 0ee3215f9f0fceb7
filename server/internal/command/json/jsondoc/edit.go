package jsondoc

import (
	"bytes"
	"slices"
)

type editOp uint8

const (
	opNone editOp = iota
	opReplace
	opRemove
	opSplice
	opConcat
)

// Edit describes a change of one value. The zero Edit changes nothing. Its data must not alias the document.
type Edit struct {
	op     editOp
	target Value
	data   []byte
	depth  int // nesting that the edit may give the target

	// opSplice replaces drop children, from number first on, with the add children in data.
	first, drop, add int
	leavesHole       bool // the last member takes the place of the dropped one
}

// Replace replaces v with another value.
func Replace(v Value, with Parsed) Edit {
	if bytes.Equal(v, with.Value) {
		return Edit{}
	}
	return Edit{op: opReplace, target: v, data: with.Value, depth: with.Depth}
}

// Remove removes v, which must not be the root, from its container. Several members of an object are removed in the
// order of their names.
func Remove(v Value) Edit { return Edit{op: opRemove, target: v} }

// Insert inserts the n values that follow each other in values before element i of an array.
func Insert(array Value, i int, values Parsed, n int) Edit {
	return Edit{op: opSplice, target: array, data: values.Value, depth: values.Depth + 1, first: i, add: n}
}

// Cut removes the children [from, to) of a container.
func Cut(v Value, from, to int) Edit {
	if from == to {
		return Edit{}
	}
	return Edit{op: opSplice, target: v, first: from, drop: to - from}
}

// Concat appends the String suffix to the String v.
func Concat(v, suffix Value) Edit {
	if len(suffix.Text()) == 0 {
		return Edit{}
	}
	return Edit{op: opConcat, target: v, data: suffix.Text()}
}

// The following edits keep their data in the Editor, until it makes the next one.

// AddMember appends a member to an object that lacks it. name has the form of [Value.Text].
func (e *Editor) AddMember(object Value, name []byte, v Parsed) Edit {
	e.data = append(appendStringText(e.data[:0], name), v.Value...)
	return Insert(object, object.Len(), Parsed{e.data, v.Depth}, 1)
}

// Trim keeps only the elements [from, to) of an array.
func (e *Editor) Trim(array Value, from, to int) Edit {
	s := array.shape()
	switch {
	case from == 0:
		return Cut(array, to, s.count)
	case to == s.count:
		return Cut(array, 0, from)
	}
	e.data = append(begin(e.data[:0]), array[s.childStart(array, from):s.childStart(array, to)]...)
	e.data = finish(e.data, 0, Array, to-from)
	return Replace(array, Parsed{Value: e.data})
}

// Merge applies a merge patch (RFC 7396) to v.
func (e *Editor) Merge(v Value, patch Parsed) Edit {
	// A patch of a single member leaves the other members in place.
	for v.Kind() == Object && patch.Value.Kind() == Object && patch.Value.Len() == 1 {
		it := patch.Value.Children()
		it.Next()
		old, removes := v.Member(it.Name.Text()), it.Value.Kind() == Null
		patch = Parsed{it.Value, patch.Depth - 1}
		switch {
		case old == nil && removes:
			return Edit{}
		case removes:
			return Remove(old)
		case old == nil:
			e.data = appendMerged(append(e.data[:0], it.Name...), nil, patch.Value)
			return Insert(v, v.Len(), Parsed{e.data, patch.Depth}, 1)
		}
		v = old
	}
	e.data = appendMerged(e.data[:0], v, patch.Value)
	return Replace(v, Parsed{e.data, patch.Depth})
}

var emptyObject = Value(newShape(Object, 0, 0).appendHeader(nil))

// appendMerged appends the result of a merge patch. v is nil if it is missing.
func appendMerged(dst []byte, v, patch Value) []byte {
	if patch.Kind() != Object {
		return append(dst, patch...)
	}
	if v == nil || v.Kind() != Object {
		v = emptyObject
	}
	start, count := len(dst), 0
	dst = begin(dst)
	inPatch, inValue := finder{object: patch}, finder{object: v}
	var changes []memberChange // nil unless a member is removed
	for it := v.Children(); it.Next(); count++ {
		change := inPatch.find(it.Name.Text())
		if dst = append(dst, it.Name...); change == nil {
			dst = append(dst, it.Value...)
		} else if dst = appendMerged(dst, it.Value, change); change.Kind() == Null {
			changes = append(changes, memberChange{count, change})
		}
	}
	for it := patch.Children(); it.Next(); {
		if it.Value.Kind() == Null || inValue.find(it.Name.Text()) != nil {
			continue
		}
		if changes != nil {
			changes = append(changes, memberChange{count, it.Value})
		}
		dst, count = appendMerged(append(dst, it.Name...), nil, it.Value), count+1
	}
	if changes == nil {
		return finish(dst, start, Object, count)
	}
	slices.SortFunc(changes, func(a, b memberChange) int { return int(patch.OffsetOf(a.cause) - patch.OffsetOf(b.cause)) })
	return finishChanged(dst, start, v.Len(), changes)
}
