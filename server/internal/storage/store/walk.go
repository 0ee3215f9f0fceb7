package store

import "math/bits"

// Walk calls fn with a table's items whose hash is at least from. Buckets are visited in hash order, but items within
// one are unordered. Walk stops after the bucket in which it reaches limit items, and returns the next cursor, or done.
// Expired items are skipped but count towards limit. The caller must hold the latch; fn must not change the slot.
//
// Each call covers exactly the hashes [from, next). So a key that exists throughout is seen exactly once, even if the
// table is resized between calls. The low 16 bits of next are 0.
func (ks *Keyspace) Walk(slot uint16, db int, from uint64, limit int, now int64, fn func(Item)) (next uint64, done bool) {
	d := ks.dbs[db].Load()
	if d == nil || d.tables[slot].keys == 0 {
		return 0, true
	}
	return ks.walk(ks.shardOf(slot), &d.tables[slot], from, limit, ks.ExpiryClock(now), fn)
}

// walk implements Walk for a non-empty table.
func (ks *Keyspace) walk(sh *shard, t *table, from uint64, limit int, now int64, fn func(Item)) (next uint64, done bool) {
	for {
		s := t.segment(from)
		begin := from >> 1 >> (63 - s.depth) << 1 << (63 - s.depth) // the segment's lowest hash; each shift is below 64
		first := homeBucket(fragment(from, s.depth), s.n)
		s.prefetchEntries(&sh.mu.pool, first)
		for i := first; i < s.n; i++ {
			s.prefetchEntries(&sh.mu.pool, i+1) // loads the next bucket's entries while bucket i is visited
			limit -= ks.walkHome(sh, s, i, from, now, fn)
			next = s.homeEnd(begin, i)
			if limit <= 0 && next != 0 {
				return next, false
			}
			from = next
		}
		if next == 0 { // wrapped past the highest hash
			return 0, true
		}
	}
}

// homeEnd returns the lowest hash beyond home bucket i of a segment that starts at hash begin; 0 means 2^64.
func (s *segment) homeEnd(begin uint64, i uint32) uint64 {
	frag := (uint64(i+1)<<fragBits + uint64(s.n) - 1) / uint64(s.n) // the next bucket's lowest fragment
	return begin + frag<<(64-fragBits)>>s.depth + carry(frag, s.depth)
}

// carry is what frag<<(64-fragBits)>>depth loses when frag is 1<<fragBits, the end of the segment.
func carry(frag uint64, depth uint32) uint64 {
	if frag>>fragBits == 0 || depth == 0 {
		return 0 // 2^64 wraps to 0
	}
	return 1 << (64 - depth)
}

// walkHome calls fn for the items with home bucket i and a hash of at least from, and returns their number.
func (ks *Keyspace) walkHome(sh *shard, s *segment, i uint32, from uint64, now int64, fn func(Item)) (n int) {
	p := &sh.mu.pool
	least := fragment(from, s.depth)
	for at, left := i, s.n; left > 0; left-- {
		b := s.bucket(p, at)
		for u := b.used; u != 0; u &= u - 1 {
			j := bits.TrailingZeros16(u)
			frag := b.frag(j)
			if homeBucket(frag, s.n) != i || frag < least {
				continue
			}
			r := ref(b.refs[j] & refMask)
			e := entry{p.at(r)}
			if frag == least && ks.hash(e.key()) < from {
				continue // the key precedes the cursor, which can point into a bucket after a resize
			}
			n++
			if when := e.expiry(); when == 0 || when >= now {
				fn(Item{e: e, sh: sh, r: r})
			}
		}
		if b.overflow == 0 {
			break
		}
		if at++; at == s.n {
			at = 0
		}
	}
	return n
}

// randomTries is how many positions Random probes before it falls back to a walk. Segments of several buckets are at
// least 40% full, so that is rare.
const randomTries = 256

// Random returns a uniformly chosen unexpired key of a slot, or the zero Item. The caller must hold the latch.
func (ks *Keyspace) Random(slot uint16, db int, now int64) Item {
	d := ks.dbs[db].Load()
	if d == nil || d.tables[slot].keys == 0 {
		return Item{}
	}
	return ks.random(ks.shardOf(slot), &d.tables[slot], ks.ExpiryClock(now), randSource{})
}

