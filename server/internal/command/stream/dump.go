package stream

import (
	"encoding/binary"
	"slices"

	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/rdb"
)

// Minimum encoded sizes, which bound the counts that a payload can claim.
const (
	streamIDBytes    = 16
	minNodeBytes     = 1 + streamIDBytes + 1
	minGroupBytes    = 4
	minPendingBytes  = streamIDBytes + 8 + 1
	minConsumerBytes = 1 + 8 + 1
	minProducerBytes = 2
	minIIDBytes      = 3
)

// formatOf returns the oldest type, from oldest on, that holds the stream's features.
func formatOf(s *store.Stream, oldest rdb.Type) rdb.Type {
	switch {
	case s.HasNacked():
		return rdb.TypeStreamListpacks5
	case s.UsesIdmp():
		return rdb.TypeStreamListpacks4
	}
	return oldest
}

// Encode prefers the format of Redis 7.0, although that lacks the consumers' active times.
func (Type) Encode(dst []byte, it store.Item) []byte {
	return AppendValue(dst, it, rdb.TypeStreamListpacks2)
}

// AppendValue appends a stream's RDB type and value, in the type oldest unless it needs a later one. It omits nodes
// without live entries, which a trim can leave behind, because Redis 8.8 refuses them.
func AppendValue(dst []byte, it store.Item, oldest rdb.Type) []byte {
	s := asStream(it)
	nodes := slices.DeleteFunc(nodeRange(0, s.Nodes()), func(i int) bool { return s.NodeLive(i) == 0 })
	return encodeNodes(dst, formatOf(s, oldest), s, nodes)
}

// EncodeExact keeps all nodes, and the active times of consumers.
func (Type) EncodeExact(dst []byte, it store.Item) []byte {
	s := asStream(it)
	return encodeNodes(dst, formatOf(s, rdb.TypeStreamListpacks3), s, nodeRange(0, s.Nodes()))
}

// nodeRange returns the indexes in [from, to).
func nodeRange(from, to int) []int {
	nodes := make([]int, to-from)
	for i := range nodes {
		nodes[i] = from + i
	}
	return nodes
}

// encodeNodes serializes a stream with only the given nodes.
func encodeNodes(dst []byte, code rdb.Type, s *store.Stream, nodes []int) []byte {
	return encodeGroups(encodeEntries(dst, code, s, nodes), code, s, encodeGroup)
}

// encodeEntries appends the part of a stream that precedes its groups, with only the given nodes.
func encodeEntries(dst []byte, code rdb.Type, s *store.Stream, nodes []int) []byte {
	length := 0
	dst = rdb.AppendType(dst, code)
	dst = rdb.AppendLength(dst, uint64(len(nodes)))
	for _, i := range nodes {
		length += s.NodeLive(i)
		id, node := s.Node(i)
		dst = rdb.AppendLength(dst, streamIDBytes)
		dst = appendRawID(dst, id)
		dst = rdb.AppendString(dst, node)
	}
	dst = rdb.AppendLength(dst, uint64(length))
	dst = appendIDLengths(dst, s.LastID())
	dst = appendIDLengths(dst, s.FirstID())
	dst = appendIDLengths(dst, s.MaxDeletedID())
	return rdb.AppendLength(dst, s.Added())
}

// encodeGroups appends the rest of a stream: its groups and IIDs.
func encodeGroups(dst []byte, code rdb.Type, s *store.Stream, group func([]byte, rdb.Type, *store.StreamGroup) []byte) []byte {
	dst = rdb.AppendLength(dst, uint64(len(s.Groups())))
	for _, g := range s.Groups() {
		dst = group(dst, code, g)
	}
	if code >= rdb.TypeStreamListpacks4 {
		dst = encodeIdmp(dst, s.Idmp(), s.Producers())
	}
	return dst
}

