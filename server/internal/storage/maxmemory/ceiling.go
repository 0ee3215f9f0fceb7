package maxmemory

import (
	"sync/atomic"

	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// The ceiling is a temporary limit for when usage is too high because maxmemory was lowered or replica data arrived. It
// starts at the current usage, and each admitted write lowers it by its length. The write adds as much to usage, so two
// bytes must be evicted per byte written. Usage is measured, so the next write pays for any overhead.

// tryAdmit reports whether a write of n bytes fits under the ceiling and, if so, lowers the ceiling by n.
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

// canAdmit reports whether a write of n bytes fits under the ceiling.
func (q *squeeze) fits(ks *store.Keyspace, limit, n int64) bool {
	return !q.overPages(ks, limit, n) && ks.MemoryUsed() <= q.lid.Load()-n
}

// limitLowered sets the ceiling to the current usage.
func (q *squeeze) lowered(ks *store.Keyspace) {
	q.lid.Store(ks.MemoryUsed())
	q.floor.Store(max(q.floor.Load(), footprint(ks)))
}

// replicaDataAdded raises the ceiling by n bytes, if memory is over the limit.
func (q *squeeze) came(ks *store.Keyspace, limit, n int64) {
	if limit > 0 && ks.OverMemory(limit) {
		lift(&q.lid, limit+limit/usedShare, n)
		lift(&q.floor, limit+limit/pageShare, n)
	}
}

// raise atomically sets bound to max(bound, least)+n.
func lift(bound *atomic.Int64, least, n int64) {
	for {
		was := bound.Load()
		if bound.CompareAndSwap(was, max(was, least)+n) {
			return
		}
	}
}

// updateCeiling lowers the ceiling to the current usage plus headroom for writes, and removes it once usage is back
// within bounds. compacted means that there is nothing left to compact.
func (q *squeeze) settle(ks *store.Keyspace, limit int64, tidy bool) {
	if was := q.lid.Load(); was != 0 {
		lid := int64(0)
		if limit > 0 && ks.OverMemory(limit+limit/usedShare) {
			lid = min(was, ks.MemoryUsed()+max(limit/usedShare, q.wanted()))
		}
		q.lid.CompareAndSwap(was, lid) // if a write raced with this, the next call retries
	}
	if was := q.floor.Load(); tidy && footprint(ks) < was {
		q.floor.CompareAndSwap(was, footprint(ks))
	}
}
