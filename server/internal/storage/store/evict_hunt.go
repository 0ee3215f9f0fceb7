package store

import "time"

// hunt deletes expired keys and fields, in slots that owned picks (nil: all), until memory is within the limit or about
// budget is spent. It also looks for so few of them that background expiry would wait, because they can go instead of keys
// that are still alive. It reports whether more may have expired. If nothing has, it knows that without looking at any
// key.
func (ks *Keyspace) hunt(now, limit int64, budget time.Duration, owned func(slot uint16) bool) (more bool) {
	x := &ks.eviction
	if x.hunted.Load() == now || !ks.anyExpired(now, owned) {
		x.hunted.Store(now)
		return false
	}
	e := &ks.expirer
	if !e.TryLock() {
		return true // somebody is at it
	}
	defer e.Unlock()
	e.limit = limit
	_, more = ks.expireRound(e, now, budget, owned)
	e.limit = 0
	return more
}

// anyExpired reports whether something may have expired in the slots that owned picks. It may be wrong where an expiry was changed
// since the last pass, and then a pass finds out.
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

// mayEvict notes that a slot has its first key with an expiry. If that may give way, the rest after a search in vain ends, and
// a search that is under way makes another round before it says that there is nothing. Under the slot's lock.
func (ks *Keyspace) mayEvict(slot uint16) {
	x := &ks.eviction
	if x.restUntil.Load() != 0 {
		x.restUntil.Store(0)
	}
	if w := &x.walker; w.walked.Load() && !w.news.Load() && ks.mayDrop(slot) {
		w.news.Store(true)
	}
}
