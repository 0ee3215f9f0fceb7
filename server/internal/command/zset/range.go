package zset

import (
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/command/algebra"
	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/resp"
)

// rangeKind says how the bounds of a range are interpreted.
type rangeKind uint8

const (
	rangeAuto rangeKind = iota // by rank, unless BYSCORE or BYLEX is given
	rangeRank                  // negative ranks count from the end
	rangeScore
	rangeLex
)

// rangeSpan is a parsed range query.
type rangeSpan struct {
	kind          rangeKind
	reverse       bool
	withScores    bool
	limited       bool
	offset, limit int64
	start, stop   int64
	scores        store.ScoreRange
	names         store.LexRange
}

const (
	errLexRange    = "ERR min or max not valid string range item"
	errRangeLimit  = "ERR syntax error, LIMIT is only supported in combination with either BYSCORE or BYLEX"
	errRangeScores = "ERR syntax error, WITHSCORES not supported in combination with BYLEX"
)

// rangeEnds parses the arguments at low and high as the bounds of s, or replies with an error.
func rangeEnds(c *command.Ctx, s *rangeSpan, low, high int) (ok bool) {
	switch s.kind {
	case rangeScore:
		if !parseScoreEnd(c.Args[low], &s.scores.Min, &s.scores.AfterMin) || !parseScoreEnd(c.Args[high], &s.scores.Max, &s.scores.BeforeMax) {
			c.Out.Error(resp.ErrMinMaxFloat)
			return false
		}
	case rangeLex:
		if !parseLexEnd(c.Args[low], &s.names.Min) || !parseLexEnd(c.Args[high], &s.names.Max) {
			c.Out.Error(errLexRange)
			return false
		}
	default:
		if s.start, ok = command.IntArg(c, low); !ok {
			return false
		}
		if s.stop, ok = command.IntArg(c, high); !ok {
			return false
		}
	}
	return true
}

// parseScoreEnd parses a score bound. A leading "(" makes it exclusive.
func parseScoreEnd(arg []byte, f *float64, open *bool) (ok bool) {
	if *open = len(arg) > 0 && arg[0] == '('; *open {
		arg = arg[1:]
	}
	*f, ok = store.ParseScoreBound(arg)
	return ok
}

// parseLexEnd parses a lexicographic bound: "[name" (inclusive), "(name" (exclusive), "-" or "+".
func parseLexEnd(arg []byte, e *store.LexEnd) bool {
	if len(arg) == 0 {
		return false
	}
	switch name := arg[1:]; arg[0] {
	case '[', '(':
		*e = store.LexEnd{Name: name, Open: arg[0] == '('}
		return true
	case '-':
		*e = store.LexEnd{Inf: -1}
		return command.CString(name) == ""
	case '+':
		*e = store.LexEnd{Inf: 1}
		return command.CString(name) == ""
	}
	return false
}

// resolve returns the lowest rank and the number of the members that the range selects.
func (s *rangeSpan) resolve(set *store.Scores) (rank, n int) {
	size := int64(set.Len())
	switch {
	case size == 0:
		return 0, 0
	case s.kind == rangeScore:
		rank, n = set.ByScore(&s.scores)
	case s.kind == rangeLex:
		rank, n = set.ByLex(&s.names, s.reverse, s.offset)
		s.offset = 0
	default:
		start, stop := s.start, s.stop
		if start < 0 {
			start = max(0, start+size)
		}
		if stop < 0 {
			stop += size
		}
		stop = min(stop, size-1)
		if start > stop {
			return 0, 0
		}
		rank, n = int(start), int(stop-start+1)
		if s.reverse {
			rank = int(size - 1 - stop)
		}
	}
	if !s.limited || n == 0 {
		return rank, n
	}
	if s.offset < 0 || s.offset >= int64(n) {
		return 0, 0
	}
	left := int64(n) - s.offset
	if s.limit >= 0 {
		left = min(left, s.limit)
	}
	if s.reverse {
		rank += n - int(s.offset) - int(left)
	} else {
		rank += int(s.offset)
	}
	return rank, int(left)
}

