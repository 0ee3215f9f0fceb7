package strings

import (
	"bytes"
	"slices"

	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/datatype/lcs"
	"github.com/ringcache/ringcache/server/resp"
)

const (
	errLCSType   = "ERR The specified keys must contain string values"
	errLCSBoth   = "ERR If you want both the length and indexes, please just use IDX."
	errLCSMemory = "ERR Insufficient memory, transient memory for LCS exceeds proto-max-bulk-len"
)

// runLCS implements LCS. The work is quadratic, so it runs on copies of the strings, without latches. In a
// transaction or script, which holds them, lcsTooLong bounds the time that it takes.
func runLCS(c *command.Ctx) {
	if values, ok := command.CopyStringPair(c, errLCSType, lcsMemory); ok {
		replyLCS(c, values[0], values[1])
	}
}

// gatherLCS implements LCS of keys on different primaries.
func gatherLCS(c *command.Ctx, replies [][]byte) {
	var values [2][]byte
	for i, reply := range replies {
		v, ok := resp.ParseBulk(reply)
		switch {
		case bytes.HasPrefix(reply, []byte("-WRONGTYPE")):
			c.Out.Error(errLCSType)
			return
		case resp.IsError(reply):
			c.Out.Raw(reply)
			return
		case !ok || i >= len(values):
			c.Out.Error(resp.ErrInternal)
			return
		}
		values[i] = v
	}
	if command.AcquireBudget(c, lcsMemory(len(values[0]), len(values[1]))) {
		replyLCS(c, values[0], values[1])
	}
}

type lcsOptions struct {
	length, ranges, withLength bool
	minLength                  int64
}

func parseLCSOptions(c *command.Ctx) (o lcsOptions, ok bool) {
	for i := 3; i < len(c.Args); i++ {
		switch arg := c.Args[i]; {
		case command.IsWord(arg, "idx"):
			o.ranges = true
		case command.IsWord(arg, "len"):
			o.length = true
		case command.IsWord(arg, "withmatchlen"):
			o.withLength = true
		case command.IsWord(arg, "minmatchlen") && i+1 < len(c.Args):
			i++
			if o.minLength, ok = command.IntArg(c, i); !ok {
				return o, false
			}
		default:
			c.Out.Error(resp.ErrSyntax)
			return o, false
		}
	}
	if o.ranges && o.length {
		c.Out.Error(errLCSBoth)
		return o, false
	}
	return o, true
}

// lcsTooLong reports whether Redis would reject these lengths, because its dynamic programming table gets too large.
func lcsTooLong(a, b int) bool {
	const cell = 4 // bytes per cell of Redis's table
	return (int64(a)+1)*(int64(b)+1)*cell > command.MaxString
}

func replyLCS(c *command.Ctx, a, b []byte) {
	o, ok := parseLCSOptions(c)
	if !ok {
		return
	}
	if lcsTooLong(len(a), len(b)) {
		c.Out.Error(errLCSMemory)
		return
	}
	switch {
	case o.length:
		c.Out.Int(int64(lcs.Length(a, b)))
	case o.ranges:
		lcsRanges(c, lcs.NewTable(a, b), o)
	default:
		c.Out.Bulk(lcs.NewTable(a, b).Common())
	}
}

func lcsRanges(c *command.Ctx, t *lcs.Table, o lcsOptions) {
	ranges := slices.DeleteFunc(t.Ranges(), func(r lcs.Range) bool { return int64(r.Len) < o.minLength })
	c.Out.Map(2)
	c.Out.BulkString("matches")
	c.Out.Array(len(ranges))
	for _, r := range ranges {
		if o.withLength {
			c.Out.Array(3)
		} else {
			c.Out.Array(2)
		}
		for _, start := range [2]int{r.A, r.B} {
			c.Out.Array(2)
			c.Out.Int(int64(start))
			c.Out.Int(int64(start + r.Len - 1))
		}
		if o.withLength {
			c.Out.Int(int64(r.Len))
		}
	}
	c.Out.BulkString("len")
	c.Out.Int(int64(t.Length))
}

// lcsMemory returns the working memory for strings of lengths a and b, or 0 if they will be rejected.
func lcsMemory(a, b int) int {
	if lcsTooLong(a, b) {
		return 0
	}
	return lcs.Memory(a, b)
}
