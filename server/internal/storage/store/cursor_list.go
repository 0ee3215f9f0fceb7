package store

import "slices"

// Cursors of lists. Each report precedes its change. A push at the tail needs none, because it is beyond the prefix.

func (c *Cursor) advanceList(q *quicklist, budget int) (done bool) {
	var digits [maxIntLen]byte
	(&List{q: q}).Scan(c.sent, q.n-c.sent, func(e Element) bool {
		c.batch(EditOp{Kind: EditAdd}, e.Text(&digits))
		c.sent++
		return c.bytes < budget
	})
	return c.sent == q.n
}

func (c *Cursor) pushHead(elems [][]byte) {
	for _, e := range elems {
		c.batch(EditOp{Kind: EditPushHead}, e)
	}
	c.sent += len(elems)
}

func (c *Cursor) cut(q *quicklist, left bool, n int) {
	switch {
	case left && c.sent > 0:
		c.push(EditOp{Kind: EditKeepRange, Index: int64(n), Count: -1})
		c.sent = max(0, c.sent-n)
	case !left && q.n-n < c.sent:
		c.push(EditOp{Kind: EditKeepRange, Count: int64(q.n - n - c.sent - 1)})
		c.sent = q.n - n
	}
}

func (c *Cursor) setElement(i int, elem []byte) {
	if i < c.sent {
		c.push(EditOp{Kind: EditSet, Index: int64(i)}, elem)
	}
}

// insert reports an insertion next to the first occurrence of pivot, which is at index i.
func (c *Cursor) insert(i int, before bool, pivot, elem []byte) {
	if i >= c.sent {
		return
	}
	kind := EditInsertAfter
	if before {
		kind = EditInsertBefore
	}
	c.push(EditOp{Kind: kind}, pivot, elem)
	c.sent++
}

// removeEqual reports the removal of the first or last occurrences of elem, whose ascending indexes are given.
func (c *Cursor) removeEqual(indexes []int, back bool, elem []byte) {
	n, _ := slices.BinarySearch(indexes, c.sent)
	if n == 0 {
		return
	}
	if c.sent -= n; back {
		n = -n
	}
	// The slices of a long removal share an edit, since each edit searches the copy from its end.
	e := c.openEdit()
	if sameElement := e != nil && e.Kind == EditRemoveEqual && e.Name == string(elem); sameElement && (e.Count < 0) == back {
		e.Count += int64(n)
	} else {
		c.push(EditOp{Kind: EditRemoveEqual, Name: string(elem), Count: int64(n)})
	}
}