func encodeIdmp(dst []byte, h store.IdmpHead, producers []store.ProducerData) []byte {
	dst = rdb.AppendLength(dst, uint64(h.Seconds))
	dst = rdb.AppendLength(dst, uint64(h.Size))
	dst = rdb.AppendLength(dst, uint64(len(producers)))
	for _, p := range producers {
		dst = rdb.AppendString(dst, p.Name)
		dst = rdb.AppendLength(dst, uint64(len(p.IIDs)))
		for _, r := range p.IIDs {
			dst = appendIDLengths(rdb.AppendString(dst, r.IID), r.Entry)
		}
	}
	return rdb.AppendLength(rdb.AppendLength(dst, h.Added), h.Duplicates)
}

func encodeGroup(dst []byte, code rdb.Type, g *store.StreamGroup) []byte {
	dst = rdb.AppendString(dst, []byte(g.Name))
	dst = appendIDLengths(dst, g.Last)
	dst = rdb.AppendLength(dst, uint64(g.Read))
	dst = rdb.AppendLength(dst, uint64(g.Pending()))
	for p, found := g.NextPending(store.StreamID{}, nil); found; p, found = pendingAfter(g, p.ID, nil) {
		dst = appendRawID(dst, p.ID)
		dst = rdb.AppendInt64(dst, p.Time)
		dst = rdb.AppendLength(dst, uint64(p.Count))
	}
	dst = rdb.AppendLength(dst, uint64(len(g.Consumers())))
	for _, c := range g.Consumers() {
		dst = rdb.AppendString(dst, []byte(c.Name))
		dst = rdb.AppendInt64(dst, c.Seen)
		if code >= rdb.TypeStreamListpacks3 {
			dst = rdb.AppendInt64(dst, c.Active)
		}
		dst = rdb.AppendLength(dst, uint64(c.Pending()))
		for p, found := g.NextPending(store.StreamID{}, c); found; p, found = pendingAfter(g, p.ID, c) {
			dst = appendRawID(dst, p.ID)
		}
	}
	if code >= rdb.TypeStreamListpacks5 {
		dst = rdb.AppendLength(dst, uint64(g.Nacked()))
		for _, id := range g.NackedIDs() {
			dst = appendRawID(dst, id)
		}
	}
	return dst
}

// pendingAfter returns the first pending entry after id.
func pendingAfter(g *store.StreamGroup, id store.StreamID, of *store.StreamConsumer) (p store.PendingEntry, found bool) {
	if id, found = id.Next(); found {
		p, found = g.NextPending(id, of)
	}
	return p, found
}

func appendRawID(dst []byte, id store.StreamID) []byte {
	return binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(dst, id.Ms), id.Seq)
}

func appendIDLengths(dst []byte, id store.StreamID) []byte {
	return rdb.AppendLength(rdb.AppendLength(dst, id.Ms), id.Seq)
}

// payloadReader reads a stream payload. Its error is sticky.
type payloadReader struct {
	*rdb.Reader
	err error
}

func (r *payloadReader) length() (n uint64) {
	if r.err == nil {
		n, r.err = r.Length()
	}
	return n
}

func (r *payloadReader) count(size int) (n int) {
	if r.err == nil {
		n, r.err = r.Count(size)
	}
	return n
}

func (r *payloadReader) str() (b []byte) {
	if r.err == nil {
		b, r.err = r.String(nil)
	}
	return b
}

func (r *payloadReader) time() (n int64) {
	if r.err == nil {
		n, r.err = r.Int64()
	}
	return n
}

func (r *payloadReader) lengths() store.StreamID {
	return store.StreamID{Ms: r.length(), Seq: r.length()}
}

func (r *payloadReader) rawID() (id store.StreamID) {
	if r.err != nil {
		return id
	}
	var b []byte
	if b, r.err = r.Raw(streamIDBytes); r.err == nil {
		id = parseRawID(b)
	}
	return id
}

