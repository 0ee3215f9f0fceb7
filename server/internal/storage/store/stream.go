package store

import (
	"encoding/binary"
	"slices"
	"unsafe"

	"github.com/ringcache/ringcache/internal/listpack"
)

// Stream is a Redis stream: consumer groups, and a sorted directory of nodes of about a hundred entries each. Node
// boundaries and tombstones follow Redis exactly, because DUMP and approximate trimming expose them. The caller must
// hold the shard's latch, and call SyncUsage after changes.
type Stream struct {
	allocator
	streamHead
	nodes  []streamNode
	groups []*StreamGroup // sorted by name
	iids   *idmpTable     // nil without IIDs
	heap   int            // bytes of the Go heap: directories, groups, consumers, IIDs
}

// streamHead holds a stream's metadata.
type streamHead struct {
	length     int
	last       StreamID // greatest ID ever added, or set by XSETID
	first      StreamID // ID of the first entry; 0-0 if empty
	maxDeleted StreamID // greatest ID deleted by XDEL, or set by XSETID
	added      uint64   // entries ever added, or set by XSETID
	idmp       IdmpHead
}

const (
	streamHeader   = int(unsafe.Sizeof(Stream{})) + objectOverhead // bytes
	streamNodeSize = int(unsafe.Sizeof(streamNode{}))
)

// NewStream returns an empty stream for a key of slot.
func (ks *Keyspace) NewStream(slot uint16) *Stream {
	s := &Stream{allocator: ks.newAllocator(slot)}
	s.idmp.IdmpConfig = DefaultIdmp
	s.account(streamHeader)
	return s
}

// HadNewStreams reports whether any stream has ever had state of XADD IDMP, XCFGSET or XNACK, which 0.2.0 cannot hold.
func (ks *Keyspace) HadNewStreams() bool { return ks.newStreams.Load() }

func (s *Stream) noteNewState() {
	if !s.ks.newStreams.Load() { // a store would contend for the cache line
		s.ks.newStreams.Store(true)
	}
}

// SyncUsage charges r's slot for the stream's change in size.
func (s *Stream) SyncUsage(r Ref) { s.syncUsage(r) }

// MarkAccounted records that SetObject has charged the slot for the stream's current size.
func (s *Stream) MarkAccounted() { s.markAccounted() }

// account adds delta bytes of Go heap to the stream's size.
func (s *Stream) account(delta int) {
	s.heap += delta
	s.bytes += delta
}

// Type returns TypeStream.
func (s *Stream) Type() Type { return TypeStream }

// Encoding returns EncStream.
func (s *Stream) Encoding() Encoding { return EncStream }

// Len returns the number of entries.
func (s *Stream) Len() int { return s.length }

// Nodes returns the number of nodes.
func (s *Stream) Nodes() int { return len(s.nodes) }

// Node returns the ID and listpack of node i, valid until the next change.
func (s *Stream) Node(i int) (StreamID, Packed) { return s.nodes[i].id, s.packed(i) }

// LastID returns the greatest ID ever added, or the one set by XSETID.
func (s *Stream) LastID() StreamID { return s.last }

// FirstID returns the ID of the first entry, or 0-0.
func (s *Stream) FirstID() StreamID { return s.first }

// MaxDeletedID returns the greatest ID deleted by XDEL, or the one set by XSETID.
func (s *Stream) MaxDeletedID() StreamID { return s.maxDeleted }

// Added returns the number of entries ever added, or the one set by XSETID.
func (s *Stream) Added() uint64 { return s.added }

// SetID implements XSETID. It ignores a negative added and a zero maxDeleted.
func (s *Stream) SetID(last StreamID, added int64, maxDeleted StreamID) {
	s.last = last
	if added >= 0 {
		s.added = uint64(added)
	}
	if !maxDeleted.Zero() {
		s.maxDeleted = maxDeleted
	}
}

func (s *Stream) packed(i int) Packed { return Packed(s.nodes[i].data.data(&s.allocator)) }

