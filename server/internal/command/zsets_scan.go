package command

import (
	"math"
	"strconv"

	"github.com/ringcache/ringcache/internal/decimal"
	"github.com/ringcache/ringcache/internal/glob"
	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/resp"
)

// zsetScan implements ZSCAN. The cursor is a position in hash order. A small set is returned in one call.
func zsetScan(c *Ctx) {
	cursor, ok := parseCursor(c.Args[2])
	if !ok {
		c.Out.Error(resp.ErrInvalidCursor)
		return
	}
	s, ok := zsetToRead(c, 1)
	if !ok {
		return
	}
	var o scanOptions
	if s.Len() > 0 && !o.parse(c, 3, "noscores") { // Redis ignores the options for a missing key
		return
	}
	members := c.Out
	members.B = nil
	next, found := uint64(0), 0
	if s.Len() > 0 && cursor>>scanHashBits == 0 {
		var digits, score [32]byte
		next, _ = s.Scan(cursor<<(64-scanHashBits), int(min(o.count, math.MaxInt32)), func(e store.Element, f float64) {
			text := e.Str
			if e.IsInt {
				text = strconv.AppendInt(digits[:0], e.Int, 10)
			}
			if o.pattern != nil && !glob.Match(o.pattern, text) {
				return
			}
			members.Bulk(text)
			if found++; o.noScores {
				return
			}
			if s.IsSkiplist() {
				members.Bulk(appendScore17g(score[:0], f))
			} else {
				members.Bulk(decimal.Append(score[:0], f))
			}
			found++
		})
	}
	replyMemberScan(c, next, found, members.B)
}

// appendScore17g formats a score like C's "%.17g", as Redis's ZSCAN does for large sets.
func appendScore17g(dst []byte, f float64) []byte {
	const exact = 1 << 53 // smaller integers are exact in a float64
	if math.IsInf(f, 0) || f > -exact && f < exact && f == math.Trunc(f) {
		return decimal.Append(dst, f)
	}
	return strconv.AppendFloat(dst, f, 'g', 17, 64)
}
