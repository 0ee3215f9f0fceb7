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
	if m.Len() > 0 { // Redis ignores the options for a missing key
		if o, ok = memberScanOptions(c, 3); !ok {
			return
		}
	}
	members := c.Out
	members.B = nil
	next, found := uint64(0), 0
	if m.Len() > 0 && cursor>>scanHashBits == 0 {
		var digits [20]byte // the longest int64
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
	c.Out.Array(2)
	var digits [20]byte
	c.Out.Bulk(strconv.AppendUint(digits[:0], next>>(64-scanHashBits), 10))
	c.Out.Array(found)
	c.Out.Raw(members.B)
}

// memberScanOptions parses the options of SSCAN or ZSCAN from argument i, or replies with an error.
func memberScanOptions(c *Ctx, i int) (o scanOptions, ok bool) {
	o.count = scanCount
	for ; i < len(c.Args); i += 2 {
		switch arg := c.Args[i]; {
		case i+1 == len(c.Args):
			c.Out.Error(resp.ErrSyntax)
			return o, false
		case is(arg, "count"):
			if o.count, ok = IntArg(c, i+1); !ok {
				return o, false
			}
			if o.count < 1 {
				c.Out.Error(resp.ErrSyntax)
				return o, false
			}
		case is(arg, "match"):
			o.pattern = c.Args[i+1]
			if string(o.pattern) == "*" {
				o.pattern = nil
			}
		default:
			c.Out.Error(resp.ErrSyntax)
			return o, false
		}
	}
	return o, true
}
