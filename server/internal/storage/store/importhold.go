package store

import "math"

// ImportHold is what the running imports need from the keyspace. Any value but 0 suspends the eviction of the keys in
// the [ImportScope]. The value is also a watermark, in unix ms: a key or field that expires at or after it stays in
// memory, because the source may have extended its TTL by a write that has yet to arrive. The caller of a lookup
// decides who sees such an overdue key.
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
	if ks.importHold.Store(int64(h)); h == 0 {
		ks.eviction.scanner.newKeys.Store(true) // it has passed over the protected keys
	}
	ks.keepsOverdue.Store(h != 0 && h != HoldEviction)
}

// ImportHold returns the hold, or 0. It needs no latch.
func (ks *Keyspace) ImportHold() ImportHold { return ImportHold(ks.importHold.Load()) }

// ImportScope reports whether a running import may have written a key. It is called under the key's latch. A nil scope
// has all keys.
type ImportScope func(db int, key []byte) bool

// SetImportScope says which keys an [ImportHold] protects from eviction. It needs no latch.
func (ks *Keyspace) SetImportScope(scope ImportScope) {
	if scope == nil {
		ks.importScope.Store(nil)
	} else {
		ks.importScope.Store(&scope)
	}
}

// importProtects reports whether an import forbids the eviction of an item. The caller must hold the latch.
func (ks *Keyspace) importProtects(db int, it Item) bool {
	if ks.ImportHold() == 0 {
		return false
	}
	scope := ks.importScope.Load()
	return scope == nil || (*scope)(db, it.Key())
}

// importsProtectAll reports whether imports forbid any eviction.
func (ks *Keyspace) importsProtectAll() bool {
	return ks.ImportMode() || ks.ImportHold() != 0 && ks.importScope.Load() == nil
}

// KeepsOverdue reports whether an import needs keys whose TTL has passed. It needs no latch.
func (ks *Keyspace) KeepsOverdue() bool { return ks.keepsOverdue.Load() }

// reclaimClock returns the time as of which background expiry deletes keys and fields, in unix ms.
func (ks *Keyspace) reclaimClock(now int64) int64 {
	if h := ks.ImportHold(); h != 0 {
		now = min(now, int64(h))
	}
	return ks.ExpiryClock(now)
}
