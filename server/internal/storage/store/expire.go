package store

import (
	"math"
	"math/bits"
	"sync"
	"time"
)

// Expiry in the background.
//
// Keys that have expired but are still there cost memory, and looking for them costs time. A pass goes through one slot's
// table in the order of hashes, a step under the lock at a time. It deletes what has expired, and notes when the other
// keys will expire. So it knows when the next pass is worth its time: when about one in 32 keys with an expiry has
// expired, or a single one if there are few. Until then the table is left alone, so keys that expire in an hour cost
// nothing before, however many there are. Keys that are set meanwhile, and expire earlier, bring the next pass forward if
// there are enough of them.
//
// A few expired keys may hold most of the memory. So there is also a pass if one key has been expired for longer than the
// patience. The patience grows with the keyspace, so that all such passes together take about a hundredth of a processor.
// While memory is over its limit, hunt looks for expired keys at once.
//
// Each slot's due is the least of its tables', in an atomic; a slice of background work visits only slots that are due.

// expiry is what is known of the expiries in a slot of a database.
type expiry struct {
	volatile int   // keys that have one
	early    int   // keys that were set to expire before due since it was worked out
	soonest  int64 // of the early ones, unix ms
	first    int64 // unix ms; no key expires before
	due      int64 // unix ms from which a pass pays; never if nothing expires, or a pass is under way
}

// never is an expiry that lies after all others.
const never = math.MaxInt64

// latest is when a pass pays at the latest where a key expires: never then says only that nothing does, or that a pass is under way. Clients may
// set any expiry up to the end of time.
const latest = never - 1

var noExpiry = expiry{first: never, due: never}

// Bounds of background expiry.
const (
	expireStep  = 64 // items looked at under one hold of a lock: some microseconds
	expireSlots = 64 // slots between two looks at the clock, when they have nothing to do
	expireWorth = 32 // a pass pays when one in so many keys with an expiry has expired

	minPatience  = 1000 // ms that a key may have expired for and be there, at least, and
	patientShare = 200  // a millisecond more for each so many keys: a look at each takes a hundredth of that
)

// expirer is the state of background expiry. One call of ExpireSlice at a time has it.
type expirer struct {
	sync.Mutex     // guards the rest; a shard's lock is taken while it is held, never the other way round
	slot       int // at which to go on

	pass uint16 // slot of the pass under way
	progress
	aside map[uint16]*progress // passes that were cut short before it, by their slots

	fields int // shard at which to go on with fields of hashes
	looked int // items that passes have looked at since the beginning: what they cost

	limit    int64 // of memory that a hunt is to reach; 0 = none is under way
	patience int64 // ms
	weighed  int64 // unix ms at which the patience was worked out
}

// progress is how far a pass has come.
type progress struct {
	db      int     // its database
	begun   bool    // there is one
	from    uint64  // where it goes on
	since   int64   // unix ms at which it began
	seen    [64]int // keys that it left, which expire within 2^i ms of its beginning, by i
	soonest int64   // of them
}

// turnTo makes the pass through a slot the one under way. Another that was cut short is put aside, and goes on at its next turn. If it began anew, it would never
// get to the end of a large slot while a slot with many transactions has turns in between.
func (x *expirer) turnTo(slot uint16) {
	if x.pass == slot {
		return
	}
	if x.begun {
		if x.aside == nil {
			x.aside = map[uint16]*progress{}
		}
		cut := x.progress
		x.aside[x.pass] = &cut
	}
	x.pass, x.db, x.begun = slot, 0, false
	if cut := x.aside[slot]; cut != nil {
		x.progress = *cut
		delete(x.aside, slot)
	}
}

// bePatient updates the patience about once a second. Whoever sets an expiry reads it without a lock.
func (ks *Keyspace) bePatient(x *expirer, now int64) {
	if d := now - x.weighed; x.weighed == 0 || d >= minPatience || d < 0 {
		x.weighed, x.patience = now, max(minPatience, ks.Keys()/patientShare)
		ks.patience.Store(x.patience)
	}
}

