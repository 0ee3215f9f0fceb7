package store

import (
	"math/bits"
	"unsafe"

	"github.com/ringcache/ringcache/internal/prefetch"
)

// sample calls fn with up to n adjacent items, including expired ones, from a position derived from the random number
// r. Unlike Walk it does not round to whole buckets, because a key's chance must not depend on how full its bucket is.
// n is at most maxRun. The caller must hold the latch, and fn must not change the slot.
func (ks *Keyspace) sample(slot uint16, db int, r uint64, n int, fn func(Item)) {
	d := ks.dbs[db].Load()
	if d == nil {
		return
	}
	t, sh := &d.tables[slot], ks.shardOf(slot)
	var scratch [maxRun]ref
	refs := scratch[:min(n, int(t.keys))]
	t.neighbours(&sh.mu.pool, r, refs)
	for _, e := range refs {
		fn(Item{e: entry{sh.mu.pool.at(e)}, sh: sh, r: e})
	}
}

// neighbours fills refs with adjacent entries, and prefetches them, so that their cache misses overlap. The table must
// have enough keys.
func (t *table) neighbours(p *pool, r uint64, refs []ref) {
	for hash := r; len(refs) > 0; {
		s := t.segment(hash)
		i := homeBucket(fragment(hash, s.depth), s.n)
		skipped := uint16(1)<<(r%bucketSlots) - 1 // the first bucket's positions before the start come last
		for step := range s.n + 1 {
			b := s.bucket(p, i)
			used := b.used
			switch step {
			case 0:
				used &^= skipped
			case s.n:
				used &= skipped
			}
			for ; used != 0; used &= used - 1 {
				refs[0] = ref(b.refs[bits.TrailingZeros16(used)] & refMask)
				prefetch.Line(p.at(refs[0]))
				if refs = refs[1:]; len(refs) == 0 {
					return
				}
			}
			if i++; i == s.n {
				i = 0
			}
		}
		if s.depth > 0 {
			hash = (hash>>(64-s.depth) + 1) << (64 - s.depth)
		}
	}
}

// maxDraws is how many slots are drawn before any of them is sampled.
const maxDraws = 16

// prefetchSamples overlaps the cache misses of samples from several slots. It also prefetches the entries of nearly
// empty buckets, which are too few to overlap each other. Like prefetchEntry, it reads buckets without the latch.
func (ks *Keyspace) prefetchSamples(draws []prefetchKey) {
	var targets [maxDraws]prefetchTarget
	for i := range draws {
		ks.prefetchBucket(&draws[i], &targets[i], true)
	}
	for _, t := range targets[:len(draws)] {
		if t.bucket == nil || bits.OnesCount16(t.bucket.used) > bucketSlots/3 {
			continue
		}
		for used := t.bucket.used & allUsed; used != 0; used &= used - 1 {
			prefetch.Line(unsafe.Add(t.base, uintptr(t.bucket.refs[bits.TrailingZeros16(used)]&refMask)*unit))
		}
	}
}

// findHash returns an item whose key has that hash, or the zero Item. The caller must hold the latch.
func (ks *Keyspace) findHash(slot uint16, db int, hash uint64) Item {
	d := ks.dbs[db].Load()
	if d == nil {
		return Item{}
	}
	sh, s := ks.shardOf(slot), d.tables[slot].segment(hash)
	frag := fragment(hash, s.depth)
	i := homeBucket(frag, s.n)
	for range s.n {
		b := s.bucket(&sh.mu.pool, i)
		for used := b.used; used != 0; used &= used - 1 {
			if j := bits.TrailingZeros16(used); b.frag(j) == frag {
				r := ref(b.refs[j] & refMask)
				if e := (entry{sh.mu.pool.at(r)}); ks.hash(e.key()) == hash {
					return Item{e: e, sh: sh, r: r}
				}
			}
		}
		if b.overflow == 0 {
			break
		}
		if i++; i == s.n {
			i = 0
		}
	}
	return Item{}
}
