package store

import (
	"math"
	"math/bits"
	"sync"
	"time"
)

// Background expiry trades the memory of expired keys against the time spent finding them. A pass walks one table in
// small steps, deletes expired keys, and builds a histogram of the other expiries. From that it schedules the next pass
// for when about 1/32 of the volatile keys (at least one) will have expired. So keys that expire in an hour cost
// nothing until then. Enough new keys with earlier expiries bring the next pass forward.
//
// A few expired keys may hold most of the memory, so a pass also runs once any key has been expired for maxLag. maxLag
// grows with the keyspace, so that such passes use about 1% of a CPU. Over the memory limit, expireUrgently does not
// wait. Each slot publishes the earliest due time of its tables in an atomic, and only due slots are visited.

// expiry is the expiry schedule of one slot in one database.
type expiry struct {
	volatile int   // keys with an expiry
	early    int   // keys given an expiry earlier than due since the last pass began
	soonest  int64 // earliest expiry of the early keys, unix ms
	first    int64 // lower bound of all expiries, unix ms
	due      int64 // time of the next pass, unix ms; never if nothing expires or a pass is running
}

const never = math.MaxInt64

// maxDue caps due times. Clients may set any expiry, but the value never must keep its special meaning.
const maxDue = never - 1

var noExpiry = expiry{first: never, due: never}

const (
	expireStep    = 64 // items per latch hold: a few microseconds
	expireSlots   = 64 // idle slots between clock checks
	expireDivisor = 32 // a pass is due when 1/32 of the volatile keys have expired

	minExpiryLag    = 1000 // minimum of maxLag, in ms
	keysPerLagMilli = 200  // maxLag is 1 ms per this many keys; scanning them takes 1% of that
)

// expirer is the state of background expiry.
type expirer struct {
	sync.Mutex     // guards the fields below; acquired before any latch
	slot       int // next slot to visit

	passSlot uint16 // slot of the current pass
	passProgress
	suspended map[uint16]*passProgress // other interrupted passes, by slot

	fieldShard int // next shard for hash field expiry
	scanned    int // total keys scanned, as a measure of cost

	limit         int64 // memory target of expireUrgently; 0 = not running
	maxLag        int64 // how long an expired key may linger, in ms
	maxLagUpdated int64 // when maxLag was last computed, unix ms
}

type passProgress struct {
	db        int
	begun     bool    // a pass is in progress
	from      uint64  // hash to resume from
	since     int64   // start of the pass, unix ms
	histogram [64]int // histogram: seen[i] counts surviving keys that expire within 2^i ms of since
	soonest   int64   // earliest expiry of the surviving keys
}

// switchTo makes slot's pass the current one, and suspends an unfinished pass. If that pass restarted instead, it might
// never finish a large slot, because slots with many transactions keep interrupting it.
func (x *expirer) switchTo(slot uint16) {
	if x.passSlot == slot {
		return
	}
	if x.begun {
		if x.suspended == nil {
			x.suspended = map[uint16]*passProgress{}
		}
		cut := x.passProgress
		x.suspended[x.passSlot] = &cut
	}
	x.passSlot, x.db, x.begun = slot, 0, false
	if cut := x.suspended[slot]; cut != nil {
		x.passProgress = *cut
		delete(x.suspended, slot)
	}
}

// updateMaxLag recomputes maxLag about once a second, and publishes it atomically for writers.
func (ks *Keyspace) updateMaxLag(x *expirer, now int64) {
	if d := now - x.maxLagUpdated; x.maxLagUpdated == 0 || d >= minExpiryLag || d < 0 {
		x.maxLagUpdated, x.maxLag = now, max(minExpiryLag, ks.Keys()/keysPerLagMilli)
		ks.maxExpiryLag.Store(x.maxLag)
	}
}

// addLag returns at+lag, capped at maxDue.
func addLag(at, lag int64) int64 { return min(at, maxDue-lag) + lag }

