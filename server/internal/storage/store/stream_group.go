package store

import (
	"math"
	"slices"
	"unsafe"
)

// StreamGroup is a consumer group. It is valid until it is deleted from its stream.
type StreamGroup struct {
	Name string
	Last StreamID // ID of the last entry delivered to the group
	Read int64    // entries read, or ReadUnknown

	s       *Stream
	pending records[pending]
	all     []*StreamConsumer // indexed by consumer number; nil if unused
	sorted  []*StreamConsumer // the same consumers, sorted by name

	serial  uint64              // the latest pending.serial
	nacked  int                 // pending entries without a consumer
	idle    records[idleRecord] // maintained only if indexed
	indexed bool
}

// ReadUnknown is the value of StreamGroup.Read when the count is unknown.
const ReadUnknown = -1

// NeverActive is the value of StreamConsumer.Active before the consumer's first entry.
const NeverActive = -1

// StreamConsumer is a consumer of a group.
type StreamConsumer struct {
	Name   string
	Seen   int64 // last attempted read or claim, unix ms
	Active int64 // last successful read or claim, unix ms, or NeverActive

	number uint32
	ids    records[StreamID] // IDs of the consumer's pending entries
}

// Pending returns the number of the consumer's pending entries.
func (c *StreamConsumer) Pending() int { return c.ids.n }

// PendingEntry is an entry that was delivered and is not acknowledged.
type PendingEntry struct {
	ID       StreamID
	Time     int64           // last delivery, unix ms
	Count    int64           // number of times delivered
	Consumer *StreamConsumer // nil after XNACK, which also sets Time to 0
}

// IdleFor reports whether the entry has been idle for at least millis at now. One without a consumer always has.
func (p PendingEntry) IdleFor(millis, now int64) bool {
	return p.Consumer == nil || millis <= 0 || now-p.Time >= millis
}

// ConsumerName returns the name of the entry's consumer, or "".
func (p PendingEntry) ConsumerName() string {
	if p.Consumer == nil {
		return ""
	}
	return p.Consumer.Name
}

// Approximate Go heap bytes of a group and a consumer, excluding their names.
const (
	groupBytes    = int(unsafe.Sizeof(StreamGroup{})) + 16
	consumerBytes = int(unsafe.Sizeof(StreamConsumer{})) + 4*8
)

// Groups returns the groups, sorted by name. The caller must not modify them.
func (s *Stream) Groups() []*StreamGroup { return s.groups }

func (s *Stream) groupAt(name []byte) (int, bool) {
	return slices.BinarySearchFunc(s.groups, name, func(g *StreamGroup, name []byte) int { return compareName(g.Name, name) })
}

// compareName uses operators, because passing string(b) to a function would allocate.
func compareName(a string, b []byte) int {
	switch {
	case a < string(b):
		return -1
	case a > string(b):
		return 1
	}
	return 0
}

// Group returns the named group, or nil.
func (s *Stream) Group(name []byte) *StreamGroup {
	i, found := s.groupAt(name)
	if !found {
		return nil
	}
	if s.log != nil {
		s.log.recordGroup(s.groups[i]) // the caller may modify the group's fields
	}
	return s.groups[i]
}

// AddGroup adds a group, which must not exist yet.
func (s *Stream) AddGroup(name []byte, last StreamID, read int64) *StreamGroup {
	i, _ := s.groupAt(name)
	g := &StreamGroup{Name: string(name), Last: last, Read: read, s: s}
	s.groups = slices.Insert(s.groups, i, g)
	s.account(groupBytes + len(name))
	s.report(func(c *Cursor) { c.push(EditOp{Kind: EditAddGroup, Group: g.Name}) })
	if s.log != nil {
		s.log.recordStream(streamChange{kind: undoNewGroup, group: g.Name})
	}
	return g
}

// DeleteGroup removes a group with its consumers and pending entries.
func (s *Stream) DeleteGroup(g *StreamGroup) {
	s.report(func(c *Cursor) { c.push(EditOp{Kind: EditDeleteGroup, Group: g.Name}) })
	if s.log != nil {
		s.log.recordDeleteGroup(g)
	}
	for !g.release(s) {
	}
	i, _ := s.groupAt([]byte(g.Name))
	s.groups = slices.Delete(s.groups, i, i+1)
}

// releaseChunks is how many chunks of a group are freed per step.
const releaseChunks = 16

// release frees part of a group's memory, and reports whether nothing is left.
func (g *StreamGroup) release(s *Stream) (done bool) {
	if !g.pending.release(s, releaseChunks) || !g.idle.release(s, releaseChunks) {
		return false
	}
	if n := len(g.sorted); n > 0 {
		c := g.sorted[n-1]
		if c.ids.release(s, releaseChunks) {
			g.sorted = g.sorted[:n-1]
			s.account(-consumerBytes - len(c.Name))
		}
		return false
	}
	g.all = nil
	s.account(-groupBytes - len(g.Name))
	return true
}

// chunkList is a records list of any element type.
type chunkList interface {
	chunks() int
	evacuate(m *allocator, i int)
}

func (g *StreamGroup) chunkLists() []chunkList {
	lists := []chunkList{&g.pending, &g.idle}
	for _, c := range g.sorted {
		lists = append(lists, &c.ids)
	}
	return lists
}

// Consumers returns the consumers, sorted by name. The caller must not modify them.
func (g *StreamGroup) Consumers() []*StreamConsumer { return g.sorted }

func (g *StreamGroup) consumerAt(name []byte) (int, bool) {
	return slices.BinarySearchFunc(g.sorted, name, func(c *StreamConsumer, name []byte) int { return compareName(c.Name, name) })
}

