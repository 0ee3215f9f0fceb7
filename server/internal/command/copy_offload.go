package command

import (
	"github.com/ringcache/ringcache/internal/longcopy"
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// copyStep is how many members are copied per latch acquisition, which takes a few hundred microseconds.
const copyStep = 256

// offloadCopy offloads the copy of a large collection, or stores a worker's finished copy. old is the current item of
// the key to.
func copiesBeside(c *Ctx, it store.Item, from, to store.Ref, old store.Item) copyState {
	if b, ok := preparedValue(c).(*built); ok {
		at := it.ExpireAt()
		vacateKey(c, to, old)
		putBuilt(c, to, b, at)
		return copyStored
	}
	n := manyMembers(it)
	if n == 0 || !c.mayPrepare(n, 1, 2) {
		// The first capacity check may have counted on a prepared copy that is now stale.
		if c.Prepared != nil && !hasRoom(c, c.Row, keySet(c)) {
			return copyOver
		}
		return copyLacks
	}
	row, args, size := c.Row, copyArgs(c), it.Size()
	source := from // copied, so that from does not escape on the inline path
	source.Key = args[1]
	prepareWrite(c, func(c *Ctx) any {
		locks := setUpWorker(c, row, args)
		return buildCopy(c, source, to.Slot, n, size, func(fn func()) bool { return stillStamped(c, locks, fn) })
	})
	return copyOver
}

// copyState tells the caller of offloadCopy how to continue.
type copyState uint8

const (
	copyLacks  copyState = iota // copy the value inline
	copyStored                  // the copy is stored; finish the command
	copyOver                    // return: the work is offloaded, or an error was sent
)

// buildCopy copies a collection of n members and size bytes into slot. step calls a function under both latches, or
// returns false if the keys may have changed. The result is nil in that case, or if the shard is full.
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
			if !it.Exists() || manyMembers(it) != n { // a slot that moved away may be emptied without an effect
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

// unpreparedCopyCost is the ExtraBytes of COPY. A worker's copy is already allocated, and costs nothing more.
func copiesOnce(c *Ctx, it store.Item) int {
	if _, made := preparedValue(c).(*built); made {
		return 0
	}
	return it.Copying()
}