// trackExpiry updates the schedule after a key's expiry changed from was to at. The caller must hold the latch.
func (ks *Keyspace) trackExpiry(slot uint16, db int, was, at int64) {
	sh := ks.shardOf(slot)
	x := &ks.dbs[db].Load().info[slot].expiry
	at = min(at, maxDue)
	switch {
	case was == 0:
		x.volatile++
		sh.volatile[db].Add(1)
		if x.volatile == 1 {
			ks.resetEvictionBackoff(slot)
		}
	case at == 0:
		x.volatile--
		sh.volatile[db].Add(-1)
		if x.volatile == 0 {
			*x = noExpiry
			ks.refreshDue(slot)
			return
		}
	}
	if x.due == 0 { // the zero value of a slot that never had an expiry
		x.first, x.due = never, never
	}
	due := x.due
	if at != 0 && at < x.first {
		x.first = at
		if first := ks.first[slot].Load(); first == 0 || at < first {
			ks.first[slot].Store(max(at, 1))
		}
	}
	if at != 0 && at < due {
		if x.early++; x.early == 1 || at < x.soonest {
			x.soonest = at
		}
		x.due = min(due, addLag(at, ks.maxExpiryLag.Load()))
	}
	if x.needsEarlyPass() {
		x.due = x.soonest
	}
	if x.due == due {
		return
	}
	if due := ks.due[slot].Load(); due == 0 || x.due < due {
		ks.due[slot].Store(max(x.due, 1))
		ks.dueSlots.set(slot)
	}
}

// needsEarlyPass reports whether the early keys are a large enough share of the volatile keys to advance the pass.
func (x *expiry) needsEarlyPass() bool {
	return x.early > 0 && x.soonest < x.due && x.early*expireDivisor >= x.volatile
}

// refreshDue recomputes a slot's due time from all its databases. The caller must hold the latch.
func (ks *Keyspace) refreshDue(slot uint16) {
	due, first := int64(never), int64(never)
	for db := range ks.dbs {
		d := ks.dbs[db].Load()
		if d == nil || d.info[slot].volatile == 0 {
			continue
		}
		if x := &d.info[slot].expiry; x.due == never {
			due, first = 1, min(first, x.first) // resume the running pass at once
		} else {
			due, first = min(due, x.due), min(first, x.first)
		}
	}
	if due == never {
		ks.due[slot].Store(0)
		ks.first[slot].Store(0)
		ks.dueSlots.clear(slot)
		return
	}
	ks.due[slot].Store(max(due, 1))
	ks.first[slot].Store(max(first, 1))
	ks.dueSlots.set(slot)
}

var delName = []byte("DEL")

// expire deletes an expired item, and emits its event and effect. The caller must hold the latch.
func (ks *Keyspace) expire(slot uint16, db int, hash uint64, it Item) {
	it.sh.mu.expired++
	ks.raiseHorizon(slot, it.ExpireAt())
	ks.event(EventExpired, "expired", slot, db, it)
	ks.deleteWithEffect(slot, db, hash, it)
}

// deleteWithEffect deletes an expired or evicted item, and emits a DEL effect. The caller must hold the latch.
func (ks *Keyspace) deleteWithEffect(slot uint16, db int, hash uint64, it Item) {
	if n := it.sh.mu.undo; n != nil {
		n.Record(ks, NewRef(slot, db, hash, it.Key()))
	}
	if ks.sink != nil { // emit before the key's memory is freed; the latch keeps effects in order
		mu := &it.sh.mu
		mu.effect = [2][]byte{delName, it.Key()}
		ks.sink.Effect(slot, db, mu.effect[:])
		mu.effect[1] = nil
	}
	ks.drop(slot, db, hash, it)
}

// ExpireSlice deletes expired keys in owned slots (nil = all) for about budget, resuming where the last call stopped.
// It returns the number deleted and whether work remains. It holds a latch for microseconds at a time, and does nothing
// while another call is running. The caller must hold no latch.
func (ks *Keyspace) ExpireSlice(now int64, budget time.Duration, owned func(slot uint16) bool) (expired int, more bool) {
	x := &ks.expirer
	if !x.TryLock() {
		return 0, false
	}
	defer x.Unlock()
	ks.updateMaxLag(x, now)
	return ks.expireRound(x, ks.reclaimClock(now), budget, owned)
}

// ExpireIn is ExpireSlice for one slot. While another call is running, it does nothing and returns true.
func (ks *Keyspace) ExpireIn(slot uint16, now int64, budget time.Duration) (more bool) {
	x := &ks.expirer
	if !x.TryLock() {
		return true
	}
	defer x.Unlock()
	now = ks.reclaimClock(now)
	sh, start := ks.shardOf(slot), time.Now()
	ks.expireFieldsInCleanup(sh, now, budget/fieldExpireDivisor)
	more = sh.fieldsDue.Load() <= now+fieldExpireRetry // also counts hashes postponed by fieldExpireRetry
	if due := ks.dueAt(x, int(slot)); due == 0 || due >= now {
		return more
	}
	_, done := ks.expireSlot(x, slot, now, start, budget)
	return more || !done
}

