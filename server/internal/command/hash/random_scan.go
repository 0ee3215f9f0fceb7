package hash

import (
	"math"

	"github.com/ringcache/ringcache/internal/glob"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/resp"
)

func hrandfield(c *command.Ctx) {
	if len(c.Args) == 2 {
		h, ok := hashToRead(c)
		if !ok {
			return
		}
		if field, _, ok := h.Random(); ok {
			c.ReplyElement(field)
		} else {
			c.Out.Null()
		}
		return
	}
	n, withValues, ok := randomOptions(c)
	if !ok {
		return
	}
	h, ok := hashToRead(c)
	if !ok {
		return
	}
	size := h.Len()
	if n == 0 || size == 0 {
		c.Out.Array(0)
		return
	}
	many := int(min(max(n, -n), command.MaxRandomCount))
	if n > 0 {
		many = min(int(min(n, math.MaxInt32)), size)
	}
	if sampleIncrementally(c, &h, many, n < 0, withValues) {
		return
	}
	reply := func(field, val store.Element) { randomField(c, field, val, withValues) }
	if n < 0 {
		command.BeginRandomReply(c)
		defer command.EndRandomReply(c)
	}
	command.ReplyMembersHeader(c, many, withValues)
	switch {
	case n < 0:
		h.Draw(many, func(field, val store.Element) bool {
			reply(field, val)
			return command.RandomReplyFits(c)
		})
	case many == size:
		h.Each(reply)
	default:
		h.Sample(many, reply)
	}
}

func randomField(c *command.Ctx, field, val store.Element, withValues bool) {
	if withValues && c.Out.Proto == 3 {
		c.Out.Array(2)
	}
	c.ReplyElement(field)
	if withValues {
		c.ReplyElement(val)
	}
}

// randomOptions parses HRANDFIELD's count and WITHVALUES, or replies with an error.
func randomOptions(c *command.Ctx) (n int64, withValues, ok bool) {
	n, ok = command.IntArg(c, 2)
	switch {
	case !ok:
		return 0, false, false
	case n == math.MinInt64:
		c.Out.Error("ERR value is out of range, value must between -9223372036854775807 and 9223372036854775807")
		return 0, false, false
	case len(c.Args) > 4 || len(c.Args) == 4 && !command.IsWord(c.Args[3], "withvalues"):
		c.Out.Error(resp.ErrSyntax)
		return 0, false, false
	}
	withValues = len(c.Args) == 4
	if withValues && (n < -math.MaxInt64/2 || n > math.MaxInt64/2) || n < -command.MaxRandomCount {
		c.Out.Error(resp.ErrOutOfRange)
		return 0, false, false
	}
	return n, withValues, true
}

// hscan implements HSCAN. The cursor is the top 48 bits of the next field hash.
func hscan(c *command.Ctx) {
	cursor, ok := command.ParseCursor(c.Args[2])
	if !ok {
		c.Out.Error(resp.ErrInvalidCursor)
		return
	}
	h, ok := hashToRead(c)
	if !ok {
		return
	}
	if !h.Exists() {
		c.Out.Array(2)
		c.Out.BulkString("0")
		c.Out.Array(0)
		return
	}
	o, ok := parseHscanOptions(c)
	if !ok {
		return
	}
	c.Out.Array(2)
	at, n, next := len(c.Out.B), 0, uint64(0)
	if cursor < 1<<command.ScanHashBits || !h.Item().HasLargeEncoding() {
		next = h.Scan(cursor<<(64-command.ScanHashBits), int(min(o.count, math.MaxInt32)), func(field, val store.Element) {
			if o.pattern != nil && !glob.Match(o.pattern, valueText(c, field)) {
				return
			}
			c.ReplyElement(field)
			n++
			if !o.noValues {
				c.ReplyElement(val)
				n++
			}
		})
	}
	c.Out.InsertArray(at, n)
	end := len(c.Out.B)
	c.Out.Bulk(c.FormatInt(int64(next >> (64 - command.ScanHashBits))))
	swapTail(c, at, end)
}

// swapTail moves c.Out.B[mid:], at most 32 bytes, to offset at. It serves for a prefix that is known only at the end.
func swapTail(c *command.Ctx, at, mid int) {
	var short [32]byte
	n := copy(short[:], c.Out.B[mid:])
	copy(c.Out.B[at+n:], c.Out.B[at:mid])
	copy(c.Out.B[at:], short[:n])
}

// valueText is a field or a value as bytes, valid until the next call.
func valueText(c *command.Ctx, e store.Element) []byte {
	if e.IsInt {
		return c.FormatInt(e.Int)
	}
	return e.Str
}

type hscanOptions struct {
	count    int64
	pattern  []byte // MATCH; nil matches all fields
	noValues bool
}

func parseHscanOptions(c *command.Ctx) (o hscanOptions, ok bool) {
	o.count = command.DefaultScanCount
	for i := 3; i < len(c.Args); i++ {
		arg, last := c.Args[i], i == len(c.Args)-1
		switch {
		case command.IsWord(arg, "count") && !last:
			i++
			if o.count, ok = command.IntArg(c, i); !ok {
				return o, false
			}
			if o.count < 1 {
				c.Out.Error(resp.ErrSyntax)
				return o, false
			}
		case command.IsWord(arg, "match") && !last:
			i++
			o.pattern = c.Args[i]
			if string(o.pattern) == "*" {
				o.pattern = nil
			}
		case command.IsWord(arg, "novalues"):
			o.noValues = true
		default:
			c.Out.Error(resp.ErrSyntax)
			return o, false
		}
	}
	return o, true
}
