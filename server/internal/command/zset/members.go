package zset

import (
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/resp"
)

// zsetToChange opens the sorted set in argument i for writing, or replies with WRONGTYPE. A missing key is empty.
func zsetToChange(c *command.Ctx, i int) (z store.Zset, r store.Ref, ok bool) {
	r = c.Ref(i)
	it := c.LookupWrite(r)
	if command.RejectWrongType(c, it, store.TypeZset) {
		return z, r, false
	}
	return c.KS.OpenZset(r, it, c.Now), r, true
}

// zsetToRead is zsetToChange for reading.
func zsetToRead(c *command.Ctx, i int) (s store.Scores, ok bool) {
	it := c.LookupRead(c.Ref(i))
	if command.RejectWrongType(c, it, store.TypeZset) {
		return s, false
	}
	return store.ScoresOf(it), true
}

func scoreArg(c *command.Ctx, i int) (float64, bool) {
	f, ok := store.ParseScore(c.Args[i])
	if !ok {
		c.Out.Error(resp.ErrNotFloat)
	}
	return f, ok
}

// zadd implements ZADD.
func zadd(c *command.Ctx) { addScores(c, 0) }

// zincrby implements ZINCRBY.
func zincrby(c *command.Ctx) { addScores(c, store.AddIncr) }

// addScores implements ZADD and ZINCRBY.
func addScores(c *command.Ctx, mode store.AddMode) {
	mode, changes, first, ok := addOptions(c, mode)
	if !ok {
		return
	}
	scratch := command.ScratchOf[[]float64](c, store.TypeZset)
	scores := (*scratch)[:0]
	for i := first; i < len(c.Args); i += 2 {
		f, ok := scoreArg(c, i)
		if !ok {
			return
		}
		scores = append(scores, f)
	}
	if cap(scores) <= command.MaxScratchLen {
		*scratch = scores
	}
	z, r, ok := zsetToChange(c, 1)
	if !ok {
		return
	}
	z.Reserve(c.Args[first:])
	was, added, updated := z.Item(), int64(0), int64(0)
	for i, f := range scores {
		score, res := z.Add(c.Args[first+2*i+1], f, mode)
		switch res {
		case store.AddNew:
			added++
			command.MarkChanged(c)
		case store.AddUpdated:
			updated++
			command.MarkChanged(c)
		case store.AddNaN:
			c.Out.Error(errScoreNaN)
			return
		}
		if mode&store.AddIncr != 0 { // INCR allows only one pair
			if res == store.AddSkipped {
				c.Out.Null()
			} else {
				c.Out.Double(score)
			}
			if added+updated > 0 {
				command.NotifyWrite(c, store.EventZset, "zincr", r, was)
			}
			return
		}
	}
	if added+updated > 0 {
		command.NotifyWrite(c, store.EventZset, "zadd", r, was)
	}
	if changes {
		added += updated
	}
	c.Out.Int(added)
}

const (
	errScoreNaN = "ERR resulting score is not a number (NaN)"
	errXXNX     = "ERR XX and NX options at the same time are not compatible"
	errGTLTNX   = "ERR GT, LT, and/or NX options at the same time are not compatible"
	errIncrPair = "ERR INCR option supports a single increment-element pair"
)

