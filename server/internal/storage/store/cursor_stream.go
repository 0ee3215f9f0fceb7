package store

// Cursors of streams. The caller starts the copy with the groups, consumers, IIDs and released entries. The cursor
// adds the other pending entries, and then the nodes. It reports every change to groups and IIDs, except for the
// counters, last IDs and consumers' times, which the caller copies at the end.

// pelPosition is the next pending entry that a cursor visits.
type pelPosition struct {
	group string
	id    StreamID
	done  bool
}

// SkipPending tells a new cursor that the copy starts with all pending entries.
func (c *Cursor) SkipPending() { c.pel.done = true }

// CopiesNode reports whether node i belongs in a cursor's copy. A node of tombstones does not, because no edit could
// remove it again. The last node always does, since it ends the copy, and takes the next entry.
func (s *Stream) CopiesNode(i int) bool { return s.nodes[i].live > 0 || i == len(s.nodes)-1 }

func (c *Cursor) advanceStream(s *Stream, budget int) (done bool) {
	if !c.pel.done {
		c.pel.done = c.advancePending(s, budget)
		return false
	}
	from := c.sent
	for ; c.sent < len(s.nodes) && budget > 0; c.sent++ {
		budget -= int(s.nodes[c.sent].data.n)
	}
	c.push(EditOp{Kind: EditAddNodes, Index: int64(from), Count: int64(c.sent - from)})
	return c.sent == len(s.nodes)
}

func (c *Cursor) advancePending(s *Stream, budget int) (done bool) {
	first, _ := s.groupAt([]byte(c.pel.group))
	m := &s.allocator
	for _, g := range s.groups[first:] {
		if g.Name != c.pel.group {
			c.pel = pelPosition{group: g.Name}
		}
		for at := g.pending.seek(m, c.pel.id); at.chunk < g.pending.chunks(); at = g.pending.next(m, at) {
			p := g.pending.at(m, at)
			if c.pel.id = p.id; c.bytes >= budget {
				return false
			}
			if p.consumer != noConsumer {
				c.setPending(g, *p)
			}
		}
	}
	return true
}

// isBeyond reports whether an ID follows the nodes of the prefix.
func (c *Cursor) isBeyond(s *Stream, id StreamID) bool {
	return c.sent == 0 || c.sent < len(s.nodes) && !id.Less(s.nodes[c.sent].id)
}

func (c *Cursor) batchID(op EditOp, id StreamID) {
	var text [StreamIDText]byte
	c.batch(op, id.Append(text[:0]))
}

func (c *Cursor) setPending(g *StreamGroup, p pending) {
	op := EditOp{Kind: EditNack, Absent: c.isBeyond(g.s, p.id), Group: g.Name, Count: p.count}
	if p.consumer != noConsumer {
		op.Kind, op.Name, op.Time = EditDeliver, g.all[p.consumer].Name, p.time
	}
	c.batchID(op, p.id)
}

func (c *Cursor) deleteEntry(s *Stream, id StreamID) {
	if !c.isBeyond(s, id) {
		c.batchID(EditOp{Kind: EditRemove}, id)
	}
}

// dropNodes precedes the removal of nodes [i, j). Unless i is 0, their entries have been reported as deleted.
func (c *Cursor) dropNodes(s *Stream, i, j int) {
	if i >= c.sent {
		return
	}
	if i == 0 {
		op := EditOp{Kind: EditDropNodes}
		if j < c.sent {
			op.Name = s.nodes[j].id.String()
		}
		c.push(op)
	}
	c.sent -= min(j, c.sent) - i
}

// reopenLastNode removes the last node from the prefix, before it gets another entry. The prefix includes that node
// only if all later ones have been deleted.
func (c *Cursor) reopenLastNode(s *Stream) {
	if c.sent < len(s.nodes) {
		return
	}
	for it := s.Iter(s.nodes[c.sent-1].id, MaxStreamID, false); it.Next(); {
		c.deleteEntry(s, it.ID())
	}
	c.sent--
}

func (c *Cursor) recordIID(s *Stream, pid, iid []byte, entry StreamID) {
	if _, known := s.LookupIID(pid, iid); known {
		c.Close() // only an import replaces an IID, and no edit can
		return
	}
	c.push(EditOp{Kind: EditRecordIID, Absent: c.isBeyond(s, entry), Group: string(pid), Name: string(iid)}, entry.Append(nil))
}

// PlaceholderNode returns a node with one entry, whose ID is the node's.
func PlaceholderNode() Packed { return newNodeBytes(nil, [][]byte{nil, nil}) }
