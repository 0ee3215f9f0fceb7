package store

import "time"

// expireUrgently deletes expired keys and fields in owned slots (nil = all) until memory is within limit or about
// budget has elapsed. Unlike background expiry it looks for even a few expired keys, because that saves live keys from
// eviction. It reports whether more may have expired. If nothing has expired, it reads no keys.
func (ks *Keyspace) expireUrgently(now, limit int64, budget time.Duration, owned func(slot uint16) bool) (more bool) {
	x := &ks.eviction
	now = ks.reclaimClock(now)
	if x.noneExpiredAt.Load() == now || !ks.anyExpired(now, owned) {
		x.noneExpiredAt.Store(now)
		return false
	}
	e := &ks.expirer
	if !e.TryLock() {
		return true // another goroutine is expiring keys
	}
	defer e.Unlock()
	e.limit = limit
	_, more = ks.expireRound(e, now, budget, owned)
	e.limit = 0
	return more
}

// anyExpired reports whether anything may have expired in owned slots. A changed expiry can cause a false positive.
func (ks *Keyspace) anyExpired(now int64, owned func(slot uint16) bool) bool {
	for i := range ks.shards {
		if ks.shards[i].fieldsDue.Load() < now {
			return true
		}
	}
	for slot := ks.dueSlots.next(0); slot < Slots; slot = ks.dueSlots.next(slot + 1) {
		if first := ks.first[slot].Load(); first != 0 && first < now && (owned == nil || owned(uint16(slot))) {
			return true
		}
	}
	return false
}

// resetEvictionBackoff is called when a slot gets its first key with an expiry. It ends the backoff after a failed
// search, and makes a running scan do another round before it gives up. The caller must hold the latch.
func (ks *Keyspace) resetEvictionBackoff(slot uint16) {
	x := &ks.eviction
	if x.backoffUntil.Load() != 0 {
		x.backoffUntil.Store(0)
	}
	if w := &x.scanner; w.started.Load() && !w.newKeys.Load() && ks.mayDrop(slot) {
		w.newKeys.Store(true)
	}
}
