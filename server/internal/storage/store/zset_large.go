package store

import (
	"encoding/binary"
	"math"
)

// largeZset is the large form of a sorted set: a dictionary from member to score, and a tree of the same members.
type largeZset struct {
	Dict
	tree rankTree
}

func (ks *Keyspace) newLargeZset(slot uint16) *largeZset {
	z := &largeZset{Dict: ks.newDict(slot)}
	z.bytes = largeZsetCost
	return z
}

func (*largeZset) Type() Type { return TypeZset }

func (*largeZset) Encoding() Encoding { return EncSkiplist }

const scoreLen = 8 // a score is stored as the 8 bytes of its float64

func entryScore(e entry) float64 { return scoreIn(e.stored()) }

func scoreIn(val []byte) float64 { return math.Float64frombits(binary.LittleEndian.Uint64(val)) }

// put sets a member's score. The item must come from Find.
func (z *largeZset) put(hash uint64, it Item, member []byte, f float64) {
	z.report(func(c *Cursor) { c.putScored(it, member, f) })
	var val [scoreLen]byte
	binary.LittleEndian.PutUint64(val[:], math.Float64bits(f))
	if !it.Exists() {
		it = z.Put(hash, it, member, val[:], 0)
		z.add(f, it.r, member)
		return
	}
	var path rankPath
	z.seekMember(it, &path)
	if !z.rescoreInPlace(&path, f) {
		z.cut(&path)
		z.add(f, it.r, member)
	}
	z.Put(hash, it, member, val[:], 0) // same length, so the entry does not move
}

// seekMember fills path for an existing member, and returns its rank.
func (z *largeZset) seekMember(it Item, path *rankPath) (rank int) {
	rank = z.seek(&bound{score: entryScore(it.e), name: it.e.key(), self: it.r}, path)
	if n := z.node(path[0].at, 0); path[0].i == n.used() || n.member(path[0].i) != it.r {
		panic("store: a member of a sorted set has no rank")
	}
	return rank
}

// drop removes a member that Find returned.
func (z *largeZset) drop(hash uint64, it Item) {
	z.report(func(c *Cursor) { c.dropScored(it) })
	var path rankPath
	z.seekMember(it, &path)
	z.cut(&path)
	z.Delete(hash, it)
}

// dropRanks removes n members, starting at rank.
func (z *largeZset) dropRanks(rank, n int) {
	z.report(func(c *Cursor) { c.dropRanks(z, rank, n) })
	for range n {
		var path rankPath
		z.seekRank(rank, &path)
		r := z.node(path[0].at, 0).member(path[0].i)
		z.cut(&path)
		it := Item{e: entry{z.at(r)}, sh: z.sh, r: r}
		z.Delete(z.Hash(it.Key()), it)
	}
}

// Release frees the tree first, because it refers to the dictionary's entries.
func (z *largeZset) Release(budget int) (done bool) {
	return z.releaseRanks(budget) && z.Dict.Release(budget)
}

// Evacuate moves the members and then the tree nodes. Cursors are even in the first phase, and odd in the second.
func (z *largeZset) Evacuate(from uint64, budget int) (looked int, next uint64) {
	if from&1 == 0 {
		looked, next = z.evacuateMembers(from, budget, z.moved)
		if next == 0 {
			next = 1
		}
		return looked, next
	}
	looked, rank := z.evacuateRanks(int(from>>1), budget)
	if rank == 0 {
		return looked, 0
	}
	return looked, uint64(rank)<<1 | 1
}
