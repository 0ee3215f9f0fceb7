package command

import (
	"strconv"

	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/rdb"
	"github.com/ringcache/ringcache/server/resp"
)

// ChunkEncoder encodes a large collection for a replica in chunks. A [KeyEncoder] would hold the latch too long, and
// its output might not fit in a frame. The first chunk is a RESTORE with the large encoding, and the others are
// ordinary commands that add elements. If the collection changes between chunks, the transfer may have to restart: see
// Follow.
type Pieces struct {
	of     store.Object // nil before the first chunk
	again  bool
	loose  bool   // chunks are in the order of the members' hashes
	at     int    // elements sent, for ordered collections
	strays int    // extra elements at the tail of the replica's list: see Follow
	from   uint64 // next hash to scan, if hashOrder is set

	num      [24]byte
	payload  []byte
	args     [][]byte
	elements [][]byte // the current chunk; for a hash, alternating fields and values
	scores   []float64
	expiries []int64 // expiry of each hash field
	size     int     // bytes of the elements
}

var zaddName = []byte("ZADD")

// maxChunkElements limits a chunk. Hash fields and values count separately.
const maxPieceElements = 1 << 14

// chunkScanCount is about how many elements are scanned between checks of the chunk's size.
const pieceLook = 16

// IsChunkable reports whether the item is a large collection or, if streams is set, a stream. Stream chunks need
// protocol level 2, because they must preserve node boundaries: trimming removes whole nodes.
func HasPieces(it store.Item, streams bool) bool {
	return it.Object() != nil && it.Encoding() != store.EncListpackEx && (streams || it.Type() != store.TypeStream)
}

// Restart starts the collection over. A sorted set is then sent in hash order. Score order loads faster, but a score
// update can move a member into the range that was already sent.
func (p *Pieces) Restart() { *p = Pieces{again: p.of != nil || p.again} }

// Continues reports whether the transfer began with this very value, and not with an earlier value of the key.
func (p *Pieces) Continues(it store.Item) bool { return p.of != nil && p.of == it.Object() }

// Next emits the effects of the next chunk, of about the given size and at least one element, and reports whether it
// was the last. The item must be chunkable, and the caller must hold its latch. Emitted arguments are valid only during
// the callback.
func (p *Pieces) Next(it store.Item, bytes int, emit func(args [][]byte)) (done bool) {
	var code rdb.Type
	var verb []byte
	switch it.Type() {
	case store.TypeStream:
		return p.stream(it, bytes, emit)
	case store.TypeList:
		code, verb = rdbList, rpushName
		p.popStrays(it, emit)
		if done = p.list(it, bytes); len(p.elements) == 0 {
			return done // all unsent elements have been removed
		}
	case store.TypeSet:
		code, verb = rdbSet, saddName
		done = p.set(it, bytes)
	case store.TypeZset:
		code, verb = rdbZset2, zaddName
		done = p.zset(it, bytes)
	default:
		code, verb = rdbHash, hsetName
		done = p.hash(it, bytes)
	}
	if p.of != nil {
		emit(p.addition(it, verb))
	} else {
		emit(p.beginning(it, code))
		p.of, p.loose = it.Object(), it.Type() != store.TypeList && (p.again || it.Type() != store.TypeZset)
	}
	for i, at := range p.expiries {
		if at != 0 {
			emit(append(p.args[:0], hpexpireatName, it.Key(), strconv.AppendInt(p.num[:0], at, 10), fieldsName, one, p.elements[2*i]))
		}
	}
	// The replica's partial value may have become empty, and lost its TTL.
	if at := it.ExpireAt(); done && p.loose && at != 0 {
		emit(append(p.args[:0], pexpireatName, it.Key(), strconv.AppendInt(p.num[:0], at, 10)))
	}
	clear(p.elements)
	clear(p.args[:cap(p.args)])
	p.elements, p.scores, p.expiries, p.size = p.elements[:0], p.scores[:0], p.expiries[:0], 0
	return done
}

