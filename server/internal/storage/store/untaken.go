package store

import (
	"slices"
	"sync"
	"time"

	"github.com/ringcache/ringcache/internal/slots"
)

// Commands about all keys must not see a slot in the middle of a transaction, which may yet be undone. Even that a slot is empty means nothing then. A transaction
// has either taken the slot, or holds its lock while an event loop runs it at once. So a count holds only if it is read under the lock, and the slot is not taken.

// AnyDB stands for all databases in [Keyspace.NextUsed].
const AnyDB = -1

// NextUsed returns the first slot from `from` on that has keys in a database, or Slots. With orTaken, a taken slot counts too, and each slot that it passes over was
// empty under its lock. Then no lock may be held.
func (ks *Keyspace) NextUsed(from, db int, orTaken bool) int {
	hasKeys := func(slot int) bool {
		return ks.nonEmpty[slot/64].Load()>>(slot%64)&1 != 0 && (db == AnyDB || ks.SlotLen(uint16(slot), db) > 0)
	}
	next := ks.NextNonEmpty(from)
	for next < Slots && !hasKeys(next) {
		next = ks.NextNonEmpty(next + 1)
	}
	for first := from; orTaken && first < min(next, from+Shards); first++ { // the slots before it, a shard at a time
		ks.LockSlot(uint16(first))
		for slot := first; slot < next; slot += Shards {
			if ks.IsTaken(uint16(slot)) || hasKeys(slot) {
				next = slot
			}
		}
		ks.UnlockSlot(uint16(first))
	}
	return next
}

// CountUntaken is CountIn for those slots of a set that are not taken. leave is called for the others, under their locks. No lock may be held.
func (ks *Keyspace) CountUntaken(db int, in *slots.Set, leave func(slot uint16)) (n int64) {
	for shard := range uint16(Shards) {
		ks.LockSlot(shard)
		for slot := shard; slot < Slots; slot += Shards {
			switch {
			case !in.Has(slot):
			case ks.IsTaken(slot):
				leave(slot)
			default:
				n += int64(ks.SlotLen(slot, db))
			}
		}
		ks.UnlockSlot(shard)
	}
	return n
}

// visits are reads that wait for taken slots. Each has a goroutine that waits, which bounds them.
type visits struct {
	sync.Mutex // a leaf
	list       []*visit
}

type visit struct {
	slot uint16
	read func()
	done chan struct{}
}

// Visit has read called when a taken slot is given back, and reports whether that happened within some time. read runs under the slot's lock, on the goroutine of whoever gives
// it back: the next transaction may have the slot before another goroutine wakes up. The caller holds that lock, and Visit gives it up while it waits.
func (ks *Keyspace) Visit(slot uint16, within time.Duration, read func()) bool {
	all, v := &ks.taken.visits, &visit{slot, read, make(chan struct{})}
	all.Lock()
	all.list = append(all.list, v)
	all.Unlock()
	ks.AwaitTaken(slot)

	ks.UnlockSlot(slot)
	select {
	case <-v.done:
	case <-time.After(within):
	}
	ks.LockSlot(slot)
	return len(all.remove(func(other *visit) bool { return other == v })) == 0
}

// remove takes some visits from the list, and returns them.
func (all *visits) remove(some func(*visit) bool) (removed []*visit) {
	all.Lock()
	defer all.Unlock()
	all.list = slices.DeleteFunc(all.list, func(v *visit) bool {
		if some(v) {
			removed = append(removed, v)
		}
		return some(v)
	})
	return removed
}

// admit does the reads that have waited for a slot. Under the slot's lock.
func (all *visits) admit(slot uint16) {
	for _, v := range all.remove(func(v *visit) bool { return v.slot == slot }) {
		v.read()
		close(v.done)
	}
}
