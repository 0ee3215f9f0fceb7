package maxmemory

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/ringcache/ringcache/internal/clock"
	"github.com/ringcache/ringcache/internal/sizing"
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// throttle keeps memory near maxmemory when values are large. Evicting thousands of small keys for one value would
// stall the event loop. So a write that would exceed the limit too far is held, while the background evicts and
// compacts without pause. The write is refused if nothing is freed during --hold. Writes do not wait for the whole
// excess after maxmemory is lowered or replica data arrives: see ceiling.go. Rejected:
//   - Always admitting small writes: with 16 KB values, a write evicts less in its time budget than it adds.
//   - Letting writers evict in turns of a few milliseconds: memory still grew to 1.5 times the limit.
//   - Evicting whole pages: a page holds keys of all ages.
type throttle struct {
	wake        chan struct{}
	incomplete  func() int64 // see Options.Incomplete; may be nil
	waiting     atomic.Bool  // whether any write is waiting for memory
	need        atomic.Int64 // bytes of the largest waiting write, or that ShrinkBy wants free below the limit
	shrinkTo    atomic.Int64 // bytes that the last ShrinkBy leaves to keys and unstored writes together; 0 = none
	floor       atomic.Int64 // footprint when compaction last finished, or when maxmemory was lowered since
	bypassUntil atomic.Int64 // monotonic ns; until then writes are not held, because nothing can be freed
	exhaustedAt atomic.Int64 // monotonic, ns: when eviction last found no key
	startedAt   atomic.Int64 // monotonic, ns: when waiting was last set
	lastFreed   atomic.Int64 // monotonic, ns: when memory was last freed while writes were held
	ceiling     atomic.Int64 // temporary limit in bytes (see ceiling.go); 0 = none
}

const (
	usedSlackDivisor = 20      // key memory may exceed the limit by 1/20
	footprintSlack   = 4 << 20 // bytes that the footprint may grow before it is compacted again

	freeMemoryBudget = 20 * time.Millisecond // time per FreeMemory call, so that other background work runs
	bypassDuration   = 10 * time.Millisecond
)

// mostAwaited returns the most free memory that a write waits for, so that none empties the cache.
func mostAwaited(limit int64) int64 { return limit / 2 }

// MustWait reports whether a write of n bytes must wait for memory to be freed.
func (mgr *Manager) MustWait(n int64) bool {
	limit := mgr.opt.Limit()
	return limit > 0 && mgr.throttle.mustWait(mgr.opt.Keyspace, limit, min(n, mostAwaited(limit)))
}

// EvictFor starts to evict keys in the background, if a write of n bytes would have to wait for that.
func (mgr *Manager) EvictFor(n int64) { mgr.MustWait(n) }

// ShrinkBy starts to evict keys in the background, until they take n bytes less than now. It is for a process that
// lacks memory, and so may go further than for a write: unstored writes count toward the half that stays. A replica
// cannot refuse them, and could not hold those of several primaries in addition to a half full cache.
//
// It reports whether eviction is under way, and does not just wait for a primary that is silent.
func (mgr *Manager) ShrinkBy(n int64) (progresses bool) {
	t, ks, limit := &mgr.throttle, mgr.opt.Keyspace, mgr.opt.Limit()
	if limit <= 0 {
		return false
	}
	need := sizing.Footprint(limit) - max(footprint(ks), ks.MemoryUsed()) + n
	t.shrinkTo.Store(max(limit-need+t.unstored(ks), limit-mostAwaited(limit)))
	evicts := t.mustWait(ks, limit, min(need, t.mostNeeded(ks, limit)))
	return evicts && clock.Mono()-time.Duration(max(t.startedAt.Load(), t.lastFreed.Load())) < remoteTimeout
}

// unstored returns the size of the writes that are arriving, and will be keys soon.
func (t *throttle) unstored(ks *store.Keyspace) int64 {
	if t.incomplete == nil {
		return ks.StagedBytes()
	}
	return ks.StagedBytes() + t.incomplete()
}

// mostNeeded returns how far below the limit eviction may go. It falls as writes are stored or discarded.
func (t *throttle) mostNeeded(ks *store.Keyspace, limit int64) int64 {
	most := mostAwaited(limit)
	if to := t.shrinkTo.Load(); to > 0 {
		most = max(most, limit-max(0, to-t.unstored(ks)))
	}
	return most
}

// Exhausted reports whether eviction has just found no key, as under a volatile policy if none has an expiry.
func (mgr *Manager) Exhausted() bool {
	at := time.Duration(mgr.throttle.exhaustedAt.Load())
	return at != 0 && clock.Mono()-at < time.Second
}

// LacksCapacity reports whether a write of n bytes still does not fit after being held.
func (mgr *Manager) LacksCapacity(limit, n int64) bool {
	return mgr.throttle.over(mgr.opt.Keyspace, limit, min(n, mostAwaited(limit)))
}