// addOptions parses ZADD's options, or replies with an error. changes is CH, and first is the first score's position.
func addOptions(c *command.Ctx, mode store.AddMode) (_ store.AddMode, changes bool, first int, ok bool) {
options:
	for first = 2; first < len(c.Args); first++ {
		switch arg := c.Args[first]; {
		case len(arg) > 4: // longer than any option
			break options
		case command.IsWord(arg, "nx"):
			mode |= store.AddNX
		case command.IsWord(arg, "xx"):
			mode |= store.AddXX
		case command.IsWord(arg, "gt"):
			mode |= store.AddGT
		case command.IsWord(arg, "lt"):
			mode |= store.AddLT
		case command.IsWord(arg, "ch"):
			changes = true
		case command.IsWord(arg, "incr"):
			mode |= store.AddIncr
		default:
			break options
		}
	}
	has := func(m store.AddMode) bool { return mode&m == m }
	left := len(c.Args) - first
	switch {
	case left == 0 || left%2 != 0:
		c.Out.Error(resp.ErrSyntax)
	case has(store.AddNX | store.AddXX):
		c.Out.Error(errXXNX)
	case has(store.AddGT|store.AddNX) || has(store.AddLT|store.AddNX) || has(store.AddGT|store.AddLT):
		c.Out.Error(errGTLTNX)
	case has(store.AddIncr) && left > 2:
		c.Out.Error(errIncrPair)
	default:
		return mode, changes, first, true
	}
	return 0, false, 0, false
}

// zrem implements ZREM.
func zrem(c *command.Ctx) {
	z, r, ok := zsetToChange(c, 1)
	if !ok {
		return
	}
	size, removed := int64(z.Len()), int64(0)
	for _, member := range c.Args[2:] {
		if !z.Remove(member) {
			continue
		}
		command.MarkChanged(c)
		if removed++; z.Len() == 0 {
			c.KS.Delete(r, z.Item())
			break
		}
	}
	if removed > 0 {
		command.NotifyRemoval(c, store.EventZset, "zrem", r, removed == size)
	}
	c.Out.Int(removed)
}

// zscore implements ZSCORE.
func zscore(c *command.Ctx) {
	if s, ok := zsetToRead(c, 1); ok {
		replyScore(c, &s, c.Args[2])
	}
}

func replyScore(c *command.Ctx, s *store.Scores, member []byte) {
	if f, ok := s.Score(member); ok {
		c.Out.Double(f)
		return
	}
	c.Out.Null()
}

// zmscore implements ZMSCORE.
func zmscore(c *command.Ctx) {
	s, ok := zsetToRead(c, 1)
	if !ok {
		return
	}
	c.Out.Array(len(c.Args) - 2)
	for _, member := range c.Args[2:] {
		replyScore(c, &s, member)
	}
}

// zcard implements ZCARD.
func zcard(c *command.Ctx) {
	if s, ok := zsetToRead(c, 1); ok {
		c.Out.Int(int64(s.Len()))
	}
}

// zrank implements ZRANK.
func zrank(c *command.Ctx) { replyRank(c, false) }

// zrevrank implements ZREVRANK.
func zrevrank(c *command.Ctx) { replyRank(c, true) }

func replyRank(c *command.Ctx, reverse bool) {
	withScore := len(c.Args) > 3
	switch {
	case len(c.Args) > 4:
		c.Out.Error("ERR wrong number of arguments for '" + c.Row.FullName() + "' command")
		return
	case withScore && !command.IsWord(c.Args[3], "withscore"):
		c.Out.Error(resp.ErrSyntax)
		return
	}
	s, ok := zsetToRead(c, 1)
	if !ok {
		return
	}
	rank, score, ok := s.Rank(c.Args[2])
	if reverse {
		rank = s.Len() - 1 - rank
	}
	switch {
	case !ok && withScore:
		c.Out.NullArray()
	case !ok:
		c.Out.Null()
	case withScore:
		c.Out.Array(2)
		c.Out.Int(int64(rank))
		c.Out.Double(score)
	default:
		c.Out.Int(int64(rank))
	}
}

// namesExistingMember reports whether a ZADD or ZINCRBY names a member that its key has. An option may count as one.
func namesExistingMember(args [][]byte, it store.Item) bool {
	if !it.Exists() || it.Type() != store.TypeZset {
		return false
	}
	scores := store.ScoresOf(it)
	for i := len(args) - 1; i > 2; i -= 2 {
		if _, found := scores.Score(args[i]); found {
			return true
		}
	}
	return false
}
