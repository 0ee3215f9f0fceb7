package store

import (
	"errors"
	"math"
	"slices"
)

// ErrStream is returned for inconsistent stream data.
var ErrStream = errors.New("malformed stream")

// StreamData is a stream decoded from a payload. It is untrusted until Check succeeds.
type StreamData struct {
	Nodes      []StreamNodeData
	Length     uint64
	Last       StreamID
	MaxDeleted StreamID
	Added      uint64
	Uncounted  bool // the payload lacks MaxDeleted, Added and Read, so they are estimated
	Groups     []StreamGroupData
	Idmp       *IdmpHead // nil if the payload lacks it
	Producers  []ProducerData

	counts    []streamNode
	first     StreamID
	unordered bool // node IDs do not bound their entries, as Redis can produce; entries are re-added singly
}

// StreamNodeData is the ID and listpack of a node in a payload.
type StreamNodeData struct {
	ID   StreamID
	Data []byte
}

// StreamGroupData is a consumer group in a payload.
type StreamGroupData struct {
	Name      []byte
	Last      StreamID
	Read      int64
	Pending   []PendingData // in ascending ID order
	Consumers []StreamConsumerData
	Nacked    []StreamID // the pending entries without a consumer, in the order of their release
}

// PendingData is a pending entry in a payload.
type PendingData struct {
	ID          StreamID
	Time, Count int64

	consumer int // 1-based index of its consumer, or -1 if it is in Nacked
}

// StreamConsumerData is a consumer in a payload.
type StreamConsumerData struct {
	Name    []byte
	Seen    int64
	Active  int64
	Pending []StreamID // in ascending order
}

// Check verifies that d is a consistent stream.
func (d *StreamData) Check() error {
	var last StreamID
	length := uint64(0)
	d.counts = make([]streamNode, 0, len(d.Nodes))
	for i := range d.Nodes {
		n := &d.Nodes[i]
		c, first, unordered, err := checkNode(n)
		if err != nil {
			return err
		}
		d.unordered = d.unordered || unordered || i > 0 && (!last.Less(n.ID) || !d.Nodes[i-1].ID.Less(n.ID))
		if c.live > 0 {
			if length > 0 && !last.Less(first) {
				return ErrStream
			}
			last = c.id
		}
		if length == 0 && c.live > 0 {
			d.first = first
		}
		length += uint64(c.live)
		d.counts = append(d.counts, streamNode{id: n.ID, live: c.live, total: c.total})
	}
	if d.Uncounted {
		d.Added = d.Length
	}
	// Added has no upper bound: XSETID may set it to MaxInt64, and XADD then exceeds that.
	if length != d.Length || len(d.Nodes) > 0 && d.Last.Less(last) || d.Added < d.Length {
		return ErrStream
	}
	for i := range d.Groups {
		if err := d.Groups[i].check(); err != nil {
			return err
		}
	}
	if err := d.checkIdmp(); err != nil {
		return err
	}
	return distinct(d.Groups, func(g *StreamGroupData) []byte { return g.Name })
}

func (d *StreamData) checkIdmp() error {
	if h := d.Idmp; h != nil && (h.Seconds < 1 || h.Seconds > MaxIdmpSeconds || h.Size < 1 || h.Size > MaxIdmpSize) {
		return ErrStream
	}
	for _, p := range d.Producers {
		if err := distinct(p.IIDs, func(r *IIDData) []byte { return r.IID }); err != nil {
			return err
		}
	}
	return distinct(d.Producers, func(p *ProducerData) []byte { return p.Name })
}

// checkNode validates and normalizes n.Data. It returns the node's counts with its last live ID, its first live ID, and
// whether any ID is below the node's own. Deleted entries may be out of order, because XSETID can go back.
func checkNode(n *StreamNodeData) (c streamNode, first StreamID, unordered bool, err error) {
	p, err := Check(n.Data, math.MaxInt)
	if err != nil {
		return c, first, false, err
	}
	n.Data = p
	r := nodeReader{p: p, pos: p.First()}
	live, deleted, fields := r.int(), r.int(), r.int()
	if fields < 0 || fields > int64(len(p)) {
		return c, first, false, ErrStream
	}
	r.skip(int(fields))
	if r.int() != 0 || r.bad {
		return c, first, false, ErrStream
	}
	for !r.bad && !p.AtEnd(r.pos) {
		id, gone := r.entry(n.ID, int(fields))
		unordered = unordered || id.Less(n.ID)
		c.total++
		if !gone {
			if c.live > 0 && !c.id.Less(id) {
				return c, first, false, ErrStream
			}
			c.id = id
			if c.live == 0 {
				first = id
			}
			c.live++
		}
	}
	if r.bad || c.total == 0 || int64(c.live) != live || int64(c.total)-int64(c.live) != deleted {
		return c, first, false, ErrStream
	}
	return c, first, unordered, nil
}

// nodeReader reads an untrusted node.
type nodeReader struct {
	p   Packed
	pos Pos
	bad bool // an element was missing, or not an integer
}

func (r *nodeReader) int() int64 {
	if r.bad = r.bad || r.p.AtEnd(r.pos); r.bad {
		return 0
	}
	e := r.p.At(r.pos)
	r.bad = !e.IsInt
	r.pos = r.p.After(r.pos)
	return e.Int
}

func (r *nodeReader) skip(n int) {
	for ; n > 0; n-- {
		if r.bad = r.bad || r.p.AtEnd(r.pos); r.bad {
			return
		}
		r.pos = r.p.After(r.pos)
	}
}