// Append adds an entry of field-value pairs. id must exceed LastID. buf is scratch space, and is returned for reuse.
func (s *Stream) Append(id StreamID, pairs [][]byte, buf []byte) []byte {
	size := 0
	for _, p := range pairs {
		size += len(p)
	}
	limit := s.ks.Thresholds().StreamBytes
	if limit <= 0 || limit > listpack.MaxSize {
		limit = listpack.MaxSize
	}
	for i := len(s.nodes) - 1; i >= 0 && id.Less(s.nodes[i].id); i-- {
		s.dropNodes(i, i+1) // XSETID went back before this node, which holds only tombstones
	}
	if s.full(size, limit) {
		buf = newNodeBytes(buf[:0], pairs)
		data := newSpan(&s.allocator, len(buf), min(len(buf)/2, max(0, limit-len(buf))))
		copy(data.data(&s.allocator), buf)
		s.push(streamNode{id: id, data: data, live: 1, total: 1})
		if s.log != nil {
			s.log.recordStream(streamChange{kind: undoNewNode, id: id})
		}
	} else {
		s.report(func(c *Cursor) { c.reopenLastNode(s) })
		buf = s.extend(&s.nodes[len(s.nodes)-1], id, pairs, buf[:0], limit)
	}
	s.length++
	s.added++
	s.last = id
	if s.length == 1 {
		s.first = id
	}
	return buf
}

// full reports whether an entry of size bytes needs a new node. If so, it frees the last node's spare capacity.
func (s *Stream) full(size, limit int) bool {
	if len(s.nodes) == 0 {
		return true
	}
	n := &s.nodes[len(s.nodes)-1]
	entries := s.ks.Thresholds().StreamLength
	if int(n.data.n)+size < limit && (entries <= 0 || int(n.total) < entries) {
		return false
	}
	n.data.shrinkToFit(&s.allocator)
	return true
}

// extend adds an entry to a node.
func (s *Stream) extend(n *streamNode, id StreamID, pairs [][]byte, buf []byte, limit int) []byte {
	if s.log != nil {
		s.log.recordNode(s, n)
	}
	p := Packed(n.data.data(&s.allocator))
	h := readNodeHead(p)
	delta := StreamID{id.Ms - n.id.Ms, id.Seq - n.id.Seq}
	buf, elements := appendEntry(buf, delta, pairs, sameFields(p, &h, pairs))
	elements += p.Count() // Recount caps the sum, so an unknown count stays unknown
	was := len(p)
	size := was + len(buf)
	p = Packed(n.data.resize(&s.allocator, size, min(size/2, max(0, limit-size))))
	copy(p[was-1:], buf)
	p[size-1] = listpack.Terminator
	p.Recount(elements)
	n.live++
	n.total++
	s.setNodeInt(n, listpack.HeaderSize, int64(n.live))
	return buf
}

// setNodeInt replaces the integer at pos, and returns how far the following bytes shifted.
func (s *Stream) setNodeInt(n *streamNode, pos Pos, v int64) (moved int) {
	p := Packed(n.data.data(&s.allocator))
	e := listpack.EncodeInt(v)
	next := int(p.After(pos))
	moved = int(pos) + e.Size() - next
	if moved != 0 {
		was := len(p)
		if moved > 0 {
			p = Packed(n.data.resize(&s.allocator, was+moved, 0))
		}
		copy(p[next+moved:], p[next:was])
		if moved < 0 {
			p = Packed(n.data.resize(&s.allocator, was+moved, 0))
		}
		binary.LittleEndian.PutUint32(p, uint32(len(p)))
	}
	e.Put(p[pos:])
	return moved
}

// setCounts writes the live and deleted counts into a node's master entry.
func (s *Stream) setCounts(n *streamNode) {
	s.setNodeInt(n, listpack.HeaderSize, int64(n.live))
	p := Packed(n.data.data(&s.allocator))
	s.setNodeInt(n, p.After(listpack.HeaderSize), int64(n.total-n.live))
}

func (s *Stream) push(n streamNode) {
	was := cap(s.nodes)
	s.nodes = append(s.nodes, n)
	s.account((cap(s.nodes) - was) * streamNodeSize)
}

