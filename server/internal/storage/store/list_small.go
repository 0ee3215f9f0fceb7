package store

import "github.com/ringcache/ringcache/internal/listpack"

// extent returns the size and element count of the small form. A missing key counts as an empty listpack.
func (l *List) extent() (bytes, count int) {
	if l.it.r == 0 {
		return listpack.FrameSize, 0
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
		size += listpack.Encode(e).Size()
		text += len(e)
	}
	if !limit.allows(had+len(elems), was+text) { // like Redis, ignore the encoding overhead here
		return false
	}
	l.resizeSmall(was + size)
	p := l.small()
	at := was - 1
	if left {
		at = listpack.HeaderSize + size
		copy(p[at:], p[listpack.HeaderSize:was])
	}
	for _, elem := range elems {
		e := listpack.Encode(elem)
		if left {
			at -= e.Size()
			e.Put(p[at:])
		} else {
			e.Put(p[at:])
			at += e.Size()
		}
	}
	p[len(p)-1] = listpack.Terminator
	p.Recount(had + len(elems))
	return true
}

// spliceSmall replaces old bytes at pos with an element.
func (l *List) spliceSmall(pos Pos, old int, e listpack.Encoded) {
	n := len(l.small())
	if grow := e.Size() - old; grow > 0 {
		l.resizeSmall(n + grow)
		l.small()[:n:n+grow].Splice(pos, old, e)
	} else {
		l.cutSmall(l.small().Splice(pos, old, e))
	}
}

// cutSmall truncates the small form after it was shortened in place to p.
func (l *List) cutSmall(p Packed) { l.resizeSmall(len(p)) }

// withoutMatches removes, in place, the first (with back, the last) most occurrences of elem, and returns how many
// it removed.
func withoutMatches(p Packed, back bool, most int, elem []byte) (Packed, int) {
	first, ok := p.Find(p.First(), 0, elem)
	if !ok {
		return p, 0
	}
	found := 0
	for pos := first; ok; pos, ok = p.Find(p.After(pos), 0, elem) {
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
		after := p.After(pos)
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
	p.Recount(n)
	return p, removed
}
