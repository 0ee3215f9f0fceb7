package store

// Trim holds the options of [Stream.Trim].
type Trim struct {
	MinID  bool     // trim by ID rather than by MaxLen
	MaxLen int64    // entries to keep
	ID     StreamID // lowest ID to keep
	Approx bool     // the "~" option: remove only whole nodes
	Nodes  bool     // replay a primary's "~" trim: remove everything below ID or, without MinID, all nodes
	AtMost int64    // entries to remove at most; 0 = any number
	Refs   RefPolicy
}

// Trimmed is the result of [Stream.Trim].
type Trimmed struct {
	Removed int64
	Changed bool // also set if only a node of tombstones was dropped
	// Bounded and Bound are the MinID and ID with which Trim.Nodes repeats a trim that was approximate, or had a policy
	// other than KeepRefs.
	Bounded bool
	Bound   StreamID
}

// Trim removes entries from the front.
func (s *Stream) Trim(t *Trim) (res Trimmed) {
	if t.Refs == KeepRefs {
		res = s.trimFront(t)
	} else {
		res = s.trimEach(t)
	}
	if res.Removed > 0 {
		res.Changed = true
		s.setFirst()
	}
	return res
}

// trimFront is Trim for KeepRefs, which drops nodes without reading their entries.
func (s *Stream) trimFront(t *Trim) (res Trimmed) {
	drop := 0
	for ; drop < len(s.nodes) && !s.trimEndsAt(&s.nodes[drop], t, res.Removed); drop++ {
		n := &s.nodes[drop]
		if !s.coversNode(drop, t) {
			if !t.Approx || t.Nodes { // a replica's node boundaries may differ
				removed, _ := s.trimNode(n, t)
				res.Removed += removed
			}
			break
		}
		s.length -= int(n.live)
		res.Removed += int64(n.live)
	}
	if res.Changed = drop > 0; res.Changed {
		s.dropNodes(0, drop)
	}
	if res.Bounded = len(s.nodes) > 0; res.Bounded {
		res.Bound = s.nodes[0].id
	}
	return res
}

// trimEndsAt reports whether t has reached its length, or would exceed its limit with n.
func (s *Stream) trimEndsAt(n *streamNode, t *Trim, removed int64) bool {
	return !t.Nodes && (!t.MinID && int64(s.length) <= t.MaxLen || t.AtMost > 0 && removed+int64(n.live) > t.AtMost)
}

// coversNode reports whether t's threshold allows removing all of node i.
func (s *Stream) coversNode(i int, t *Trim) bool {
	switch n := &s.nodes[i]; {
	case t.Nodes:
		return !t.MinID || n.id.Less(t.ID) && s.lastLive(i).Less(t.ID)
	case t.MinID:
		return s.nodeLast(i).Less(t.ID)
	default:
		return int64(s.length)-int64(n.live) >= t.MaxLen
	}
}

// trimNode marks the leading entries of a node as deleted, as far as t requires. It returns how many, and the last.
func (s *Stream) trimNode(n *streamNode, t *Trim) (removed int64, last StreamID) {
	p := Packed(n.data.data(&s.allocator))
	h := readNodeHead(p)
	for pos := h.entries; !p.AtEnd(pos); {
		e := streamEntryAt(p, pos, &h, n.id)
		live := e.flags&entryDeleted == 0
		reached := t.MinID && !e.id.Less(t.ID) || !t.MinID && int64(s.length) <= t.MaxLen
		if reached && (live || t.Refs == KeepRefs) { // a tombstone may have any ID, and must not end trimEach's replay
			break
		}
		next := streamEntryEnd(p, &e)
		if live && s.Unreference(e.id, t.Refs) {
			if s.log != nil && removed == 0 {
				s.log.recordNode(s, n)
			}
			s.report(func(c *Cursor) { c.deleteEntry(s, e.id) })
			last = e.id
			next += Pos(s.setNodeInt(n, pos, e.flags|entryDeleted))
			p = Packed(n.data.data(&s.allocator))
			removed++
			n.live--
			s.length--
		}
		pos = next
	}
	if removed > 0 {
		s.setCounts(n)
	}
	return removed, last
}

// nodeLast returns the ID of a node's last entry, even if it is deleted.
func (s *Stream) nodeLast(i int) StreamID {
	p := s.packed(i)
	h := readNodeHead(p)
	e := streamEntryAt(p, streamEntryBefore(p, p.End()), &h, s.nodes[i].id)
	return e.id
}

// lastLive returns the ID of a node's last undeleted entry, or 0-0.
func (s *Stream) lastLive(i int) (last StreamID) {
	n := &s.nodes[i]
	p := s.packed(i)
	h := readNodeHead(p)
	for pos, left := h.entries, n.live; left > 0 && !p.AtEnd(pos); {
		e := streamEntryAt(p, pos, &h, n.id)
		if e.flags&entryDeleted == 0 {
			last = e.id
			left--
		}
		pos = streamEntryEnd(p, &e)
	}
	return last
}
