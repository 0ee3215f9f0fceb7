package store

// ExpiryHorizon returns a time (unix ms) by which all keys and hash fields that expiry has deleted from the slot had
// expired. A command that runs as of an earlier time may miss some. It needs no latch.
func (ks *Keyspace) ExpiryHorizon(slot uint16) int64 { return ks.horizon[slot].Load() }

// raiseHorizon records the deletion of something with the given expiry. The caller must hold the latch.
func (ks *Keyspace) raiseHorizon(slot uint16, expiry int64) {
	if expiry >= ks.horizon[slot].Load() {
		ks.horizon[slot].Store(expiry + 1)
	}
}
