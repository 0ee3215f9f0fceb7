package store

// ScanExpiry is like Scan, but passes expiries (unix ms, 0 = none) and includes expired fields. The hash must be large.
func (h *Hash) ScanExpiry(from uint64, limit int, fn func(field, val Element, at int64)) (next uint64, done bool) {
	return h.t.Walk(from, limit, 0, func(it Item) {
		field, val := fieldOf(it)
		fn(field, val, it.e.expiry())
	})
}

// NodeLive returns the number of undeleted entries in node i.
func (s *Stream) NodeLive(i int) int { return int(s.nodes[i].live) }

// Extend appends the nodes of d, which must have passed Check, and takes over d's Last, MaxDeleted and Added. Of
// d's groups, it takes only the times of existing consumers. Call [Stream.SyncUsage] afterwards. If d's entries do not
// follow s's, it just returns false.
func (s *Stream) Extend(d *StreamData) bool {
	if last, some := s.LastEntry(); !some {
		s.first = d.first
	} else if d.Length > 0 && !last.Less(d.first) {
		return false
	}
	d.copyNodes(s)
	s.length += int(d.Length)
	s.last, s.maxDeleted, s.added = d.Last, d.MaxDeleted, d.Added
	for i := range d.Groups {
		if g := s.Group(d.Groups[i].Name); g != nil {
			g.setTimes(d.Groups[i].Consumers)
		}
	}
	return true
}

func (g *StreamGroup) setTimes(consumers []StreamConsumerData) {
	for _, from := range consumers {
		if c := g.Consumer(from.Name); c != nil {
			c.Seen, c.Active = from.Seen, from.Active
		}
	}
}
