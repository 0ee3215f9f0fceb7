package store

// A Watcher is notified when keys in watched shards are created, deleted or change type. It is called under the slot's
// latch in the middle of the change, so it must not read the keyspace.
type Watcher interface {
	// KeyChanged reports one key, whose name is valid only during the call.
	KeyChanged(slot uint16, db int, key []byte)
	// SlotChanged reports that any key of the slot in db may have changed.
	SlotChanged(slot uint16, db int)
}

// SetWatcher sets the watcher. Call it before the keyspace is shared with other goroutines.
func (ks *Keyspace) SetWatcher(w Watcher) { ks.watcher = w }

// Watch turns notifications on or off for slot's whole shard. The caller must hold the latch.
func (ks *Keyspace) Watch(slot uint16, on bool) {
	ks.shardOf(slot).mu.watched = on && ks.watcher != nil
}

// changesType reports whether the item's shard is watched and storing v would change the item's type.
func (it Item) changesType(v *value) bool { return it.sh.mu.watched && it.Type() != Type(v.kind>>4) }
