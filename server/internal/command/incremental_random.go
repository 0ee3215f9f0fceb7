package command

import "github.com/ringcache/ringcache/server/internal/storage/store"

// maxScanRatio is the most elements scanned per element wanted. Beyond that, random access is much faster.
const walkShare = 16

// sampleWithRepeats starts an incremental reply of n elements sampled with replacement. begin writes the header, and
// draw writes one batch while fits returns true. If the reply outgrows its estimate, it is redone inline, where an
// oversized reply is rejected before it takes memory.
func drawInSteps(c *Ctx, n, all int, begin func(c *Ctx), draw func(c *Ctx, it store.Item, some int, fits func() bool)) bool {
	at, most, short := 0, 0, true
	if !replyInSteps(c, n, all, func(c *Ctx, it store.Item) bool {
		if at == 0 {
			begin(c)
		}
		some := min(stepElements, n-at)
		at += some
		draw(c, it, some, func() bool {
			short = len(c.Out.B) <= most
			return short
		})
		return at == n
	}) {
		return false
	}
	most = int(min(c.rest.room, randomBytes))
	step := c.rest.step
	c.rest.step = func(c *Ctx) (done, ok bool) {
		done, ok = step(c)
		return done, ok && short
	}
	return true
}

// sampler picks a uniform sample in one pass, by selection sampling (Knuth, TAOCP vol. 2, Algorithm S).
type choice struct{ left, wanted int }

func (o *choice) takes(ks *store.Keyspace) bool {
	took := o.wanted > 0 && ks.RandomBelow(o.left) < o.wanted
	if took {
		o.wanted--
	}
	o.left--
	return took
}

// sampleDistinct starts an incremental reply of n distinct elements. begin writes the header. walk visits the next
// batch, and writes the elements that the sampler selects.
func chooseInSteps(c *Ctx, n, all int, begin func(c *Ctx), walk func(c *Ctx, it store.Item, o *choice) (done bool)) bool {
	if n < all/walkShare {
		return false
	}
	o := choice{all, n}
	return replyInSteps(c, n, all, func(c *Ctx, it store.Item) bool {
		if o.left == all {
			begin(c)
		}
		return walk(c, it, &o) || o.wanted == 0
	})
}

func randomMembersInSteps(c *Ctx, n, size int, repeat bool) bool {
	if n < besideElements {
		return false
	}
	begin := func(c *Ctx) { c.Out.Array(n) }
	if repeat {
		return drawInSteps(c, n, size, begin, func(c *Ctx, it store.Item, some int, fits func() bool) {
			m := store.MembersOf(it)
			c.KS.RandomMembers(&m, some, func(e store.Element) bool {
				c.element(e)
				return fits()
			})
		})
	}
	var from uint64
	return chooseInSteps(c, n, size, begin, func(c *Ctx, it store.Item, o *choice) (done bool) {
		m := store.MembersOf(it)
		from, done = m.Scan(from, stepElements, func(e store.Element) {
			if o.takes(c.KS) {
				c.element(e)
			}
		})
		return done
	})
}

// sampleHashIncrementally declines hashes with field TTLs, because fields could expire between steps.
func randomFieldsInSteps(c *Ctx, h *store.Hash, n int, repeat, withValues bool) bool {
	if n < besideElements || h.Volatile() > 0 {
		return false
	}
	begin := func(c *Ctx) { rangeHeader(c, n, withValues) }
	if repeat {
		return drawInSteps(c, n, h.Len(), begin, func(c *Ctx, it store.Item, some int, fits func() bool) {
			h := it.Hash()
			h.Draw(some, func(field, val store.Element) bool {
				randomField(c, field, val, withValues)
				return fits()
			})
		})
	}
	var from uint64
	return chooseInSteps(c, n, h.Len(), begin, func(c *Ctx, it store.Item, o *choice) (done bool) {
		h := it.Hash()
		from, done = h.ScanExpiry(from, stepElements, func(field, val store.Element, _ int64) {
			if o.takes(c.KS) {
				randomField(c, field, val, withValues)
			}
		})
		return done
	})
}

func randomScoresInSteps(c *Ctx, s *store.Scores, n int, repeat, withScores bool) bool {
	if n < besideElements {
		return false
	}
	begin := func(c *Ctx) { rangeHeader(c, n, withScores) }
	if repeat {
		return drawInSteps(c, n, s.Len(), begin, func(c *Ctx, it store.Item, some int, fits func() bool) {
			s := store.ScoresOf(it)
			for more := true; some > 0 && more; some-- {
				rangeMembers(c, &s, c.KS.RandomBelow(s.Len()), 1, false, withScores)
				more = fits()
			}
		})
	}
	return chooseInSteps(c, n, s.Len(), begin, func(c *Ctx, it store.Item, o *choice) bool {
		s := store.ScoresOf(it)
		reply := oneMember(c, withScores)
		members := s.Range(s.Len()-o.left, min(stepElements, o.left), false)
		for e, f, ok := members.Next(); ok; e, f, ok = members.Next() {
			if o.takes(c.KS) {
				reply(e, f)
			}
		}
		return o.left == 0
	})
}
