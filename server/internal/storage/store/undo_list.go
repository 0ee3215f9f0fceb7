package store

import (
	"slices"
	"unsafe"

	"github.com/ringcache/ringcache/internal/listpack"
)

// listChange describes how to undo one change to a large list.
type listChange struct {
	kind listUndo
	left bool
	n    int        // element count or index, depending on kind
	at   int        // offset of the saved elements in objectUndo.text
	size int        // length of the saved elements
	gone *quicklist // the chunk groups that were removed, for undoGroups
}

const listChangeSize = int(unsafe.Sizeof(listChange{}))

type listUndo uint8

const (
	undoPush   listUndo = iota // rollback removes n elements from an end
	undoCut                    // rollback puts n elements back at an end
	undoGroups                 // rollback reattaches the removed chunk groups
	undoSet                    // rollback restores the value of element n
	undoInsert                 // rollback removes element n
	undoRemove                 // rollback reinserts the saved element at index n
)

func (u *objectUndo) recordList(c listChange) {
	u.lists, u.hasGroups = append(u.lists, c), u.hasGroups || c.gone != nil
	u.addBytes(listChangeSize + c.size)
	u.log.countRecord(listChangeSize)
}

func (u *objectUndo) recordPush(left bool, n int) {
	if k := len(u.lists); k > 0 && u.lists[k-1].kind == undoPush && u.lists[k-1].left == left {
		u.lists[k-1].n += n
		return
	}
	u.recordList(listChange{kind: undoPush, left: left, n: n})
}

// recordCut saves the n elements that are about to be removed from an end.
func (u *objectUndo) recordCut(q *quicklist, left bool, n int) {
	first := 0
	if !left {
		first = q.n - n
	}
	c := listChange{kind: undoCut, left: left, n: n, at: len(u.text)}
	(&List{q: q}).Runs(first, n, func(p Packed, pos Pos, n int) {
		end := pos
		for range n {
			end = p.After(end)
		}
		u.text = u.log.save(u.text, p[pos:end])
	})
	c.size = len(u.text) - c.at
	u.recordList(c)
}

// recordCutGroups retains groups, with n elements in total, that were removed from an end.
func (u *objectUndo) recordCutGroups(left bool, n int, gone *quicklist) {
	u.recordList(listChange{kind: undoGroups, left: left, n: n, gone: gone})
	u.addBytes(gone.bytes)
}

func (u *objectUndo) recordElement(kind listUndo, i int, text []byte) {
	c := listChange{kind: kind, n: i, at: len(u.text), size: len(text)}
	u.text = u.log.save(u.text, text)
	u.recordList(c)
}

func (u *objectUndo) undoList(q *quicklist) {
	limit := q.ks.listLimit()
	for i := len(u.lists) - 1; i >= 0; i-- {
		c := &u.lists[i]
		text := u.text[c.at:][:c.size]
		switch c.kind {
		case undoPush:
			q.cut(c.left, c.n)
		case undoCut:
			q.putBack(c.left, text, c.n, limit)
		case undoGroups:
			q.rejoin(c.left, c.n, c.gone)
		case undoSet:
			at, i := q.seek(c.n)
			pos, _ := q.packed(at).Seek(i)
			q.replace(at, pos, listpack.Encode(text), limit)
		case undoInsert:
			q.removeAt(c.n)
		case undoRemove:
			q.insertAt(c.n, listpack.Encode(text), limit)
		}
	}
	if u.older != nil {
		u.older.undoList(q)
	}
}

// putBack adds n listpack-encoded elements at an end, keeping their order.
func (q *quicklist) putBack(left bool, elements []byte, n int, limit listLimit) {
	if !left {
		q.add(elements, n, limit)
		return
	}
	ends := make([]int, 0, n)
	for at := 0; at < len(elements); {
		at = int(Packed(elements).After(Pos(at)))
		ends = append(ends, at)
	}
	var digits [maxIntLen]byte
	for i := n - 1; i >= 0; i-- {
		from := 0
		if i > 0 {
			from = ends[i-1]
		}
		e := Packed(elements).At(Pos(from))
		q.push(true, listpack.Encode(e.Text(&digits)), limit)
	}
}

