package store

import (
	"math"

	"github.com/ringcache/ringcache/internal/listpack"
)

// List is a handle to a list key, which need not exist yet. It is valid under the slot's latch, until the key is
// changed by other means. A small list is a [Packed], edited in place. It becomes a quicklist when it exceeds one
// chunk, and converts back at half a chunk, as in Redis 7.2. Unlike in Redis, it need not be in a single chunk then,
// because a replica's chunk boundaries may differ.
//
// A list is never empty: callers delete the key instead of removing the last element. Only Remove may leave an empty
// list, and the caller must then delete the key.
type List struct {
	ks  *Keyspace
	r   Ref
	it  Item
	q   *quicklist // nil for the small form
	now int64      // unix ms
}

// List returns a handle for r, whose item must be a list or absent. The caller must hold the latch.
func (ks *Keyspace) List(r Ref, it Item, now int64) List {
	l := List{ks: ks, r: r, it: it, now: now}
	if it.r != 0 {
		l.q, _ = it.Object().(*quicklist)
	}
	return l
}

// ListOf returns a read-only handle to an item's list.
func ListOf(it Item) List {
	l := List{it: it}
	l.q, _ = it.Object().(*quicklist)
	return l
}

// Item returns the key's item, which is valid until the list changes.
func (l *List) Item() Item { return l.it }

// Len returns the number of elements.
func (l *List) Len() int {
	switch {
	case l.it.r == 0:
		return 0
	case l.q != nil:
		return l.q.n
	default:
		return l.small().Len()
	}
}

func (l *List) small() Packed { return l.it.e.stored() }

// Chunks returns the number of chunks that EachChunk visits.
func (l *List) Chunks() int {
	if l.q == nil {
		return min(1, int(l.it.r))
	}
	n := 0
	for i := range l.q.groups {
		n += int(l.q.groups[i].chunks)
	}
	return n
}

// EachChunk calls fn with each chunk in order. Chunks must not be modified or retained.
func (l *List) EachChunk(fn func(Packed)) {
	if l.q == nil {
		if l.it.r != 0 {
			fn(l.small())
		}
		return
	}
	for at, ok := l.q.normalize(chunkPos{}); ok; at, ok = l.q.next(at) {
		fn(l.q.packed(at))
	}
}

// seek returns the chunk of an existing element, the chunk's position in the list, and the element's in the chunk.
func (l *List) seek(index int) (p Packed, at chunkPos, pos Pos) {
	if l.q == nil {
		p = l.small()
	} else {
		at, index = l.q.seek(index)
		p = l.q.packed(at)
	}
	pos, _ = p.Seek(index)
	return p, at, pos
}

// Index returns element i, counted from 0. Its string aliases the list's memory.
func (l *List) Index(i int) (Element, bool) {
	if i < 0 || i >= l.Len() {
		return Element{}, false
	}
	p, _, pos := l.seek(i)
	return p.At(pos), true
}

// Runs visits n existing elements from index first, one chunk per call. fn gets the chunk, which it must not modify or
// retain, and the start and count of the range within it.
func (l *List) Runs(first, n int, fn func(p Packed, pos Pos, n int)) {
	if n <= 0 {
		return
	}
	if l.q == nil {
		p := l.small()
		pos, _ := p.Seek(first)
		fn(p, pos, n)
		return
	}
	at, index := l.q.seek(first)
	for {
		c := l.q.chunk(at)
		p := c.packed(&l.q.allocator)
		pos := p.First()
		if index > 0 {
			pos, _ = p.Seek(index)
		}
		k := min(n, int(c.count)-index)
		fn(p, pos, k)
		if n -= k; n == 0 {
			return
		}
		at, _ = l.q.next(at)
		index = 0
	}
}

// Scan calls fn with n existing elements from index first, until fn returns false.
func (l *List) Scan(first, n int, fn func(Element) bool) {
	if n <= 0 {
		return
	}
	for p, at, pos := l.seek(first); ; {
		if n--; !fn(p.At(pos)) || n == 0 {
			return
		}
		if pos = p.After(pos); p.AtEnd(pos) {
			at, _ = l.q.next(at)
			p = l.q.packed(at)
			pos = p.First()
		}
	}
}

// ScanBack is like Scan, but moves towards the head.
func (l *List) ScanBack(first, n int, fn func(Element) bool) {
	if n <= 0 {
		return
	}
	for p, at, pos := l.seek(first); ; {
		if n--; !fn(p.At(pos)) || n == 0 {
			return
		}
		var ok bool
		if pos, ok = p.Prev(pos); !ok {
			at, _ = l.q.prev(at)
			p = l.q.packed(at)
			pos = p.Last()
		}
	}
}

// Push adds elements one by one at an end, so on the left they end up in reverse order.
func (l *List) Push(left bool, elems ...[]byte) {
	limit := l.ks.listLimit()
	if l.q == nil {
		if l.pushSmall(left, elems, limit) {
			return
		}
		l.Grow()
	}
	if l.q.log != nil {
		l.q.log.recordPush(left, len(elems))
	}
	if left {
		l.q.report(func(c *Cursor) { c.pushHead(elems) })
	}
	for _, e := range elems {
		l.q.push(left, listpack.Encode(e), limit)
	}
	l.q.syncUsage(l.r)
}

