package maxmemory

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/ringcache/ringcache/internal/clock"
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// throttle keeps memory near maxmemory when values are large. Evicting thousands of small keys for one value would
// stall the event loop. So a write that would exceed the limit too far is held, while the background evicts and
// compacts without pause. The write is refused if nothing is freed during --hold. Writes do not wait for the whole
// excess after maxmemory is lowered or replica data arrives: see ceiling.go. Rejected:
//   - Always admitting small writes: with 16 KB values, a write evicts less in its time budget than it adds.
//   - Letting writers evict in turns of a few milliseconds: memory still grew to 1.5 times the limit.
//   - Evicting whole pages: a page holds keys of all ages.
type squeeze struct {
	wake    chan struct{}
	waiting atomic.Bool  // writes are held
	need    atomic.Int64 // size of the largest held write
	floor   atomic.Int64 // footprint when compaction last finished, or when maxmemory was lowered since
	vain    atomic.Int64 // monotonic ns; until then writes are not held, because nothing can be freed
	gave    atomic.Int64 // monotonic, ns: when memory was last freed while writes were held
	lid     atomic.Int64 // temporary limit in bytes (see ceiling.go); 0 = none
}

const (
	usedShare = 20      // key memory may exceed the limit by 1/20
	pageShare = 12      // the footprint by 1/12, as some fragmentation is unavoidable
	pageSpare = 4 << 20 // bytes that the footprint may grow before it is compacted again

	squeezeFor = 20 * time.Millisecond // then other background work gets a turn
	vainFor    = 10 * time.Millisecond
)

// MustWait reports whether a write of n bytes must wait for memory to be freed.
func (k *Keeper) MustWait(limit, n int64) bool { return k.squeeze.holds(k.opt.Keyspace, limit, n) }

// LacksCapacity reports whether a write of n bytes still does not fit after being held.
func (k *Keeper) LacksRoom(limit, n int64) bool {
	return k.squeeze.over(k.opt.Keyspace, limit, min(n, limit/2))
}

// MarkFreed records that memory was freed for held writes at the monotonic time at.
func (k *Keeper) Freed(at time.Duration) { k.squeeze.gave.Store(int64(at)) }

// FreedSince reports whether memory was freed for held writes after the monotonic time from.
func (k *Keeper) FreedSince(from time.Duration) bool {
	gave := time.Duration(k.squeeze.gave.Load())
	return gave > 0 && gave > from
}

// LimitLowered must be called after maxmemory is lowered.
func (k *Keeper) LimitLowered() { k.squeeze.lowered(k.opt.Keyspace) }

// ReplicaDataAdded must be called after n bytes of replica data have arrived.
func (k *Keeper) CopiesCame(n int64) { k.squeeze.came(k.opt.Keyspace, k.opt.Limit(), n) }

func (q *squeeze) holds(ks *store.Keyspace, limit, n int64) bool {
	n = min(n, limit/2)
	if !q.over(ks, limit, n) || time.Duration(q.vain.Load()) > clock.Mono() {
		return false
	}
	if p, _ := ks.Eviction(); p == store.NoEviction && ks.OverMemory(limit) {
		return false // the write is refused instead
	}
	if q.passes(ks, limit, n) {
		return false
	}
	for was := q.need.Load(); n > was && !q.need.CompareAndSwap(was, n); {
		was = q.need.Load()
	}
	q.waiting.Store(true)
	select {
	case q.wake <- struct{}{}:
	default:
	}
	return true
}

// neededBytes returns the size of the largest held write, or 0.
func (q *squeeze) wanted() int64 {
	if !q.waiting.Load() {
		return 0
	}
	return q.need.Load()
}

// over reports whether n bytes more would take memory too far beyond the limit.
func (q *squeeze) over(ks *store.Keyspace, limit, n int64) bool {
	return ks.OverMemory(limit+limit/usedShare-n) || q.overPages(ks, limit, n)
}

// footprint returns the resident key memory. It excludes staged values, which count once they are stored under a key.
func footprint(ks *store.Keyspace) int64 { return ks.Footprint() - ks.DraftBytes() }

func (q *squeeze) overPages(ks *store.Keyspace, limit, n int64) bool {
	return footprint(ks)+n > max(limit+limit/pageShare, q.floor.Load()+pageSpare)
}

// MemoryNeeded returns a channel that signals when writes wait for memory. The receiver calls [Manager.FreeMemory].
func (k *Keeper) Wanted() <-chan struct{} { return k.squeeze.wake }

// FreeMemory evicts and compacts for up to about 20 ms. It retries held writes once they fit, or nothing can be freed.
func (k *Keeper) MakeRoom(ctx context.Context) {
	q, ks := &k.squeeze, k.opt.Keyspace
	limit := k.opt.Limit()
	used, given, shed := ks.MemoryUsed(), footprint(ks), ks.Shed()
	for start := clock.Mono(); q.waiting.Load(); {
		need, now := min(q.need.Load(), limit/2), time.Now().UnixMilli() // the limit may have been lowered since
		result := store.EvictNothing
		if limit > 0 && k.opt.Leased() { // the limit may have been removed meanwhile
			result = ks.Evict(now, max(1, limit-need), SliceBudget, k.opt.Own())
		}
		more := ks.MaintainSlice(SliceBudget)
		if !more {
			q.floor.Store(footprint(ks))
		}
		at := clock.Mono()
		if ks.MemoryUsed() < used || footprint(ks) < given || ks.Shed() > shed {
			k.Freed(at)
		}
		if limit > 0 && q.over(ks, limit, need) && !q.fits(ks, limit, need) {
			if more || result == store.EvictMore || result == store.EvictNothing && k.Relieved() {
				if !more && result == store.EvictNothing { // wait for remote eviction
					select {
					case <-ctx.Done():
						return
					case <-time.After(reliefPause):
					}
				}
				if at-start < squeezeFor {
					continue
				}
				select {
				case q.wake <- struct{}{}:
				default:
				}
				return
			}
			q.vain.Store(int64(at + vainFor))
		}
		q.waiting.Store(false)
		q.need.Store(0)
		k.opt.Retry()
	}
}