// rejoin reattaches groups, with n elements in total, that were removed from an end.
func (q *quicklist) rejoin(left bool, n int, gone *quicklist) {
	for i := range gone.groups {
		for _, c := range q.chunksOf(&gone.groups[i]) {
			q.size += c.elementBytes()
		}
	}
	q.n += n
	q.bytes += gone.bytes
	if left {
		q.groups = append(gone.groups, q.groups...)
	} else {
		q.groups = append(q.groups, gone.groups...)
	}
}

// index returns the list index of the element at pos of a chunk.
func (q *quicklist) index(at chunkPos, pos Pos) (i int) {
	for g := range at.group {
		i += q.groups[g].n
	}
	for _, c := range q.chunksOf(&q.groups[at.group])[:at.chunk] {
		i += int(c.count)
	}
	p := q.packed(at)
	for other := p.First(); other < pos; other = p.After(other) {
		i++
	}
	return i
}

func (q *quicklist) removeAt(i int) {
	at, i := q.seek(i)
	c := q.chunk(at)
	if c.count == 1 {
		q.removeChunk(at)
		return
	}
	p, was := c.packed(&q.allocator), c.bytes()
	pos, _ := p.Seek(i)
	c.truncate(&q.allocator, p.Delete(pos, 1))
	q.addCounts(at, -1, c.bytes()-was)
}

// insertAt adds an element before element i, or at the end if i is the length.
func (q *quicklist) insertAt(i int, e listpack.Encoded, limit listLimit) {
	if i == q.n {
		q.push(false, e, limit)
		return
	}
	at, i := q.seek(i)
	pos, _ := q.packed(at).Seek(i)
	q.insert(at, pos, e, limit)
}

// matches returns the indexes of the elements that Remove would remove, in ascending order.
func (q *quicklist) matches(back bool, skip, most int, elem []byte) (all []int) {
	if q.n == 0 {
		return nil
	}
	at, first := q.searchStart(back, skip)
	for more := true; more && len(all) < most; {
		p, count := q.packed(at), int(q.chunk(at).count)
		if back {
			first -= count
		}
		var some []int
		i := first
		for pos := p.First(); !p.AtEnd(pos); pos = p.After(pos) {
			if p.At(pos).Is(elem) {
				some = append(some, i)
			}
			i++
		}
		if left := most - len(all); len(some) > left {
			if back {
				some = some[len(some)-left:]
			} else {
				some = some[:left]
			}
		}
		all = append(all, some...)
		if back {
			at, more = q.prev(at)
		} else {
			first += count
			at, more = q.next(at)
		}
	}
	slices.Sort(all)
	return all
}

// copyRatio is a threshold: if over 1/64 of a list is removed, copying it is faster than undoing each removal.
const copyRatio = 64

// recordRemove saves the elements that Remove will remove. If there are many, it retains the list and edits a copy.
func (l *List) recordRemove(back bool, skip, most int, elem []byte) {
	l.q.log.rotate()
	all := l.q.matches(back, skip, most, elem)
	if len(all) > copyRatio && len(all)*copyRatio > l.q.n && l.q.cursors == nil { // a cursor would have to start over
		if o, ok := l.ks.CopyObject(l.it, l.r.Slot); ok {
			l.it = l.ks.SetObject(l.r, l.it, o, l.it.ExpireAt(), l.now)
			l.q = o.(*quicklist) //nolint:forcetypeassert // a copy is of the same type
			l.q.markAccounted()
			return
		}
	}
	for _, i := range slices.Backward(all) { // rollback then reinserts them in ascending order
		l.q.log.recordElement(undoRemove, i, elem)
	}
}