func parseRawID(b []byte) store.StreamID {
	return store.StreamID{Ms: binary.BigEndian.Uint64(b), Seq: binary.BigEndian.Uint64(b[8:])}
}

// Decode reads and validates a payload.
func (Type) Decode(code rdb.Type, from *rdb.Reader) (command.Restored, error) {
	r := payloadReader{Reader: from}
	d := &store.StreamData{Uncounted: code == rdb.TypeStreamListpacks}
	for range r.count(minNodeBytes) {
		id, node := r.str(), r.str()
		if r.err != nil || len(id) != streamIDBytes {
			return nil, rdb.ErrFormat
		}
		d.Nodes = append(d.Nodes, store.StreamNodeData{ID: parseRawID(id), Data: node})
	}
	d.Length = r.length()
	d.Last = r.lengths()
	if !d.Uncounted {
		r.lengths() // skip the first ID, which is recomputed
		d.MaxDeleted = r.lengths()
		d.Added = r.length()
	}
	for n := r.count(minGroupBytes); n > 0 && r.err == nil; n-- {
		d.Groups = append(d.Groups, r.group(code))
	}
	if code >= rdb.TypeStreamListpacks4 {
		r.idmp(d)
	}
	if r.err != nil {
		return nil, r.err
	}
	if err := d.Check(); err != nil {
		return nil, rdb.ErrFormat
	}
	return restored{d}, nil
}

func (r *payloadReader) group(code rdb.Type) (g store.StreamGroupData) {
	g.Name = r.str()
	g.Last = r.lengths()
	if code != rdb.TypeStreamListpacks {
		g.Read = int64(r.length())
	}
	for n := r.count(minPendingBytes); n > 0 && r.err == nil; n-- {
		g.Pending = append(g.Pending, store.PendingData{ID: r.rawID(), Time: r.time(), Count: int64(r.length())})
	}
	for n := r.count(minConsumerBytes); n > 0 && r.err == nil; n-- {
		c := store.StreamConsumerData{Name: r.str(), Seen: r.time()}
		c.Active = c.Seen // older formats lack the active time
		if code >= rdb.TypeStreamListpacks3 {
			c.Active = r.time()
		}
		c.Pending = r.rawIDs()
		g.Consumers = append(g.Consumers, c)
	}
	if code >= rdb.TypeStreamListpacks5 {
		g.Nacked = r.rawIDs()
	}
	return g
}

func (r *payloadReader) rawIDs() (ids []store.StreamID) {
	for n := r.count(streamIDBytes); n > 0 && r.err == nil; n-- {
		ids = append(ids, r.rawID())
	}
	return ids
}

func (r *payloadReader) idmp(d *store.StreamData) {
	config := store.IdmpConfig{Seconds: int64(r.length()), Size: int64(r.length())}
	for n := r.count(minProducerBytes); n > 0 && r.err == nil; n-- {
		p := store.ProducerData{Name: r.str()}
		for n := r.count(minIIDBytes); n > 0 && r.err == nil; n-- {
			p.IIDs = append(p.IIDs, store.IIDData{IID: r.str(), Entry: r.lengths()})
		}
		d.Producers = append(d.Producers, p)
	}
	d.Idmp = &store.IdmpHead{IdmpConfig: config, Added: r.length(), Duplicates: r.length()}
}

type restored struct{ *store.StreamData }

func (s restored) Create(c *command.Ctx, r store.Ref, it store.Item, at int64, _ bool) store.Item {
	o := c.KS.LoadStream(r.Slot, s.StreamData)
	it = c.KS.SetObject(r, it, o, at, c.Now)
	o.MarkAccounted()
	return it
}

func (s restored) BlockBytes() (n int) {
	for i := range s.Nodes {
		n += store.BlocksFor(len(s.Nodes[i].Data))
	}
	for i := range s.Groups {
		n += len(s.Groups[i].Pending) * store.BlocksFor(0)
	}
	return n
}
