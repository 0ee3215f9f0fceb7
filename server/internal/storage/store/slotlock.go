package store

import (
	"sync/atomic"

	"github.com/ringcache/ringcache/internal/slots"
)

// slotLocks holds the slot locks of distributed transactions. A command that finds its slot locked leaves the keys
// alone, and retries after the unlock. Every command reads count, so it is padded against false sharing.
type taken struct {
	_      [128]byte
	number atomic.Int64
	_      [120]byte
	of     [Slots]takenState // guarded by the slot's latch
	holder [Slots]uint8      // see SetHolder; guarded by the slot's latch
	held   atomic.Int64      // slots whose holder is not 0
	missed missed
	visits visits
}

type takenState uint8

const (
	notTaken takenState = iota
	isTaken
	isAwaited // locked, and another request is waiting for it
)

// TxnLock locks a slot for a transaction. The caller must hold the latch.
func (ks *Keyspace) Take(slot uint16) {
	if ks.taken.of[slot] == notTaken {
		ks.taken.of[slot] = isTaken
		ks.taken.number.Add(1)
	}
}

// TxnUnlock unlocks a slot, and reports whether it was marked contended. The caller must hold the latch.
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

// SetHolder records, for waiting requests, the kind of a slot's transaction (0 = normal). The caller must hold the
// latch.
func (ks *Keyspace) SetHolder(slot uint16, kind uint8) {
	if was := ks.taken.holder[slot]; was == 0 && kind != 0 {
		ks.taken.held.Add(1)
	} else if was != 0 && kind == 0 {
		ks.taken.held.Add(-1)
	}
	ks.taken.holder[slot] = kind
}

// BusyHolder is the lowest holder kind that requests should no longer wait for.
const BusyHolder = 2

// Holder returns the kind that SetHolder recorded. The caller must hold the latch.
func (ks *Keyspace) Holder(slot uint16) uint8 { return ks.taken.holder[slot] }

// AnyHolder reports whether any slot has a non-zero holder kind. It needs no latch.
func (ks *Keyspace) AnyHolder() bool { return ks.taken.held.Load() != 0 }

// AnyTxnLocked reports whether any slot may be locked. False is reliable for slots whose latch the caller holds.
func (ks *Keyspace) AnyTaken() bool { return ks.taken.number.Load() != 0 }

// IsTxnLocked reports whether a transaction has locked a slot. The caller must hold the latch.
func (ks *Keyspace) IsTaken(slot uint16) bool { return ks.taken.of[slot] != notTaken }

// MarkContended records that a request is waiting for a locked slot. The first call per lock runs the OnContended
// callback. The caller must hold the latch.
func (ks *Keyspace) AwaitTaken(slot uint16) {
	if ks.taken.of[slot] == isTaken {
		ks.taken.of[slot] = isAwaited
		if ks.awaited != nil {
			ks.awaited(slot)
		}
	}
}

// OnContended sets the callback for MarkContended, before any TxnLock. fn runs under the latch and must acquire none.
func (ks *Keyspace) OnAwaited(fn func(slot uint16)) { ks.awaited = fn }

// MarkAllContended reports whether all given slots are locked, and if so marks them contended. It acquires the latches.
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

// EachTxnLocked calls fn for each locked slot of the set, which fn may modify. The caller must hold no latch.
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
