package command

import "github.com/ringcache/ringcache/server/internal/storage/store"

// maxScanRatio is the most elements scanned per element wanted. Beyond that, random access is much faster.
const maxScanRatio = 16

// SampleWithRepeats starts an incremental reply of n elements sampled with replacement. begin writes the header, and
// draw writes one batch while fits returns true. If the reply outgrows its estimate, it is redone as a transaction and
// in one piece, where an oversized reply is rejected before it takes memory.
func SampleWithRepeats(c *Ctx, n, total int, begin func(c *Ctx), draw func(c *Ctx, it store.Item, batch int, fits func() bool)) bool {
	at, most, short := 0, 0, true
	if c.MayUnlatch() || !ReplyIncrementally(c, n, total, func(c *Ctx, it store.Item) bool {
		if at == 0 {
			begin(c)
		}
		batch := min(StepElements, n-at)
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

// Sampler picks a uniform sample in one pass, by selection sampling (Knuth, TAOCP vol. 2, Algorithm S).
type Sampler struct{ left, wanted int }

// Left returns how many elements are yet to be visited.
func (s *Sampler) Left() int { return s.left }

// SelectNext reports whether the next element belongs to the sample.
func (s *Sampler) SelectNext(ks *store.Keyspace) bool {
	took := s.wanted > 0 && ks.RandomBelow(s.left) < s.wanted
	if took {
		s.wanted--
	}
	s.left--
	return took
}

// SampleDistinct starts an incremental reply of n distinct elements. begin writes the header. walk visits the next
// batch, and writes the elements that the sampler selects.
func SampleDistinct(c *Ctx, n, total int, begin func(c *Ctx), walk func(c *Ctx, it store.Item, o *Sampler) (done bool)) bool {
	if n < total/maxScanRatio {
		return false
	}
	o, begun := Sampler{total, n}, false
	return ReplyIncrementally(c, n, total, func(c *Ctx, it store.Item) bool {
		if !begun {
			begin(c)
			begun = true
		}
		return walk(c, it, &o) || o.wanted == 0
	})
}
