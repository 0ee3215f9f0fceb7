package split

import (
	"cmp"
	"encoding/binary"
	"errors"
	"math"
	"slices"
	"strconv"

	"github.com/ringcache/ringcache/server/rdb"
)

// A stream starts as the RESTORE of its skeleton: the groups, consumers, pending entries and IDMP state, but no entries
// and a last ID of 0-0. XADD then adds the entries, and XSETID sets the counters.
//
// If the pending entries would make the skeleton too large, XCLAIM creates them. It accepts only entries that exist,
// and a pending entry may have been deleted. So the claims precede the real entries, and each gets a placeholder.

const (
	idBytes = 16
	// skeletonBytes is the size above which a skeleton leaves out the pending entries.
	skeletonBytes = 16 << 20
	// indexStep is the number of pending entries for each position that a group's index remembers.
	indexStep = 128
	// trimBytes is the size of the nodes that are skipped between two calls of trim.
	trimBytes = 1 << 20
)

type streamID struct{ ms, seq uint64 }

func (a streamID) String() string {
	return strconv.FormatUint(a.ms, 10) + "-" + strconv.FormatUint(a.seq, 10)
}

func (a streamID) compare(b streamID) int {
	return cmp.Or(cmp.Compare(a.ms, b.ms), cmp.Compare(a.seq, b.seq))
}

func (s *splitter) id() streamID { return streamID{s.number(), s.number()} }

func (s *splitter) rawID() streamID {
	return s.parseID(read(s, func() ([]byte, error) { return s.in.Raw(idBytes) }))
}

func (s *splitter) parseID(b []byte) streamID {
	if !s.require(len(b) == idBytes) {
		return streamID{}
	}
	return streamID{binary.BigEndian.Uint64(b), binary.BigEndian.Uint64(b[8:])}
}

// at runs fn at an earlier position of the payload.
func (s *splitter) at(position rdb.Reader, fn func()) {
	position, s.in = s.in, position
	fn()
	s.in = position
}

// since returns the bytes that were read after an earlier position.
func (s *splitter) since(position rdb.Reader) []byte {
	b, _ := position.Raw(position.Remaining() - s.in.Remaining())
	return b
}

// stream relies on each stream type extending the one before it.
func (s *splitter) stream(t rdb.Type) {
	nodes := s.in
	s.skipNodes()
	length, last := s.number(), s.id()
	added, maxDeleted := length, streamID{}
	if t >= rdb.TypeStreamListpacks2 {
		s.id() // the first ID
		maxDeleted, added = s.id(), s.number()
	}
	if last.compare(maxDeleted) < 0 || added < length || added > math.MaxInt64 {
		s.fail(errors.New("XSETID would refuse the stream's counters"))
	}
	s.skeleton(t)
	s.at(nodes, func() {
		for range s.each {
			length -= s.node(s.parseID(s.blob()), s.unpack(t))
		}
	})
	s.require(length == 0)
	s.send("XSETID", s.key, last.String(), "ENTRIESADDED", strconv.FormatUint(added, 10), "MAXDELETEDID", maxDeleted.String())
}

// skipNodes moves to the counters and groups, which follow the entries in a payload but must be sent before them.
func (s *splitter) skipNodes() {
	trimmed := s.in.Remaining()
	for range s.each {
		s.blob()
		read(s, s.in.OpenString)
		if trimmed-s.in.Remaining() >= trimBytes {
			s.trim()
			trimmed = s.in.Remaining()
		}
	}
}

// node adds the entries of a node, whose IDs are relative to base, and returns their number.
func (s *splitter) node(base streamID, p *packed) (live uint64) {
	const deleted, sameFields = 1, 2
	p.next() // the number of live entries
	p.next() // and of deleted ones
	var fields []string
	for n := p.int(); n > 0 && s.err == nil; n-- {
		fields = append(fields, p.next())
	}
	p.next() // the end of the header
	for p.more() {
		flags := p.int()
		args := []string{"XADD", s.key, streamID{base.ms + uint64(p.int()), base.seq + uint64(p.int())}.String()}
		if flags&sameFields != 0 {
			for _, field := range fields {
				args = append(args, field, p.next())
			}
		} else {
			for n := p.int(); n > 0 && s.err == nil; n-- {
				args = append(args, p.next(), p.next())
			}
		}
		p.next() // the entry's number of elements
		if flags&deleted == 0 {
			live++
			s.send(args...)
		}
	}
	return live
}