// dropNodes removes nodes [i, j).
func (s *Stream) dropNodes(i, j int) {
	s.report(func(c *Cursor) { c.dropNodes(s, i, j) })
	if s.log != nil {
		s.log.recordDropNodes(s, i, j)
	} else {
		for k := i; k < j; k++ {
			s.nodes[k].data.free(&s.allocator)
		}
	}
	was := cap(s.nodes)
	if i < len(s.nodes)-j { // close the gap by moving the side with fewer nodes
		copy(s.nodes[j-i:j], s.nodes[:i])
		s.nodes = s.nodes[j-i:]
	} else {
		s.nodes = append(s.nodes[:i], s.nodes[j:]...)
	}
	if cap(s.nodes) > 4*len(s.nodes)+32 {
		s.nodes = append(make([]streamNode, 0, len(s.nodes)+len(s.nodes)/4), s.nodes...)
	}
	s.account((cap(s.nodes) - was) * streamNodeSize)
}

// nodeFor returns the index of the last node that starts at or before id, or -1.
func (s *Stream) nodeFor(id StreamID) int {
	if n := len(s.nodes); n > 0 && !id.Less(s.nodes[n-1].id) {
		return n - 1
	}
	i, found := slices.BinarySearchFunc(s.nodes, id, func(n streamNode, id StreamID) int { return n.id.Compare(id) })
	if found {
		return i
	}
	return i - 1
}

// Has reports whether there is an entry with the id.
func (s *Stream) Has(id StreamID) bool {
	it := s.Iter(id, id, false)
	return it.Next()
}

// Delete deletes the entry with an id, if there is one.
func (s *Stream) Delete(id StreamID) bool {
	it := s.Iter(id, id, false)
	if !it.Next() {
		return false
	}
	s.report(func(c *Cursor) { c.deleteEntry(s, id) })
	if n := &s.nodes[it.node]; n.live == 1 {
		s.dropNodes(it.node, it.node+1)
	} else {
		if s.log != nil {
			s.log.recordNode(s, n)
		}
		s.setNodeInt(n, it.flagsAt, it.entry.flags|entryDeleted)
		n.live--
		s.setCounts(n)
	}
	s.length--
	if s.maxDeleted.Less(id) {
		s.maxDeleted = id
	}
	if id == s.first {
		s.setFirst()
	}
	return true
}

// setFirst recomputes s.first.
func (s *Stream) setFirst() {
	s.first = StreamID{}
	if s.length > 0 {
		it := s.Iter(StreamID{}, MaxStreamID, false)
		it.Next()
		s.first = it.ID()
	}
}

// LastEntry returns the ID of the last entry, or false if the stream is empty.
func (s *Stream) LastEntry() (StreamID, bool) {
	if s.length == 0 {
		return StreamID{}, false
	}
	it := s.Iter(StreamID{}, MaxStreamID, true)
	it.Next()
	return it.ID(), true
}

// Release implements [Object].
func (s *Stream) Release(budget int) (done bool) {
	const block = 4 // budget cost of freeing one block
	for ; budget > 0 && len(s.nodes) > 0; budget -= block {
		n := len(s.nodes) - 1
		s.nodes[n].data.free(&s.allocator)
		s.nodes = s.nodes[:n]
	}
	for ; budget > 0 && len(s.groups) > 0; budget -= block {
		n := len(s.groups) - 1
		if s.groups[n].release(s) {
			s.groups[n] = nil
			s.groups = s.groups[:n]
		}
	}
	if len(s.nodes)+len(s.groups) > 0 {
		return false
	}
	s.nodes, s.groups, s.iids = nil, nil, nil
	s.account(-s.heap)
	return true
}

// Evacuate implements [Object]. The cursor counts the nodes, and then the groups' chunks.
func (s *Stream) Evacuate(from uint64, budget int) (looked int, next uint64) {
	at := int(from)
	for ; at < len(s.nodes); at++ {
		if looked >= budget {
			return looked, uint64(at)
		}
		s.nodes[at].data.evacuate(&s.allocator)
		looked++
	}
	end := len(s.nodes)
	for _, g := range s.groups {
		for _, c := range g.chunkLists() {
			for i := max(0, at-end); i < c.chunks(); i++ {
				if looked >= budget {
					return looked, uint64(end + i)
				}
				c.evacuate(&s.allocator, i)
				looked++
			}
			end += c.chunks()
			looked++
		}
	}
	return looked, 0
}
