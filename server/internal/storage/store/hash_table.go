package store

// hashTable is the large form of a hash: a [Dict] of fields, and a heap of their expiries. A small hash with a field
// expiry also uses it, because the packed form cannot store expiries.
type hashTable struct {
	Dict
	due fieldHeap

	small   bool  // still within the thresholds, so reported as listpackex, as in Redis
	db      uint8 // the key's last known database: see findHashKey
	slot    uint16
	object  uint32 // handle among the shard's Objects
	heapPos int32  // 1-based position in the shard's dueHashes; 0 = absent
	hash    uint64 // hash of the key
	latest  int64  // upper bound of the field expiries, unix ms
}

func (ks *Keyspace) newHashTable(slot uint16, small bool) *hashTable {
	t := &hashTable{Dict: ks.newDict(slot), small: small}
	t.bytes = hashTableCost
	return t
}

func (t *hashTable) Type() Type { return TypeHash }

func (t *hashTable) Encoding() Encoding {
	if t.small {
		return EncListpackEx
	}
	return EncHashtable
}

func (t *hashTable) Release(budget int) (done bool) {
	t.due.free(&t.allocator)
	return t.Dict.Release(budget)
}

func (t *hashTable) Evacuate(from uint64, budget int) (looked int, next uint64) {
	if from == 0 {
		t.due.at.evacuate(&t.allocator)
	}
	return t.evacuateMembers(from, budget, func(from, to ref) {
		if (entry{t.at(to)}).expiry() != 0 {
			t.due.moved(&t.allocator, from, to)
		}
	})
}

// set sets a field's value and expiry. The item must come from Find.
func (t *hashTable) set(hash uint64, it Item, field, val []byte, at int64) {
	pos := t.unexpire(it, at)
	t.latest = max(t.latest, at)
	it = t.Put(hash, it, field, val, at)
	t.due.put(&t.allocator, pos, it.r, at)
}

// expire sets the expiry of an existing field.
func (t *hashTable) expire(hash uint64, it Item, at int64) {
	pos := t.unexpire(it, at)
	t.latest = max(t.latest, at)
	it = t.SetExpire(hash, it, at)
	t.due.put(&t.allocator, pos, it.r, at)
}

// unset removes an existing field.
func (t *hashTable) unset(hash uint64, it Item) {
	t.unexpire(it, 0)
	t.Delete(hash, it)
}

// unexpire returns a field's position in the expiry heap, or -1. If the new expiry at is 0, it removes the field first.
func (t *hashTable) unexpire(it Item, at int64) (pos int) {
	if it.r == 0 || it.e.expiry() == 0 {
		return -1
	}
	pos = t.due.find(&t.allocator, it.r)
	if at == 0 {
		t.due.remove(&t.allocator, pos)
		return -1
	}
	return pos
}

// soonest returns the earliest field expiry, or never.
func (t *hashTable) soonest() int64 {
	if t.due.n == 0 {
		return never
	}
	return t.due.all(&t.allocator)[0].when()
}

// expired counts the fields that have expired at now.
func (t *hashTable) expired(now int64) int { return t.due.before(&t.allocator, now) }
