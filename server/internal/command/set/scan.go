package set

import (
	"math"
	"strconv"

	"github.com/ringcache/ringcache/internal/glob"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/resp"
)

// sscan implements SSCAN. The cursor is a position in hash order. A small set is returned in one call.
func sscan(c *command.Ctx) {
	cursor, ok := command.ParseCursor(c.Args[2])
	if !ok {
		c.Out.Error(resp.ErrInvalidCursor)
		return
	}
	m, ok := setToRead(c, 1)
	if !ok {
		return
	}
	var o command.MemberScan
	if m.Len() > 0 { // Redis ignores the options for a missing key
		if o, ok = command.ParseMemberScan(c, false); !ok {
			return
		}
	}
	members := c.Out
	members.B = nil
	next, found := uint64(0), 0
	if m.Len() > 0 && cursor>>command.ScanHashBits == 0 {
		var digits [20]byte // fits any int64 in decimal
		next, _ = m.Scan(cursor<<(64-command.ScanHashBits), int(min(o.Count, math.MaxInt32)), func(e store.Element) {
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
	command.ReplyMemberScan(c, next, found, members.B)
}
