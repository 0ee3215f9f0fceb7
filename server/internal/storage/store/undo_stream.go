package store

import (
	"slices"
	"unsafe"
)

// streamChange describes how to undo one change to a stream.
type streamChange struct {
	kind  streamUndo
	id    StreamID     // ID of a node or pending entry, or a group's last delivered ID
	nodes []streamNode // removed nodes, with their data
	i     int          // former index of the removed nodes
	node  streamNode   // the node's previous state, without its data
	at    int          // offset of the node's data in objectUndo.text
	size  int          // length of the node's data

	group, consumer string
	time, count     int64  // a pending entry's values; a consumer's Seen and Active; or (count) a group's Read
	serial          uint64 // a pending entry's or a deleted group's
	revert          func()
}

const streamChangeSize = int(unsafe.Sizeof(streamChange{}))

type streamUndo uint8

const (
	undoNode           streamUndo = iota // rollback restores a node's data
	undoNewNode                          // rollback removes the added node
	undoNodes                            // rollback reinserts the removed nodes
	undoGroup                            // rollback restores a group's Last and Read
	undoNewGroup                         // rollback removes the added group
	undoDeleteGroup                      // rollback recreates the deleted group
	undoConsumer                         // rollback restores a consumer's timestamps
	undoNewConsumer                      // rollback removes the added consumer
	undoDeleteConsumer                   // rollback recreates the deleted consumer
	undoPending                          // rollback restores a pending entry
	undoNewPending                       // rollback removes the added pending entry
	undoNacked                           // rollback restores a pending entry without a consumer
	undoIIDs                             // rollback calls revert
)

func (u *objectUndo) recordStream(c streamChange) {
	u.streams = append(u.streams, c)
	u.addBytes(streamChangeSize + c.size)
	u.log.countRecord(streamChangeSize)
}

// recordIIDs saves how to revert a change to the IIDs. revert keeps retained bytes of them alive.
func (u *objectUndo) recordIIDs(retained int, revert func()) {
	u.recordStream(streamChange{kind: undoIIDs, revert: revert})
	u.addBytes(retained)
}

// lastIs reports whether the latest record has the given kind and target.
func (u *objectUndo) lastIs(kind streamUndo, id StreamID, group, consumer string) bool {
	if len(u.streams) == 0 {
		return false
	}
	c := &u.streams[len(u.streams)-1]
	return c.kind == kind && c.id == id && c.group == group && c.consumer == consumer
}

func (u *objectUndo) recordNode(s *Stream, n *streamNode) {
	if u.lastIs(undoNode, n.id, "", "") || u.lastIs(undoNewNode, n.id, "", "") {
		return
	}
	b := n.data.data(&s.allocator)
	c := streamChange{kind: undoNode, id: n.id, node: *n, at: len(u.text), size: len(b)}
	u.text = u.log.save(u.text, b)
	u.recordStream(c)
}

// recordDropNodes retains nodes i to j-1, which are about to be removed, with their data.
func (u *objectUndo) recordDropNodes(s *Stream, i, j int) {
	gone := slices.Clone(s.nodes[i:j])
	bytes := 0
	for k := range gone {
		bytes += gone[k].data.memory(&s.allocator)
	}
	s.bytes -= bytes
	u.recordStream(streamChange{kind: undoNodes, i: i, nodes: gone})
	u.addBytes(bytes + len(gone)*streamNodeSize)
}

// releaseNodes frees the nodes that were retained for rollback.
func (u *objectUndo) releaseNodes(p *allocator) {
	unaccounted := allocator{ks: p.ks, sh: p.sh} // the stream's size no longer includes these nodes
	for i := range u.streams {
		for k := range u.streams[i].nodes {
			u.streams[i].nodes[k].data.free(&unaccounted)
		}
	}
}

func (u *objectUndo) recordGroup(g *StreamGroup) {
	if c := len(u.streams) - 1; c < 0 || u.streams[c].kind != undoGroup || u.streams[c].group != g.Name {
		u.recordStream(streamChange{kind: undoGroup, group: g.Name, id: g.Last, count: g.Read})
	}
}

