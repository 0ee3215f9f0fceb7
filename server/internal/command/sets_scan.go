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
	cursor, ok := ParseCursor(c.Args[2])
	if !ok {
		c.Out.Error(resp.ErrInvalidCursor)
		return
	}
	m, ok := setToRead(c, 1)
	if !ok {
		return
	}
	var o MemberScan
	if m.Len() > 0 { // Redis ignores the options for a missing key
		if o, ok = ParseMemberScan(c, false); !ok {
			return
		}
	}
	members := c.Out
	members.B = nil
	next, found := uint64(0), 0
	if m.Len() > 0 && cursor>>ScanHashBits == 0 {
		var digits [20]byte // fits any int64 in decimal
		next, _ = m.Scan(cursor<<(64-ScanHashBits), int(min(o.Count, math.MaxInt32)), func(e store.Element) {
			text := e.Str
			if e.IsInt {
				text = strconv.AppendInt(digits[:0], e.Int, 10)
			}
			if o.Pattern == nil || glob.Match(o.Pattern, text) {
				members.Bulk(text)
				found++
			}
		})
	}
	ReplyMemberScan(c, next, found, members.B)
}
