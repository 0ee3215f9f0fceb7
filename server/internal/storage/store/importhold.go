package store

import "math"

// ImportHold is what the running imports need from the keyspace. Any value but 0 suspends eviction. The value is also a
// watermark, in unix ms: a key or field that expires at or after it stays in memory, because the source may have
// extended its TTL by a write that has yet to arrive. The caller of a lookup decides who sees such an overdue key.
type ImportHold int64

// HoldEviction is the ImportHold that keeps no overdue key.
const HoldEviction ImportHold = math.MaxInt64

// SetImportHold replaces the hold. The caller must hold no latch.
func (ks *Keyspace) SetImportHold(h ImportHold) {
	if h == ks.ImportHold() {
		return
	}
	const all = ^LockSet(0) // all lookups of one command must agree
	ks.Lock(all)
	defer ks.Unlock(all)
	ks.importHold.Store(int64(h))
	ks.keepsOverdue.Store(h != 0 && h != HoldEviction)
}

// ImportHold returns the hold, or 0. It needs no latch.
func (ks *Keyspace) ImportHold() ImportHold { return ImportHold(ks.importHold.Load()) }

// KeepsOverdue reports whether an import needs keys whose TTL has passed. It needs no latch.
func (ks *Keyspace) KeepsOverdue() bool { return ks.keepsOverdue.Load() }

// reclaimClock returns the time as of which background expiry deletes keys and fields, in unix ms.
func (ks *Keyspace) reclaimClock(now int64) int64 {
	if h := ks.ImportHold(); h != 0 {
		now = min(now, int64(h))
	}
	return ks.ExpiryClock(now)
}
