package zset

import (
	"math"
	"strconv"

	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/resp"
)

// popScores pops the n lowest (or highest) members of a sorted set, which must exist, and calls fn for each first.
// Multi-key commands replicate as ZPOPMIN or ZPOPMAX.
func popScores(c *command.Ctx, r store.Ref, it store.Item, fromMax bool, n int, fn memberReply) {
	seen := 0
	it = command.InSlices(c, r, it, n, func(it store.Item, n int) {
		if c.Applying() { // a replica discards the reply
			return
		}
		s, rank := store.ScoresOf(it), seen
		if seen += n; fromMax {
			rank = s.Len() - seen
		}
		members := s.Range(rank, n, fromMax)
		for e, f, ok := members.Next(); ok; e, f, ok = members.Next() {
			fn(c, e, f)
		}
	})
	z, rank := c.KS.OpenZset(r, it, c.Now), 0
	if fromMax {
		rank = z.Len() - n
	}
	if cutScores(c, &z, r, rank, n, zpopEvent(fromMax)); c.ReplicatesByValue() && n < command.OffloadThreshold {
		c.Emit(r.Slot, r.DB, zsetPopName(fromMax), r.Key(), c.FormatInt(int64(n)))
	}
}

// rejectScoresEnd is RejectReply for the n lowest (or highest) members.
func rejectScoresEnd(c *command.Ctx, it store.Item, fromMax bool, n int) bool {
	const scoreBytes = 16
	return command.RejectReply(c, it.Size()+n*command.ElementFraming, func() (bytes int) {
		s, rank := store.ScoresOf(it), 0
		if fromMax {
			rank = s.Len() - n
		}
		members := s.Range(rank, n, false)
		for e, _, ok := members.Next(); ok; e, _, ok = members.Next() {
			bytes += command.ReplyBytes(e) + scoreBytes
		}
		return bytes
	})
}

var zremrangebyrankName = []byte("ZREMRANGEBYRANK")

// cutScores removes n members from rank upwards, deletes an emptied key, and emits the keyspace event. If n is below
// OffloadThreshold, a command that replicates by value must emit its own effect.
func cutScores(c *command.Ctx, z *store.Zset, r store.Ref, rank, n int, event string) {
	if n == 0 {
		return
	}
	command.NotifyRemoval(c, store.EventZset, event, r, n == z.Len())
	cut := func(it store.Item, some int) {
		if z := c.KS.OpenZset(r, it, c.Now); some == z.Len() {
			c.KS.Delete(r, it)
		} else {
			z.RemoveRange(rank, some)
		}
		if n >= command.OffloadThreshold {
			c.ReplicateAs(r.Slot, r.DB, zremrangebyrankName, r.Key(), []byte(strconv.Itoa(rank)), []byte(strconv.Itoa(rank+some-1)))
		} else if !c.ReplicatesByValue() {
			command.MarkChanged(c)
		}
	}
	if n == z.Len() {
		cut(z.Item(), n) // frees the members lazily
	} else {
		command.InSlices(c, r, z.Item(), n, cut)
	}
}

// memberReply writes one member, and perhaps its score.
type memberReply func(c *command.Ctx, e store.Element, score float64)

// replyScored writes a member and its score as two elements.
func replyScored(c *command.Ctx, e store.Element, score float64) {
	c.ReplyElement(e)
	c.Out.Double(score)
}

// replyScoredPair writes a member and its score as a nested array.
func replyScoredPair(c *command.Ctx, e store.Element, score float64) {
	c.Out.Array(2)
	replyScored(c, e, score)
}

// scoredArray writes the header for n members with scores, and returns their writer: flat in RESP2, pairs in RESP3.
func scoredArray(c *command.Ctx, n int) memberReply {
	if c.Out.Proto == 3 {
		c.Out.Array(n)
		return replyScoredPair
	}
	c.Out.Array(2 * n)
	return replyScored
}

// zpopmin implements ZPOPMIN.
func zpopmin(c *command.Ctx) { popEnd(c, false) }

// zpopmax implements ZPOPMAX.
func zpopmax(c *command.Ctx) { popEnd(c, true) }

func popEnd(c *command.Ctx, fromMax bool) {
	if len(c.Args) > 3 {
		c.Out.Error(resp.ErrSyntax)
		return
	}
	count := int64(1)
	if len(c.Args) == 3 {
		n, ok := store.ParseInt(c.Args[2])
		if !ok || n < 0 {
			c.Out.Error(command.ErrCountPositive)
			return
		}
		count = n
	}
	r := c.Ref(1)
	it := c.LookupWrite(r)
	if command.RejectWrongType(c, it, store.TypeZset) {
		return
	}
	s := store.ScoresOf(it)
	n := int(min(count, int64(s.Len())))
	switch {
	case command.RestartSliced(c, n):
	case n == 0:
		c.Out.Array(0)
	case rejectScoresEnd(c, it, fromMax, n):
	case len(c.Args) == 3:
		popScores(c, r, it, fromMax, n, scoredArray(c, n))
	default:
		c.Out.Array(2)
		popScores(c, r, it, fromMax, 1, replyScored)
	}
}

