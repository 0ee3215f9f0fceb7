package command

import (
	"github.com/ringcache/ringcache/internal/longcopy"
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// copyStep is how many members are copied per latch acquisition, which takes a few hundred microseconds.
const copyStep = 256

// offloadCopy offloads the copy of a large collection, or stores a worker's finished copy. old is the current item of
// the key to.
func offloadCopy(c *Ctx, it store.Item, from, to store.Ref, old store.Item) copyState {
	if b, ok := PreparedValue(c).(*BuiltValue); ok {
		at := it.ExpireAt()
		DeleteIfExists(c, to, old)
		PutBuilt(c, to, b, at)
		return copyStored
	}
	n := c.Table.largeCollectionLen(it)
	if n == 0 || !c.TryOffloadWrite(n, 1, 2) {
		// The first capacity check may have counted on a prepared copy that is now stale.
		if c.Prepared != nil && !checkCapacity(c, c.Row, keyShards(c)) {
			return copyHandled
		}
		return copyInline
	}
	row, args, size := c.Row, CopyArgs(c), it.Size()
	source := from.WithKey(args[1])
	OffloadWrite(c, func(c *Ctx) any {
		locks := SetUpWorker(c, row, args)
		return buildCopy(c, source, to.Slot, n, size, func(fn func()) bool { return IfUnchanged(c, locks, fn) })
	})
	return copyHandled
}

// copyState tells the caller of offloadCopy how to continue.
type copyState uint8

const (
	copyInline  copyState = iota // the caller must copy the value itself
	copyStored                   // the copy is stored; finish the command
	copyHandled                  // the caller must return: the work is offloaded, or an error was sent
)

// buildCopy copies a collection of n members and size bytes into slot. step calls a function under both latches, or
// returns false if the keys may have changed. The result is nil in that case, or if the shard is full.
func buildCopy(c *Ctx, from store.Ref, slot uint16, n, size int, step func(fn func()) bool) any {
	var to *store.ObjectCopy
	b := &BuiltValue{slot: slot, members: n}
	if c.KS.HasSink() {
		b.payload = longcopy.Alloc(size)
	}
	var payload incrementalDump
	for done := false; !done; {
		ok := false
		unchanged := step(func() {
			it := c.KS.Lookup(from, 0, store.Expired)
			// a handoff may delete the key without changing its version
			if !it.Exists() || c.Table.largeCollectionLen(it) != n {
				return
			}
			need := it.CopyCost()
			if to != nil {
				need = max(need/n*copyStep, buildStep, to.NextIndexBytes()) // a list is copied by whole chunks
			}
			if !c.KS.HasCapacity(c.KS.SetOf(slot), need) {
				return
			}
			if to == nil {
				to = c.KS.CopyInSteps(it, slot)
				b.builder = to.Builder
			}
			if ok = true; to.NextIndexBytes() > 0 {
				to.GrowIndex()
				return
			}
			done = to.Step(it, copyStep)
			if b.payload != nil {
				b.payload, _ = payload.step(c.Table, b.payload, it, copyStep)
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
func unpreparedCopyCost(c *Ctx, it store.Item) int {
	if _, made := PreparedValue(c).(*BuiltValue); made {
		return 0
	}
	return it.CopyCost()
}
