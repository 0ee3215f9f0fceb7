package command

import "github.com/ringcache/ringcache/server/internal/storage/store"

func replySetIncrementally(c *Ctx, n int) bool {
	if n < OffloadThreshold {
		return false
	}
	var from uint64
	return ReplyIncrementally(c, n, n, func(c *Ctx, it store.Item) (done bool) {
		if from == 0 {
			c.Out.Set(n)
		}
		m := store.MembersOf(it)
		from, done = m.Scan(from, StepElements, c.ReplyElement)
		return done
	})
}

func sampleSetIncrementally(c *Ctx, n, size int, repeat bool) bool {
	if n < OffloadThreshold {
		return false
	}
	begin := func(c *Ctx) { c.Out.Array(n) }
	if repeat {
		return SampleWithRepeats(c, n, size, begin, func(c *Ctx, it store.Item, batch int, fits func() bool) {
			m := store.MembersOf(it)
			c.KS.RandomMembers(&m, batch, func(e store.Element) bool {
				c.ReplyElement(e)
				return fits()
			})
		})
	}
	var from uint64
	return SampleDistinct(c, n, size, begin, func(c *Ctx, it store.Item, o *Sampler) (done bool) {
		m := store.MembersOf(it)
		from, done = m.Scan(from, StepElements, func(e store.Element) {
			if o.SelectNext(c.KS) {
				c.ReplyElement(e)
			}
		})
		return done
	})
}
