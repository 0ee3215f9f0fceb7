package store

// ScanExpiry is Scan with the expiries of the fields (unix ms, 0 = none), of a hash in its large form. It shows what is there, expired or not.
func (h *Hash) ScanExpiry(from uint64, limit int, fn func(field, val Element, at int64)) (next uint64, done bool) {
	return h.t.Walk(from, limit, 0, func(it Item) {
		field, val := fieldOf(it)
		fn(field, val, it.e.expiry())
	})
}

// NodeLive is how many entries of a node are not deleted.
func (s *Stream) NodeLive(i int) int { return int(s.nodes[i].live) }

// Extend adds the nodes of d, which has been checked, behind those of the stream. All else of d is as the stream is with them, but for its length and its
// groups, of which the stream keeps its own. [Stream.Settle] follows. It returns false, and nothing has happened, where entries of d do not come after those
// that are there.
func (s *Stream) Extend(d *StreamData) bool {
	if last, some := s.LastEntry(); !some {
		s.first = d.first
	} else if d.Length > 0 && !last.Less(d.first) {
		return false
	}
	for i, n := range d.counts {
		n.data = newSpan(&s.parts, len(d.Nodes[i].Data), 0)
		copy(n.data.data(&s.parts), d.Nodes[i].Data)
		s.push(n)
	}
	s.length += int(d.Length) //nolint:gosec // counted
	s.last, s.maxDeleted, s.added = d.Last, d.MaxDeleted, d.Added
	return true
}
