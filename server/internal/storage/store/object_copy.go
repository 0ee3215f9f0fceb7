package store

// CopyObject returns a copy of the large collection that an item holds, for [Keyspace.SetObject] of a key of slot, or false where its type has no such copy:
// that of streams. Under the locks of both slots.
func (ks *Keyspace) CopyObject(it Item, slot uint16) (Object, bool) {
	c := ks.CopyInSteps(it, slot)
	if c == nil {
		return nil, false
	}
	for c.IndexLacks() > 0 {
		c.GrowIndex()
	}
	c.Step(it, c.members)
	c.adopted()
	return c.made, true
}

// ObjectCopy is a copy of a large collection that is no key's yet, a part of it made under each hold of the locks of both slots. The collection stays as it is
// meanwhile.
type ObjectCopy struct {
	*Builder
	members int

	from uint64 // the hash from which to go on
	rank int    // elements that have been copied, of a list or a sorted set
}

// CopyInSteps begins a copy of the list, the hash, the set or the sorted set that an item holds in its large form, for a key of slot. For others it returns nil.
func (ks *Keyspace) CopyInSteps(it Item, slot uint16) *ObjectCopy {
	c := new(ObjectCopy)
	switch from := it.Object().(type) {
	case *quicklist:
		c.members = from.n
	case *hashTable:
		c.members = from.Len()
	case *largeSet:
		c.members = from.Len()
	case *ranked:
		c.members = from.Len()
	default:
		return nil
	}
	c.Builder = ks.Build(slot, it.Type(), c.members)
	if from, ok := it.Object().(*hashTable); ok {
		c.made.(*hashTable).small = from.small
	}
	return c
}

// Step copies about so many members more of the collection, which the item still holds, and reports whether those were the last. The index must be complete.
func (c *ObjectCopy) Step(it Item, members int) (done bool) {
	switch from := it.Object().(type) {
	case *quicklist:
		l := ListOf(it)
		l.Runs(c.rank, min(members, c.members-c.rank), func(p Packed, _ Pos, _ int) { // whole chunks
			c.AddRun(p)
			c.rank += p.Len()
		})
		done = c.rank == c.members
	case *hashTable:
		c.from, done = from.Walk(c.from, members, 0, func(it Item) { c.AddField(HashField{Name: it.Key(), Value: it.e.stored(), At: it.e.expiry()}) })
	case *largeSet:
		c.from, done = from.Walk(c.from, members, 0, func(it Item) { c.AddMember(it.Key()) })
	case *ranked:
		scores := Scores{large: from}
		some := scores.Range(c.rank, min(members, c.members-c.rank), false)
		for e, f, ok := some.Next(); ok; e, f, ok = some.Next() {
			c.AddScored(Scored{Member: e.Str, Score: f})
			c.rank++
		}
		done = c.rank == c.members
	}
	return done
}

// reserve gives an empty dictionary the room for so many members, which come at once.
func (d *Dict) reserve(members int) {
	if members > 0 {
		d.bytes += d.t.reserve(&d.sh.mu.pool, uint32(members)) //nolint:gosec // a pool has room for fewer
	}
}