// later is the time at plus a patience, and latest near the end of time.
func later(at, patience int64) int64 { return min(at, latest-patience) + patience }

// noteExpiry notes that a key's expiry changed from was to at. Under the lock.
func (ks *Keyspace) noteExpiry(slot uint16, db int, was, at int64) {
	sh := ks.shardOf(slot)
	x := &ks.dbs[db].Load().info[slot].expiry
	at = min(at, latest)
	switch {
	case was == 0:
		x.volatile++
		sh.volatile[db].Add(1)
		if x.volatile == 1 {
			ks.mayEvict(slot)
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
		x.due = min(due, later(at, ks.patience.Load()))
	}
	if x.earlyPay() {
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

// earlyPay reports whether the early keys are reason enough for a pass before it is due. They become one also when there are
// less of the others.
func (x *expiry) earlyPay() bool {
	return x.early > 0 && x.soonest < x.due && x.early*expireWorth >= x.volatile
}

// refreshDue works out anew when the slot's next pass pays. Under the lock.
func (ks *Keyspace) refreshDue(slot uint16) {
	due, first := int64(never), int64(never)
	for db := range ks.dbs {
		d := ks.dbs[db].Load()
		if d == nil || d.info[slot].volatile == 0 {
			continue
		}
		if x := &d.info[slot].expiry; x.due == never {
			due, first = 1, min(first, x.first) // a pass that is under way goes on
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

// expire deletes an item that has expired, and says so to the sink. Under the lock.
func (ks *Keyspace) expire(slot uint16, db int, hash uint64, it Item) {
	it.sh.mu.expired++
	ks.event(EventExpired, "expired", slot, db, it)
	ks.deleteWithEffect(slot, db, hash, it)
}

// deleteWithEffect deletes an item that no client has deleted, and tells the sink. The caller holds the lock.
func (ks *Keyspace) deleteWithEffect(slot uint16, db int, hash uint64, it Item) {
	if n := it.sh.mu.notes; n != nil {
		n.Note(ks, Ref{Slot: slot, DB: db, Hash: hash, Key: it.Key()})
	}
	if ks.sink != nil { // before the key's memory is given back; the order of effects is that of changes all the same
		mu := &it.sh.mu
		mu.effect = [2][]byte{delName, it.Key()}
		ks.sink.Effect(slot, db, mu.effect[:])
		mu.effect[1] = nil
	}
	ks.drop(slot, db, hash, it)
}

// ExpireSlice deletes keys that have expired at now, in slots that owned picks (nil: all), for about as long as budget. It
// returns how many it has deleted, and whether there is more to do at once. It holds a lock for a few microseconds at a
// time, and continues where the last call stopped. If another call is under way, it does nothing. The caller holds no
// lock.
func (ks *Keyspace) ExpireSlice(now int64, budget time.Duration, owned func(slot uint16) bool) (expired int, more bool) {
	x := &ks.expirer
	if !x.TryLock() {
		return 0, false
	}
	defer x.Unlock()
	ks.bePatient(x, now)
	return ks.expireRound(x, now, budget, owned)
}

// ExpireIn is ExpireSlice for one slot. If another call is under way, it does nothing and answers that there is more to do.
func (ks *Keyspace) ExpireIn(slot uint16, now int64, budget time.Duration) (more bool) {
	x := &ks.expirer
	if !x.TryLock() {
		return true
	}
	defer x.Unlock()
	sh, start := ks.shardOf(slot), time.Now()
	ks.reapLent(sh, now, budget/reapShare)
	more = sh.fieldsDue.Load() <= now+reapAgain // a hash that was passed over has been put off for so long
	if due := ks.dueAt(x, int(slot)); due == 0 || due >= now {
		return more
	}
	_, done := ks.expireSlot(x, slot, now, start, budget)
	return more || !done
}

// expireRound goes once through the slots in which there is something to do, for about as long as budget.
func (ks *Keyspace) expireRound(x *expirer, now int64, budget time.Duration, owned func(slot uint16) bool) (expired int, more bool) {
	start := time.Now()
	quiet, again := 0, ks.reapSlice(now, budget/reapShare, owned)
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
			// A pass that began in an earlier call has left what expired since, behind it.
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

// dueAt is from when on a slot is gone through: as a rule when that pays, in a hunt as soon as a key may have expired. A pass that was cut short goes
// on at once: what the slot's due says meanwhile is of other keys.
func (ks *Keyspace) dueAt(x *expirer, slot int) int64 {
	switch {
	case x.begun && int(x.pass) == slot, x.aside[uint16(slot)] != nil:
		return 1
	case x.limit > 0:
		return ks.first[slot].Load()
	}
	return ks.due[slot].Load()
}

// expireSlot goes on with the passes through a slot. It reports whether they are through, not cut short by the budget.
func (ks *Keyspace) expireSlot(x *expirer, slot uint16, now int64, start time.Time, budget time.Duration) (expired int, done bool) {
	x.turnTo(slot)
	for ; x.db < Databases; x.db, x.begun = x.db+1, false {
		if ks.dbs[x.db].Load() == nil {
			continue
		}
		for through := false; !through; {
			var n int
			ks.LockSlot(slot)
			ours := ks.mayDrop(slot)
			if ours {
				n, through = ks.expireStep(x, slot, now)
			}
			ks.UnlockSlot(slot)
			if !ours { // a pass that has begun goes on when the slot is ours again
				if !x.begun {
					x.db = 0
				}
				return expired, true
			}
			if expired += n; time.Since(start) >= budget && !through {
				return expired, false
			}
		}
	}
	x.db = 0
	return expired, true
}

// expireStep goes a step further through the table of slot and x.db, and reports whether that was the last of a pass, or there is
// nothing to do. Under the lock.
func (ks *Keyspace) expireStep(x *expirer, slot uint16, now int64) (expired int, through bool) {
	info := &ks.dbs[x.db].Load().info[slot]
	due := info.due
	if x.limit > 0 {
		due = info.first
	}
	if info.volatile == 0 || due >= now && !x.begun {
		return 0, true
	}
	if !x.begun {
		x.begun, x.from, x.since, x.seen, x.soonest = true, 0, now, [64]int{}, never
		info.due, info.early = never, 0
	}
	var doomed [2 * expireStep]Item // more than a step and a bucket's worth
	next, done := ks.Walk(slot, x.db, x.from, expireStep, 0, func(it Item) {
		x.looked++
		switch at := it.e.expiry(); {
		case at == 0:
		case at < now && expired < len(doomed):
			doomed[expired] = it
			expired++
		default:
			x.seen[bits.Len64(uint64(max(at-x.since, 0)))]++
			x.soonest = min(x.soonest, at)
		}
	})
	x.from = next
	for _, it := range doomed[:expired] {
		ks.expire(slot, x.db, ks.HashOf(it), it)
	}
	if !done && info.volatile > 0 { // the rest of the table has nothing to see once the last key that expires is gone
		return expired, false
	}
	if info.volatile > 0 {
		info.due = min(info.due, x.nextDue(info.volatile), later(x.soonest, x.patience))
		if info.first = x.soonest; info.early > 0 {
			info.first = min(info.first, info.soonest)
		}
	}
	ks.refreshDue(slot)
	return expired, true
}

// nextDue is when the next pass pays, after one that found the keys x.seen.
func (x *expirer) nextDue(volatile int) int64 {
	worth := max(1, volatile/expireWorth)
	n := 0
	for i, seen := range x.seen {
		if n += seen; n >= worth {
			if n == seen || i == 0 { // the first to expire are enough
				return x.soonest
			}
			return x.since + 1<<(i-1)
		}
	}
	return x.soonest
}
