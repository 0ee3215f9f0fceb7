package store

// In import mode, another server decides when keys disappear: it may still extend a TTL that has run out here, and it
// sends its own expirations and evictions as deletions. So the keyspace removes nothing by itself. Expiries are stored
// as usual, but compared with a clock that stands at 0, and the eviction policy is NoEviction.
//
// Overdue keys are visible to all clients. An [ImportHold] shows them only to importers.

// SetImportMode suspends or resumes expiry and eviction. The caller must hold no latch.
func (ks *Keyspace) SetImportMode(on bool) {
	if on == ks.ImportMode() {
		return
	}
	// Without the latches, a command's second lookup of a key could free the item that its first lookup returned.
	const all = ^LockSet(0)
	ks.Lock(all)
	defer ks.Unlock(all)
	ks.importMode.Store(on)
}

// ImportMode reports whether expiry and eviction are suspended. It needs no latch.
func (ks *Keyspace) ImportMode() bool { return ks.importMode.Load() }

// ExpiryClock returns the time with which to compare expiries at now, in unix ms. It needs no latch.
func (ks *Keyspace) ExpiryClock(now int64) int64 {
	if ks.ImportMode() {
		return 0
	}
	return now
}
