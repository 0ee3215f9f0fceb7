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
type ChunkEncoder struct {
	object    store.Object // nil before the first chunk
	restarted bool
	hashOrder bool   // chunks are in the order of the members' hashes
	sent      int    // elements sent, for ordered collections
	surplus   int    // extra elements at the tail of the replica's list: see Follow
	cursor    uint64 // next hash to scan, if hashOrder is set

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
const maxChunkElements = 1 << 14

// chunkScanCount is about how many elements are scanned between checks of the chunk's size.
const chunkScanCount = 16

// IsChunkable reports whether the item is a large collection or, if streams is set, a stream. Stream chunks need
// protocol level 2, because they must preserve node boundaries: trimming removes whole nodes.
func IsChunkable(it store.Item, streams bool) bool {
	return it.Object() != nil && it.Encoding() != store.EncListpackEx && (streams || it.Type() != store.TypeStream)
}

// Restart starts the collection over. A sorted set is then sent in hash order. Score order loads faster, but a score
// update can move a member into the range that was already sent.
func (ce *ChunkEncoder) Restart() { *ce = ChunkEncoder{restarted: ce.object != nil || ce.restarted} }

// Continues reports whether the transfer began with this very value, and not with an earlier value of the key.
func (ce *ChunkEncoder) Continues(it store.Item) bool {
	return ce.object != nil && ce.object == it.Object()
}

// Next emits the effects of the next chunk, of about the given size and at least one element, and reports whether it
// was the last. The item must be chunkable, and the caller must hold its latch. Emitted arguments are valid only during
// the callback.
func (ce *ChunkEncoder) Next(it store.Item, bytes int, emit func(args [][]byte)) (done bool) {
	var code rdb.Type
	var verb []byte
	switch it.Type() {
	case store.TypeStream:
		return ce.stream(it, bytes, emit)
	case store.TypeList:
		code, verb = rdb.TypeList, rpushName
		ce.popSurplus(it, emit)
		if done = ce.list(it, bytes); len(ce.elements) == 0 {
			return done // all unsent elements have been removed
		}
	case store.TypeSet:
		code, verb = rdb.TypeSet, saddName
		done = ce.set(it, bytes)
	case store.TypeZset:
		code, verb = rdb.TypeZset2, zaddName
		done = ce.zset(it, bytes)
	default:
		code, verb = rdb.TypeHash, hsetName
		done = ce.hash(it, bytes)
	}
	if ce.object != nil {
		emit(ce.nextEffect(it, verb))
	} else {
		emit(ce.firstEffect(it, code))
		ce.object, ce.hashOrder = it.Object(), it.Type() != store.TypeList && (ce.restarted || it.Type() != store.TypeZset)
	}
	for i, at := range ce.expiries {
		if at != 0 {
			emit(append(ce.args[:0], hpexpireatName, it.Key(), strconv.AppendInt(ce.num[:0], at, 10), fieldsName, one, ce.elements[2*i]))
		}
	}
	// The replica's partial value may have become empty, and lost its TTL.
	if at := it.ExpireAt(); done && ce.hashOrder && at != 0 {
		emit(append(ce.args[:0], pexpireatName, it.Key(), strconv.AppendInt(ce.num[:0], at, 10)))
	}
	clear(ce.elements)
	clear(ce.args[:cap(ce.args)])
	ce.elements, ce.scores, ce.expiries, ce.size = ce.elements[:0], ce.scores[:0], ce.expiries[:0], 0
	return done
}

func (ce *ChunkEncoder) firstEffect(it store.Item, code rdb.Type) [][]byte {
	n := len(ce.elements)
	if code == rdb.TypeHash {
		n /= 2
	}
	b := rdb.AppendLength(rdb.AppendType(ce.payload[:0], code), uint64(n))
	for i, e := range ce.elements {
		if b = rdb.AppendString(b, e); code == rdb.TypeZset2 {
			b = rdb.AppendFloat64(b, ce.scores[i])
		}
	}
	ce.payload = rdb.AppendFooter(b, 0)
	ce.args = append(ce.args[:0], restoreName, it.Key(), strconv.AppendInt(ce.num[:0], it.ExpireAt(), 10), ce.payload, replaceName, absttlName, largeName)
	return ce.args
}

func (ce *ChunkEncoder) nextEffect(it store.Item, verb []byte) [][]byte {
	ce.args = append(ce.args[:0], verb, it.Key())
	for i, e := range ce.elements {
		if len(ce.scores) > 0 {
			ce.args = append(ce.args, strconv.AppendFloat(nil, ce.scores[i], 'g', -1, 64))
		}
		ce.args = append(ce.args, e)
	}
	return ce.args
}

func (ce *ChunkEncoder) add(e store.Element) {
	text := e.Str
	if e.IsInt {
		text = e.Append(nil)
	}
	ce.elements = append(ce.elements, text)
	ce.size += len(text)
}

func (ce *ChunkEncoder) full(bytes int) bool {
	return ce.size >= bytes || len(ce.elements) >= maxChunkElements
}

func (ce *ChunkEncoder) list(it store.Item, bytes int) (done bool) {
	l := store.ListOf(it)
	l.Scan(ce.sent, l.Len()-ce.sent, func(e store.Element) bool {
		ce.add(e)
		ce.sent++
		return !ce.full(bytes)
	})
	return ce.sent == l.Len()
}

func (ce *ChunkEncoder) zset(it store.Item, bytes int) (done bool) {
	s := store.ScoresOf(it)
	if ce.restarted {
		for !done && !ce.full(bytes) {
			ce.cursor, done = s.Scan(ce.cursor, chunkScanCount, func(e store.Element, score float64) {
				ce.add(e)
				ce.scores = append(ce.scores, score)
			})
		}
		return done
	}
	members := s.Range(ce.sent, s.Len()-ce.sent, false)
	for !ce.full(bytes) {
		e, score, ok := members.Next()
		if !ok {
			break
		}
		ce.add(e)
		ce.scores = append(ce.scores, score)
		ce.sent++
	}
	return ce.sent == s.Len()
}

func (ce *ChunkEncoder) set(it store.Item, bytes int) (done bool) {
	m := store.MembersOf(it)
	for !done && !ce.full(bytes) {
		ce.cursor, done = m.Scan(ce.cursor, chunkScanCount, ce.add)
	}
	return done
}

func (ce *ChunkEncoder) hash(it store.Item, bytes int) (done bool) {
	h := it.Hash()
	for !done && !ce.full(bytes) {
		ce.cursor, done = h.ScanExpiry(ce.cursor, chunkScanCount, func(field, val store.Element, at int64) {
			ce.add(field)
			ce.add(val)
			ce.expiries = append(ce.expiries, at)
		})
	}
	return done
}

var extendName = []byte("EXTEND")

// stream implements Next for streams. The first chunk has all groups and IIDs, and some nodes. Later ones add nodes.
func (ce *ChunkEncoder) stream(it store.Item, bytes int, emit func(args [][]byte)) (done bool) {
	s := asStream(it)
	from := ce.sent
	for size := 0; ce.sent < s.Nodes() && (ce.sent == from || size < bytes); ce.sent++ {
		_, node := s.Node(ce.sent)
		size += len(node)
	}
	code, groups, last := streamFormat(s, rdb.TypeStreamListpacks3), s.Groups(), replaceName
	if ce.object != nil {
		code, groups, last = rdb.TypeStreamListpacks3, nil, extendName
	}
	ce.payload = rdb.AppendFooter(encodeNodes(ce.payload[:0], code, s, nodeRange(from, ce.sent), groups), 0)
	ce.object = it.Object()
	emit(append(ce.args[:0], restoreName, it.Key(), strconv.AppendInt(ce.num[:0], it.ExpireAt(), 10), ce.payload, absttlName, last))
	return ce.sent == s.Nodes()
}

// extendStream appends the nodes of a chunk to an existing stream.
func extendStream(c *Ctx, r store.Ref, it store.Item, val restored) {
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
	s.SyncUsage(r)
	c.Out.OK()
}