// zmpop implements ZMPOP.
func zmpop(c *command.Ctx) {
	keys, fromMax, count, ok := command.MpopArgs(c, 1, "max", "min")
	if !ok {
		return
	}
	for i := 2; i < 2+keys; i++ {
		r := c.Ref(i)
		it := c.LookupWrite(r)
		if !it.Exists() {
			continue
		}
		if !command.RejectWrongType(c, it, store.TypeZset) {
			mpopFrom(c, r, it, fromMax, count)
		}
		return
	}
	c.Out.NullArray()
}

// mpopFrom pops from an existing sorted set, and replies with its key and the members.
func mpopFrom(c *command.Ctx, r store.Ref, it store.Item, fromMax bool, count int64) {
	s := store.ScoresOf(it)
	n := int(min(count, int64(s.Len())))
	if command.RestartSliced(c, n) || rejectScoresEnd(c, it, fromMax, n) {
		return
	}
	c.Out.Array(2)
	c.Out.Bulk(r.Key())
	c.Out.Array(n)
	popScores(c, r, it, fromMax, n, replyScoredPair)
}

// zrandmember implements ZRANDMEMBER.
func zrandmember(c *command.Ctx) {
	if len(c.Args) == 2 {
		if s, ok := zsetToRead(c, 1); ok && s.Len() == 0 {
			c.Out.Null()
		} else if ok {
			e, _ := randomScored(c, &s)
			c.ReplyElement(e)
		}
		return
	}
	count, ok := command.IntArg(c, 2)
	if !ok {
		return
	}
	withScores := len(c.Args) == 4 && command.IsWord(c.Args[3], "withscores")
	switch {
	case count == math.MinInt64:
		c.Out.Error(command.ErrCountRange)
		return
	case len(c.Args) > 4 || len(c.Args) == 4 && !withScores:
		c.Out.Error(resp.ErrSyntax)
		return
	case withScores && (count > math.MaxInt64/2 || count < -(math.MaxInt64/2)):
		c.Out.Error(command.ErrCountRepeats)
		return
	}
	s, ok := zsetToRead(c, 1)
	size := s.Len()
	switch {
	case !ok:
	case count == 0 || size == 0:
		c.Out.Array(0)
	case count < 0:
		randomScoredRepeats(c, &s, -count, withScores)
	case count >= int64(size):
		if !replyIncrementally(c, &s, 0, size, true, withScores) {
			replyRange(c, &s, 0, size, true, withScores) // descending, as in Redis
		}
	default:
		randomScoredDistinct(c, &s, int(count), withScores)
	}
}

func randomScored(c *command.Ctx, s *store.Scores) (store.Element, float64) {
	it := s.Range(c.KS.RandomBelow(s.Len()), 1, false)
	e, f, _ := it.Next()
	return e, f
}

// membersArray writes the header for n members, and returns their writer.
func membersArray(c *command.Ctx, n int, withScores bool) memberReply {
	command.ReplyMembersHeader(c, n, withScores)
	return memberWriter(c, withScores)
}

func memberWriter(c *command.Ctx, withScores bool) memberReply {
	switch {
	case !withScores:
		return func(c *command.Ctx, e store.Element, _ float64) { c.ReplyElement(e) }
	case c.Out.Proto == 3:
		return replyScoredPair
	}
	return replyScored
}

// randomScoredRepeats replies with n random members, which may repeat. The limits are those of SRANDMEMBER.
func randomScoredRepeats(c *command.Ctx, s *store.Scores, n int64, withScores bool) {
	if n > command.MaxRandomCount {
		c.Out.Error(command.ErrCountRepeats)
		return
	}
	if sampleIncrementally(c, s, int(n), true, withScores) {
		return
	}
	type scored struct {
		e store.Element
		f float64
	}
	var all []scored // a listpack has no random access, so it is unpacked once
	if s.Small() {
		members := s.Range(0, s.Len(), false)
		for e, f, ok := members.Next(); ok; e, f, ok = members.Next() {
			all = append(all, scored{e, f})
		}
	}
	command.BeginRandomReply(c)
	reply := membersArray(c, int(n), withScores)
	for i := int64(0); i < n && command.RandomReplyFits(c); i++ {
		if all != nil {
			m := all[c.KS.RandomBelow(len(all))]
			reply(c, m.e, m.f)
		} else {
			e, f := randomScored(c, s)
			reply(c, e, f)
		}
	}
	command.EndRandomReply(c)
}

// randomScoredDistinct replies with n distinct random members. n must be below the set's size.
func randomScoredDistinct(c *command.Ctx, s *store.Scores, n int, withScores bool) {
	const share = 4 // scan the whole set if at least 1/share of it is wanted
	size := s.Len()
	if sampleIncrementally(c, s, n, false, withScores) {
		return
	}
	reply := membersArray(c, n, withScores)
	if n < size/share && !s.Small() {
		taken := make(map[int]struct{}, n)
		for len(taken) < n {
			rank := c.KS.RandomBelow(size)
			if _, again := taken[rank]; again {
				continue
			}
			taken[rank] = struct{}{}
			it := s.Range(rank, 1, false)
			e, f, _ := it.Next()
			reply(c, e, f)
		}
		return
	}
	members := s.Range(0, size, false)
	for left := size; n > 0; left-- {
		if e, f, _ := members.Next(); c.KS.RandomBelow(left) < n {
			reply(c, e, f)
			n--
		}
	}
}

func zpopEvent(highest bool) string {
	if highest {
		return "zpopmax"
	}
	return "zpopmin"
}
