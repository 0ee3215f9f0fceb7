package command

import (
	"strconv"

	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/rdb"
	"github.com/ringcache/ringcache/server/resp"
)

// Pieces sends a large collection as effects that make a copy of it, some elements at a time. A [Whole] would hold the
// slot's lock until all of it has been read, and might not fit into a frame. The first piece is a RESTORE, which makes the
// key anew in its large form. The others are commands that add to it, which every version knows. If the collection changes
// between two pieces, it has to begin again: see Restart, and Follows.
type Pieces struct {
	of     store.Object // nil = it has not begun
	again  bool         // not for the first time
	loose  bool         // pieces are by the members' hashes
	at     int          // elements that have been sent, of what has an order
	strays int          // elements that the copy of a list has behind these: see Follows
	from   uint64       // the hash from which to go on, of what has none

	num      [24]byte
	payload  []byte
	args     [][]byte
	elements [][]byte // of the piece: for a hash fields and values in turn, for a sorted set members
	scores   []float64
	expiries []int64 // of fields
	size     int     // bytes of the elements
}

var zaddName = []byte("ZADD")

// maxPieceElements bounds the elements of a piece; fields and values count apart.
const maxPieceElements = 1 << 14

// pieceLook is about how many elements without an order are looked at before their size is known.
const pieceLook = 16

// HasPieces reports whether a value can be sent in pieces: it is a large collection or, if streams is set, a stream. The
// pieces of streams need protocol level 2, because a copy must have the same nodes as the stream: trimming removes whole
// nodes.
func HasPieces(it store.Item, streams bool) bool {
	return it.Object() != nil && it.Encoding() != store.EncListpackEx && (streams || it.Type() != store.TypeStream)
}

// Restart begins the collection again. From then on, a sorted set is sent in the order of its members' hashes. In the
// order of scores a copy is made in less time, but a change may move a member to where the pieces have already been.
func (p *Pieces) Restart() { *p = Pieces{again: p.of != nil || p.again} }

// Continues reports whether a piece of this item has been sent, and not of an earlier item with the same key.
func (p *Pieces) Continues(it store.Item) bool { return p.of != nil && p.of == it.Object() }

// Next calls emit with the effects of the next piece, of about so many bytes and at least one element. HasPieces must have
// returned true for the item. Next reports whether this was the last piece. The caller holds the lock of the item's slot.
// What is emitted is valid only during the call.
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
			return done // the list has lost all that the copy lacked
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
	if at := it.ExpireAt(); done && p.loose && at != 0 { // the copy's part may have been empty for a moment, and its expiry gone
		emit(append(p.args[:0], pexpireatName, it.Key(), strconv.AppendInt(p.num[:0], at, 10)))
	}
	clear(p.elements)
	clear(p.args[:cap(p.args)])
	p.elements, p.scores, p.expiries, p.size = p.elements[:0], p.scores[:0], p.expiries[:0], 0
	return done
}

// beginning is the effect of the first piece.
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

// addition is the effect of any other.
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

// add adds an element to the piece.
func (p *Pieces) add(e store.Element) {
	text := e.Str
	if e.IsInt {
		text = e.Append(nil)
	}
	p.elements = append(p.elements, text)
	p.size += len(text)
}

// full reports whether the piece has enough.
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

// stream is Next of a stream: the first piece is a RESTORE with all groups and some nodes, and the others add nodes.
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

// extendValue adds what a piece of a stream has to the stream that is there.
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
