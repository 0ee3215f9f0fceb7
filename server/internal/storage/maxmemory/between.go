package maxmemory

import (
	"time"

	"github.com/ringcache/ringcache/internal/clock"
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// Expiry and eviction pass over slots that transactions have. If one transaction follows another, as in a job queue, such a slot is never found free. So the keyspace
// notes that it was passed over, and the work is done before the next transaction gets the slot.

const (
	// catchUpFor is how long a transaction waits for eviction at most. A batch before it may have written megabytes.
	catchUpFor = 5 * time.Millisecond
	// owedTries is for how many slots relief is tried in vain before it is forgotten. The other node asks again.
	owedTries = 16
)

// owedRelief is what another node has asked for, and has not got while slots were taken.
type owedRelief struct {
	rest   store.Relief
	copied func(slot uint16) bool
	until  time.Duration // clock.Mono
	tries  int
}

// owe notes what is left of a request for relief, and reports whether anything is.
func (k *Keeper) owe(r store.Relief, got store.Relieved, copied func(slot uint16) bool) bool {
	r.Older, r.Even = max(0, r.Older-got.Freed), max(0, r.Even-got.Freed)
	if r.Older == 0 && r.Even == 0 {
		return false
	}
	k.relief.owed.Store(&owedRelief{rest: r, copied: copied, until: clock.Mono() + reliefTimeout})
	return true
}

// CatchUp removes keys while a slot is lent that was passed over: see [store.Keyspace.LendIfMissed]. It takes some milliseconds at most, and reports whether the slot needs another turn.
// The caller holds no lock.
func (k *Keeper) CatchUp(slot uint16) (more bool) {
	ks, now := k.opt.Keyspace, time.Now().UnixMilli()
	more = ks.ExpireIn(slot, now, SliceBudget)
	// Each call tries a few keys only. A longer one would be spent in vain if what has to go is in slots that are still taken.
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
