package maxmemory

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/ringcache/ringcache/internal/clock"
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// squeeze keeps memory near maxmemory when values are large: room for one of them is made of thousands of small keys, which takes
// longer than a write may hold up its loop. The client whose write would take memory too far beyond the limit is held, others go on, and
// the background evicts, compacts and gives memory back without a pause until there is room. A write for which nothing has given way during
// --hold is refused.
//
// Memory may also be beyond the limit since maxmemory was lowered, or since copies have come. It takes long until millions of keys have gone,
// and writes need not wait for that: two bytes give way for each that they add. See passes.
//
// Rejected: to let small writes go on whatever memory is used, because with values of 16 KB each write evicts less in its time than it adds; to have
// writers evict by turns of some milliseconds, because memory still grew to one and a half times its limit; and to evict whole pages, because a page has
// keys of any age.
type squeeze struct {
	wake    chan struct{}
	waiting atomic.Bool  // writes are held
	need    atomic.Int64 // bytes of the largest of them
	floor   atomic.Int64 // footprint in bytes when there was nothing more to compact, or when maxmemory was lowered after that
	vain    atomic.Int64 // monotonic, ns: until then writes are not held, as nothing can be done for them
	gave    atomic.Int64 // monotonic, ns: when memory was last freed while writes were held
	lid     atomic.Int64 // bytes that keys may take beyond their bound until they have gone; 0 = no more than that
}

// Bounds of memory, as parts of maxmemory, and of the search for room.
const (
	usedShare = 20      // keys may take one in so many parts more than the limit, and
	pageShare = 12      // what the system has given for them: partly used pages cannot all be avoided
	pageSpare = 4 << 20 // bytes that the footprint may grow before it is compacted again

	squeezeFor = 20 * time.Millisecond // before other background work has its turn
	vainFor    = 10 * time.Millisecond
)

// MustWait reports whether a write of n bytes has to wait until there is room for it.
func (k *Keeper) MustWait(limit, n int64) bool { return k.squeeze.holds(k.opt.Keyspace, limit, n) }

// LacksRoom reports whether there is no room for a write of n bytes that was held in vain.
func (k *Keeper) LacksRoom(limit, n int64) bool {
	return k.squeeze.over(k.opt.Keyspace, limit, min(n, limit/2))
}

// Freed notes that memory was freed at a time, on the clock of package clock, while writes waited for it.
func (k *Keeper) Freed(at time.Duration) { k.squeeze.gave.Store(int64(at)) }

// FreedSince reports whether memory was freed after a time while writes waited for it.
func (k *Keeper) FreedSince(from time.Duration) bool {
	gave := time.Duration(k.squeeze.gave.Load())
	return gave > 0 && gave > from
}

// LimitLowered is told that the limit is lower than it was.
func (k *Keeper) LimitLowered() { k.squeeze.lowered(k.opt.Keyspace) }

// CopiesCame is told that copies of n bytes have come from another node.
func (k *Keeper) CopiesCame(n int64) { k.squeeze.came(k.opt.Keyspace, k.opt.Limit(), n) }

func (q *squeeze) holds(ks *store.Keyspace, limit, n int64) bool {
	n = min(n, limit/2)
	if !q.over(ks, limit, n) || time.Duration(q.vain.Load()) > clock.Mono() {
		return false
	}
	if p, _ := ks.Eviction(); p == store.NoEviction && ks.OverMemory(limit) {
		return false // it is refused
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
	default: // it is awake
	}
	return true
}

// wanted is how many bytes of room the largest write needs that is held.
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

// footprint is what the system has given for keys. Values on their way do not count: room is made for them when they come to be a key's.
func footprint(ks *store.Keyspace) int64 { return ks.Footprint() - ks.DraftBytes() }

func (q *squeeze) overPages(ks *store.Keyspace, limit, n int64) bool {
	return footprint(ks)+n > max(limit+limit/pageShare, q.floor.Load()+pageSpare)
}

// Wanted has a value while writes wait for room: then call [Keeper.MakeRoom].
func (k *Keeper) Wanted() <-chan struct{} { return k.squeeze.wake }

// MakeRoom makes room for the writes that are held, for some milliseconds, and has them tried again once there is, or can be none.
func (k *Keeper) MakeRoom(ctx context.Context) {
	q, ks := &k.squeeze, k.opt.Keyspace
	limit := k.opt.Limit()
	used, given, shed := ks.MemoryUsed(), footprint(ks), ks.Shed()
	for start := clock.Mono(); q.waiting.Load(); {
		need, now := min(q.need.Load(), limit/2), time.Now().UnixMilli() // the limit may have been lowered since
		result := store.EvictNothing
		if limit > 0 && k.opt.Leased() { // it may have been taken away meanwhile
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
				if !more && result == store.EvictNothing { // others are at it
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
