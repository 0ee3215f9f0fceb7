package zset

import (
	"math"
	"strconv"

	"github.com/ringcache/ringcache/internal/decimal"
	"github.com/ringcache/ringcache/internal/glob"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/resp"
)

// zscan implements ZSCAN. The cursor is a position in hash order. A small set is returned in one call.
func zscan(c *command.Ctx) {
	cursor, ok := command.ParseCursor(c.Args[2])
	if !ok {
		c.Out.Error(resp.ErrInvalidCursor)
		return
	}
	s, ok := zsetToRead(c, 1)
	if !ok {
		return
	}
	var o command.MemberScan
	if s.Len() > 0 { // Redis ignores the options for a missing key
		if o, ok = command.ParseMemberScan(c, true); !ok {
			return
		}
	}
	members := c.Out
	members.B = nil
	next, found := uint64(0), 0
	if s.Len() > 0 && cursor>>command.ScanHashBits == 0 {
		var digits, score [32]byte
		next, _ = s.Scan(cursor<<(64-command.ScanHashBits), int(min(o.Count, math.MaxInt32)), func(e store.Element, f float64) {
			text := e.Str
			if e.IsInt {
				text = strconv.AppendInt(digits[:0], e.Int, 10)
			}
			if o.Pattern != nil && !glob.Match(o.Pattern, text) {
				return
			}
			members.Bulk(text)
			if found++; o.NoScores {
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
	command.ReplyMemberScan(c, next, found, members.B)
}

// appendScore17g formats a score like C's "%.17g", as Redis's ZSCAN does for large sets.
func appendScore17g(dst []byte, f float64) []byte {
	const exact = 1 << 53 // smaller integers are exact in a float64
	if math.IsInf(f, 0) || f > -exact && f < exact && f == math.Trunc(f) {
		return decimal.Append(dst, f)
	}
	return strconv.AppendFloat(dst, f, 'g', 17, 64)
}

func hasNoScores(args [][]byte) bool { return command.HasOption(args[3:], "noscores", "match") }
