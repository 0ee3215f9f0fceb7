package store

// CopyObject copies an item's large collection for [Keyspace.SetObject] on a key of slot. It returns false for a
// stream. The caller must hold the latches of both slots.
func (ks *Keyspace) CopyObject(it Item, slot uint16) (Object, bool) {
	c := ks.CopyInSteps(it, slot)
	if c == nil {
		return nil, false
	}
	for c.NextIndexBytes() > 0 {
		c.GrowIndex()
	}
	c.Step(it, c.members)
	c.markAccounted()
	return c.object, true
}

// ObjectCopy copies a large collection in steps, each under the latches of both slots. The source must not change.
type ObjectCopy struct {
	*Builder
	members int

	from uint64 // hash to resume from
	rank int    // elements of a list or sorted set copied so far
}

// CopyInSteps starts copying an item's large list, hash, set or sorted set to slot. For other values it returns nil.
func (ks *Keyspace) CopyInSteps(it Item, slot uint16) *ObjectCopy {
	c := new(ObjectCopy)
	switch from := it.Object().(type) {
	case *quicklist:
		c.members = from.n
	case *hashTable:
		c.members = from.Len()
	case *largeSet:
		c.members = from.Len()
	case *largeZset:
		c.members = from.Len()
	default:
		return nil
	}
	c.Builder = ks.Build(slot, it.Type(), c.members)
	if from, ok := it.Object().(*hashTable); ok {
		c.object.(*hashTable).small = from.small
	}
	return c
}

// Step copies about members more members from it, and reports whether the copy is finished. The index must be complete.
func (c *ObjectCopy) Step(it Item, members int) (done bool) {
	switch from := it.Object().(type) {
	case *quicklist:
		l := ListOf(it)
		l.Runs(c.rank, min(members, c.members-c.rank), func(p Packed, _ Pos, _ int) { // whole chunks
			c.AddChunk(p)
			c.rank += p.Len()
		})
		done = c.rank == c.members
	case *hashTable:
		c.from, done = from.Walk(c.from, members, 0, func(it Item) { c.AddField(HashField{Name: it.Key(), Value: it.e.stored(), At: it.e.expiry()}) })
	case *largeSet:
		c.from, done = from.Walk(c.from, members, 0, func(it Item) { c.AddMember(it.Key()) })
	case *largeZset:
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

// reserve presizes an empty dictionary for a bulk insert.
func (d *Dict) reserve(members int) {
	if members > 0 {
		d.bytes += d.t.reserve(&d.sh.mu.pool, uint32(members))
	}
}
