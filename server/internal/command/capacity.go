package command

import (
	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/resp"
)

// Shard capacity.
//
// Regardless of maxmemory, a shard has only 4 GB for small blocks, and a write must not fail halfway. So a call's
// worst-case allocation is computed beforehand, from its arguments and its keys' contents. That costs more than most
// commands, so it is done only if a shard is half full or the command may allocate far more than its arguments.

// checkCapacity reports whether the node can take the call's growth, and the shards in set its worst-case allocation.
// It replies with an error if not. The caller must hold their latches.
func checkCapacity(c *Ctx, row *Row, set store.LockSet) bool {
	if row.Grows != nil && !checkGrowth(c, row) {
		return false
	}
	if row.Flags&(Write|FreesMemory) != Write || (row.ExtraBytes == nil || c.KS.HasLittleData(set)) && c.KS.HasAmpleCapacity(set) {
		return true
	}
	if row.Has(DenyOOM) && !c.Applying() && c.KS.Full(set) || !c.KS.HasCapacity(set, neededBytes(c, row)) {
		c.Out.Error(resp.ErrOOM)
		return false
	}
	return true
}

func keyShards(c *Ctx) (set store.LockSet) {
	for _, slot := range c.keySlots() {
		set |= c.KS.SetOf(slot)
	}
	return set
}

// neededBytes returns an upper bound on the block memory that the call allocates in one shard.
func neededBytes(c *Ctx, row *Row) (n int) {
	for _, arg := range c.Args {
		n += store.BlocksFor(len(arg))
	}
	pos, err := row.KeyPositions(c.Args, c.pos[:0])
	if cap(pos) <= MaxScratchLen {
		c.pos = pos[:0]
	}
	if err != nil {
		return n // execution reports the error
	}
	most := 0 // highest cost of modifying one key
	for _, i := range pos {
		it := c.KS.Lookup(c.Ref(i), c.Now, store.Expired)
		if !it.Exists() {
			continue
		}
		if changing := it.ChangeCost(); it.Type() == store.TypeStream {
			n += changing
		} else {
			most = max(most, changing)
		}
		if row.ExtraBytes != nil {
			n += row.ExtraBytes(c, it)
		}
	}
	return n + 2*most // except for streams, a command modifies at most two keys or only stores its arguments
}

// CopyCost is the ExtraBytes of commands that copy their sources into a destination.
func CopyCost(_ *Ctx, it store.Item) int { return it.CopyCost() }

// renameCost is the ExtraBytes of RENAME, which can usually avoid a copy within a shard.
func renameCost(c *Ctx, it store.Item) int {
	if canMoveWithoutCopy(c, c.SlotOf(c.Args[1]), c.SlotOf(c.Args[2])) {
		return 0
	}
	return unpreparedCopyCost(c, it)
}

// checkRestoreCapacity is checkCapacity for a decoded RESTORE value, which may be far larger than its payload.
func checkRestoreCapacity(c *Ctx, val Restored) bool {
	const ample = 1 << 20 // a payload up to this size always fits if HasAmpleCapacity is true
	set := c.KS.SetOf(c.Slot)
	if len(c.Args[3]) <= ample && c.KS.HasAmpleCapacity(set) {
		return true
	}
	if c.KS.HasCapacity(set, val.BlockBytes()) {
		return true
	}
	c.Out.Error(resp.ErrOOM)
	return false
}