// entry reads one entry. fields is the number of fields in the master entry.
func (r *nodeReader) entry(master StreamID, fields int) (id StreamID, deleted bool) {
	flags := r.int()
	id = StreamID{master.Ms + uint64(r.int()), master.Seq + uint64(r.int())} // the deltas may wrap, as in Redis
	elements := int64(3 + fields)
	if flags&entrySame != 0 {
		r.skip(fields)
	} else {
		n := r.int()
		if n < 0 || n > int64(len(r.p)) {
			r.bad = true
			return id, false
		}
		r.skip(2 * int(n))
		elements = 4 + 2*n
	}
	if r.int() != elements || flags&^(entryDeleted|entrySame) != 0 {
		r.bad = true
	}
	return id, flags&entryDeleted != 0
}

// check checks that every pending entry has one consumer, or is in Nacked.
func (g *StreamGroupData) check() error {
	if g.Read < ReadUnknown {
		g.Read = math.MaxInt64 // the source's counter overflowed: see SaturatingInc
	}
	if !ascending(g.Pending, func(p PendingData) StreamID { return p.ID }) {
		return ErrStream
	}
	for i := range g.Pending {
		if g.Pending[i].Count < 0 {
			g.Pending[i].Count = math.MaxInt64
		}
	}
	had := len(g.Nacked)
	for i := range g.Consumers {
		c := &g.Consumers[i]
		if !ascending(c.Pending, func(id StreamID) StreamID { return id }) || !g.assign(c.Pending, i+1) {
			return ErrStream
		}
		had += len(c.Pending)
	}
	if had != len(g.Pending) || !g.assign(g.Nacked, -1) {
		return ErrStream
	}
	return distinct(g.Consumers, func(c *StreamConsumerData) []byte { return c.Name })
}

func (g *StreamGroupData) find(id StreamID) (int, bool) {
	return slices.BinarySearchFunc(g.Pending, id, func(p PendingData, id StreamID) int { return p.ID.Compare(id) })
}

// assign sets the consumer of pending entries. It returns false if one is missing, or has been assigned before.
func (g *StreamGroupData) assign(ids []StreamID, consumer int) bool {
	for _, id := range ids {
		at, found := g.find(id)
		if !found || g.Pending[at].consumer != 0 {
			return false
		}
		g.Pending[at].consumer = consumer
	}
	return true
}

func ascending[T any](list []T, id func(T) StreamID) bool {
	for i := 1; i < len(list); i++ {
		if !id(list[i-1]).Less(id(list[i])) {
			return false
		}
	}
	return true
}

func distinct[T any](list []T, name func(*T) []byte) error {
	seen := make(map[string]struct{}, len(list))
	for i := range list {
		seen[string(name(&list[i]))] = struct{}{}
	}
	if len(seen) != len(list) {
		return ErrStream
	}
	return nil
}

func (d *StreamData) copyNodes(s *Stream) {
	for i, n := range d.counts {
		n.data = newSpan(&s.allocator, len(d.Nodes[i].Data), 0)
		copy(n.data.data(&s.allocator), d.Nodes[i].Data)
		s.push(n)
	}
}

func (d *StreamData) appendEntries(s *Stream) {
	var pairs [][]byte
	var buf []byte
	for i := range d.Nodes {
		p := Packed(d.Nodes[i].Data)
		h := readNodeHead(p)
		for pos := h.entries; !p.AtEnd(pos); {
			e := streamEntryAt(p, pos, &h, d.Nodes[i].ID)
			if e.flags&entryDeleted == 0 {
				it := StreamIter{p: p, head: h, entry: e, value: e.values, field: h.fieldAt}
				pairs = pairs[:0]
				for range e.fields {
					field, value := it.Pair()
					pairs = append(pairs, field.Append(nil), value.Append(nil))
				}
				buf = s.Append(e.id, pairs, buf)
			}
			pos = streamEntryEnd(p, &e)
		}
	}
}

// LoadStream builds a stream for a key of slot from d, which must have passed Check.
func (ks *Keyspace) LoadStream(slot uint16, d *StreamData) *Stream {
	s := ks.NewStream(slot)
	if d.unordered {
		d.appendEntries(s)
	} else {
		d.copyNodes(s)
	}
	s.length, s.last, s.first, s.maxDeleted, s.added = int(d.Length), d.Last, d.first, d.MaxDeleted, d.Added
	for i := range d.Groups {
		g := &d.Groups[i]
		if d.Uncounted {
			g.Read = s.readUpTo(g.Last)
		}
		to := s.AddGroup(g.Name, g.Last, g.Read)
		consumers := make([]*StreamConsumer, len(g.Consumers))
		for j := range g.Consumers {
			consumers[j] = to.AddConsumer(g.Consumers[j].Name, g.Consumers[j].Seen)
			consumers[j].Active = g.Consumers[j].Active
		}
		for _, p := range g.Pending {
			if p.consumer > 0 {
				to.Deliver(p.ID, consumers[p.consumer-1], p.Time, p.Count)
			}
		}
		for _, id := range g.Nacked {
			at, _ := g.find(id)
			to.Nack(id, g.Pending[at].Count)
		}
	}
	if d.Idmp != nil {
		s.ConfigureIdmp(d.Idmp.IdmpConfig)
		for _, p := range d.Producers {
			for _, r := range p.IIDs {
				s.RecordIID(p.Name, r.IID, r.Entry)
			}
		}
		if s.idmp = *d.Idmp; s.UsesIdmp() {
			s.noteNewState()
		}
	}
	return s
}
