package store

// accessHints collects the reads that replicas should learn of.
type accessHints struct{}

// Touch records an access to an item that was looked up without the Touch mode. The caller must hold the latch.
func (ks *Keyspace) Touch(it Item, now int64) { ks.touch(it.e, now) }

// touchRead records the access of a lookup.
func (ks *Keyspace) touchRead(_ Ref, it Item, now int64) { ks.touch(it.e, now) }
