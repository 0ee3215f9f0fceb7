package jsondoc

import (
	"bytes"
	"cmp"
	"slices"
)

// EditFunc returns the edit for match number i, whose current value is v. The edit's target is v, or within it.
type EditFunc func(i int, v Value) (Edit, error)

// Editor changes a document in two steps: Plan finds every error, and Commit cannot fail. A single match is edited in
// place. Several are edited while the document is copied once. The zero Editor is ready, and reuses its memory.
type Editor struct {
	splicer splicer
	data    []byte // of the latest Edit
	out     Buffer // the edited copy, if there are several matches
	queue   []match
	next    int // first match in queue that the copy has not reached
	maxSize int
	changes bool
}

type match struct {
	at     Offset
	number int32
}

// Plan calls edit for each match, inner values first, and returns the size that the document will have. A value that is
// matched twice is edited twice. The errors are those of edit, ErrTooDeep, and ErrTooLarge for growth beyond maxSize.
func (e *Editor) Plan(doc Value, matches []Offset, maxSize int, edit EditFunc) (size int, err error) {
	e.out, e.changes, e.maxSize = e.out[:0], false, max(maxSize, len(doc))
	switch len(matches) {
	case 0:
		return len(doc), nil
	case 1:
		size, err = e.planOne(doc, matches[0], edit)
	default:
		size, err = e.planMany(doc, matches, edit)
	}
	if err == nil && size > e.maxSize {
		err = ErrTooLarge
	}
	return size, err
}

// Commit applies a successful Plan to st, which holds the planned document, and reports whether that has changed.
func (e *Editor) Commit(st Storage) bool {
	switch {
	case !e.changes:
	case len(e.out) > 0:
		st.Replace(e.out)
	default:
		e.splicer.apply(st)
	}
	return e.changes
}

// Release drops the references to documents, and returns the approximate bytes that the Editor retains.
func (e *Editor) Release() int {
	e.splicer.Edit = Edit{}
	return cap(e.data) + cap(e.out) + cap(e.splicer.index) + cap(e.splicer.moved) + 8*cap(e.queue)
}

func (e *Editor) planOne(doc Value, at Offset, edit EditFunc) (int, error) {
	change, err := edit(0, doc.At(at))
	if err != nil || change.op == opNone {
		return len(doc), err
	}
	e.changes = true
	growth, err := e.splicer.plan(doc, 0, 0, change)
	return len(doc) + growth, err
}

func (e *Editor) planMany(doc Value, matches []Offset, edit EditFunc) (int, error) {
	e.queue, e.next, e.out = slices.Grow(e.queue[:0], len(matches)), 0, slices.Grow(e.out, len(doc))
	for i, at := range matches {
		e.queue = append(e.queue, match{at, int32(i)})
	}
	slices.SortFunc(e.queue, func(a, b match) int { return cmp.Or(int(a.at-b.at), int(a.number-b.number)) })
	_, err := e.rewrite(doc, doc, 0, edit)
	e.changes = !bytes.Equal(doc, e.out)
	return len(e.out), err
}

// pendingBefore reports whether the next match starts before the position end.
func (e *Editor) pendingBefore(end Offset) bool {
	return e.next < len(e.queue) && e.queue[e.next].at < end
}

// rewrite appends v with its edits to e.out. If v is removed, the caller must drop that output.
func (e *Editor) rewrite(doc, v Value, depth int, edit EditFunc) (removed bool, err error) {
	at, start, first := doc.OffsetOf(v), len(e.out), e.next
	for e.pendingBefore(at + 1) {
		e.next++
	}
	own := e.queue[first:e.next]
	if !e.pendingBefore(at + Offset(len(v))) {
		e.out = append(e.out, v...)
	} else if err := e.rewriteChildren(doc, v, depth+1, edit); err != nil {
		return false, err
	}
	for _, m := range own {
		change, err := edit(int(m.number), Value(e.out[start:]))
		switch {
		case err != nil:
			return false, err
		case change.op == opNone:
			continue
		case change.op == opRemove && len(change.target) == len(e.out)-start:
			return true, nil
		}
		growth, err := e.splicer.plan(Value(e.out), start, depth, change)
		if err != nil {
			return false, err
		}
		if len(e.out)+growth-depth*maxHeader > e.maxSize { // the headers of open containers may shrink
			return false, ErrTooLarge
		}
		e.splicer.apply(&e.out)
	}
	return false, nil
}

func (e *Editor) rewriteChildren(doc, v Value, depth int, edit EditFunc) error {
	start, count := len(e.out), v.Len()
	e.out = begin(e.out)
	it, end := v.Children(), doc.OffsetOf(v)+Offset(len(v))
	var removals []memberChange
	for i := 0; e.pendingBefore(end) && it.Next(); i++ {
		child := len(e.out)
		e.out = append(e.out, it.Name...)
		switch removed, err := e.rewrite(doc, it.Value, depth, edit); {
		case err != nil:
			return err
		case removed && it.named:
			removals = append(removals, memberChange{i, it.Name})
		case removed:
			e.out, count = e.out[:child], count-1
		}
	}
	if e.out = append(e.out, it.rest...); removals == nil {
		e.out = finish(e.out, start, v.Kind(), count)
		return nil
	}
	if len(removals) < count-1 { // otherwise the sequence makes no difference
		slices.SortFunc(removals, func(a, b memberChange) int { return bytes.Compare(a.cause.Text(), b.cause.Text()) })
	}
	e.out = finishChanged(e.out, start, count, removals)
	return nil
}

// Outermost sorts matches in place, and drops those that repeat another or are within another.
func Outermost(doc Value, matches []Offset) []Offset {
	if len(matches) < 2 {
		return matches
	}
	slices.Sort(matches)
	kept, end := matches[:0], Offset(0)
	for _, at := range matches {
		if at >= end {
			kept, end = append(kept, at), at+Offset(len(doc.At(at)))
		}
	}
	return kept
}
