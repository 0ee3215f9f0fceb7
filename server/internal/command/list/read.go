package list

import (
	"math"

	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/resp"
)

func llen(c *command.Ctx) {
	if l, ok := listToRead(c); ok {
		c.Out.Int(int64(l.Len()))
	}
}

func lindex(c *command.Ctx) {
	l, ok := listToRead(c)
	if !ok {
		return
	}
	if !l.Item().Exists() {
		c.Out.Null()
		return
	}
	index, ok := command.IntArg(c, 2)
	if !ok {
		return
	}
	n := int64(l.Len())
	if index < 0 {
		index += n
	}
	if index < 0 || index >= n {
		c.Out.Null()
		return
	}
	e, _ := l.Index(int(index))
	c.ReplyElement(e)
}

func lrange(c *command.Ctx) {
	start, end, ok := command.RangeArgs(c, 2)
	if !ok {
		return
	}
	l, ok := listToRead(c)
	if !ok {
		return
	}
	first, n := clampRange(start, end, l.Len())
	if replyIncrementally(c, &l, first, n) {
		return
	}
	c.Out.Array(n)
	replyElements(c, &l, first, n)
}

const (
	errPosRank = "ERR RANK can't be zero: use 1 to start from the first match, 2 from the second ... or use negative to start " +
		"from the end of the list"
	errPosRankRange = "ERR value is out of range, value must between -9223372036854775807 and 9223372036854775807"
	errPosCount     = "ERR COUNT can't be negative"
	errPosMaxLen    = "ERR MAXLEN can't be negative"
)

// posOptions are the options of LPOS.
type posOptions struct {
	rank   int64
	count  int64 // COUNT; -1 if not given, 0 for all matches
	maxLen int64 // MAXLEN: the most elements to compare; 0 for no limit
}

func parsePosOptions(c *command.Ctx) (o posOptions, ok bool) {
	o = posOptions{rank: 1, count: -1}
	for i := 3; i < len(c.Args); i += 2 {
		arg := c.Args[i]
		if i+1 == len(c.Args) {
			c.Out.Error(resp.ErrSyntax)
			return o, false
		}
		switch {
		case command.IsWord(arg, "rank"):
			if o.rank, ok = command.IntArg(c, i+1); !ok {
				return o, false
			}
			if o.rank == 0 {
				c.Out.Error(errPosRank)
				return o, false
			}
			if o.rank == math.MinInt64 { // cannot be negated; Redis rejects it since 7.2
				c.Out.Error(errPosRankRange)
				return o, false
			}
		case command.IsWord(arg, "count"):
			if o.count, ok = notNegative(c, i+1, errPosCount); !ok {
				return o, false
			}
		case command.IsWord(arg, "maxlen"):
			if o.maxLen, ok = notNegative(c, i+1, errPosMaxLen); !ok {
				return o, false
			}
		default:
			c.Out.Error(resp.ErrSyntax)
			return o, false
		}
	}
	return o, true
}

// notNegative parses argument i as a non-negative integer, or replies with errText.
func notNegative(c *command.Ctx, i int, errText string) (int64, bool) {
	n, ok := store.ParseInt(c.Args[i])
	if !ok || n < 0 {
		c.Out.Error(errText)
		return 0, false
	}
	return n, true
}

func lpos(c *command.Ctx) {
	o, ok := parsePosOptions(c)
	if !ok {
		return
	}
	l, ok := listToRead(c)
	if !ok {
		return
	}
	at, found := len(c.Out.B), 0
	size := l.Len()
	looks := size
	if o.maxLen > 0 {
		looks = int(min(o.maxLen, int64(size)))
	}
	skip, most := max(o.rank, -o.rank)-1, o.count
	if most < 0 {
		most = 1
	}
	i, more := 0, true
	look := func(e store.Element) bool {
		if e.Is(c.Args[2]) {
			if skip > 0 {
				skip--
			} else {
				index := i
				if o.rank < 0 {
					index = size - 1 - i
				}
				c.Out.Int(int64(index))
				found++
				more = int64(found) != most && c.Out.Admits(command.ElementFraming) // numbers alone are not metered
			}
		}
		i++
		return more
	}
	if o.rank > 0 {
		l.Scan(0, looks, look)
	} else {
		l.ScanBack(size-1, looks, look)
	}
	switch {
	case o.count >= 0:
		c.Out.InsertArray(at, found)
	case found == 0:
		c.Out.Null()
	}
}

func lmpop(c *command.Ctx) {
	keys, left, count, ok := command.MpopArgs(c, 1, "left", "right")
	if ok && !listMpop(c, 2, keys, left, count) {
		c.Out.NullArray()
	}
}

// listMpop pops up to count elements from the first non-empty list among the keys starting at argument i. If all are
// empty, it returns false without replying.
func listMpop(c *command.Ctx, i, keys int, left bool, count int64) bool {
	for ; keys > 0; i, keys = i+1, keys-1 {
		r, l, ok := listToChange(c, i)
		if !ok {
			return true
		}
		if !l.Item().Exists() {
			continue
		}
		mpopList(c, r, &l, left, count)
		return true
	}
	return false
}

// mpopList pops from an existing list, and replies with its key and the elements.
func mpopList(c *command.Ctx, r store.Ref, l *store.List, left bool, count int64) {
	n := int(min(count, int64(l.Len())))
	if command.RestartSliced(c, n) || rejectListEnd(c, l, left, n) {
		return
	}
	c.Out.Array(2)
	c.Out.Bulk(r.Key())
	popListEnd(c, r, l.Item(), left, n)
	c.ReplicateAs(r.Slot, r.DB, popName(left), r.Key(), c.FormatInt(int64(n)))
}

func replyIncrementally(c *command.Ctx, l *store.List, first, n int) bool {
	if n < command.OffloadThreshold {
		return false
	}
	at := 0
	return command.ReplyIncrementally(c, n, l.Len(), func(c *command.Ctx, it store.Item) bool {
		if at == 0 {
			c.Out.Array(n)
		}
		l, some := store.ListOf(it), min(command.StepElements, n-at)
		replyElements(c, &l, first+at, some)
		at += some
		return at == n
	})
}
