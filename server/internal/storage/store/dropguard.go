package store

// DropGuard is an optional interface of a [Sink] that can veto expiry and eviction. Both check first that this node is
// the slot's primary, but a handoff may happen after that check. The removal would then be in no replication stream,
// and this node would diverge from the others.
type DropGuard interface {
	// MayDrop is called under the slot's latch, just before the removal.
	MayDrop(slot uint16) bool
}

// mayDrop reports whether keys of a slot may be expired or evicted now. The caller must hold the latch.
func (ks *Keyspace) mayDrop(slot uint16) bool {
	if ks.ImportMode() { // it may have been turned on during a pass
		return false
	}
	k, ok := ks.sink.(DropGuard)
	if !ok || k.MayDrop(slot) {
		return true
	}
	if ks.CleanupBlocked(slot) {
		ks.locks.cleanup.markSkipped(slot)
	}
	return false
}
