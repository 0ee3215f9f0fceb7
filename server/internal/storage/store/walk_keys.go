package store

import (
	"bytes"
	"math/bits"
)

// WalkKeys is like [Keyspace.Walk], but visits the items of one call in any order, and also returns their number.
// Items whose keys lack the prefix are counted, but not passed to fn.
//
// Most slots have so few keys that one call covers them. It then need not work out which hashes a bucket holds.
func (ks *Keyspace) WalkKeys(slot uint16, db int, from uint64, limit int, now int64, prefix []byte, fn func(Item)) (next uint64, seen int, done bool) {
	if d := ks.dbs[db].Load(); d != nil && from == 0 {
		if t := &d.tables[slot]; t.fitsOneWalk(limit) {
			return 0, t.root.visitAll(ks.shardOf(slot), ks.ExpiryClock(now), prefix, fn), true
		}
	}
	next, done = ks.Walk(slot, db, from, limit, now, func(it Item) {
		if startsWith(it.Key(), prefix) {
			fn(it)
		}
		seen++
	})
	return next, seen, done
}

// fitsOneWalk reports whether t has a single segment, which a walk of limit items would finish.
func (t *table) fitsOneWalk(limit int) bool {
	return t.depth == 0 && (t.root.n == 1 || int(t.keys) < limit)
}

// visitAll calls fn with the unexpired items that have the prefix, and returns the number of all unexpired items.
func (s *segment) visitAll(sh *shard, now int64, prefix []byte, fn func(Item)) (seen int) {
	p := &sh.mu.pool
	for i := range s.n {
		b := s.bucket(p, i)
		var wanted uint16
		for u := b.used; u != 0; u &= u - 1 { // a loop of its own, so that the entries' cache misses overlap
			e := entry{p.at(ref(b.refs[bits.TrailingZeros16(u)] & refMask))}
			if when := e.expiry(); when != 0 && when < now {
				continue
			}
			seen++
			if len(prefix) == 0 || startsWith(e.key(), prefix) {
				wanted |= u & -u
			}
		}
		for ; wanted != 0; wanted &= wanted - 1 {
			r := ref(b.refs[bits.TrailingZeros16(wanted)] & refMask)
			fn(Item{e: entry{p.at(r)}, sh: sh, r: r})
		}
	}
	return seen
}

// startsWith is bytes.HasPrefix, but rejects most keys without a call.
func startsWith(key, prefix []byte) bool {
	return len(prefix) == 0 || len(key) > 0 && key[0] == prefix[0] && bytes.HasPrefix(key, prefix)
}
