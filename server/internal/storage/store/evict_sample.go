package store

// sample calls fn with up to n adjacent items, including expired ones, from a position derived from the random number
// r. Unlike Walk it does not round to whole buckets, because a key's chance must not depend on how full its bucket is.
// The caller must hold the latch, and fn must not change the slot.
func (ks *Keyspace) sample(slot uint16, db int, r uint64, n int, fn func(Item)) {
	d := ks.dbs[db].Load()
	if d == nil {
		return
	}
	t, sh := &d.tables[slot], ks.shardOf(slot)
	n = min(n, int(t.keys))
	for hash := r; n > 0; {
		s := t.segment(hash)
		positions := s.n * bucketSlots
		at := homeBucket(fragment(hash, s.depth), s.n)*bucketSlots + uint32(r%bucketSlots)
		for range positions {
			b := s.bucket(&sh.mu.pool, at/bucketSlots)
			if j := at % bucketSlots; b.used>>j&1 == 1 {
				e := ref(b.refs[j] & refMask)
				fn(Item{e: entry{sh.mu.pool.at(e)}, sh: sh, r: e})
				if n--; n == 0 {
					return
				}
			}
			if at++; at == positions {
				at = 0
			}
		}
		if s.depth > 0 {
			hash = (hash>>(64-s.depth) + 1) << (64 - s.depth)
		}
	}
}
