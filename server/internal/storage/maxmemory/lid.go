package maxmemory

import (
	"sync/atomic"

	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// The lid: how much memory keys may take while they have more than writes would have had them take, since maxmemory was lowered, or copies have
// come. It begins at what they took then, and falls by the length of each write that goes on under it. The write itself fills as much again. So two
// bytes must give way for each that is written, and memory never grows by writes. It is measured, so a write that takes more than its length is paid for by the next.

// passes lets a write of n bytes go on under the lid, or answers false.
func (q *squeeze) passes(ks *store.Keyspace, limit, n int64) bool {
	if q.lid.Load() == 0 || q.overPages(ks, limit, n) {
		return false
	}
	if ks.MemoryUsed() <= q.lid.Add(-n) {
		return true
	}
	q.lid.Add(n)
	return false
}

// fits reports whether a write of n bytes could go on under the lid.
func (q *squeeze) fits(ks *store.Keyspace, limit, n int64) bool {
	return !q.overPages(ks, limit, n) && ks.MemoryUsed() <= q.lid.Load()-n
}

// lowered puts the lid on what there is when maxmemory is lowered.
func (q *squeeze) lowered(ks *store.Keyspace) {
	q.lid.Store(ks.MemoryUsed())
	q.floor.Store(max(q.floor.Load(), footprint(ks)))
}

// came lifts the lid by n bytes of copies that have come.
func (q *squeeze) came(ks *store.Keyspace, limit, n int64) {
	if limit > 0 && ks.OverMemory(limit) {
		lift(&q.lid, limit+limit/usedShare, n)
		lift(&q.floor, limit+limit/pageShare, n)
	}
}

// lift adds n to a bound that is least or more.
func lift(bound *atomic.Int64, least, n int64) {
	for {
		was := bound.Load()
		if bound.CompareAndSwap(was, max(was, least)+n) {
			return
		}
	}
}

// settle has the lid follow what keys take, with some room for writes, and takes it away once they are within their bound. tidy says that there is
// nothing more to compact.
func (q *squeeze) settle(ks *store.Keyspace, limit int64, tidy bool) {
	if was := q.lid.Load(); was != 0 {
		lid := int64(0)
		if limit > 0 && ks.OverMemory(limit+limit/usedShare) {
			lid = min(was, ks.MemoryUsed()+max(limit/usedShare, q.wanted()))
		}
		q.lid.CompareAndSwap(was, lid) // else a write has just gone on, and the next call does it
	}
	if was := q.floor.Load(); tidy && footprint(ks) < was {
		q.floor.CompareAndSwap(was, footprint(ks))
	}
}
