package command

import (
	"math"
	"slices"

	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/resp"
)

// Whatever the limit of memory is, a shard has only 4 GB of small blocks (see server/internal/storage/store/room.go), and a write that has
// begun must be able to end. So the most that a call can need is worked out before it runs, from its arguments and from
// what its keys hold. That takes longer than most commands do. It happens only if a shard is half full, or if a command
// may need much more than its arguments.

// hasRoom reports whether the shards of a set have room for the most that a call of row may add, and replies an error if
// not. The caller holds the locks of the set.
func hasRoom(c *Ctx, row *Row, set store.LockSet) bool {
	if row.Flags&(Write|Frees) != Write || (row.Room == nil || c.KS.Little(set)) && c.KS.Ample(set) {
		return true
	}
	if row.Has(DenyOOM) && !c.Applying() && c.KS.Full(set) || !c.KS.Room(set, neededBytes(c, row)) {
		c.Out.Error(resp.ErrOOM)
		return false
	}
	return true
}

// keySet is the shards of the run's keys.
func keySet(c *Ctx) (set store.LockSet) {
	for _, slot := range c.keySlots() {
		set |= c.KS.SetOf(slot)
	}
	return set
}

// neededBytes is the most that a call may add to a shard, in bytes of blocks.
func neededBytes(c *Ctx, row *Row) (n int) {
	for _, arg := range c.Args {
		n += store.BlocksFor(len(arg))
	}
	pos, err := row.KeyPositions(c.Args, c.pos[:0])
	if cap(pos) <= keepPositions {
		c.pos = pos[:0]
	}
	if err != nil {
		return n // the run says what is wrong
	}
	most := 0 // what one key needs besides, at most
	for _, i := range pos {
		it := c.KS.Lookup(c.ref(i), c.Now, store.Expired)
		if !it.Exists() {
			continue
		}
		if changing := it.Changing(); it.Type() == store.TypeStream {
			n += changing
		} else {
			most = max(most, changing)
		}
		if row.Room != nil {
			n += row.Room(c, it)
		}
	}
	return n + 2*most // of many keys that are no streams, two change at most, or all get what was sent
}

// The Room of rows.

// copiesKey is for rows that give one key what others hold.
func copiesKey(_ *Ctx, it store.Item) int { return it.Copying() }

// movesKey is for RENAME, which copies between shards only.
func movesKey(c *Ctx, it store.Item) int {
	if movesWhole(c, c.SlotOf(c.Args[1]), c.SlotOf(c.Args[2])) {
		return 0
	}
	return copiesOnce(c, it)
}

// pendingRoom is the most that a pending entry of a stream takes, in bytes: in a group and at a consumer, in chunks that are half full.
const pendingRoom = 128

// deliversNew is the need of XREADGROUP, which makes entries pending that are new to the group: as many as COUNT says, or
// all if COUNT is missing or below 1.
func deliversNew(c *Ctx, it store.Item) int {
	s := asStream(it)
	if s == nil || !slices.ContainsFunc(c.Args, func(arg []byte) bool { return string(text(arg)) == ">" }) {
		return 0 // it shows what is pending already
	}
	var g *store.StreamGroup
	most := math.MaxInt
	for i := 1; i < len(c.Args)-2 && !is(c.Args[i], "streams"); i++ {
		switch arg := c.Args[i]; {
		case is(arg, "group"):
			g = s.Group(c.Args[i+1])
			i += 2
		case is(arg, "count"):
			i++
			if n, ok := store.ParseInt(c.Args[i]); ok && n > 0 {
				most = int(min(n, math.MaxInt))
			}
		case is(arg, "block"):
			i++
		case is(arg, "noack"):
			return 0
		}
	}
	if g == nil {
		return 0 // the run says so
	}
	return min(most, between(s, g.Last, store.MaxStreamID, most)) * pendingRoom
}

// claimsPending is the need of XAUTOCLAIM, which gives as many pending entries to another consumer as COUNT says.
func claimsPending(c *Ctx, it store.Item) int {
	s := asStream(it)
	if s == nil || s.Group(c.Args[2]) == nil {
		return 0
	}
	most := int64(autoclaimCount)
	for i := 6; i < len(c.Args)-1; i++ {
		if n, ok := store.ParseInt(c.Args[i+1]); ok && is(c.Args[i], "count") {
			most = max(n, 0)
		}
	}
	return int(min(most, int64(s.Group(c.Args[2]).Pending()))) * pendingRoom
}

// hasRoomForAll reports whether there is room for the elements of a new list, and replies an error where there is not.
func hasRoomForAll(c *Ctx, r store.Ref, elements [][]byte) bool {
	n := 0
	for _, e := range elements {
		n += store.BlocksFor(len(e))
	}
	if c.KS.Room(c.KS.SetOf(r.Slot), n) {
		return true
	}
	c.Out.Error(resp.ErrOOM)
	return false
}

// hasRoomFor reports whether there is room for the value that RESTORE is about to make, and replies an error if not. The
// payload may be much shorter than the value.
func hasRoomFor(c *Ctx, val restored) bool {
	const ample = 1 << 20 // bytes of a payload that cannot fill what Ample answers for
	set := c.KS.SetOf(c.Slot)
	if len(c.Args[3]) <= ample && c.KS.Ample(set) {
		return true
	}
	if c.KS.Room(set, roomOf(val)) {
		return true
	}
	c.Out.Error(resp.ErrOOM)
	return false
}

// roomOf is the most that a value takes in blocks, in bytes.
func roomOf(val restored) (n int) {
	add := func(texts ...[]byte) {
		for _, text := range texts {
			n += store.BlocksFor(len(text))
		}
	}
	switch v := val.(type) {
	case restoredString:
		add(v)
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
