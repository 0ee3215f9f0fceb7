package store

import (
	"sync/atomic"

	"github.com/ringcache/ringcache/internal/slots"
)

// Taken slots are those that a transaction over several nodes has for itself. Who finds one under its lock leaves its keys alone, and tries again when the
// transaction has given it back.

// taken says which slots are. Every run of a command reads the number, which lies alone in its part of the processor's cache.
type taken struct {
	_      [128]byte
	number atomic.Int64
	_      [120]byte
	of     [Slots]takenState // guarded by the slot's shard
	holder [Slots]uint8      // see SetHolder; guarded as of
	held   atomic.Int64      // slots whose holder is not 0
	missed missed
	visits visits
}

type takenState uint8

const (
	notTaken takenState = iota
	isTaken
	isAwaited // somebody else wants it
)

// Take gives a slot to a transaction. Under the slot's lock.
func (ks *Keyspace) Take(slot uint16) {
	if ks.taken.of[slot] == notTaken {
		ks.taken.of[slot] = isTaken
		ks.taken.number.Add(1)
	}
}

// GiveBack ends Take, and reports whether somebody has called AwaitTaken since. Under the slot's lock.
func (ks *Keyspace) GiveBack(slot uint16) (awaited bool) {
	ks.SetHolder(slot, 0)
	was := ks.taken.of[slot]
	if was != notTaken {
		ks.taken.of[slot] = notTaken
		ks.taken.number.Add(-1)
	}
	if was == isAwaited {
		ks.taken.visits.admit(slot)
	}
	return was == isAwaited
}

// SetHolder notes what kind of transaction has a slot, for those who wait for it. 0 is the usual kind. Under the slot's lock.
func (ks *Keyspace) SetHolder(slot uint16, kind uint8) {
	if was := ks.taken.holder[slot]; was == 0 && kind != 0 {
		ks.taken.held.Add(1)
	} else if was != 0 && kind == 0 {
		ks.taken.held.Add(-1)
	}
	ks.taken.holder[slot] = kind
}

// BusyHolder is the least kind of holder for which nobody is to wait any more.
const BusyHolder = 2

// Holder is what SetHolder has noted. Under the slot's lock.
func (ks *Keyspace) Holder(slot uint16) uint8 { return ks.taken.holder[slot] }

// AnyHolder reports whether some slot has another holder than 0. No lock is needed.
func (ks *Keyspace) AnyHolder() bool { return ks.taken.held.Load() != 0 }

// AnyTaken reports whether some slot may be taken. With the lock of a slot, the answer false is right for that one.
func (ks *Keyspace) AnyTaken() bool { return ks.taken.number.Load() != 0 }

// IsTaken reports whether a transaction has a slot. Under the slot's lock.
func (ks *Keyspace) IsTaken(slot uint16) bool { return ks.taken.of[slot] != notTaken }

// AwaitTaken says that somebody tries again when a taken slot has been given back. The first one is told to the function of OnAwaited. Under the slot's lock.
func (ks *Keyspace) AwaitTaken(slot uint16) {
	if ks.taken.of[slot] == isTaken {
		ks.taken.of[slot] = isAwaited
		if ks.awaited != nil {
			ks.awaited(slot)
		}
	}
}

// OnAwaited sets a function that is told of taken slots that others want. It is called under the slot's lock, and takes no lock of the keyspace. It is set before
// the first slot is taken.
func (ks *Keyspace) OnAwaited(fn func(slot uint16)) { ks.awaited = fn }

// AwaitAll reports whether all slots of a set are taken, and then calls AwaitTaken for each. No lock may be held.
func (ks *Keyspace) AwaitAll(of *slots.Set) bool {
	if n := int64(of.Len()); n == 0 || n > ks.taken.number.Load() {
		return false
	}
	for slot := range of.All() {
		ks.LockSlot(slot)
		taken := ks.IsTaken(slot)
		ks.AwaitTaken(slot)
		ks.UnlockSlot(slot)
		if !taken {
			return false
		}
	}
	return true
}

// EachTaken calls fn for each slot of a set that is taken now. No lock may be held. fn may take the slot out of the set.
func (ks *Keyspace) EachTaken(of *slots.Set, fn func(slot uint16)) {
	var list []uint16
	for shard := range uint16(Shards) {
		ks.LockSlot(shard)
		for slot := shard; slot < Slots; slot += Shards {
			if ks.IsTaken(slot) && of.Has(slot) {
				list = append(list, slot)
			}
		}
		ks.UnlockSlot(shard)
	}
	for _, slot := range list {
		fn(slot)
	}
}