func (p *Pieces) beginning(it store.Item, code rdb.Type) [][]byte {
	n := len(p.elements)
	if code == rdbHash {
		n /= 2
	}
	b := rdb.AppendLength(rdb.AppendType(p.payload[:0], code), uint64(n)) //nolint:gosec // not negative
	for i, e := range p.elements {
		if b = rdb.AppendString(b, e); code == rdbZset2 {
			b = rdb.AppendFloat64(b, p.scores[i])
		}
	}
	p.payload = rdb.AppendFooter(b, 0)
	p.args = append(p.args[:0], restoreName, it.Key(), strconv.AppendInt(p.num[:0], it.ExpireAt(), 10), p.payload, replaceName, absttlName, largeName)
	return p.args
}

func (p *Pieces) addition(it store.Item, verb []byte) [][]byte {
	p.args = append(p.args[:0], verb, it.Key())
	for i, e := range p.elements {
		if len(p.scores) > 0 {
			p.args = append(p.args, strconv.AppendFloat(nil, p.scores[i], 'g', -1, 64))
		}
		p.args = append(p.args, e)
	}
	return p.args
}

func (p *Pieces) add(e store.Element) {
	text := e.Str
	if e.IsInt {
		text = e.Append(nil)
	}
	p.elements = append(p.elements, text)
	p.size += len(text)
}

func (p *Pieces) full(bytes int) bool { return p.size >= bytes || len(p.elements) >= maxPieceElements }

func (p *Pieces) list(it store.Item, bytes int) (done bool) {
	l := store.ListOf(it)
	l.Scan(p.at, l.Len()-p.at, func(e store.Element) bool {
		p.add(e)
		p.at++
		return !p.full(bytes)
	})
	return p.at == l.Len()
}

func (p *Pieces) zset(it store.Item, bytes int) (done bool) {
	s := store.ScoresOf(it)
	if p.again {
		for !done && !p.full(bytes) {
			p.from, done = s.Scan(p.from, pieceLook, func(e store.Element, score float64) {
				p.add(e)
				p.scores = append(p.scores, score)
			})
		}
		return done
	}
	members := s.Range(p.at, s.Len()-p.at, false)
	for !p.full(bytes) {
		e, score, ok := members.Next()
		if !ok {
			break
		}
		p.add(e)
		p.scores = append(p.scores, score)
		p.at++
	}
	return p.at == s.Len()
}

func (p *Pieces) set(it store.Item, bytes int) (done bool) {
	m := store.MembersOf(it)
	for !done && !p.full(bytes) {
		p.from, done = m.Scan(p.from, pieceLook, p.add)
	}
	return done
}

func (p *Pieces) hash(it store.Item, bytes int) (done bool) {
	h := it.Hash()
	for !done && !p.full(bytes) {
		p.from, done = h.ScanExpiry(p.from, pieceLook, func(field, val store.Element, at int64) {
			p.add(field)
			p.add(val)
			p.expiries = append(p.expiries, at)
		})
	}
	return done
}

var extendName = []byte("EXTEND")

// stream implements Next for streams. The first chunk has all groups and some nodes, and later chunks add nodes.
func (p *Pieces) stream(it store.Item, bytes int, emit func(args [][]byte)) (done bool) {
	s := asStream(it)
	from := p.at
	for size := 0; p.at < s.Nodes() && (p.at == from || size < bytes); p.at++ {
		_, node := s.Node(p.at)
		size += len(node)
	}
	groups, last := s.Groups(), replaceName
	if p.of != nil {
		groups, last = nil, extendName
	}
	p.payload = rdb.AppendFooter(encodeNodes(p.payload[:0], rdb.TypeStreamListpacks3, s, from, p.at, groups), 0)
	p.of = it.Object()
	emit(append(p.args[:0], restoreName, it.Key(), strconv.AppendInt(p.num[:0], it.ExpireAt(), 10), p.payload, absttlName, last))
	return p.at == s.Nodes()
}

// extendStream appends the nodes of a chunk to an existing stream.
func extendValue(c *Ctx, r store.Ref, it store.Item, val restored) {
	more, isStream := val.(restoredStream)
	if !isStream || !it.Exists() || it.Type() != store.TypeStream {
		c.Out.Error(resp.ErrWrongType)
		return
	}
	s := asStream(it)
	if !s.Extend(more.StreamData) {
		c.Out.Error(errAddSmaller)
		return
	}
	s.Settle(r)
	c.Out.OK()
}
