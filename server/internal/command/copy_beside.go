package command

import (
	"github.com/ringcache/ringcache/internal/longcopy"
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// copyStep is how many members are copied under one hold of the locks: some hundred microseconds.
const copyStep = 256

// copiesBeside sees to the copy of an item if a worker has made it, or is to make it. old is what was found at the key to. If the result is copyStored,
// the caller does the rest of its command.
func copiesBeside(c *Ctx, it store.Item, from, to store.Ref, old store.Item) copyState {
	if b, ok := preparedValue(c).(*built); ok {
		at := it.ExpireAt()
		vacateKey(c, to, old)
		putBuilt(c, to, b, at)
		return copyStored
	}
	n := manyMembers(it)
	if n == 0 || !c.mayPrepare(n, 1, 2) {
		if c.Prepared != nil && !hasRoom(c, c.Row, keySet(c)) { // what was prepared may have been found to be of no use since the run began
			return copyOver
		}
		return copyLacks
	}
	row, args, size := c.Row, copyArgs(c), it.Size()
	source := from // a copy, so that small ones cost no allocation
	source.Key = args[1]
	prepareWrite(c, func(c *Ctx) any {
		locks := setUpWorker(c, row, args)
		return buildCopy(c, source, to.Slot, n, size, func(fn func()) bool { return stillStamped(c, locks, fn) })
	})
	return copyOver
}

// copyState says how far the copy of a large collection is.
type copyState uint8

const (
	copyLacks  copyState = iota // the run has to make it
	copyStored                  // the key has it
	copyOver                    // the run has nothing more to do: it has left its work, or replied
)

// buildCopy makes a copy of the n members of a key, which take so many bytes, for a key of slot. step calls a function
// under the locks of both, or returns false if they may have changed. Then there is no copy. There is none either if the
// shard has no room.
func buildCopy(c *Ctx, from store.Ref, slot uint16, n, size int, step func(fn func()) bool) any {
	var to *store.ObjectCopy
	b := &built{slot: slot, members: n}
	if c.KS.HasSink() {
		b.payload = longcopy.Room(size)
	}
	var payload dumping
	for done := false; !done; {
		ok := false
		unchanged := step(func() {
			it := c.KS.Lookup(from, 0, store.Expired)
			if !it.Exists() || manyMembers(it) != n { // a slot that the node has lost may be emptied without an effect
				return
			}
			need := it.Copying()
			if to != nil {
				need = max(need/n*copyStep, buildStep, to.IndexLacks()) // a list is copied by whole chunks
			}
			if !c.KS.Room(c.KS.SetOf(slot), need) {
				return
			}
			if to == nil {
				to = c.KS.CopyInSteps(it, slot)
				b.made = to.Builder
			}
			if ok = true; to.IndexLacks() > 0 {
				to.GrowIndex()
				return
			}
			done = to.Step(it, copyStep)
			if b.payload != nil {
				b.payload, _ = payload.step(b.payload, it, copyStep)
			}
		})
		if !unchanged || !ok {
			if to != nil {
				discardResult(c, b)
			}
			return nil
		}
	}
	return b
}

// copiesOnce is the Room of COPY: a copy that a worker has made has its room.
func copiesOnce(c *Ctx, it store.Item) int {
	if _, made := preparedValue(c).(*built); made {
		return 0
	}
	return it.Copying()
}
