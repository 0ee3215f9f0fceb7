package maxmemory

import (
	"time"

	"github.com/ringcache/ringcache/internal/clock"
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// Expiry and eviction skip locked slots, so back-to-back transactions, as in a job queue, would starve them. The
// keyspace records such skips, and the work is done before the next transaction gets the slot.

const (
	// cleanupTimeout bounds how long a transaction waits for eviction. The previous batch may have written megabytes.
	cleanupTimeout = 5 * time.Millisecond
	// deferredTries is how many cleanups may free nothing before a deferred request is dropped. The replica retries.
	deferredTries = 16
)

// deferredEviction is the part of a remote eviction request that locked slots prevented.
type deferredEviction struct {
	rest       store.RemoteEviction
	replicated func(slot uint16) bool
	until      time.Duration // when the request expires, on clock.Mono
	tries      int
}

// deferEviction saves the unmet part of a request for CleanUpSlot, and reports whether there is any.
func (mgr *Manager) deferEviction(r store.RemoteEviction, got store.RemoteEvictionResult, replicated func(slot uint16) bool) bool {
	r.Older, r.Even = max(0, r.Older-got.Freed), max(0, r.Even-got.Freed)
	if r.Older == 0 && r.Even == 0 {
		return false
	}
	mgr.remote.deferred.Store(&deferredEviction{rest: r, replicated: replicated, until: clock.Mono() + remoteTimeout})
	return true
}

// CleanUpSlot expires and evicts keys after [store.Keyspace.BeginCleanup]. It takes at most a few milliseconds, and
// reports whether expired keys or fields may remain. The caller must hold no latch.
func (mgr *Manager) CleanUpSlot(slot uint16) (more bool) {
	ks, now := mgr.opt.Keyspace, time.Now().UnixMilli()
	more = ks.ExpireIn(slot, now, SliceBudget)
	// A zero budget tries only a few keys. More would be wasted if the victims are in slots that are still locked.
	for own, until := mgr.opt.PrimarySlots(), clock.Mono()+cleanupTimeout; clock.Mono() < until; {
		evicted := ks.EvictedBytes()
		if ks.Evict(now, mgr.opt.Limit(), 0, own) != store.EvictMore || ks.EvictedBytes() == evicted {
			break
		}
	}
	if o := mgr.remote.deferred.Swap(nil); o != nil && clock.Mono() < o.until {
		if o.tries++; ks.EvictForReplica(now, &o.rest, remoteBudget, o.replicated).Freed == 0 && o.tries < deferredTries {
			mgr.remote.deferred.CompareAndSwap(nil, o)
		}
	}
	return more
}
