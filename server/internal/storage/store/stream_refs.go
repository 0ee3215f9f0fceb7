package store

// RefPolicy says how deleting an entry treats the consumer groups that refer to it.
type RefPolicy uint8

// The policies KEEPREF, DELREF and ACKED.
const (
	KeepRefs   RefPolicy = iota // the entry stays in the lists of pending entries
	DeleteRefs                  // the entry also leaves all lists of pending entries
	OnlyAcked                   // the entry is deleted only if every group has read and acknowledged it
)

// Unreference applies policy to an entry that is about to be deleted, and reports whether it may be.
func (s *Stream) Unreference(id StreamID, policy RefPolicy) bool {
	if policy == KeepRefs {
		return true
	}
	for _, g := range s.groups {
		if policy == DeleteRefs {
			g.Ack(id)
		} else if g.Last.Less(id) || g.pending.get(&s.allocator, id) != nil {
			return false
		}
	}
	return true
}

// readByAll returns the ID up to which every group has read.
func (s *Stream) readByAll() StreamID {
	id := MaxStreamID
	for _, g := range s.groups {
		if g.Last.Less(id) {
			id = g.Last
		}
	}
	return id
}

// trimEach is Trim for the policies that must look at each entry. As in Redis, "~" then only enables the limit, and
// the trim ends with the first node that it may not remove entirely.
func (s *Stream) trimEach(t *Trim) (res Trimmed) {
	read := s.readByAll()
	for i := 0; i < len(s.nodes) && !res.Bounded; {
		n := &s.nodes[i]
		if s.trimEndsAt(n, t, res.Removed) || t.Refs == OnlyAcked && n.live > 0 && read.Less(n.id) {
			res.Bounded, res.Bound = true, n.id
			break
		}
		whole := s.coversNode(i, t)
		if t.Nodes && t.MinID { // keep the node in which the primary has stopped, even if it is empty
			whole = i+1 < len(s.nodes) && !t.ID.Less(s.nodes[i+1].id)
		}
		removed, last := s.trimNode(n, t)
		res.Removed += removed
		switch {
		case !whole && removed == 0:
			res.Bounded, res.Bound = true, n.id
		case !whole:
			res.Bound, res.Bounded = last.Next()
		case n.live == 0:
			s.dropNodes(i, i+1)
			res.Changed = true
			continue
		}
		i++
	}
	return res
}
