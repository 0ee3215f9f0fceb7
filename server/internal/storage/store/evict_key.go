package store

import (
	"math"
	"unsafe"

	"github.com/ringcache/ringcache/internal/prefetch"
)

// sampleSlots draws enough slots for the missing samples, but at most limit, and returns the number of draws. In each
// slot it considers a run of adjacent items from a random position.
func (e *evictor) sampleSlots(samples, limit int) (drawn int) {
	var scratch [maxDraws]prefetchKey
	ks, draws := e.ks, scratch[:0]
	for keys := e.seen; keys < samples && drawn < min(limit, maxDraws) && e.sampler.left > 0; drawn++ {
		slot, db, ok := e.sampler.draw(ks, drawn > 0)
		if !ok || e.owned != nil && !e.owned(slot) {
			e.sampler.missed()
			continue
		}
		if d := ks.dbs[db].Load(); d != nil {
			prefetch.Line(unsafe.Pointer(&d.tables[slot]))
		}
		draws = append(draws, prefetchKey{hash: ks.rand.uint64(), slot: slot, db: uint8(db)})
		keys += min(ks.SlotLen(slot, db), e.sampler.run)
	}
	if len(draws) > 1 {
		ks.prefetchSamples(draws)
	}
	for _, d := range draws {
		e.slot, e.db = d.slot, int(d.db)
		ks.LockSlot(e.slot)
		ks.sample(e.slot, e.db, d.hash, e.sampler.run, e.considerFn)
		ks.UnlockSlot(e.slot)
	}
	return drawn
}

// consider adds an item to the eviction candidates if it ranks low enough. The caller must hold the latch.
func (e *evictor) consider(it Item) {
	rank, ok := e.rank(e.db, it)
	if !ok {
		return
	}
	e.seen++
	if e.best.accepts(rank) {
		e.best.put(candidate{rank: rank, hash: e.ks.hash(it.Key()), slot: e.slot, db: uint8(e.db)})
	}
}

// rank returns an item's eviction rank, lowest first, or false if it is not evictable. The caller must hold the latch.
func (e *evictor) rank(db int, it Item) (rank int64, ok bool) {
	if e.ks.importProtects(db, it) {
		return 0, false
	}
	size := 0
	if e.policy.density() { // the size costs another cache miss
		size = it.Size()
	}
	return e.ks.evictionRank(e.policy, it.e.access(), size, it.ExpireAt(), e.now)
}

// evictionRank is evictor.rank for a key with that access metadata, size in bytes and expiry.
func (ks *Keyspace) evictionRank(p Policy, access uint32, size int, at, now int64) (rank int64, ok bool) {
	switch {
	case at != 0 && at < now:
		return math.MinInt64, true // already expired
	case at == 0 && p.Volatile():
		return 0, false
	case p == VolatileTTL:
		return at, true
	case p.random():
		return int64(ks.rand.uint64() >> 1), true
	case p.density():
		return densityRank(access, size, now), true
	}
	used := ks.lastUse(access, now)
	if p.LFU() {
		// Most keys of a large keyspace share the lowest few counts, so break ties by last access.
		return int64(ks.decayed(access, now))<<48 | used&(1<<48-1), true
	}
	return used, true
}

// evictBest evicts the best valid candidate, and returns roughly the bytes freed, or 0 if the pool ran empty.
func (e *evictor) evictBest() int64 {
	for try := 0; ; try++ {
		c, ok := e.best.pop()
		if !ok {
			return 0
		}
		if e.owned != nil && !e.owned(c.slot) {
			continue
		}
		// Requeue at most poolSize times: by then all ranks are fresh, except for keys in use right now.
		if freed := e.evict(&c, try < poolSize); freed > 0 {
			return freed
		}
	}
}

// evict deletes a candidate and returns roughly the bytes freed: 0 if it is gone, not evictable, or was requeued.
func (e *evictor) evict(c *candidate, mayRequeue bool) int64 {
	ks, db := e.ks, int(c.db)
	ks.LockSlot(c.slot)
	defer ks.UnlockSlot(c.slot)
	if !ks.mayDrop(c.slot) {
		return 0
	}
	it := ks.findHash(c.slot, db, c.hash)
	if !it.Exists() {
		return 0
	}
	rank, ok := e.rank(db, it)
	if !ok || rank > e.ceiling {
		return 0
	}
	if mayRequeue && rank > c.rank && e.best.n > 0 && rank > e.best.items[e.best.n-1].rank && !e.policy.random() {
		c.rank = rank
		e.best.put(*c)
		return 0
	}
	size := int64(it.Size())
	e.evicted++
	e.freed += size
	e.key = append(e.key[:0], it.Key()...) // deletion frees the item's own copy
	r := NewRef(c.slot, db, c.hash, e.key)
	if at := it.ExpireAt(); at != 0 && at < e.now {
		ks.Lookup(r, e.now, 0) // Lookup deletes the key, which counts as expired rather than evicted
	} else {
		ks.eviction.evicted.Add(1)
		ks.eviction.recordVictim(e.now/1000 - ks.lastUse(it.e.access(), e.now))
		ks.event(EventEvicted, "evicted", c.slot, db, it)
		ks.deleteWithEffect(c.slot, db, c.hash, it)
	}
	if cap(e.key) > maxKeptKey {
		e.key = nil
	}
	return max(size, 1)
}