// MarkFreed records that memory was freed for held writes at the monotonic time at.
func (mgr *Manager) MarkFreed(at time.Duration) { mgr.throttle.lastFreed.Store(int64(at)) }

// FreedSince reports whether memory was freed for held writes after the monotonic time from.
func (mgr *Manager) FreedSince(from time.Duration) bool {
	freed := time.Duration(mgr.throttle.lastFreed.Load())
	return freed > 0 && freed > from
}

// LimitLowered must be called after maxmemory is lowered.
func (mgr *Manager) LimitLowered() { mgr.throttle.limitLowered(mgr.opt.Keyspace) }

// ReplicaDataAdded must be called after n bytes of replica data have arrived.
func (mgr *Manager) ReplicaDataAdded(n int64) {
	mgr.throttle.replicaDataAdded(mgr.opt.Keyspace, mgr.opt.Limit(), n)
}

func (t *throttle) mustWait(ks *store.Keyspace, limit, n int64) bool {
	if !t.over(ks, limit, n) || time.Duration(t.bypassUntil.Load()) > clock.Mono() {
		return false
	}
	if p, _ := ks.Eviction(); p == store.NoEviction && ks.OverMemory(limit) {
		return false // the write gets an OOM error instead of waiting
	}
	if t.tryAdmit(ks, limit, n) {
		return false
	}
	for was := t.need.Load(); n > was && !t.need.CompareAndSwap(was, n); {
		was = t.need.Load()
	}
	if !t.waiting.Load() {
		t.startedAt.Store(int64(clock.Mono()))
	}
	t.waiting.Store(true)
	select {
	case t.wake <- struct{}{}:
	default:
	}
	return true
}

// neededBytes returns how far below the limit eviction should go, or 0 if nothing waits for it.
func (t *throttle) neededBytes(ks *store.Keyspace, limit int64) int64 {
	if !t.waiting.Load() {
		return 0
	}
	return min(t.need.Load(), t.mostNeeded(ks, limit)) // the limit may have been lowered since
}

// over reports whether n bytes more would take memory too far beyond the limit.
func (t *throttle) over(ks *store.Keyspace, limit, n int64) bool {
	return ks.OverMemory(limit+limit/usedSlackDivisor-n) || t.overFootprint(ks, limit, n)
}

// footprint returns the resident memory of keys and overhead. Staged values count once they are stored under a key.
func footprint(ks *store.Keyspace) int64 {
	return ks.Footprint() + ks.Overhead().Total() - ks.StagedBytes()
}

func (t *throttle) overFootprint(ks *store.Keyspace, limit, n int64) bool {
	return footprint(ks)+n > max(sizing.Footprint(limit), t.floor.Load()+footprintSlack)
}

// MemoryNeeded returns a channel that signals when writes wait for memory. The receiver calls [Manager.FreeMemory].
func (mgr *Manager) MemoryNeeded() <-chan struct{} { return mgr.throttle.wake }

// FreeMemory evicts and compacts for up to about 20 ms. It retries held writes once they fit, or nothing can be freed.
func (mgr *Manager) FreeMemory(ctx context.Context) {
	t, ks := &mgr.throttle, mgr.opt.Keyspace
	limit := mgr.opt.Limit()
	used, resident, evicted := ks.MemoryUsed(), footprint(ks), ks.EvictedBytes()
	for start := clock.Mono(); t.waiting.Load(); {
		need, now := t.neededBytes(ks, limit), time.Now().UnixMilli()
		result := store.EvictNothing
		if limit > 0 && mgr.opt.Leased() { // the limit may have been removed meanwhile
			result = ks.Evict(now, max(1, limit-need), SliceBudget, mgr.opt.PrimarySlots())
		}
		more := ks.MaintainSlice(SliceBudget)
		if !more {
			t.floor.Store(footprint(ks))
		}
		at := clock.Mono()
		if ks.MemoryUsed() < used || footprint(ks) < resident || ks.EvictedBytes() > evicted {
			mgr.MarkFreed(at)
		}
		if limit > 0 && t.over(ks, limit, need) && !t.canAdmit(ks, limit, need) {
			if more || result == store.EvictMore || result == store.EvictNothing && mgr.RemoteMayFree() {
				if !more && result == store.EvictNothing { // wait for remote eviction
					select {
					case <-ctx.Done():
						return
					case <-time.After(remoteBusyInterval):
					}
				}
				if at-start < freeMemoryBudget {
					continue
				}
				select {
				case t.wake <- struct{}{}:
				default:
				}
				return
			}
			if t.bypassUntil.Store(int64(at + bypassDuration)); result == store.EvictNothing && mgr.opt.Leased() {
				t.exhaustedAt.Store(int64(at))
			}
		}
		t.waiting.Store(false)
		t.need.Store(0)
		t.shrinkTo.Store(0)
		mgr.opt.Retry()
	}
}
