package store

import "github.com/ringcache/ringcache/internal/listpack"

func (q *quicklist) push(left bool, e listpack.Encoded, limit listLimit) {
	size := e.Size()
	at := chunkPos{}
	if q.n > 0 {
		at = q.end(left)
		if c := q.chunk(at); limit.allows(int(c.count)+1, c.bytes()+size) {
			q.put(at, left, e, limit)
			return
		}
		q.chunk(at).shrinkToFit(&q.allocator) // the chunk is full, so free its spare capacity
		if !left {
			at.chunk++
		}
	}
	q.newChunk(at, e)
}

// put adds an element at the start or the end of a chunk.
func (q *quicklist) put(at chunkPos, left bool, e listpack.Encoded, limit listLimit) {
	c, size := q.chunk(at), e.Size()
	if left {
		p := c.growFront(&q.allocator, size, limit.bytes)
		e.Put(p[listpack.HeaderSize:])
		p.Recount(int(c.count) + 1)
	} else {
		p := c.growBack(&q.allocator, size, limit.bytes)
		p.Splice(p.End(), 0, e)
	}
	q.addCounts(at, 1, size)
}

// newChunk inserts a chunk that holds only e.
func (q *quicklist) newChunk(at chunkPos, e listpack.Encoded) {
	at = q.insertChunk(at)
	c, size := q.chunk(at), e.Size()
	c.span = newSpan(&q.allocator, listpack.FrameSize+size, 0)
	listpack.New(c.data(&q.allocator)[:0:listpack.FrameSize+size]).Splice(listpack.HeaderSize, 0, e)
	q.addCounts(at, 1, size)
}

// add appends count listpack-encoded elements to the list, starting new chunks as needed.
func (q *quicklist) add(elements []byte, count int, limit listLimit) {
	if count == 0 {
		return
	}
	at := chunkPos{}
	if q.n > 0 {
		at = q.last()
		if c := q.chunk(at); limit.allows(int(c.count)+count, c.bytes()+len(elements)) {
			q.join(at, elements, count, limit)
			return
		}
		q.chunk(at).shrinkToFit(&q.allocator)
		at.chunk++
	}
	if count == 1 || limit.allows(count, listpack.FrameSize+len(elements)) {
		at = q.insertChunk(at)
		q.chunk(at).fill(&q.allocator, elements, count)
		q.addCounts(at, count, len(elements))
		return
	}
	for ; count > 0; count-- {
		n := Packed(elements).After(0)
		q.add(elements[:n], 1, limit)
		elements = elements[n:]
	}
}

// join appends count listpack-encoded elements to a chunk. They must not alias the chunk.
func (q *quicklist) join(at chunkPos, elements []byte, count int, limit listLimit) {
	c := q.chunk(at)
	p := c.growBack(&q.allocator, len(elements), limit.bytes)
	n := len(p) - 1
	p = p[:len(p)+len(elements)]
	p[n+copy(p[n:], elements)] = listpack.Terminator
	p.Recount(int(c.count) + count)
	q.addCounts(at, count, len(elements))
}

// cut removes n elements from an end. n must not exceed the length.
func (q *quicklist) cut(left bool, n int) {
	q.report(func(c *Cursor) { c.cut(q, left, n) })
	n -= q.cutGroups(left, n)
	if q.log != nil && n > 0 {
		q.log.recordCut(q, left, n)
	}
	for n > 0 {
		at := q.end(left)
		c := q.chunk(at)
		if int(c.count) <= n {
			n -= int(c.count)
			q.removeChunk(at)
			continue
		}
		p, was := c.packed(&q.allocator), c.bytes()
		switch {
		case left && c.large == 0:
			pos, _ := p.Seek(n)
			c.headroom += uint32(pos - listpack.HeaderSize)
			c.packed(&q.allocator).Recount(int(c.count) - n)
			c.shrinkIfSparse(&q.allocator)
		case left:
			c.truncate(&q.allocator, p.Delete(p.First(), n))
		default:
			pos, _ := p.Seek(-n)
			c.truncate(&q.allocator, p.Delete(pos, n))
		}
		q.addCounts(at, -n, c.bytes()-was)
		return
	}
}

// cutGroups lazily frees whole groups at an end, up to n elements in total, and returns the number of elements.
func (q *quicklist) cutGroups(left bool, n int) (cut int) {
	k := 0
	for ; k < len(q.groups); k++ {
		g := &q.groups[k]
		if !left {
			g = &q.groups[len(q.groups)-1-k]
		}
		if cut+g.n > n {
			break
		}
		cut += g.n
	}
	if k == 0 {
		return 0
	}
	gone := &quicklist{allocator: allocator{ks: q.ks, sh: q.sh}}
	if left {
		gone.groups, q.groups = q.groups[:k:k], q.groups[k:]
	} else {
		gone.groups, q.groups = q.groups[len(q.groups)-k:], q.groups[:len(q.groups)-k:len(q.groups)-k]
	}
	for i := range gone.groups {
		g := &gone.groups[i]
		gone.bytes += chunkGroupBytes + q.blockSize(g.at)
		for j := range int(g.chunks) {
			c := q.chunkOf(g, j)
			gone.bytes += c.memory(&q.allocator)
			q.size -= c.elementBytes()
		}
	}
	q.n -= cut
	q.bytes -= gone.bytes
	if q.log != nil {
		q.log.recordCutGroups(left, cut, gone)
		return cut
	}
	bytes := gone.bytes
	if !gone.Release(releaseAtOnce) {
		g := &q.sh.mu.lazyFree
		g.objects = append(g.objects, gone)
		g.bytes += bytes
	}
	return cut
}

