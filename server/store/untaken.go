package store

import (
	"slices"
	"sync"
	"time"

	"github.com/ringcache/ringcache/internal/slots"
)

// Commands about all keys must not see a slot in the middle of a transaction, which may yet be undone. Even that a slot is empty means nothing then. Counts are read
// without locks, so they hold only if no slot was taken meanwhile. Else they are read again, under the locks.

// untaken calls read, and reports whether no slot was taken at any time during that.
func (ks *Keyspace) untaken(read func()) bool {
	takes := ks.taken.takes.Load()
	if ks.AnyTaken() {
		return false
	}
	read()
	return ks.taken.takes.Load() == takes
}

// AnyDB stands for all databases in [Keyspace.NextUsed].
const AnyDB = -1

// NextUsed returns the first slot from `from` on that has keys in a database, or Slots. With orTaken, a taken slot counts too. Then no lock may be held.
func (ks *Keyspace) NextUsed(from, db int, orTaken bool) (slot int) {
	hasKeys := func(slot int) bool {
		return db == AnyDB && ks.SlotKeys(uint16(slot)) > 0 || db != AnyDB && ks.SlotLen(uint16(slot), db) > 0
	}
	search := func() {
		for slot = ks.NextNonEmpty(from); slot < Slots && db != AnyDB && !hasKeys(slot); {
			slot = ks.NextNonEmpty(slot + 1)
		}
	}
	if !orTaken {
		search()
		return slot
	}
	if ks.untaken(search) {
		return slot
	}
	for slot = from; slot < Slots; slot++ {
		ks.LockSlot(uint16(slot))
		used := ks.IsTaken(uint16(slot)) || hasKeys(slot)
		ks.UnlockSlot(uint16(slot))
		if used {
			break
		}
	}
	return slot
}

// CountUntaken is CountIn for those slots of a set that are not taken. leave is called for the others, under their locks. No lock may be held.
func (ks *Keyspace) CountUntaken(db int, in *slots.Set, leave func(slot uint16)) (n int64) {
	if ks.untaken(func() { n = ks.CountIn(db, in) }) {
		return n
	}
	n = 0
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