func (u *objectUndo) recordConsumer(g *StreamGroup, c *StreamConsumer) {
	if !u.lastIs(undoConsumer, StreamID{}, g.Name, c.Name) {
		u.recordStream(streamChange{kind: undoConsumer, group: g.Name, consumer: c.Name, time: c.Seen, count: c.Active})
	}
}

// recordPending saves whether an entry is pending, and for which consumer.
func (u *objectUndo) recordPending(g *StreamGroup, id StreamID) {
	c := streamChange{kind: undoNewPending, group: g.Name, id: id}
	if p := g.pending.get(&g.s.allocator, id); p != nil {
		c.kind, c.time, c.count, c.serial = undoNacked, p.time, p.count, p.serial
		if p.consumer != noConsumer {
			c.kind, c.consumer = undoPending, g.all[p.consumer].Name
		}
	}
	u.recordStream(c)
}

func (u *objectUndo) recordDeleteConsumer(g *StreamGroup, c *StreamConsumer) {
	m := &g.s.allocator
	for at := (recordAt{}); at.chunk < len(c.ids.dir); at = c.ids.next(m, at) {
		u.recordPending(g, *c.ids.at(m, at))
	}
	u.recordStream(streamChange{kind: undoDeleteConsumer, group: g.Name, consumer: c.Name, time: c.Seen, count: c.Active})
}

func (u *objectUndo) recordDeleteGroup(g *StreamGroup) {
	for _, c := range g.sorted {
		u.recordDeleteConsumer(g, c)
	}
	for _, id := range g.NackedIDs() {
		u.recordPending(g, id)
	}
	u.recordStream(streamChange{kind: undoDeleteGroup, group: g.Name, id: g.Last, count: g.Read, serial: g.serial})
}

func (u *objectUndo) undoStream(s *Stream) {
	for i := len(u.streams) - 1; i >= 0; i-- {
		switch c := &u.streams[i]; {
		case c.kind <= undoNodes:
			s.undoNode(c, u.text[c.at:][:c.size])
		case c.kind == undoIIDs:
			c.revert()
		default:
			s.undoGroup(c)
		}
	}
	s.streamHead = u.head
}

func (s *Stream) undoNode(c *streamChange, bytes []byte) {
	switch c.kind {
	case undoNode:
		n := &s.nodes[s.nodeFor(c.id)]
		n.data.free(&s.allocator)
		*n = streamNode{id: n.id, data: newSpan(&s.allocator, len(bytes), 0), live: c.node.live, total: c.node.total}
		copy(n.data.data(&s.allocator), bytes)
	case undoNewNode:
		i := s.nodeFor(c.id)
		s.dropNodes(i, i+1)
	case undoNodes:
		was := cap(s.nodes)
		s.nodes = slices.Insert(s.nodes, c.i, c.nodes...)
		s.account((cap(s.nodes) - was) * streamNodeSize)
		for k := range c.nodes {
			s.bytes += c.nodes[k].data.memory(&s.allocator)
		}
	}
}

func (s *Stream) undoGroup(c *streamChange) {
	name, consumer := []byte(c.group), []byte(c.consumer)
	if c.kind == undoDeleteGroup {
		s.AddGroup(name, c.id, c.count).serial = c.serial
		return
	}
	g := s.Group(name)
	switch c.kind {
	case undoGroup:
		g.Last, g.Read = c.id, c.count
	case undoNewGroup:
		s.DeleteGroup(g)
	case undoConsumer:
		to := g.Consumer(consumer)
		to.Seen, to.Active = c.time, c.count
	case undoNewConsumer:
		g.DeleteConsumer(g.Consumer(consumer))
	case undoDeleteConsumer:
		g.AddConsumer(consumer, c.time).Active = c.count
	case undoPending:
		g.setPending(pending{c.id, c.time, c.count, c.serial, g.Consumer(consumer).number})
	case undoNacked:
		g.setPending(pending{c.id, c.time, c.count, c.serial, noConsumer})
	case undoNewPending:
		g.Ack(c.id)
	}
}