// parseRangeSpan parses the bounds at argument i and the options after them, or replies with an error. REV, BYSCORE and
// BYLEX are allowed only with rangeAuto.
func parseRangeSpan(c *command.Ctx, i int, kind rangeKind, reverse, storing bool) (s rangeSpan, ok bool) {
	s.kind, s.reverse = kind, reverse
	s.limit = -1
	for j := i + 2; j < len(c.Args); j++ {
		switch arg := c.Args[j]; {
		case !storing && command.IsWord(arg, "withscores"):
			s.withScores = true
		case command.IsWord(arg, "limit") && j+2 < len(c.Args):
			if s.offset, ok = command.IntArg(c, j+1); !ok {
				return s, false
			}
			if s.limit, ok = command.IntArg(c, j+2); !ok {
				return s, false
			}
			s.limited = true
			j += 2
		case kind == rangeAuto && !s.reverse && command.IsWord(arg, "rev"):
			s.reverse = true
		case kind == rangeAuto && s.kind == rangeAuto && command.IsWord(arg, "bylex"):
			s.kind = rangeLex
		case kind == rangeAuto && s.kind == rangeAuto && command.IsWord(arg, "byscore"):
			s.kind = rangeScore
		default:
			c.Out.Error(resp.ErrSyntax)
			return s, false
		}
	}
	if s.kind == rangeAuto {
		s.kind = rangeRank
	}
	byRank := s.kind == rangeRank
	switch {
	case byRank && s.limit != -1:
		c.Out.Error(errRangeLimit)
		return s, false
	case s.kind == rangeLex && s.withScores:
		c.Out.Error(errRangeScores)
		return s, false
	}
	s.limited = s.limited && !byRank
	low, high := i, i+1
	if s.reverse && !byRank {
		low, high = high, low
	}
	return s, rangeEnds(c, &s, low, high)
}

// replyRange replies with the n members from rank upwards.
func replyRange(c *command.Ctx, s *store.Scores, rank, n int, reverse, withScores bool) {
	command.ReplyMembersHeader(c, n, withScores)
	rangeMembers(c, s, rank, n, reverse, withScores)
}

// rangeMembers is replyRange without the header.
func rangeMembers(c *command.Ctx, s *store.Scores, rank, n int, reverse, withScores bool) {
	members := s.Range(rank, n, reverse)
	if !withScores {
		for e, ok := members.NextMember(); ok; e, ok = members.NextMember() {
			c.ReplyElement(e)
		}
		return
	}
	for e, f, ok := members.Next(); ok; e, f, ok = members.Next() {
		if c.Out.Proto == 3 {
			c.Out.Array(2)
		}
		replyScored(c, e, f)
	}
}

func rangeOf(c *command.Ctx, kind rangeKind, reverse bool) {
	span, ok := parseRangeSpan(c, 2, kind, reverse, false)
	if !ok {
		return
	}
	if s, ok := zsetToRead(c, 1); ok {
		rank, n := span.resolve(&s)
		if !replyIncrementally(c, &s, rank, n, span.reverse, span.withScores) {
			replyRange(c, &s, rank, n, span.reverse, span.withScores)
		}
	}
}

func zrange(c *command.Ctx) { rangeOf(c, rangeAuto, false) }

func zrevrange(c *command.Ctx) { rangeOf(c, rangeRank, true) }

func zrangebyscore(c *command.Ctx) { rangeOf(c, rangeScore, false) }

func zrevrangebyscore(c *command.Ctx) { rangeOf(c, rangeScore, true) }

func zrangebylex(c *command.Ctx) { rangeOf(c, rangeLex, false) }

func zrevrangebylex(c *command.Ctx) { rangeOf(c, rangeLex, true) }

