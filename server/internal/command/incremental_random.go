package command

import "github.com/ringcache/ringcache/server/internal/storage/store"

// maxScanRatio is the most elements scanned per element wanted. Beyond that, random access is much faster.
const maxScanRatio = 16

// sampleWithRepeats starts an incremental reply of n elements sampled with replacement. begin writes the header, and
// draw writes one batch while fits returns true. If the reply outgrows its estimate, it is redone as a transaction and
// in one piece, where an oversized reply is rejected before it takes memory.
func sampleWithRepeats(c *Ctx, n, total int, begin func(c *Ctx), draw func(c *Ctx, it store.Item, batch int, fits func() bool)) bool {
	at, most, short := 0, 0, true
	if c.MayUnlatch() || !replyIncrementally(c, n, total, func(c *Ctx, it store.Item) bool {
		if at == 0 {
			begin(c)
		}
		batch := min(stepElements, n-at)
		at += batch
		draw(c, it, batch, func() bool {
			short = len(c.Out.B) <= most
			return short
		})
		return at == n
	}) {
		return false
	}
	most = int(min(c.job.budget, maxRandomBytes))
	step := c.job.step
	c.job.step = func(c *Ctx) (done, ok bool) {
		done, ok = step(c)
		return done, ok && short
	}
	return true
}

// sampler picks a uniform sample in one pass, by selection sampling (Knuth, TAOCP vol. 2, Algorithm S).
type sampler struct{ left, wanted int }

func (s *sampler) selectNext(ks *store.Keyspace) bool {
	took := s.wanted > 0 && ks.RandomBelow(s.left) < s.wanted
	if took {
		s.wanted--
	}
	s.left--
	return took
}

// sampleDistinct starts an incremental reply of n distinct elements. begin writes the header. walk visits the next
// batch, and writes the elements that the sampler selects.
func sampleDistinct(c *Ctx, n, total int, begin func(c *Ctx), walk func(c *Ctx, it store.Item, o *sampler) (done bool)) bool {
	if n < total/maxScanRatio {
		return false
	}
	o, begun := sampler{total, n}, false
	return replyIncrementally(c, n, total, func(c *Ctx, it store.Item) bool {
		if !begun {
			begin(c)
			begun = true
		}
		return walk(c, it, &o) || o.wanted == 0
	})
}

func sampleSetIncrementally(c *Ctx, n, size int, repeat bool) bool {
	if n < OffloadThreshold {
		return false
	}
	begin := func(c *Ctx) { c.Out.Array(n) }
	if repeat {
		return sampleWithRepeats(c, n, size, begin, func(c *Ctx, it store.Item, batch int, fits func() bool) {
			m := store.MembersOf(it)
			c.KS.RandomMembers(&m, batch, func(e store.Element) bool {
				c.element(e)
				return fits()
			})
		})
	}
	var from uint64
	return sampleDistinct(c, n, size, begin, func(c *Ctx, it store.Item, o *sampler) (done bool) {
		m := store.MembersOf(it)
		from, done = m.Scan(from, stepElements, func(e store.Element) {
			if o.selectNext(c.KS) {
				c.element(e)
			}
		})
		return done
	})
}

// sampleHashIncrementally samples the fields that have not expired by now.
func sampleHashIncrementally(c *Ctx, h *store.Hash, n int, repeat, withValues bool) bool {
	if n < OffloadThreshold {
		return false
	}
	if repeat && h.MostlyExpired() { // no draw would be short
		return awaitTurn(c, n)
	}
	began, begin := h.Reopen(h.Item()), func(c *Ctx) { rangeHeader(c, n, withValues) }
	if repeat {
		return sampleWithRepeats(c, n, h.Len(), begin, func(c *Ctx, it store.Item, batch int, fits func() bool) {
			h := began.Reopen(it)
			for more := true; batch > 0 && more; batch-- {
				field, val, _ := h.Random()
				randomField(c, field, val, withValues)
				more = fits()
			}
		})
	}
	var from uint64
	return sampleDistinct(c, n, h.Len(), begin, func(c *Ctx, it store.Item, o *sampler) (done bool) {
		h := began.Reopen(it)
		from, done = h.ScanStep(from, stepElements, func(field, val store.Element) {
			if o.selectNext(c.KS) {
				randomField(c, field, val, withValues)
			}
		})
		return done
	})
}

func sampleZsetIncrementally(c *Ctx, s *store.Scores, n int, repeat, withScores bool) bool {
	if n < OffloadThreshold {
		return false
	}
	begin := func(c *Ctx) { rangeHeader(c, n, withScores) }
	if repeat {
		return sampleWithRepeats(c, n, s.Len(), begin, func(c *Ctx, it store.Item, batch int, fits func() bool) {
			s := store.ScoresOf(it)
			for more := true; batch > 0 && more; batch-- {
				rangeMembers(c, &s, c.KS.RandomBelow(s.Len()), 1, false, withScores)
				more = fits()
			}
		})
	}
	return sampleDistinct(c, n, s.Len(), begin, func(c *Ctx, it store.Item, o *sampler) bool {
		s := store.ScoresOf(it)
		reply := memberWriter(c, withScores)
		members := s.Range(s.Len()-o.left, min(stepElements, o.left), false)
		for e, f, ok := members.Next(); ok; e, f, ok = members.Next() {
			if o.selectNext(c.KS) {
				reply(e, f)
			}
		}
		return o.left == 0
	})
}