// insert adds an element at pos of a chunk, which may be the chunk's end.
func (q *quicklist) insert(at chunkPos, pos Pos, e listpack.Encoded, limit listLimit) {
	c, size := q.chunk(at), e.Size()
	p := c.packed(&q.allocator)
	switch {
	case limit.allows(int(c.count)+1, c.bytes()+size):
		c.growBack(&q.allocator, size, limit.bytes).Splice(pos, 0, e)
		q.addCounts(at, 1, size)
	case pos == p.First():
		if before, ok := q.prev(at); ok && q.fitsChunk(before, size, limit) {
			q.put(before, false, e, limit)
			return
		}
		q.newChunk(at, e)
	case p.AtEnd(pos):
		if after, ok := q.next(at); ok && q.fitsChunk(after, size, limit) {
			q.put(after, true, e, limit)
			return
		}
		q.newChunk(chunkPos{at.group, at.chunk + 1}, e)
	default:
		q.split(at, pos, e, limit)
	}
}

func (q *quicklist) fitsChunk(at chunkPos, size int, limit listLimit) bool {
	c := q.chunk(at)
	return limit.allows(int(c.count)+1, c.bytes()+size)
}

// split divides a chunk at the interior position pos, and inserts e there: into the smaller half, if it fits.
func (q *quicklist) split(at chunkPos, pos Pos, e listpack.Encoded, limit listLimit) {
	right := q.insertChunk(chunkPos{at.group, at.chunk + 1})
	at, _ = q.prev(right) // the chunk's group may have been split
	c := q.chunk(at)
	p := c.packed(&q.allocator)
	left := 0
	for i := p.First(); i < pos; i = p.After(i) {
		left++
	}
	count, size := int(c.count)-left, len(p)-1-int(pos)
	q.chunk(right).fill(&q.allocator, p[pos:len(p)-1], count)
	q.addCounts(right, count, size)
	p[pos] = listpack.Terminator
	p[:pos+1].Recount(left)
	c.truncate(&q.allocator, p[:pos+1])
	q.addCounts(at, -count, -size)
	toRight := q.chunk(right).bytes() < c.bytes()
	switch {
	case toRight && q.fitsChunk(right, e.Size(), limit):
		q.put(right, true, e, limit)
	case !toRight && q.fitsChunk(at, e.Size(), limit):
		q.put(at, false, e, limit)
	default:
		q.newChunk(right, e)
	}
}

func (q *quicklist) replace(at chunkPos, pos Pos, e listpack.Encoded, limit listLimit) {
	c := q.chunk(at)
	p := c.packed(&q.allocator)
	old := int(p.After(pos) - pos)
	grow := e.Size() - old
	if c.count > 1 && !limit.allows(int(c.count), c.bytes()+grow) {
		c.truncate(&q.allocator, p.Delete(pos, 1))
		q.addCounts(at, -1, -old)
		q.insert(at, pos, e, limit)
		return
	}
	if grow > 0 {
		c.growBack(&q.allocator, grow, max(limit.bytes, c.bytes()+grow)).Splice(pos, old, e)
	} else {
		c.truncate(&q.allocator, p.Splice(pos, old, e))
	}
	q.addCounts(at, 0, grow)
}

// removeFrom removes the first (with back, the last) most occurrences of elem from a chunk, and returns how many.
func (q *quicklist) removeFrom(at chunkPos, back bool, most int, elem []byte) (removed int) {
	c := q.chunk(at)
	was := c.bytes()
	p, removed := withoutMatches(c.packed(&q.allocator), back, most, elem)
	if removed == 0 {
		return 0
	}
	c.truncate(&q.allocator, p)
	q.addCounts(at, -removed, len(p)-was)
	return removed
}

// merge joins a chunk with the next if the result is at most half full, to avoid tiny chunks. It reports success.
func (q *quicklist) merge(at chunkPos, limit listLimit) bool {
	after, ok := q.next(at)
	if !ok {
		return false
	}
	a, b := q.chunk(at), q.chunk(after)
	if !limit.allows(2*int(a.count+b.count), 2*(a.bytes()+b.bytes())) {
		return false
	}
	p := b.packed(&q.allocator)
	q.join(at, p[listpack.HeaderSize:len(p)-1], int(b.count), limit)
	q.removeChunk(after)
	return true
}

// remove removes the first (with back, the last) most occurrences of elem from the list, and returns how many.
func (q *quicklist) remove(back bool, skip, most int, elem []byte, limit listLimit) (removed int) {
	at, _ := q.searchStart(back, skip)
	for more := true; more && removed < most; {
		n := q.removeFrom(at, back, most-removed, elem)
		removed += n
		gone := false // the chunk was removed, so at refers to the next one
		switch {
		case n == 0:
		case q.chunk(at).count == 0:
			q.removeChunk(at)
			gone = true
		case back:
			q.merge(at, limit)
		default:
			before, ok := q.prev(at)
			gone = ok && q.merge(before, limit)
		}
		switch {
		case back:
			at, more = q.prev(at)
		case gone:
			at, more = q.normalize(at)
		default:
			at, more = q.next(at)
		}
	}
	return removed
}

// searchStart returns the chunk that is skip elements from an end, and the list index of its edge towards that end.
func (q *quicklist) searchStart(back bool, skip int) (at chunkPos, edge int) {
	index := max(0, min(skip, q.n-1))
	if back {
		index = q.n - 1 - index
	}
	at, rest := q.seek(index)
	if edge = index - rest; back {
		edge += int(q.chunk(at).count)
	}
	return at, edge
}
