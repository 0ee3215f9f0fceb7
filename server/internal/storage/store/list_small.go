package store

// extent returns the size and element count of the small form. A missing key counts as an empty listpack.
func (l *List) extent() (bytes, count int) {
	if l.it.r == 0 {
		return packedFrame, 0
	}
	p := l.small()
	return len(p), p.Len()
}

// resizeSmall is resizePacked for a list. It creates a missing key, with only the header initialized.
func (l *List) resizeSmall(n int) {
	if l.it.r != 0 {
		l.it = l.ks.resizePacked(l.r, l.it, n)
		return
	}
	l.it = l.ks.createPacked(l.r, TypeList, EncListpack, n, batch{}, l.now)
}

// pushSmall implements Push for the small form. It returns false if the list would become too large.
func (l *List) pushSmall(left bool, elems [][]byte, limit listLimit) bool {
	was, had := l.extent()
	size, text := 0, 0
	for _, e := range elems {
		size += packText(e).total()
		text += len(e)
	}
	if !limit.allows(had+len(elems), was+text) { // like Redis, ignore the encoding overhead here
		return false
	}
	l.resizeSmall(was + size)
	p := l.small()
	at := was - 1
	if left {
		at = packedHeader + size
		copy(p[at:], p[packedHeader:was])
	}
	for _, elem := range elems {
		e := packText(elem)
		if left {
			at -= e.total()
			e.put(p[at:])
		} else {
			e.put(p[at:])
			at += e.total()
		}
	}
	p[len(p)-1] = packedEnd
	putPackedHeader(p, had+len(elems))
	return true
}

// spliceSmall replaces old bytes at pos with an element.
func (l *List) spliceSmall(pos Pos, old int, e packedElement) {
	n := len(l.small())
	if grow := e.total() - old; grow > 0 {
		l.resizeSmall(n + grow)
		l.small()[:n:n+grow].splice(pos, old, e)
	} else {
		l.cutSmall(l.small().splice(pos, old, e))
	}
}

// cutSmall truncates the small form after it was shortened in place to p.
func (l *List) cutSmall(p Packed) { l.resizeSmall(len(p)) }

// Take returns the element at pos as a string or, if str is nil, an integer, and the next position. It is a faster At
// for loops, because an Element is returned through memory.
func (p Packed) Take(pos Pos) (str []byte, n int64, after Pos) {
	b := p[pos:]
	if c := b[0]; c < packedInt13 && c >= packedStr6 {
		size := int(c &^ packedStr6)
		return b[1 : 1+size : 1+size], 0, pos + 2 + Pos(size)
	}
	head, data := p.head(pos)
	after = posAfter(pos, head+data)
	if n, ok := packedInt(b, head); ok {
		return nil, n, after
	}
	return b[head : head+data : head+data], 0, after
}

// without removes, in place, the first (with back, the last) most occurrences of elem, and returns how many it removed.
func (p Packed) without(back bool, most int, elem []byte) (Packed, int) {
	first, ok := p.Find(p.First(), 0, elem)
	if !ok {
		return p, 0
	}
	found := 0
	for pos := first; ok; pos, ok = p.Find(p.after(pos), 0, elem) {
		if found++; found == most && !back {
			break
		}
	}
	removed := min(found, most)
	skip := found - removed // matches to keep before the first removal
	if !back {
		skip = 0
	}
	n := p.Len() - removed
	to, from := first, first
	for gone := 0; gone < removed; {
		pos, _ := p.Find(from, 0, elem)
		after := p.after(pos)
		if skip > 0 {
			skip--
			pos = after
		} else {
			gone++
		}
		to += Pos(copy(p[to:], p[from:pos]))
		from = after
	}
	to += Pos(copy(p[to:], p[from:]))
	p = p[:to]
	putPackedHeader(p, n)
	return p, removed
}
