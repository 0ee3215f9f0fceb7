package store

import (
	"slices"
	"unsafe"
)

// streamChange says how to take back what was done to a stream.
type streamChange struct {
	kind  streamUndo
	id    StreamID     // of a node, or of a pending entry; the last one that a group was given
	nodes []streamNode // those that were removed, with their bytes
	i     int          // where they were
	node  streamNode   // as it was, but for its bytes,
	at    int          // which are in the text from here on,
	size  int          // and their length

	group, consumer string
	time, count     int64 // of a pending entry; or when a consumer was seen and active; or, as count, how many entries a group has read
}

const streamChangeSize = int(unsafe.Sizeof(streamChange{}))

type streamUndo uint8

const (
	undoNode         streamUndo = iota // give a node its bytes
	undoNewNode                        // remove a node
	undoNodes                          // put nodes back
	undoGroup                          // give a group its position
	undoNewGroup                       // remove a group
	undoGoneGroup                      // add a group
	undoConsumer                       // give a consumer its times
	undoNewConsumer                    // remove a consumer
	undoGoneConsumer                   // add a consumer
	undoPending                        // have an entry pending
	undoNewPending                     // have it pending no more
)

func (l *changes) stream(c streamChange) {
	l.streams = append(l.streams, c)
	l.takes(streamChangeSize + c.size)
}

// lately reports whether the last change is of a kind, and about the same thing.
func (l *changes) lately(kind streamUndo, id StreamID, group, consumer string) bool {
	if len(l.streams) == 0 {
		return false
	}
	c := &l.streams[len(l.streams)-1]
	return c.kind == kind && c.id == id && c.group == group && c.consumer == consumer
}

// changing notes what a node is before a change.
func (l *changes) changing(s *Stream, n *streamNode) {
	if l.lately(undoNode, n.id, "", "") || l.lately(undoNewNode, n.id, "", "") {
		return
	}
	b := n.data.data(&s.parts)
	c := streamChange{kind: undoNode, id: n.id, node: *n, at: len(l.text), size: len(b)}
	l.text = append(l.text, b...)
	l.stream(c)
}

// removing notes nodes that are about to go, and keeps their bytes.
func (l *changes) removing(s *Stream, i, j int) {
	gone := slices.Clone(s.nodes[i:j])
	bytes := 0
	for k := range gone {
		bytes += gone[k].data.memory(&s.parts)
	}
	s.bytes -= bytes
	l.stream(streamChange{kind: undoNodes, i: i, nodes: gone})
	l.takes(bytes + len(gone)*streamNodeSize)
}

// releaseNodes gives back the nodes that were kept.
func (l *changes) releaseNodes(p *parts) {
	apart := parts{ks: p.ks, sh: p.sh} // they count no more
	for i := range l.streams {
		for k := range l.streams[i].nodes {
			l.streams[i].nodes[k].data.free(&apart)
		}
	}
}

func (l *changes) group(g *StreamGroup) {
	if c := len(l.streams) - 1; c < 0 || l.streams[c].kind != undoGroup || l.streams[c].group != g.Name {
		l.stream(streamChange{kind: undoGroup, group: g.Name, id: g.Last, count: g.Read})
	}
}

func (l *changes) consumer(g *StreamGroup, c *StreamConsumer) {
	if !l.lately(undoConsumer, StreamID{}, g.Name, c.Name) {
		l.stream(streamChange{kind: undoConsumer, group: g.Name, consumer: c.Name, time: c.Seen, count: c.Active})
	}
}

// pending notes whether an entry is pending, and for whom.
func (l *changes) pending(g *StreamGroup, id StreamID) {
	c := streamChange{kind: undoNewPending, group: g.Name, id: id}
	if p, ok := g.PendingOf(id); ok {
		c.kind, c.consumer, c.time, c.count = undoPending, p.Consumer.Name, p.Time, p.Count
	}
	l.stream(c)
}

// consumerGoes notes a consumer that is about to be removed.
func (l *changes) consumerGoes(g *StreamGroup, c *StreamConsumer) {
	m := &g.s.parts
	for at := (recordAt{}); at.chunk < len(c.ids.dir); at = c.ids.next(m, at) {
		l.pending(g, *c.ids.at(m, at))
	}
	l.stream(streamChange{kind: undoGoneConsumer, group: g.Name, consumer: c.Name, time: c.Seen, count: c.Active})
}

// groupGoes notes a group that is about to be removed.
func (l *changes) groupGoes(g *StreamGroup) {
	for _, c := range g.sorted {
		l.consumerGoes(g, c)
	}
	l.stream(streamChange{kind: undoGoneGroup, group: g.Name, id: g.Last, count: g.Read})
}

func (l *changes) undoStream(s *Stream) {
	for i := len(l.streams) - 1; i >= 0; i-- {
		if c := &l.streams[i]; c.kind <= undoNodes {
			s.undoNode(c, l.text[c.at:][:c.size])
		} else {
			s.undoGroup(c)
		}
	}
	s.streamHead = l.head
}

func (s *Stream) undoNode(c *streamChange, bytes []byte) {
	switch c.kind {
	case undoNode:
		n := &s.nodes[s.nodeFor(c.id)]
		n.data.free(&s.parts)
		*n = streamNode{id: n.id, data: newSpan(&s.parts, len(bytes), 0), live: c.node.live, total: c.node.total}
		copy(n.data.data(&s.parts), bytes)
	case undoNewNode:
		i := s.nodeFor(c.id)
		s.dropNodes(i, i+1)
	case undoNodes:
		was := cap(s.nodes)
		s.nodes = slices.Insert(s.nodes, c.i, c.nodes...)
		s.account((cap(s.nodes) - was) * streamNodeSize)
		for k := range c.nodes {
			s.bytes += c.nodes[k].data.memory(&s.parts)
		}
	}
}

func (s *Stream) undoGroup(c *streamChange) {
	name, consumer := []byte(c.group), []byte(c.consumer)
	if c.kind == undoGoneGroup {
		s.AddGroup(name, c.id, c.count)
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
	case undoGoneConsumer:
		g.AddConsumer(consumer, c.time).Active = c.count
	case undoPending:
		g.Deliver(c.id, g.Consumer(consumer), c.time, c.count)
	case undoNewPending:
		g.Ack(c.id)
	}
}
