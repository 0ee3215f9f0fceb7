package maxmemory

import (
	"math"
	"sync/atomic"

	"github.com/ringcache/ringcache/internal/sizing"
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// The ceiling is a temporary limit for when usage is too high because maxmemory was lowered or replica data arrived. It
// starts at the current usage, and each admitted write lowers it by its length. The write adds as much to usage, so two
// bytes must be evicted per byte written. Usage is measured, so the next write pays for any overhead.

// tryAdmit reports whether a write of n bytes fits under the ceiling and, if so, lowers the ceiling by n.
func (t *throttle) tryAdmit(ks *store.Keyspace, limit, n int64) bool {
	if t.ceiling.Load() == 0 || t.overFootprint(ks, limit, n) {
		return false
	}
	if ks.MemoryUsed() <= t.ceiling.Add(-n) {
		return true
	}
	t.ceiling.Add(n)
	return false
}

// canAdmit reports whether a write of n bytes fits under the ceiling.
func (t *throttle) canAdmit(ks *store.Keyspace, limit, n int64) bool {
	return !t.overFootprint(ks, limit, n) && ks.MemoryUsed() <= t.ceiling.Load()-n
}

// limitLowered sets the ceiling to the current usage.
func (t *throttle) limitLowered(ks *store.Keyspace) {
	t.ceiling.Store(ks.MemoryUsed())
	t.floor.Store(max(t.floor.Load(), footprint(ks)))
}

// replicaDataAdded raises the ceiling by n bytes, if memory is over the limit. It excuses only the footprint that
// exists, because the data may have replaced an older copy.
func (t *throttle) replicaDataAdded(ks *store.Keyspace, limit, n int64) {
	if limit > 0 && ks.OverMemory(limit) {
		raise(&t.ceiling, limit+limit/usedSlackDivisor, n, math.MaxInt64)
		raise(&t.floor, sizing.Footprint(limit), n, footprint(ks))
	}
}

// raise atomically sets bound to max(bound, least)+n, but does not raise it above most.
func raise(bound *atomic.Int64, least, n, most int64) {
	for {
		was := bound.Load()
		if bound.CompareAndSwap(was, max(was, min(max(was, least)+n, most))) {
			return
		}
	}
}

// updateCeiling lowers the ceiling to the current usage plus headroom for writes, and removes it once usage is back
// within bounds. compacted means that there is nothing left to compact.
func (t *throttle) updateCeiling(ks *store.Keyspace, currentLimit func() int64, compacted bool) {
	if was := t.ceiling.Load(); was != 0 {
		ceiling, limit := int64(0), currentLimit() // read after the ceiling, which an older limit would remove
		if limit > 0 && ks.OverMemory(limit+limit/usedSlackDivisor) {
			ceiling = min(was, ks.MemoryUsed()+max(limit/usedSlackDivisor, t.neededBytes(ks, limit)))
		}
		t.ceiling.CompareAndSwap(was, ceiling) // if a write raced with this, the next call retries
	}
	if was := t.floor.Load(); compacted && footprint(ks) < was {
		t.floor.CompareAndSwap(was, footprint(ks))
	}
}
