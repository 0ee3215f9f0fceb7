package store

import "github.com/ringcache/ringcache/internal/listpack"

// Builder builds a large collection incrementally, releasing the latch between steps, before the collection is stored
// under a key. Compaction does not move it until then. The caller of each method must hold the slot's latch.
type Builder struct {
	ks            *Keyspace
	slot          uint16
	object        Object
	markAccounted func()

	dict      *Dict     // the object's dictionary; nil for a list
	index     []segment // the dictionary's planned index; nil once installed
	allocated int       // segments of index that have memory
}

// indexStep is the number of segments allocated per step. Ten million members need 131,072, and page faults are slow.
const indexStep = 64

// Build starts a list, set, sorted set or hash for a key of slot. It presizes the index, because members may arrive in
// hash order and split the same segments repeatedly. Add nothing until [Builder.NextIndexBytes] is 0.
func (ks *Keyspace) Build(slot uint16, t Type, members int) *Builder {
	b := &Builder{ks: ks, slot: slot}
	var d *Dict
	switch t {
	case TypeList:
		to := &quicklist{allocator: ks.newAllocator(slot)}
		b.object, b.markAccounted = to, to.markAccounted
		return b
	case TypeSet:
		to := ks.newLargeSet(slot)
		b.object, d = to, &to.Dict
	case TypeZset:
		to := ks.newLargeZset(slot)
		b.object, d = to, &to.Dict
	default:
		to := ks.newHashTable(slot, false)
		b.object, d = to, &to.Dict
	}
	b.dict, b.markAccounted = d, d.markAccounted
	if keys := uint32(members); keys > capacity(maxSegment) {
		b.index = planSegments(keys)
	} else {
		d.reserve(members)
	}
	return b
}

// NextIndexBytes returns how much the next GrowIndex allocates, or 0 if the index is complete. It needs no latch.
func (b *Builder) NextIndexBytes() int {
	if b.index == nil {
		return 0
	}
	return min(indexStep, len(b.index)-b.allocated) * segmentBytes(b.index[0].n)
}

// GrowIndex allocates the next part of an incomplete index.
func (b *Builder) GrowIndex() {
	end := min(b.allocated+indexStep, len(b.index))
	b.dict.sh.mu.pool.allocSegments(b.index[b.allocated:end])
	if b.allocated = end; end == len(b.index) {
		b.dict.bytes += b.dict.t.install(b.index)
		b.index, b.allocated = nil, 0
	}
}

// AddChunk appends the elements of p to a list.
func (b *Builder) AddChunk(p Packed) {
	b.object.(*quicklist).add(p[listpack.HeaderSize:len(p)-1], p.Len(), b.ks.listLimit())
}

// Push appends one element to a list.
func (b *Builder) Push(elem []byte) {
	b.object.(*quicklist).push(false, listpack.Encode(elem), b.ks.listLimit())
}

// AddMember adds a new member to a set.
func (b *Builder) AddMember(member []byte) {
	to := b.object.(*largeSet)
	to.Put(to.Hash(member), Item{}, member, nil, 0)
}

// AddScored adds a new member to a sorted set.
func (b *Builder) AddScored(m Scored) {
	to := b.object.(*largeZset)
	to.put(to.Hash(m.Member), Item{}, m.Member, m.Score)
}

// AddField adds a new field to a hash.
func (b *Builder) AddField(f HashField) {
	to := b.object.(*hashTable)
	to.set(to.Hash(f.Name), Item{}, f.Name, f.Value, f.At)
}

// Store sets key r to the collection, which must not be empty, with expiry at (unix ms, 0 = none). The item must come
// from Lookup. The builder must not be used afterwards.
func (b *Builder) Store(r Ref, it Item, at, now int64) Item {
	it = b.ks.SetObject(r, it, b.object, at, now)
	b.markAccounted()
	return it
}

// Discard lazily frees a collection that was not stored.
func (b *Builder) Discard() {
	sh := b.ks.shardOf(b.slot)
	for _, s := range b.index[:b.allocated] {
		sh.mu.pool.freeSegment(s.at, s.n)
	}
	b.index, b.allocated = nil, 0
	sh.freeLazily(b.object)
}

// IsLargeList reports whether a list with this many elements and bytes needs the quicklist encoding.
func (ks *Keyspace) IsLargeList(elements, bytes int) bool {
	return !ks.listLimit().allows(elements, bytes)
}

// Unlocked releases the latches of set while fn runs, which invalidates all Items. The caller must hold transaction
// locks on the slots it needs. Changes that others make meanwhile stay out of the caller's undo log.
func (ks *Keyspace) Unlocked(set LockSet, fn func()) {
	var logs [Shards]*UndoLog
	swap := func() {
		for i := range logs {
			if set>>i&1 == 1 {
				logs[i], ks.shards[i].mu.undo = ks.shards[i].mu.undo, logs[i]
			}
		}
	}
	swap()
	ks.Unlock(set)
	defer swap()
	defer ks.Lock(set)
	fn()
}
