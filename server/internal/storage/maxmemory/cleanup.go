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
	catchUpFor = 5 * time.Millisecond
	// deferredTries is how many cleanups may free nothing before a deferred request is dropped. The replica retries.
	owedTries = 16
)

// deferredEviction is the part of a remote eviction request that locked slots prevented.
type owedRelief struct {
	rest   store.Relief
	copied func(slot uint16) bool
	until  time.Duration // clock.Mono
	tries  int
}

// deferEviction saves the unmet part of a request for CleanUpSlot, and reports whether there is any.
func (k *Keeper) owe(r store.Relief, got store.Relieved, copied func(slot uint16) bool) bool {
	r.Older, r.Even = max(0, r.Older-got.Freed), max(0, r.Even-got.Freed)
	if r.Older == 0 && r.Even == 0 {
		return false
	}
	k.relief.owed.Store(&owedRelief{rest: r, copied: copied, until: clock.Mono() + reliefTimeout})
	return true
}

// CleanUpSlot expires and evicts keys after [store.Keyspace.BeginCleanup]. It takes at most a few milliseconds, and
// reports whether the slot needs another turn. The caller must hold no latch.
func (k *Keeper) CatchUp(slot uint16) (more bool) {
	ks, now := k.opt.Keyspace, time.Now().UnixMilli()
	more = ks.ExpireIn(slot, now, SliceBudget)
	// A zero budget tries only a few keys. More would be wasted if the victims are in slots that are still locked.
	for own, until := k.opt.Own(), clock.Mono()+catchUpFor; clock.Mono() < until; {
		shed := ks.Shed()
		if ks.Evict(now, k.opt.Limit(), 0, own) != store.EvictMore || ks.Shed() == shed {
			break
		}
	}
	if o := k.relief.owed.Swap(nil); o != nil && clock.Mono() < o.until {
		if o.tries++; ks.Relieve(now, &o.rest, reliefBudget, o.copied).Freed == 0 && o.tries < owedTries {
			k.relief.owed.CompareAndSwap(nil, o)
		}
	}
	return more
}
