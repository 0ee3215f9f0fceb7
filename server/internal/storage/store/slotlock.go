package store

import (
	"sync/atomic"

	"github.com/ringcache/ringcache/internal/slots"
)

// slotLocks holds the slot locks of distributed transactions. A command that finds its slot locked leaves the keys
// alone, and retries after the unlock. Every command reads count, so it is padded against false sharing.
type slotLocks struct {
	_              [128]byte
	count          atomic.Int64
	_              [120]byte
	state          [Slots]slotLockState // guarded by the slot's latch
	channels       [Slots]slotLockState // see LockChannels; guarded by the slot's latch
	admitted       [Slots]bool          // see AdmitWaiters; guarded by the slot's latch
	holder         [Slots]uint8         // the kind of transaction that holds the lock; guarded by the slot's latch
	nonzeroHolders atomic.Int64         // slots whose holder is not 0
	cleanup        cleanupStates
	reads          pendingReads
}

type slotLockState uint8

const (
	slotUnlocked slotLockState = iota
	slotLocked
	slotContended // locked, and another request is waiting for it
)

// TxnLock locks a slot for a transaction. The caller must hold the latch.
func (ks *Keyspace) TxnLock(slot uint16) {
	ks.locks.admitted[slot] = false
	if ks.locks.state[slot] == slotUnlocked {
		ks.locks.state[slot] = slotLocked
		ks.locks.count.Add(1)
	}
}

// TxnUnlock unlocks a slot, and reports whether it was marked contended. The caller must hold the latch.
func (ks *Keyspace) TxnUnlock(slot uint16) (contended bool) {
	ks.SetHolder(slot, 0)
	ks.locks.admitted[slot] = false
	was := ks.locks.state[slot]
	if was != slotUnlocked {
		ks.locks.state[slot] = slotUnlocked
		ks.locks.count.Add(-1)
	}
	if was == slotContended {
		ks.locks.reads.run(slot)
	}
	return was == slotContended
}

// LockChannels locks a slot against publishes only, and counts for AnyTxnLocked. The caller must hold the latch.
func (ks *Keyspace) LockChannels(slot uint16) {
	if ks.locks.channels[slot] == slotUnlocked {
		ks.locks.channels[slot] = slotLocked
		ks.locks.count.Add(1)
	}
}

// UnlockChannels ends LockChannels, and reports whether a request waits for that. The caller must hold the latch.
func (ks *Keyspace) UnlockChannels(slot uint16) (contended bool) {
	was := ks.locks.channels[slot]
	if was != slotUnlocked {
		ks.locks.channels[slot] = slotUnlocked
		ks.locks.count.Add(-1)
	}
	return was == slotContended
}

// ChannelsLocked reports whether LockChannels is in effect. The caller must hold the latch.
func (ks *Keyspace) ChannelsLocked(slot uint16) bool { return ks.locks.channels[slot] != slotUnlocked }

// MarkChannelsContended is MarkContended for LockChannels.
func (ks *Keyspace) MarkChannelsContended(slot uint16) {
	ks.markContended(&ks.locks.channels[slot], slot)
}

// AdmitWaiters lets blocked commands, and no others, use a locked slot whose transaction has ended. They would
// otherwise race with the next command for the elements that the transaction has added. It lasts until TxnUnlock or
// TxnLock. The caller must hold the latch.
func (ks *Keyspace) AdmitWaiters(slot uint16) { ks.locks.admitted[slot] = true }

// AdmitsWaiters reports whether AdmitWaiters is in effect. The caller must hold the latch.
func (ks *Keyspace) AdmitsWaiters(slot uint16) bool { return ks.locks.admitted[slot] }

// SetHolder records the kind of transaction (0 = normal) that has locked a slot. The caller must hold the latch.
func (ks *Keyspace) SetHolder(slot uint16, kind uint8) {
	if was := ks.locks.holder[slot]; was == 0 && kind != 0 {
		ks.locks.nonzeroHolders.Add(1)
	} else if was != 0 && kind == 0 {
		ks.locks.nonzeroHolders.Add(-1)
	}
	ks.locks.holder[slot] = kind
}

// BusyHolder is the lowest holder kind that requests should no longer wait for.
const BusyHolder = 2

// Holder returns the kind that SetHolder recorded. The caller must hold the latch.
func (ks *Keyspace) Holder(slot uint16) uint8 { return ks.locks.holder[slot] }

// AnyHolder reports whether any slot has a non-zero holder kind. It needs no latch.
func (ks *Keyspace) AnyHolder() bool { return ks.locks.nonzeroHolders.Load() != 0 }

// AnyTxnLocked reports whether any slot may be locked. False is reliable for slots whose latch the caller holds.
func (ks *Keyspace) AnyTxnLocked() bool { return ks.locks.count.Load() != 0 }

// IsTxnLocked reports whether a transaction has locked a slot. The caller must hold the latch.
func (ks *Keyspace) IsTxnLocked(slot uint16) bool { return ks.locks.state[slot] != slotUnlocked }

// MarkContended records that a request is waiting for a locked slot. The first call per lock runs the OnContended
// callback. The caller must hold the latch.
func (ks *Keyspace) MarkContended(slot uint16) { ks.markContended(&ks.locks.state[slot], slot) }

func (ks *Keyspace) markContended(state *slotLockState, slot uint16) {
	if *state == slotLocked {
		*state = slotContended
		if ks.onContended != nil {
			ks.onContended(slot)
		}
	}
}

// OnContended sets the callback for MarkContended, before any TxnLock. fn runs under the latch and must acquire none.
func (ks *Keyspace) OnContended(fn func(slot uint16)) { ks.onContended = fn }

// MarkAllContended reports whether all given slots are locked, and if so marks them contended. It acquires the latches.
func (ks *Keyspace) MarkAllContended(of *slots.Set) bool {
	if n := int64(of.Len()); n == 0 || n > ks.locks.count.Load() {
		return false
	}
	for slot := range of.All() {
		ks.LockSlot(slot)
		locked := ks.IsTxnLocked(slot)
		ks.MarkContended(slot)
		ks.UnlockSlot(slot)
		if !locked {
			return false
		}
	}
	return true
}

// EachTxnLocked calls fn for each locked slot of the set, which fn may modify. The caller must hold no latch.
func (ks *Keyspace) EachTxnLocked(of *slots.Set, fn func(slot uint16)) {
	var list []uint16
	for shard := range uint16(Shards) {
		ks.LockSlot(shard)
		for slot := shard; slot < Slots; slot += Shards {
			if ks.IsTxnLocked(slot) && of.Has(slot) {
				list = append(list, slot)
			}
		}
		ks.UnlockSlot(shard)
	}
	for _, slot := range list {
		fn(slot)
	}
}
