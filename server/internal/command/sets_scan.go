package command

import (
	"math"
	"strconv"

	"github.com/ringcache/ringcache/internal/glob"
	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/resp"
)

// setScan implements SSCAN. The cursor is a position in hash order. A small set is returned in one call.
func setScan(c *Ctx) {
	cursor, ok := parseCursor(c.Args[2])
	if !ok {
		c.Out.Error(resp.ErrInvalidCursor)
		return
	}
	m, ok := setToRead(c, 1)
	if !ok {
		return
	}
	var o scanOptions
	if m.Len() > 0 && !o.parse(c, 3, "") { // Redis ignores the options for a missing key
		return
	}
	members := c.Out
	members.B = nil
	next, found := uint64(0), 0
	if m.Len() > 0 && cursor>>scanHashBits == 0 {
		var digits [20]byte // fits any int64 in decimal
		next, _ = m.Scan(cursor<<(64-scanHashBits), int(min(o.count, math.MaxInt32)), func(e store.Element) {
			text := e.Str
			if e.IsInt {
				text = strconv.AppendInt(digits[:0], e.Int, 10)
			}
			if o.pattern == nil || glob.Match(o.pattern, text) {
				members.Bulk(text)
				found++
			}
		})
	}
	replyMemberScan(c, next, found, members.B)
}

// replyMemberScan replies to SSCAN or ZSCAN with the cursor for the hash next, and n encoded elements.
func replyMemberScan(c *Ctx, next uint64, n int, elements []byte) {
	c.Out.Array(2)
	var digits [20]byte
	c.Out.Bulk(strconv.AppendUint(digits[:0], next>>(64-scanHashBits), 10))
	c.Out.Array(n)
	c.Out.Raw(elements)
}