// random implements Random for a non-empty table by rejection sampling. It rejects segments with a short prefix or few
// buckets more often, so that every position in the table is equally likely.
func (ks *Keyspace) random(sh *shard, t *table, now int64, by randSource) Item {
	for range randomTries {
		s := &t.root
		if t.depth > 0 {
			s = t.segment(by.uint64())
		}
		if most := maxSegment << (t.depth - s.depth); t.depth > 0 && int(s.n) < most && by.intN(most) >= int(s.n) {
			continue
		}
		pos := by.intN(int(s.n) * bucketSlots)
		b := s.bucket(&sh.mu.pool, uint32(pos/bucketSlots))
		j := pos % bucketSlots
		if b.used>>j&1 == 0 {
			continue
		}
		r := ref(b.refs[j] & refMask)
		e := entry{sh.mu.pool.at(r)}
		if when := e.expiry(); when == 0 || when >= now {
			return Item{e: e, sh: sh, r: r}
		}
	}
	var found Item
	take := func(it Item) { found = it }
	for from, done := by.uint64(), false; !done && !found.Exists(); {
		from, done = ks.walk(sh, t, from, 1, now, take)
	}
	for from, done := uint64(0), false; !done && !found.Exists(); {
		from, done = ks.walk(sh, t, from, 1, now, take)
	}
	return found
}

// FlushSlot is FlushSlotDB for all databases.
func (ks *Keyspace) FlushSlot(slot uint16) int {
	n := 0
	for db := range Databases {
		n += ks.FlushSlotDB(slot, db)
	}
	return n
}

// FlushSlotDB removes a slot's keys in one database and returns their number. It emits no effect. The keys leave
// MemoryUsed at once, but MaintainSlice frees their memory. The caller must hold the latch.
func (ks *Keyspace) FlushSlotDB(slot uint16, db int) int {
	d := ks.dbs[db].Load()
	if d == nil || d.tables[slot].keys == 0 {
		return 0
	}
	sh, t, info := ks.shardOf(slot), &d.tables[slot], &d.info[slot]
	n := int(t.keys)
	switch undo := sh.mu.undo; {
	case undo == nil:
		sh.detach(t, info.bytes)
	case !undo.recordFlush(slot, db, t, info):
		ks.clear(slot, db)
		return n
	}
	ks.noteFlush(slot, db, n)
	return n
}

// noteFlush updates the statistics of a slot whose table of n keys has been taken away.
func (ks *Keyspace) noteFlush(slot uint16, db, n int) {
	sh, info := ks.shardOf(slot), &ks.dbs[db].Load().info[slot]
	ks.account(sh, -info.bytes)
	sh.saved.Add(int64(-info.saved))
	sh.volatile[db].Add(int32(-info.volatile))
	ks.addSlotKeys(slot, db, int32(-n))
	*info = slotInfo{expiry: noExpiry}
	ks.refreshDue(slot)
	if sh.mu.watched {
		ks.watcher.SlotChanged(slot, db)
	}
}

// SwapSlot swaps a slot's contents in two databases. It emits no effect. The caller must hold the latch.
func (ks *Keyspace) SwapSlot(slot uint16, a, b int) {
	if a == b || ks.SlotLen(slot, a) == 0 && ks.SlotLen(slot, b) == 0 {
		return
	}
	if n := ks.shardOf(slot).mu.undo; n != nil {
		n.recordSwap(slot, a, b)
	}
	da, db := ks.database(a), ks.database(b)
	da.tables[slot], db.tables[slot] = db.tables[slot], da.tables[slot]
	da.info[slot], db.info[slot] = db.info[slot], da.info[slot]
	for _, d := range []*database{da, db} { // reschedule, because a running expiry pass does not follow the swap
		if info := &d.info[slot]; info.volatile > 0 {
			info.due, info.first = 1, 1
		}
	}
	ks.refreshDue(slot)
	// Increment first, so that the slot never appears empty.
	switch n := int32(da.tables[slot].keys) - int32(db.tables[slot].keys); {
	case n > 0:
		ks.addSlotKeys(slot, a, n)
		ks.addSlotKeys(slot, b, -n)
	case n < 0:
		ks.addSlotKeys(slot, b, -n)
		ks.addSlotKeys(slot, a, n)
	}
	sh := ks.shardOf(slot)
	if sh.mu.watched {
		ks.watcher.SlotChanged(slot, a)
		ks.watcher.SlotChanged(slot, b)
	}
	v := int32(da.info[slot].volatile - db.info[slot].volatile)
	sh.volatile[a].Add(v)
	sh.volatile[b].Add(-v)
}
