package store

import (
	"slices"
	"sync"
	"time"

	"github.com/ringcache/ringcache/internal/slots"
)

// Keyspace-wide commands must not observe a transaction that may still roll back, not even as an empty slot. A running
// transaction holds the slot's lock or its latch. So a count is valid only under the latch of an unlocked slot,
// or if it has not changed since such a read.

// AnyDB stands for all databases in [Keyspace.NextUsed] and [Keyspace.FlushForecast].
const AnyDB = -1

// NextUsed returns the first slot at or after from with keys in db, or Slots. With orLocked it also stops at locked
// slots, and checks each skipped slot under its latch, so the caller must hold none.
func (ks *Keyspace) NextUsed(from, db int, orLocked bool) int {
	if from < Slots && db != AnyDB && ks.SlotLen(uint16(from), db) > 0 {
		return from
	}
	hasKeys := func(slot int) bool {
		return ks.nonEmpty[slot/64].Load()>>(slot%64)&1 != 0 && (db == AnyDB || ks.SlotLen(uint16(slot), db) > 0)
	}
	next := ks.NextNonEmpty(from)
	for next < Slots && !hasKeys(next) {
		next = ks.NextNonEmpty(next + 1)
	}
	for first := from; orLocked && first < min(next, from+Shards); first++ { // recheck the skipped slots by shard
		ks.LockSlot(uint16(first))
		for slot := first; slot < next; slot += Shards {
			if ks.IsTxnLocked(uint16(slot)) || hasKeys(slot) {
				next = slot
			}
		}
		ks.UnlockSlot(uint16(first))
	}
	return next
}

// CountUnlocked is like CountIn, but skips locked slots and passes them to onLocked under their latch. The caller must
// hold no latch.
func (ks *Keyspace) CountUnlocked(db int, in *slots.Set, onLocked func(slot uint16)) (n int64) {
	all := in != nil && *in == allSlots
	trustsMarks := all && !ks.AnyTxnLocked() // a transaction that has unlocked by now has cleared its marks
	for shard := range uint16(Shards) {
		keys := &ks.shards[shard].keys[db]
		if committed, ok := keys.loadCommitted(); ok && trustsMarks {
			n += committed
			continue
		}
		ks.LockSlot(shard)
		if all && !ks.AnyTxnLocked() {
			keys.markCommitted()
			n += keys.load()
		} else {
			n += ks.countUnlockedInShard(shard, db, in, onLocked)
		}
		ks.UnlockSlot(shard)
	}
	return n
}

func (ks *Keyspace) countUnlockedInShard(shard uint16, db int, in *slots.Set, onLocked func(slot uint16)) (n int64) {
	d, anyLocked := ks.dbs[db].Load(), ks.AnyTxnLocked()
	for slot := shard; slot < Slots; slot += Shards {
		switch {
		case !in.Has(slot):
		case anyLocked && ks.IsTxnLocked(slot):
			onLocked(slot)
		case d != nil:
			n += int64(d.counts[slot].Load())
		}
	}
	return n
}

// pendingReads lists the reads that wait for locked slots. Each blocks a goroutine, which bounds their number.
type pendingReads struct {
	sync.Mutex // no other lock is acquired under it
	list       []*pendingRead
}

type pendingRead struct {
	slot uint16
	read func()
	done chan struct{}
}

// ReadOnUnlock runs read when a locked slot is unlocked, and reports whether that happened within the timeout. read
// runs under the latch on the unlocking goroutine, because the next transaction could lock the slot before the caller
// wakes. The caller must hold the latch, which is released during the wait.
func (ks *Keyspace) ReadOnUnlock(slot uint16, within time.Duration, read func()) bool {
	all, v := &ks.locks.reads, &pendingRead{slot, read, make(chan struct{})}
	all.Lock()
	all.list = append(all.list, v)
	all.Unlock()
	ks.MarkContended(slot)

	ks.UnlockSlot(slot)
	select {
	case <-v.done:
	case <-time.After(within):
	}
	ks.LockSlot(slot)
	return len(all.remove(func(other *pendingRead) bool { return other == v })) == 0
}

// remove removes and returns the matching reads.
func (p *pendingReads) remove(match func(*pendingRead) bool) (removed []*pendingRead) {
	p.Lock()
	defer p.Unlock()
	p.list = slices.DeleteFunc(p.list, func(v *pendingRead) bool {
		if match(v) {
			removed = append(removed, v)
		}
		return match(v)
	})
	return removed
}

// run executes the reads that wait for slot. The caller must hold the latch.
func (p *pendingReads) run(slot uint16) {
	for _, v := range p.remove(func(v *pendingRead) bool { return v.slot == slot }) {
		v.read()
		close(v.done)
	}
}