// Consumer returns the named consumer, or nil.
func (g *StreamGroup) Consumer(name []byte) *StreamConsumer {
	i, found := g.consumerAt(name)
	if !found {
		return nil
	}
	if g.s.log != nil {
		g.s.log.recordConsumer(g, g.sorted[i]) // the caller may modify the consumer's fields
	}
	return g.sorted[i]
}

// AddConsumer adds a consumer, which must not exist yet.
func (g *StreamGroup) AddConsumer(name []byte, seen int64) *StreamConsumer {
	c := &StreamConsumer{Name: string(name), Seen: seen, Active: NeverActive}
	if len(g.sorted) < len(g.all) {
		n := slices.Index(g.all, nil)
		g.all[n] = c
		c.number = uint32(n)
	} else {
		c.number = uint32(len(g.all))
		g.all = append(g.all, c)
	}
	i, _ := g.consumerAt(name)
	g.sorted = slices.Insert(g.sorted, i, c)
	g.s.account(consumerBytes + len(name))
	g.s.report(func(to *Cursor) { to.push(EditOp{Kind: EditAddConsumer, Group: g.Name, Name: c.Name}) })
	if g.s.log != nil {
		g.s.log.recordStream(streamChange{kind: undoNewConsumer, group: g.Name, consumer: c.Name})
	}
	return c
}

// DeleteConsumer removes a consumer with its pending entries.
func (g *StreamGroup) DeleteConsumer(c *StreamConsumer) {
	g.s.report(func(to *Cursor) { to.push(EditOp{Kind: EditDeleteConsumer, Group: g.Name, Name: c.Name}) })
	if g.s.log != nil {
		g.s.log.recordDeleteConsumer(g, c)
	}
	m := &g.s.allocator
	for id := range c.ids.all(m) {
		at, _ := g.pending.find(m, id)
		g.cutPending(at)
	}
	for !c.ids.release(g.s, math.MaxInt) {
	}
	i, _ := g.consumerAt([]byte(c.Name))
	g.sorted = slices.Delete(g.sorted, i, i+1)
	g.all[c.number] = nil
	g.s.account(-consumerBytes - len(c.Name))
}

// Pending returns the number of pending entries.
func (g *StreamGroup) Pending() int { return g.pending.n }

// PendingOf finds a pending entry.
func (g *StreamGroup) PendingOf(id StreamID) (PendingEntry, bool) {
	if p := g.pending.get(&g.s.allocator, id); p != nil {
		return g.entry(p), true
	}
	return PendingEntry{}, false
}

func (g *StreamGroup) entry(p *pending) PendingEntry {
	if p.consumer == noConsumer {
		return PendingEntry{ID: p.id, Count: p.count}
	}
	return PendingEntry{p.id, p.time, p.count, g.all[p.consumer]}
}

// PendingEnds returns the lowest and highest pending IDs. At least one entry must be pending.
func (g *StreamGroup) PendingEnds() (first, last StreamID) {
	m := &g.s.allocator
	return g.pending.at(m, recordAt{}).id, g.pending.last(m).id
}

// Deliver makes an entry pending for c, with the given delivery time and count. It may take it from another consumer.
func (g *StreamGroup) Deliver(id StreamID, c *StreamConsumer, time, count int64) {
	g.serial++
	g.setPending(pending{id, time, count, g.serial, c.number})
}

// setPending adds or replaces a record.
func (g *StreamGroup) setPending(to pending) {
	g.s.report(func(c *Cursor) { c.setPending(g, to) })
	if g.s.log != nil {
		g.s.log.recordPending(g, to.id)
	}
	if p := g.pending.get(&g.s.allocator, to.id); p == nil {
		g.pending.insert(g.s, to)
		g.assign(to)
	} else {
		was := *p
		*p = to
		if was.consumer != to.consumer {
			g.unassign(was)
			g.assign(to)
		}
		if g.indexed {
			g.idle.remove(g.s, was.idleRecord().rank)
		}
	}
	if g.indexed {
		g.idle.insert(g.s, to.idleRecord())
	}
}

func (g *StreamGroup) assign(p pending) {
	if p.consumer == noConsumer {
		g.nacked++
		g.s.noteNewState()
	} else {
		g.all[p.consumer].ids.insert(g.s, p.id)
	}
}

func (g *StreamGroup) unassign(p pending) {
	if p.consumer == noConsumer {
		g.nacked--
	} else {
		g.all[p.consumer].ids.remove(g.s, p.id)
	}
}

// Ack removes a pending entry, and reports whether there was one.
func (g *StreamGroup) Ack(id StreamID) bool {
	at, found := g.pending.find(&g.s.allocator, id)
	if !found {
		return false
	}
	if g.s.log != nil {
		g.s.log.recordPending(g, id)
	}
	g.s.report(func(c *Cursor) { c.batchID(EditOp{Kind: EditAck, Group: g.Name}, id) })
	g.unassign(*g.pending.at(&g.s.allocator, at))
	g.cutPending(at)
	return true
}

// cutPending removes a record from the group's lists, but not from its consumer's.
func (g *StreamGroup) cutPending(at recordAt) {
	if g.indexed {
		g.idle.remove(g.s, g.pending.at(&g.s.allocator, at).idleRecord().rank)
	}
	g.pending.cut(g.s, at)
}

// NextPending returns the first pending entry of c (nil = any consumer) with an ID of at least from.
func (g *StreamGroup) NextPending(from StreamID, c *StreamConsumer) (PendingEntry, bool) {
	m := &g.s.allocator
	if c != nil {
		id := c.ids.at(m, c.ids.seek(m, from))
		if id == nil {
			return PendingEntry{}, false
		}
		return g.PendingOf(*id)
	}
	if p := g.pending.at(m, g.pending.seek(m, from)); p != nil {
		return g.entry(p), true
	}
	return PendingEntry{}, false
}
