package store

import (
	"bytes"
	"encoding/binary"
	"math"
)

// Cursors of sets, hashes and sorted sets. The cursor of a sorted set keeps its hash at 0, and so ignores the reports
// of the set's dictionary.

// cursorWalk is about how many members a cursor visits between checks of its budget.
const cursorWalk = 16

func (c *Cursor) advanceDict(d *Dict, budget int) (done bool) {
	for !done && c.bytes < budget {
		c.hash, done = d.Walk(c.hash, cursorWalk, 0, func(it Item) { c.addMember(it.Key(), it.e.stored(), it.e.expiry()) })
	}
	return done
}

func (c *Cursor) addMember(name, val []byte, at int64) {
	if c.object.Type() == TypeHash {
		c.batch(EditOp{Kind: EditAdd, Time: at}, name, val)
	} else {
		c.batch(EditOp{Kind: EditAdd}, name)
	}
}

func (c *Cursor) putMember(hash uint64, name, val []byte, at int64) {
	if hash < c.hash {
		c.addMember(name, val, at)
	}
}

func (c *Cursor) deleteMember(hash uint64, it Item) {
	if hash < c.hash {
		c.batch(EditOp{Kind: EditRemove}, it.Key())
	}
}

var lowestMember = bound{score: math.Inf(-1)}

func (c *Cursor) advanceZset(z *largeZset, budget int) (done bool) {
	rank, scores := c.sentRanks(z), Scores{large: z}
	if rank == z.Len() {
		return true
	}
	rest := scores.Range(rank, z.Len()-rank, false)
	for e, f, ok := rest.Next(); ok; e, f, ok = rest.Next() {
		if c.bytes >= budget {
			c.bound.score, c.bound.name = f, append(c.bound.name[:0], e.Str...)
			return false
		}
		c.addScored(e.Str, f)
	}
	return true
}

// sentRanks returns the number of members in the prefix.
func (c *Cursor) sentRanks(z *largeZset) int {
	var path rankPath
	return z.seek(&c.bound, &path)
}

func (c *Cursor) covers(member []byte, f float64) bool {
	return f < c.bound.score || f == c.bound.score && bytes.Compare(member, c.bound.name) < 0
}

func (c *Cursor) addScored(member []byte, f float64) {
	var score [scoreLen]byte
	binary.LittleEndian.PutUint64(score[:], math.Float64bits(f))
	c.batch(EditOp{Kind: EditAdd}, score[:], member)
}

// putScored precedes a change of a score, which may move the member into the prefix or out of it.
func (c *Cursor) putScored(old Item, member []byte, f float64) {
	if c.covers(member, f) {
		c.addScored(member, f)
	} else if old.Exists() {
		c.dropScored(old)
	}
}

func (c *Cursor) dropScored(it Item) {
	if c.covers(it.Key(), entryScore(it.e)) {
		c.batch(EditOp{Kind: EditRemove}, it.Key())
	}
}

func (c *Cursor) dropRanks(z *largeZset, rank, n int) {
	if n = min(n, c.sentRanks(z)-rank); n > 0 {
		c.push(EditOp{Kind: EditRemoveRanks, Index: int64(rank), Count: int64(n)})
	}
}
