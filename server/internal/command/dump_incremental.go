package command

import (
	"strconv"

	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/rdb"
)

// incrementalDump serializes a large collection in batches, for DUMP and COPY. The result equals dumpType.encode's.
type incrementalDump struct {
	begun   bool
	cursor  uint64 // scan position in a hash or set
	written int    // position in a list or sorted set
	sum     rdb.Sum
}

// largeCollectionLen returns the item's length if it is large enough for incremental work, or 0.
func largeCollectionLen(it store.Item) (n int) {
	if !IsChunkable(it, false) {
		return 0
	}
	switch it.Type() {
	case store.TypeHash:
		h := it.Hash()
		n = h.Stored()
	case store.TypeSet:
		m := store.MembersOf(it)
		n = m.Len()
	case store.TypeZset:
		s := store.ScoresOf(it)
		n = s.Len()
	case store.TypeList:
		l := store.ListOf(it)
		n = l.Len()
	default:
	}
	if n < OffloadThreshold {
		return 0
	}
	return n
}

// step appends the next batch, and the footer after the last one. The collection must not change between steps.
func (d *incrementalDump) step(dst []byte, it store.Item, members int) (_ []byte, done bool) {
	first := !d.begun
	if first {
		d.begun, d.sum = true, rdb.SumFrom(len(dst))
	}
	switch it.Type() {
	case store.TypeList:
		l := store.ListOf(it)
		if first {
			dst = beginList(dst, l.Chunks())
		}
		l.Runs(d.written, min(members, l.Len()-d.written), func(p store.Packed, _ store.Pos, _ int) { // whole chunks
			dst = appendListNode(dst, p)
			d.written += p.Len()
		})
		done = d.written == l.Len()
	case store.TypeHash:
		h := it.Hash()
		if first {
			dst = beginHash(dst, &h)
		}
		d.cursor, done = h.ScanExpiry(d.cursor, members, fieldWriter(&dst, &h))
	case store.TypeSet:
		m := store.MembersOf(it)
		if first {
			dst = rdb.AppendLength(rdb.AppendType(dst, rdb.TypeSet), uint64(m.Len()))
		}
		d.cursor, done = m.Scan(d.cursor, members, func(e store.Element) { dst = rdb.AppendString(dst, e.Str) })
	default:
		s := store.ScoresOf(it)
		if first {
			dst = rdb.AppendLength(rdb.AppendType(dst, rdb.TypeZset2), uint64(s.Len()))
		}
		n := min(members, s.Len()-d.written)
		dst = appendScores(dst, &s, d.written, n)
		d.written += n
		done = d.written == s.Len()
	}
	if done {
		return d.sum.AppendFooter(dst), true
	}
	d.sum.Add(dst)
	return dst, false
}

// AppendDump appends the payload of DUMP without its footer. For a large collection other than a stream, it calls
// between after each batch of elements. The caller must hold the latch.
func (t *Table) AppendDump(dst []byte, it store.Item, batch int, between func()) []byte {
	const footerBytes = 10
	if largeCollectionLen(it) == 0 {
		return t.appendValue(dst, it)
	}
	var d incrementalDump
	for done := false; !done; between() {
		dst, done = d.step(dst, it, batch)
	}
	return dst[:len(dst)-footerBytes]
}

func dumpIncrementally(c *Ctx, it store.Item) bool {
	n := largeCollectionLen(it)
	if n == 0 {
		return false
	}
	const header = 24 // bytes reserved for the bulk length, which is known only at the end
	var d incrementalDump
	return replyIncrementally(c, n, n, func(c *Ctx, it store.Item) (done bool) {
		if !d.begun {
			c.Out.B = append(c.Out.B, make([]byte, header)...)
		}
		if c.Out.B, done = d.step(c.Out.B, it, stepElements); !done {
			return false
		}
		var length [header]byte
		head := append(strconv.AppendInt(append(length[:0], '$'), int64(len(c.Out.B)-header), 10), "\r\n"...)
		c.Out.B = append(c.Out.B[header-len(head):], "\r\n"...)
		copy(c.Out.B, head)
		return true
	})
}
