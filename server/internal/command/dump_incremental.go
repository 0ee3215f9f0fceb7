package command

import (
	"strconv"

	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/rdb"
)

// incrementalDump serializes a large collection in batches, for DUMP and COPY. The result equals CoreType.Encode's.
type incrementalDump struct {
	DumpPosition
	sum rdb.Sum
}

// largeCollectionLen returns the item's length if it is large enough for incremental work, or 0.
func (t *Table) largeCollectionLen(it store.Item) int {
	if !IsChunkable(it, true) {
		return 0
	}
	if ct, ok := t.coreType(it).(IncrementalCollection); ok && ct.Len(it) >= OffloadThreshold {
		return ct.Len(it)
	}
	return 0
}

// step appends the next batch, and the footer after the last one. The collection must not change between steps.
func (d *incrementalDump) step(t *Table, dst []byte, it store.Item, members int) (_ []byte, done bool) {
	if !d.Begun {
		d.sum = rdb.SumFrom(len(dst))
	}
	dst, done = t.coreType(it).(IncrementalCollection).EncodeStep(dst, it, &d.DumpPosition, members)
	if d.Begun = true; done {
		return d.sum.AppendFooter(dst), true
	}
	d.sum.Add(dst)
	return dst, false
}

// AppendDump appends the payload of DUMP without its footer. For a large collection other than a stream, it calls
// between after each batch of elements. The caller must hold the latch.
func (t *Table) AppendDump(dst []byte, it store.Item, batch int, between func()) []byte {
	const footerBytes = 10
	if t.largeCollectionLen(it) == 0 {
		return t.appendValue(dst, it)
	}
	var d incrementalDump
	for done := false; !done; between() {
		dst, done = d.step(t, dst, it, batch)
	}
	return dst[:len(dst)-footerBytes]
}

func dumpIncrementally(c *Ctx, it store.Item) bool {
	n := c.Table.largeCollectionLen(it)
	if n == 0 {
		return false
	}
	const header = 24 // bytes reserved for the bulk length, which is known only at the end
	var d incrementalDump
	return ReplyIncrementally(c, n, n, func(c *Ctx, it store.Item) (done bool) {
		if !d.Begun {
			c.Out.B = append(c.Out.B, make([]byte, header)...)
		}
		if c.Out.B, done = d.step(c.Table, c.Out.B, it, StepElements); !done {
			return false
		}
		var length [header]byte
		head := append(strconv.AppendInt(append(length[:0], '$'), int64(len(c.Out.B)-header), 10), "\r\n"...)
		c.Out.B = append(c.Out.B[header-len(head):], "\r\n"...)
		copy(c.Out.B, head)
		return true
	})
}
