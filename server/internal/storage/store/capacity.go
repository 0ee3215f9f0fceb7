package store

import (
	"errors"
	"math/bits"
)

// A shard's pool is limited to a 4 GB arena, and a write cannot be undone if it runs out half way. So every write that
// may be refused first checks the capacity for its worst case. There are three limits:
//
//	15/16 of the arena   writes that add data are refused (see Full)
//	63/64                so is anything else that allocates: setting an expiry, moving a key, a primary's effect
//	the rest             is kept for deletes, expiry, eviction and compaction, which avoid allocating if they can

const (
	fullDivisor    = 16
	reserveDivisor = 64

	amplePages = maxPages / 2 // 2 GB of free pages, more than any single request can use
)

// ErrFull is returned when a shard lacks the capacity for the data to be loaded.
var ErrFull = errors.New("a keyspace shard is full")

func (p *pool) freePages() int { return p.limit - p.nUsed }

func (p *pool) full() bool { return p.freePages() < p.limit/fullDivisor }

// reserveOnly reports whether only the reserve for operations that free memory is left.
func (p *pool) reserveOnly() bool { return p.freePages() <= p.limit/reserveDivisor }

// Full reports whether any shard of set has nearly filled its arena, as tens of millions of keys with one hash tag can.
// Writes that may be refused must then be refused. The caller must hold the latches.
func (ks *Keyspace) Full(set LockSet) bool {
	for s := uint64(set); s != 0; s &= s - 1 {
		if ks.shards[bits.TrailingZeros64(s)].mu.pool.full() {
			return true
		}
	}
	return false
}

// HasAmpleCapacity reports whether any request fits in every shard of set. The caller must hold the latches.
func (ks *Keyspace) HasAmpleCapacity(set LockSet) bool {
	for s := uint64(set); s != 0; s &= s - 1 {
		if ks.shards[bits.TrailingZeros64(s)].mu.pool.freePages() < amplePages {
			return false
		}
	}
	return true
}

// HasLittleData reports whether the shards of set hold so little that no command can expand it beyond what
// HasAmpleCapacity guarantees. The caller must hold the latches.
func (ks *Keyspace) HasLittleData(set LockSet) bool {
	const most = amplePages * pageSize / 32 // bytes; an intset may grow 32-fold as a large sorted set
	n := int64(0)
	for s := uint64(set); s != 0; s &= s - 1 {
		sh := &ks.shards[bits.TrailingZeros64(s)]
		n += sh.mem.Load() + sh.saved.Load()
	}
	return n <= most
}

// HasCapacity reports whether each shard of set can allocate n bytes (see BlocksFor). The caller must hold the latches.
func (ks *Keyspace) HasCapacity(set LockSet, n int) bool {
	for s := uint64(set); s != 0; s &= s - 1 {
		p := &ks.shards[bits.TrailingZeros64(s)].mu.pool
		if p.freePages()-p.limit/reserveDivisor < n/pageSize+smallClasses+2 { // each kind of page may need a new one
			return false
		}
	}
	return true
}

// memberOverhead bounds the overhead of a key or member: entry header, score, and its share of index and tree.
const memberOverhead = 128

// BlocksFor returns an upper bound on the pool bytes for a key, value or member of n bytes.
func BlocksFor(n int) int {
	switch {
	case n <= maxSmall: // size classes in this range waste at most an eighth
		return n + n/8 + memberOverhead
	case n <= maxBlock: // without adjacent free pages, a block of half a page takes a whole one
		return 2*n + n/8 + memberOverhead
	default: // stored in a large block, outside the pool
		return memberOverhead
	}
}

// ChangeCost bounds the pool bytes needed to move the item or convert it to its large form, excluding added data.
func (it Item) ChangeCost() int {
	if !it.Exists() {
		return 0
	}
	if _, enc := it.e.kind(); enc.isPacked() {
		return maxBlock + it.unpackedCost()
	}
	return maxBlock
}

// unpackedCost bounds the pool bytes of a packed collection's members in the large form.
func (it Item) unpackedCost() int {
	b := it.e.stored()
	if _, enc := it.e.kind(); enc == EncIntset {
		return Intset(b).Len() * memberOverhead
	}
	return len(b) + len(b)/8 + Packed(b).Len()*memberOverhead
}

// CopyCost bounds the pool bytes of a large set with the same members.
func (m *Members) CopyCost() int {
	switch m.enc {
	case EncIntset:
		return m.Len() * memberOverhead
	case EncListpack:
		return len(m.small) + len(m.small)/8 + m.Len()*memberOverhead
	case EncHashtable:
		return 2 * m.large.Size()
	}
	return 0
}

// CopyCost bounds the pool bytes of a copy of the value, even as a collection of another type.
func (it Item) CopyCost() int {
	if !it.Exists() {
		return 0
	}
	o := it.Object()
	switch _, enc := it.e.kind(); {
	case o == nil && !enc.isPacked():
		return BlocksFor(it.Len())
	case o == nil:
		return BlocksFor(len(it.e.stored())) + it.unpackedCost()
	case o.Type() == TypeSet:
		return 4 * o.Size() // the copy may be a sorted set, which has more overhead per member
	default:
		return 2 * o.Size()
	}
}
