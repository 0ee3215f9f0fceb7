package store

import (
	"errors"
	"math/bits"
)

// Room.
//
// The small blocks of a shard lie in an arena of 4 GB. A write that finds it full could not be undone half way. So every
// write that may be refused first asks whether there is room for the most that it may need. There are three limits:
//
//	at 15/16 of the arena   what makes data is refused (see Full)
//	at 63/64                so is all else that needs blocks: an expiry, a move, an effect of a primary
//	beyond                  is for what frees memory: deletes, expiry, eviction, compaction. They do without a block where they can.

const (
	fullShare  = 16
	spareShare = 64

	amplePages = maxPages / 2 // more than one request can fill: 2 GB
)

// ErrFull says that a shard has no room for what was to be loaded.
var ErrFull = errors.New("store: a shard is full")

// left is how many pages can be taken into use.
func (p *pool) left() int { return p.limit - p.nUsed }

func (p *pool) full() bool { return p.left() < p.limit/fullShare }

// spare reports whether what is left is for what frees memory.
func (p *pool) spare() bool { return p.left() <= p.limit/spareShare }

// Full reports whether a shard of the set has used up its 4 GB of blocks, but for a reserve: tens of millions of small keys with
// one hash tag do that. Whoever may refuse to write must then. Under the locks of the set.
func (ks *Keyspace) Full(set LockSet) bool {
	for s := uint64(set); s != 0; s &= s - 1 {
		if ks.shards[bits.TrailingZeros64(s)].mu.pool.full() {
			return true
		}
	}
	return false
}

// Ample reports whether each shard of a set has so much room that a request need not be measured. Under the locks of the set.
func (ks *Keyspace) Ample(set LockSet) bool {
	for s := uint64(set); s != 0; s &= s - 1 {
		if ks.shards[bits.TrailingZeros64(s)].mu.pool.left() < amplePages {
			return false
		}
	}
	return true
}

// Little reports whether the shards of a set hold so little that no command can make more of it than the room that Ample
// guarantees. The caller holds the locks of the set.
func (ks *Keyspace) Little(set LockSet) bool {
	const most = amplePages * pageSize / 32 // bytes; a packed set of numbers may grow as much when it becomes a large sorted set
	n := int64(0)
	for s := uint64(set); s != 0; s &= s - 1 {
		n += ks.shards[bits.TrailingZeros64(s)].mem.Load()
	}
	return n <= most
}

// Room reports whether each shard of a set has room for n bytes more in blocks: see BlocksFor. Under the locks of the set.
func (ks *Keyspace) Room(set LockSet, n int) bool {
	for s := uint64(set); s != 0; s &= s - 1 {
		p := &ks.shards[bits.TrailingZeros64(s)].mu.pool
		if p.left()-p.limit/spareShare < n/pageSize+numClasses { // of each class a page may be begun
			return false
		}
	}
	return true
}

// besideMember is the most that a member or a key takes beside its text: an entry's head, a score, its share of the index and of an order.
const besideMember = 128

// BlocksFor is the most that a text of n bytes takes in blocks as a key, a value or a member, in bytes.
func BlocksFor(n int) int {
	switch {
	case n <= stepsUntil: // of such sizes a block wastes an eighth
		return n + n/8 + besideMember
	case n <= maxBlock:
		return 2*n + besideMember
	default: // it lies in a large block
		return besideMember
	}
}

// Changing is the most that a change of a key takes in blocks besides what it adds: the entry moves, and a packed collection takes its large form.
func (it Item) Changing() int {
	if !it.Exists() {
		return 0
	}
	if t, enc := it.e.kind(); t != TypeString && !enc.structured() {
		return maxBlock + it.spread()
	}
	return maxBlock
}

// spread is the most that the members of a packed collection take in blocks of their own.
func (it Item) spread() int {
	b := it.e.stored()
	if _, enc := it.e.kind(); enc == EncIntset {
		return Intset(b).Len() * besideMember
	}
	return len(b) + len(b)/8 + Packed(b).Len()*besideMember
}

// Copying is the most that a large set of the same members takes in blocks, in bytes.
func (m *Members) Copying() int {
	switch m.enc {
	case EncIntset:
		return m.Len() * besideMember
	case EncListpack:
		return len(m.small) + len(m.small)/8 + m.Len()*besideMember
	case EncHashtable:
		return 2 * m.large.Size()
	}
	return 0
}

// Copying is the most that another key takes in blocks which gets what a key holds, as it is or as a collection of another type.
func (it Item) Copying() int {
	if !it.Exists() {
		return 0
	}
	o := it.Object()
	switch {
	case o == nil && it.Type() == TypeString:
		return BlocksFor(it.Len())
	case o == nil:
		return BlocksFor(len(it.e.stored())) + it.spread()
	case o.Type() == TypeSet:
		return 4 * o.Size() // a sorted set of small members takes so much more
	default:
		return 2 * o.Size()
	}
}