// Add appends the elements of p, converting the list as Push would.
func (l *List) Add(p Packed) {
	limit := l.ks.listLimit()
	elements, count := p[listpack.HeaderSize:len(p)-1], p.Len()
	if l.q == nil {
		was, had := l.extent()
		if limit.allows(had+count, was+len(elements)) {
			l.resizeSmall(was + len(elements))
			to := l.small()
			copy(to[was-1:], elements)
			to[len(to)-1] = listpack.Terminator
			to.Recount(had + count)
			return
		}
		l.Grow()
	}
	if l.q.log != nil {
		l.q.log.recordPush(false, count)
	}
	l.q.add(elements, count, limit)
	l.q.syncUsage(l.r)
}

// Grow converts the list to a quicklist, unless it is one already.
func (l *List) Grow() {
	if l.q != nil {
		return
	}
	q := &quicklist{allocator: l.ks.newAllocator(l.r.Slot)}
	at := int64(0)
	if l.it.r != 0 {
		p := l.small()
		at = l.it.ExpireAt()
		q.add(p[listpack.HeaderSize:len(p)-1], p.Len(), l.ks.listLimit())
	}
	l.it = l.ks.SetObject(l.r, l.it, q, at, l.now)
	q.markAccounted()
	l.q = q
}

// Shrink converts the list to the small form if it fits in half a chunk. Call it after removing elements.
func (l *List) Shrink() {
	if l.q == nil || !l.ks.listLimit().half().allows(l.q.n, listpack.FrameSize+l.q.size) {
		return
	}
	b := listpack.New(make([]byte, 0, listpack.FrameSize+l.q.size))
	l.EachChunk(func(p Packed) { b = append(b[:len(b)-1], p[listpack.HeaderSize:]...) })
	b.Recount(l.q.n)
	l.it = l.ks.SetPacked(l.r, l.it, TypeList, EncListpack, b, l.it.ExpireAt(), l.now)
	l.q = nil
}

// Cut removes n elements from one end. n must be less than Len.
func (l *List) Cut(left bool, n int) {
	switch {
	case n == 0:
	case l.q != nil:
		l.q.cut(left, n)
		l.q.syncUsage(l.r)
	default:
		p := l.small()
		pos := p.First()
		if !left {
			pos, _ = p.Seek(-n)
		}
		l.cutSmall(p.Delete(pos, n))
	}
}

// Set replaces element i, which must exist.
func (l *List) Set(i int, elem []byte) {
	limit := l.ks.listLimit()
	l.growFor(elem, limit)
	p, at, pos := l.seek(i)
	e := listpack.Encode(elem)
	if l.q != nil {
		if l.q.log != nil {
			l.q.log.recordElement(undoSet, i, p.At(pos).Append(nil))
		}
		l.q.report(func(c *Cursor) { c.setElement(i, elem) })
		l.q.replace(at, pos, e, limit)
		l.q.syncUsage(l.r)
		return
	}
	l.spliceSmall(pos, int(p.After(pos)-pos), e)
}

// growFor converts the list to a quicklist if adding elem would exceed the limit.
func (l *List) growFor(elem []byte, limit listLimit) {
	if l.q == nil {
		if was, had := l.extent(); !limit.allows(had+1, was+len(elem)) {
			l.Grow()
		}
	}
}

// Insert adds an element before or after the first occurrence of pivot, and reports whether pivot was found.
func (l *List) Insert(before bool, pivot, elem []byte) bool {
	if _, _, ok := l.find(pivot); !ok {
		return false
	}
	limit := l.ks.listLimit()
	l.growFor(elem, limit)
	at, pos, _ := l.find(pivot) // search again: growFor may have converted the list
	e := listpack.Encode(elem)
	if l.q == nil {
		if !before {
			pos = l.small().After(pos)
		}
		l.spliceSmall(pos, 0, e)
		return true
	}
	l.q.report(func(c *Cursor) { c.insert(l.q.index(at, pos), before, pivot, elem) })
	if !before {
		pos = l.q.packed(at).After(pos)
	}
	if l.q.log != nil {
		l.q.log.recordElement(undoInsert, l.q.index(at, pos), nil)
	}
	l.q.insert(at, pos, e, limit)
	l.q.syncUsage(l.r)
	return true
}

// find returns the chunk and position of the first occurrence of elem.
func (l *List) find(elem []byte) (at chunkPos, pos Pos, ok bool) {
	if l.q == nil {
		p := l.small()
		pos, ok = p.Find(p.First(), 0, elem)
		return at, pos, ok
	}
	for more := true; more; at, more = l.q.next(at) {
		p := l.q.packed(at)
		if pos, ok = p.Find(p.First(), 0, elem); ok {
			return at, pos, true
		}
	}
	return at, 0, false
}

// Remove removes up to |count| occurrences of elem (0 = all), from the tail if count is negative. It returns how many.
func (l *List) Remove(count int, elem []byte) (removed int) { return l.RemoveAfter(0, count, elem) }

// RemoveAfter is Remove for a caller that knows that the first skip elements of the search do not match.
func (l *List) RemoveAfter(skip, count int, elem []byte) (removed int) {
	if l.it.r == 0 {
		return 0
	}
	back, most := count < 0, max(count, -count)
	if most <= 0 { // 0, or MinInt, whose negation overflows
		most = math.MaxInt
	}
	if l.q != nil {
		if l.q.log != nil {
			l.recordRemove(back, skip, most, elem)
		}
		l.q.report(func(c *Cursor) { c.removeEqual(l.q.matches(back, skip, most, elem), back, elem) })
		removed = l.q.remove(back, skip, most, elem, l.ks.listLimit())
		l.q.syncUsage(l.r)
		return removed
	}
	p, removed := withoutMatches(l.small(), back, most, elem)
	if removed > 0 {
		l.cutSmall(p)
	}
	return removed
}
