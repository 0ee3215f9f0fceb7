package command

import (
	"math"
	"slices"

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
	if cap(pos) <= maxScratchLen {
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

// Bounds for the size of a pending stream entry, assuming half-full chunks.
const (
	idleIndexBytes    = 64                   // in the group's idle index
	pendingEntryBytes = 128 + idleIndexBytes // also in the lists of its group and consumer
)

// readGroupCost is the ExtraBytes of XREADGROUP: one pending entry per new or claimed entry, up to COUNT.
func readGroupCost(c *Ctx, it store.Item) int {
	s := asStream(it)
	if s == nil || !slices.ContainsFunc(c.Args, func(arg []byte) bool { return string(truncateAtNUL(arg)) == ">" }) {
		return 0 // the call only reads entries that are already pending
	}
	g := s.Group(GroupOf(c.Args))
	if g == nil {
		return 0 // the handler reports the missing group
	}
	most, entries, index := math.MaxInt, 0, 0
	if at := readOptionAt(c.Args, "count"); at > 0 {
		if n, ok := store.ParseInt(c.Args[at]); ok && n > 0 {
			most = int(min(n, math.MaxInt))
		}
	}
	if readOptionAt(c.Args, "noack") == 0 {
		entries = estimateEntries(s, g.Last, store.MaxStreamID, most)
	}
	if hasClaim(c.Args) {
		if entries += g.Pending(); !g.HasIdleIndex() {
			index = g.Pending() * idleIndexBytes
		}
	}
	return index + min(most, entries)*pendingEntryBytes
}

// pendingPerArgCost is the ExtraBytes of commands that can make each argument a pending entry.
func pendingPerArgCost(c *Ctx, _ store.Item) int { return len(c.Args) * pendingEntryBytes }

// autoclaimCost is the ExtraBytes of XAUTOCLAIM, which transfers up to COUNT pending entries.
func autoclaimCost(c *Ctx, it store.Item) int {
	s := asStream(it)
	if s == nil || s.Group(c.Args[2]) == nil {
		return 0
	}
	most := int64(autoclaimCount)
	for i := 6; i < len(c.Args)-1; i++ {
		if n, ok := store.ParseInt(c.Args[i+1]); ok && IsWord(c.Args[i], "count") {
			most = max(n, 0)
		}
	}
	return int(min(most, int64(s.Group(c.Args[2]).Pending()))) * pendingEntryBytes
}

// checkListCapacity is checkCapacity for the elements of a new list.
func checkListCapacity(c *Ctx, r store.Ref, elements [][]byte) bool {
	if RejectResult(c, listBytes(elements)) {
		return false
	}
	n := 0
	for _, e := range elements {
		n += store.BlocksFor(len(e))
	}
	if c.KS.HasCapacity(c.KS.SetOf(r.Slot), n) {
		return true
	}
	c.Out.Error(resp.ErrOOM)
	return false
}

// checkRestoreCapacity is checkCapacity for a decoded RESTORE value, which may be far larger than its payload.
func checkRestoreCapacity(c *Ctx, val restored) bool {
	const ample = 1 << 20 // a payload up to this size always fits if HasAmpleCapacity is true
	set := c.KS.SetOf(c.Slot)
	if len(c.Args[3]) <= ample && c.KS.HasAmpleCapacity(set) {
		return true
	}
	if c.KS.HasCapacity(set, restoredBytes(val)) {
		return true
	}
	c.Out.Error(resp.ErrOOM)
	return false
}

// restoredBytes returns an upper bound on the block memory of val.
func restoredBytes(val restored) (n int) {
	add := func(texts ...[]byte) {
		for _, text := range texts {
			n += store.BlocksFor(len(text))
		}
	}
	switch v := val.(type) {
	case restoredString:
		add(v)
	case restoredOpaque:
		add(v.bytes)
	case restoredList:
		for _, run := range v {
			n += 2 * len(run)
		}
	case *restoredSet:
		add(v.members...)
		n += v.ints.Len() * store.BlocksFor(0)
	case *restoredZset:
		for i := range v.members {
			add(v.members[i].Member)
		}
	case *restoredHash:
		for i := range v.fields {
			add(v.fields[i].Name, v.fields[i].Value)
		}
	case restoredStream:
		for i := range v.Nodes {
			add(v.Nodes[i].Data)
		}
		for i := range v.Groups {
			n += len(v.Groups[i].Pending) * store.BlocksFor(0)
		}
	}
	return n
}
