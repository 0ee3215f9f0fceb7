package store

// Lookups counts hits and misses. The methods in this file need the slot's latch.
type Lookups struct{ hits, misses uint64 }

// Lookups returns the counters of the slot's shard.
func (ks *Keyspace) Lookups(slot uint16) Lookups {
	sh := ks.shardOf(slot)
	return Lookups{sh.mu.hits, sh.mu.misses}
}

// UncountLookup removes the lookup of a single-key command from the counters, and returns it. It does nothing if they
// have changed by more since before, as they may while a long command pauses.
func (ks *Keyspace) UncountLookup(slot uint16, before Lookups) Lookups {
	sh := ks.shardOf(slot)
	added := Lookups{sh.mu.hits - before.hits, sh.mu.misses - before.misses}
	if added.hits > 1 || added.misses > 1 {
		return Lookups{}
	}
	sh.mu.hits, sh.mu.misses = before.hits, before.misses
	return added
}

// AddLookups counts what UncountLookup has removed.
func (ks *Keyspace) AddLookups(slot uint16, n Lookups) {
	sh := ks.shardOf(slot)
	sh.mu.hits += n.hits
	sh.mu.misses += n.misses
}