func zrangestore(c *command.Ctx) {
	span, ok := parseRangeSpan(c, 3, rangeAuto, false, true)
	if !ok {
		return
	}
	s, ok := zsetToRead(c, 2)
	if !ok {
		return
	}
	r := c.Ref(1)
	if StorePrepared(c, r) {
		return
	}
	rank, n := span.resolve(&s)
	var list algebra.ScoredList
	prepares := c.TryOffloadWrite(n, 2, 3)
	var names command.TextArena
	members := s.Range(rank, n, false)
	for e, f, ok := members.Next(); ok; e, f, ok = members.Next() {
		if prepares {
			e = store.Element{Str: names.Clone(e)}
		}
		list.Add(e, f)
	}
	normalizeZeros(c, list.Members, &span)
	if prepares {
		prepareScored(c, r.Slot, list.Members)
		return
	}
	storeScored(c, r, list.Members)
}

// normalizeZeros turns -0 into 0 wherever Redis's ZRANGESTORE would. Redis adds members in range order to a listpack,
// which loses the sign, until they outgrow it. It skips the listpack only if it knows that there are too many.
func normalizeZeros(c *command.Ctx, members []store.Scored, s *rangeSpan) {
	th := c.KS.Thresholds()
	if s.kind == rangeRank && len(members) > th.ZsetEntries {
		return
	}
	for i := range min(len(members), th.ZsetEntries) {
		m := &members[i]
		if s.reverse {
			m = &members[len(members)-1-i]
		}
		if len(m.Member) > th.ZsetValue {
			return
		}
		if m.Score == 0 {
			m.Score = 0 // clears the sign of -0
		}
	}
}

func zcount(c *command.Ctx) { countRange(c, rangeScore) }

func zlexcount(c *command.Ctx) { countRange(c, rangeLex) }

func countRange(c *command.Ctx, kind rangeKind) {
	span := rangeSpan{kind: kind}
	if !rangeEnds(c, &span, 2, 3) {
		return
	}
	if s, ok := zsetToRead(c, 1); ok {
		_, n := span.resolve(&s)
		c.Out.Int(int64(n))
	}
}

// zremrangebyrank implements ZREMRANGEBYRANK.
func zremrangebyrank(c *command.Ctx) { removeRange(c, rangeRank) }

// zremrangebyscore implements ZREMRANGEBYSCORE.
func zremrangebyscore(c *command.Ctx) { removeRange(c, rangeScore) }

// zremrangebylex implements ZREMRANGEBYLEX.
func zremrangebylex(c *command.Ctx) { removeRange(c, rangeLex) }

func removeRange(c *command.Ctx, kind rangeKind) {
	span := rangeSpan{kind: kind}
	if !rangeEnds(c, &span, 2, 3) {
		return
	}
	z, r, ok := zsetToChange(c, 1)
	if !ok {
		return
	}
	rank, n := span.resolve(&z.Scores)
	if n < z.Len() && command.RestartSliced(c, n) {
		return
	}
	if kind == rangeLex && n < command.OffloadThreshold && z.Mixed() {
		emitRangeRemoval(c, &z.Scores, r, rank, n)
	}
	cutScores(c, &z, r, rank, n, c.Row.Name)
	c.Out.Int(int64(n))
}

// emitRangeRemoval replicates a range removal as ZREM, for ranges that could select other members on a replica.
func emitRangeRemoval(c *command.Ctx, s *store.Scores, r store.Ref, rank, n int) {
	c.ReplicateByValue()
	members := s.Range(rank, n, false)
	for n > 0 {
		list := algebra.ScoredList{Members: make([]store.Scored, 0, min(n, command.MaxMembersPerEffect))}
		for range min(n, command.MaxMembersPerEffect) {
			e, f, _ := members.Next()
			list.Add(e, f)
		}
		args := [][]byte{zremName, r.Key()}
		for i := range list.Members {
			args = append(args, list.Members[i].Member)
		}
		c.Emit(r.Slot, r.DB, args...)
		n -= len(list.Members)
	}
}

var zremName = []byte("ZREM")
