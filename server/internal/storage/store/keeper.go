package store

// Keeper is a [Sink] that says from which slots the keyspace may remove keys and fields by itself: those that have
// expired, and those that are evicted. Such work has asked before whether the slot is this node's, but the slot may have
// gone to another node since. Then the removal would be in no stream, and this node's copy would lack what all others
// have.
type Keeper interface {
	// MayDrop is asked under the lock of slot, right before the removal.
	MayDrop(slot uint16) bool
}

// mayDrop reports whether the keyspace may remove something of a slot on its own account. Under the lock.
func (ks *Keyspace) mayDrop(slot uint16) bool {
	k, ok := ks.sink.(Keeper)
	if !ok || k.MayDrop(slot) {
		return true
	}
	if ks.Keeps(slot) {
		ks.taken.missed.miss(slot)
	}
	return false
}
