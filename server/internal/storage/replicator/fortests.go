package replicator

// WatchedKeys are the slots of keys that are watched.
func (c *Replicator) WatchedKeys() (slots []uint16) {
	for shard := range c.watched {
		c.node.Keyspace.LockSlot(uint16(shard))
		if w := c.watched[shard]; w != nil {
			for key := range w.of {
				slots = append(slots, key.slot)
			}
		}
		c.node.Keyspace.UnlockSlot(uint16(shard))
	}
	return slots
}