// skeleton reads the rest of the payload, and creates all of the stream but its entries and counters.
func (s *splitter) skeleton(t rdb.Type) {
	const counters = 9 // nodes, length, last ID, first ID, highest deleted ID, entries added
	b := skeletonBuilder{splitter: s, typ: t, withPending: int64(s.in.Remaining()) <= min(skeletonBytes, s.limit/2)}
	b.out = append(rdb.AppendType(nil, max(t, rdb.TypeStreamListpacks2)), make([]byte, counters)...)
	b.copied = s.in
	for range s.each {
		b.group()
	}
	if t >= rdb.TypeStreamListpacks4 { // RESTORE checks the IDMP state
		_, _ = s.in.Raw(s.in.Remaining())
	}
	b.copyInput()
	s.send("RESTORE", s.key, "0", view(rdb.AppendFooter(b.out, 0)))
	for _, c := range b.claims {
		s.at(c.ids, func() { s.claim(c) })
	}
}

// skeletonBuilder copies the groups of a payload.
type skeletonBuilder struct {
	*splitter
	typ         rdb.Type
	withPending bool

	out    []byte
	copied rdb.Reader // the position up to which out covers the input
	claims []claims   // what out lacks
}

// claims are the pending entries of one consumer, or those that XNACK has released.
type claims struct {
	group, consumer string
	released        bool
	ids             rdb.Reader
	index           []pendingAt // of the group
}

// pendingAt is the position of a pending entry's record.
type pendingAt struct {
	id       streamID
	position rdb.Reader
}

func (b *skeletonBuilder) copyInput() { b.out, b.copied = append(b.out, b.since(b.copied)...), b.in }

// pendingList reads a list with item. Unless withPending is set, it omits the items, and reports whether any exist.
func (b *skeletonBuilder) pendingList(item func(i int)) (omitted bool) {
	b.copyInput()
	n := 0
	for range b.each {
		item(n)
		n++
	}
	if !b.withPending {
		b.out, b.copied = rdb.AppendLength(b.out, 0), b.in
	}
	return !b.withPending && n > 0
}

func (b *skeletonBuilder) group() {
	const readUnknown = math.MaxUint64
	c := claims{group: b.text()}
	b.id() // the last one delivered
	if b.typ >= rdb.TypeStreamListpacks2 {
		b.number() // entries read
	} else {
		b.copyInput()
		b.out = rdb.AppendLength(b.out, readUnknown)
	}
	b.pendingList(func(i int) {
		position := b.in
		if id, _, _ := b.pending(); i%indexStep == 0 {
			c.index = append(c.index, pendingAt{id, position})
		}
	})
	for range b.each {
		c.consumer = b.text()
		b.time() // last seen
		if b.typ >= rdb.TypeStreamListpacks3 {
			b.time() // last active
		}
		b.pendingIDs(c)
	}
	if b.typ >= rdb.TypeStreamListpacks5 {
		c.released = true
		b.pendingIDs(c)
	}
}

func (b *skeletonBuilder) pendingIDs(c claims) {
	if c.ids = b.in; b.pendingList(func(int) { b.rawID() }) {
		b.claims = append(b.claims, c)
	}
}

func (s *splitter) pending() (id streamID, deliveredAt int64, count uint64) {
	return s.rawID(), s.time(), min(s.number(), math.MaxInt64)
}

// delivery looks up the time and count of a pending entry.
func (s *splitter) delivery(index []pendingAt, id streamID) (at, count string) {
	i, found := slices.BinarySearchFunc(index, id, func(p pendingAt, id streamID) int { return p.id.compare(id) })
	if !found {
		i--
	}
	if s.require(i >= 0) {
		s.at(index[i].position, func() {
			for n := 0; at == "" && s.require(n < indexStep); n++ {
				if other, time, deliveries := s.pending(); other == id {
					at, count = strconv.FormatInt(time, 10), strconv.FormatUint(deliveries, 10)
				}
			}
		})
	}
	return at, count
}

// claim creates pending entries in the empty stream, and leaves it empty.
func (s *splitter) claim(c claims) {
	rewind := func() {
		s.send("XTRIM", s.key, "MAXLEN", "0")
		s.send("XSETID", s.key, "0-0")
	}
	var last streamID
	for range s.each {
		id := s.rawID()
		if id.compare(last) <= 0 { // released entries are in the order of their release
			rewind()
		}
		last = id
		name := id.String()
		s.send("XADD", s.key, "MAXLEN", "1", name, "", "")
		if at, count := s.delivery(c.index, id); c.released {
			s.send("XNACK", s.key, c.group, "FAIL", "IDS", "1", name, "RETRYCOUNT", count, "FORCE")
		} else {
			s.send("XCLAIM", s.key, c.group, c.consumer, "0", name, "TIME", at, "RETRYCOUNT", count, "FORCE", "JUSTID")
		}
	}
	rewind()
}