// expireRound visits each due slot once, for about budget.
func (ks *Keyspace) expireRound(x *expirer, now int64, budget time.Duration, owned func(slot uint16) bool) (expired int, more bool) {
	start := time.Now()
	quiet, again := 0, ks.expireFieldsSlice(now, budget/fieldExpireDivisor, owned)
	for wrapped, first := false, x.slot; ; x.slot++ {
		if x.slot = ks.dueSlots.next(x.slot); x.slot == Slots {
			if wrapped {
				x.slot = 0
				return expired, again
			}
			wrapped, x.slot = true, -1
			continue
		}
		if wrapped && x.slot > first {
			return expired, again
		}
		if due := ks.dueAt(x, x.slot); due != 0 && due < now && (owned == nil || owned(uint16(x.slot))) {
			n, done := ks.expireSlot(x, uint16(x.slot), now, start, budget)
			if expired += n; !done || x.limit > 0 && !ks.OverMemory(x.limit) {
				return expired, true
			}
			// A resumed pass misses keys that have since expired in the part it already scanned.
			if due := ks.dueAt(x, x.slot); due != 0 && due < now {
				again = true
			}
			quiet = expireSlots
		}
		if quiet++; quiet >= expireSlots {
			quiet = 0
			if time.Since(start) >= budget {
				x.slot++
				return expired, true
			}
		}
	}
}

// dueAt returns when a slot should be scanned: normally as scheduled, but in urgent expiry as soon as a key may have
// expired. An interrupted pass is due at once, because the schedule then covers only newly set keys.
func (ks *Keyspace) dueAt(x *expirer, slot int) int64 {
	switch {
	case x.begun && int(x.passSlot) == slot, x.suspended[uint16(slot)] != nil:
		return 1
	case x.limit > 0:
		return ks.first[slot].Load()
	}
	return ks.due[slot].Load()
}

// expireSlot continues the passes over a slot's databases. done is false if the budget ran out.
func (ks *Keyspace) expireSlot(x *expirer, slot uint16, now int64, start time.Time, budget time.Duration) (expired int, done bool) {
	x.switchTo(slot)
	for ; x.db < Databases; x.db, x.begun = x.db+1, false {
		if ks.dbs[x.db].Load() == nil {
			continue
		}
		for finished := false; !finished; {
			var n int
			ks.LockSlot(slot)
			ours := ks.mayDrop(slot)
			if ours {
				n, finished = ks.expireStep(x, slot, ks.reclaimClock(now)) // a hold may have begun
			}
			ks.UnlockSlot(slot)
			if !ours { // an unfinished pass resumes when keys may be removed again
				if !x.begun {
					x.db = 0
				}
				return expired, true
			}
			if expired += n; time.Since(start) >= budget && !finished {
				return expired, false
			}
		}
	}
	x.db = 0
	return expired, true
}

// expireStep advances the pass over slot in x.db by one step. The caller must hold the latch.
func (ks *Keyspace) expireStep(x *expirer, slot uint16, now int64) (expired int, finished bool) {
	info := &ks.dbs[x.db].Load().info[slot]
	due := info.due
	if x.limit > 0 {
		due = info.first
	}
	if info.volatile == 0 || due >= now && !x.begun {
		return 0, true
	}
	if !x.begun {
		x.begun, x.from, x.since, x.histogram, x.soonest = true, 0, now, [64]int{}, never
		info.due, info.early = never, 0
	}
	var victims [2 * expireStep]Item // Walk finishes its last bucket, so it may exceed expireStep
	next, done := ks.Walk(slot, x.db, x.from, expireStep, 0, func(it Item) {
		x.scanned++
		switch at := it.e.expiry(); {
		case at == 0:
		case at < now && expired < len(victims):
			victims[expired] = it
			expired++
		default:
			x.histogram[bits.Len64(uint64(max(at-x.since, 0)))]++
			x.soonest = min(x.soonest, at)
		}
	})
	x.from = next
	for _, it := range victims[:expired] {
		ks.expire(slot, x.db, ks.HashOf(it), it)
	}
	if !done && info.volatile > 0 { // the pass ends early if no volatile key is left
		return expired, false
	}
	if info.volatile > 0 {
		info.due = min(info.due, x.nextDue(info.volatile), addLag(x.soonest, x.maxLag))
		if info.first = x.soonest; info.early > 0 {
			info.first = min(info.first, info.soonest)
		}
	}
	ks.refreshDue(slot)
	return expired, true
}

// nextDue returns the time of the next pass, based on the histogram x.seen.
func (x *expirer) nextDue(volatile int) int64 {
	worth := max(1, volatile/expireDivisor)
	n := 0
	for i, seen := range x.histogram {
		if n += seen; n >= worth {
			if n == seen || i == 0 { // the first non-empty bucket has enough keys
				return x.soonest
			}
			return x.since + 1<<(i-1)
		}
	}
	return x.soonest
}
