package store

// Builder makes a collection in its large form that is no key's yet, a part of it under each hold of the lock of the slot that it is for. Compaction leaves
// where it is what no key has. Each type has its own method to add to it. All methods want the lock.
type Builder struct {
	ks      *Keyspace
	slot    uint16
	made    Object
	adopted func()

	dict  *Dict     // of made; nil for a list
	index []segment // that the dictionary is to have; nil = it has its index
	have  int       // so many of these segments have their memory
}

// indexStep is how many segments of an index get their memory under one hold of the lock. For ten million members they are 131,072, and new memory is slow.
const indexStep = 64

// Build begins a list, a set, a sorted set or a hash for a key of slot. A dictionary has the room for so many members from the beginning, because they may
// come in the order of their hashes, in which each part of a growing table would be split again and again. So nothing may be added until
// [Builder.IndexLacks] is 0.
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
	b.dict, b.adopted = d, d.adopted
	if keys := uint32(members); keys > capacity(maxSegment) { //nolint:gosec // a pool has room for fewer
		b.index = planSegments(keys)
	} else {
		d.reserve(members)
	}
	return b
}

// IndexLacks is how many bytes the next call of GrowIndex takes, or 0 if the index is complete. It needs no lock.
func (b *Builder) IndexLacks() int {
	if b.index == nil {
		return 0
	}
	return min(indexStep, len(b.index)-b.have) * segmentBytes(b.index[0].n)
}

// GrowIndex makes the next part of an index that is not complete.
func (b *Builder) GrowIndex() {
	end := min(b.have+indexStep, len(b.index))
	b.dict.sh.mu.pool.allocSegments(b.index[b.have:end])
	if b.have = end; end == len(b.index) {
		b.dict.bytes += b.dict.t.install(b.index)
		b.index, b.have = nil, 0
	}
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
func (b *Builder) Discard() {
	sh := b.ks.shardOf(b.slot)
	for _, s := range b.index[:b.have] {
		sh.mu.pool.freeSegment(s.at, s.n)
	}
	b.index, b.have = nil, 0
	sh.inter(b.made)
}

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
