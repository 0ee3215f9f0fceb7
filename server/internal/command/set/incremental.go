package set

import (
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

func replyIncrementally(c *command.Ctx, n int) bool {
	if n < command.OffloadThreshold {
		return false
	}
	var from uint64
	return command.ReplyIncrementally(c, n, n, func(c *command.Ctx, it store.Item) (done bool) {
		if from == 0 {
			c.Out.Set(n)
		}
		m := store.MembersOf(it)
		from, done = m.Scan(from, command.StepElements, c.ReplyElement)
		return done
	})
}

func sampleIncrementally(c *command.Ctx, n, size int, repeat bool) bool {
	if n < command.OffloadThreshold {
		return false
	}
	begin := func(c *command.Ctx) { c.Out.Array(n) }
	if repeat {
		return command.SampleWithRepeats(c, n, size, begin, func(c *command.Ctx, it store.Item, batch int, fits func() bool) {
			m := store.MembersOf(it)
			c.KS.RandomMembers(&m, batch, func(e store.Element) bool {
				c.ReplyElement(e)
				return fits()
			})
		})
	}
	var from uint64
	return command.SampleDistinct(c, n, size, begin, func(c *command.Ctx, it store.Item, o *command.Sampler) (done bool) {
		m := store.MembersOf(it)
		from, done = m.Scan(from, command.StepElements, func(e store.Element) {
			if o.SelectNext(c.KS) {
				c.ReplyElement(e)
			}
		})
		return done
	})
}
