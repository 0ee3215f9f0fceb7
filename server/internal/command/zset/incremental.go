package zset

import (
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// replyIncrementally tries to start an incremental reply of the n members from rank upwards.
func replyIncrementally(c *command.Ctx, s *store.Scores, rank, n int, reverse, withScores bool) bool {
	if n < command.OffloadThreshold {
		return false
	}
	at := 0
	return command.ReplyIncrementally(c, n, s.Len(), func(c *command.Ctx, it store.Item) bool {
		if at == 0 {
			command.ReplyMembersHeader(c, n, withScores)
		}
		s, some := store.ScoresOf(it), min(command.StepElements, n-at)
		from := rank + at
		if reverse {
			from = rank + n - at - some
		}
		rangeMembers(c, &s, from, some, reverse, withScores)
		at += some
		return at == n
	})
}

func sampleIncrementally(c *command.Ctx, s *store.Scores, n int, repeat, withScores bool) bool {
	if n < command.OffloadThreshold {
		return false
	}
	begin := func(c *command.Ctx) { command.ReplyMembersHeader(c, n, withScores) }
	if repeat {
		return command.SampleWithRepeats(c, n, s.Len(), begin, func(c *command.Ctx, it store.Item, batch int, fits func() bool) {
			s := store.ScoresOf(it)
			for more := true; batch > 0 && more; batch-- {
				rangeMembers(c, &s, c.KS.RandomBelow(s.Len()), 1, false, withScores)
				more = fits()
			}
		})
	}
	return command.SampleDistinct(c, n, s.Len(), begin, func(c *command.Ctx, it store.Item, o *command.Sampler) bool {
		s := store.ScoresOf(it)
		reply := memberWriter(c, withScores)
		members := s.Range(s.Len()-o.Left(), min(command.StepElements, o.Left()), false)
		for e, f, ok := members.Next(); ok; e, f, ok = members.Next() {
			if o.SelectNext(c.KS) {
				reply(c, e, f)
			}
		}
		return o.Left() == 0
	})
}
