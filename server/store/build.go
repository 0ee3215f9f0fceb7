package store

// Builder makes a collection in its large form that is no key's yet, a part of it under each hold of the lock of the slot that it is for. Compaction leaves
// where it is what no key has. Each type has its own method to add to it. All methods want the lock.
type Builder struct {
	ks      *Keyspace
	slot    uint16
	made    Object
	adopted func()
}

// Build begins a list, a set, a sorted set or a hash for a key of slot. A dictionary has the room for so many members from the beginning, because they may
// come in the order of their hashes, in which each part of a growing table would be split again and again.
func (ks *Keyspace) Build(slot uint16, t Type, members int) *Builder {
	b := &Builder{ks: ks, slot: slot}
	var d *Dict
	switch t {
	case TypeList:
		to := &quicklist{parts: ks.partsOf(slot)}
		b.made, b.adopted = to, to.adopted
		return b
	case TypeSet:
		to := &largeSet{ks.newDict(slot)}
		b.made, d = to, &to.Dict
	case TypeZset:
		to := &ranked{Dict: ks.newDict(slot)}
		b.made, d = to, &to.Dict
	default:
		to := ks.newHashTable(slot, false)
		b.made, d = to, &to.Dict
	}
	d.reserve(members)
	b.adopted = d.adopted
	return b
}

// AddRun adds elements at the right of a list.
func (b *Builder) AddRun(p Packed) {
	b.made.(*quicklist).add(p[packedHeader:len(p)-1], p.Len(), b.ks.listLimit())
}

// Push adds one element at the right of a list.
func (b *Builder) Push(elem []byte) {
	b.made.(*quicklist).push(false, packText(elem), b.ks.listLimit())
}

// AddMember adds a member that a set does not have.
func (b *Builder) AddMember(member []byte) {
	to := b.made.(*largeSet)
	to.Put(to.Hash(member), Item{}, member, nil, 0)
}

// AddScored adds a member that a sorted set does not have.
func (b *Builder) AddScored(m Scored) {
	to := b.made.(*ranked)
	to.put(to.Hash(m.Member), Item{}, m.Member, m.Score)
}

// AddField adds a field that a hash does not have.
func (b *Builder) AddField(f HashField) {
	to := b.made.(*hashTable)
	to.set(to.Hash(f.Name), Item{}, f.Name, f.Value, f.At)
}

// Store gives a key of the slot the collection, which is not empty, and an expiry (unix ms, 0 = none). it is what Lookup found. The builder is of no more use.
func (b *Builder) Store(r Ref, it Item, at, now int64) Item {
	it = b.ks.SetObject(r, it, b.made, at, now)
	b.adopted()
	return it
}

// Discard gives back what a collection takes that is not stored, bit by bit.
func (b *Builder) Discard() { b.ks.shardOf(b.slot).inter(b.made) }

// IsLargeList reports whether a list has its large form whose elements are so many, and have at least so many bytes.
func (ks *Keyspace) IsLargeList(elements, bytes int) bool {
	return !ks.listLimit().allows(elements, bytes)
}

// Unlocked gives back the locks of a set while fn runs. Others must keep off the slots that the caller needs, because they are taken. Items are not valid any more
// afterwards. What others change meanwhile is not noted for the caller.
func (ks *Keyspace) Unlocked(set LockSet, fn func()) {
	var notes [Shards]*Notes
	swap := func() {
		for i := range notes {
			if set>>i&1 == 1 {
				notes[i], ks.shards[i].mu.notes = ks.shards[i].mu.notes, notes[i]
			}
		}
	}
	swap()
	ks.Unlock(set)
	defer swap()
	defer ks.Lock(set)
	fn()
}
