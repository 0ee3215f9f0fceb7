package command

import (
	"bytes"
	"slices"

	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// Offloaded writes use optimistic concurrency control.
//
// A worker computes the result from large keys, and then the command runs again on its event loop. If its keys are
// unchanged, it stores the prepared result. Otherwise it restarts as a transaction. The command thus stays atomic and
// replicates as usual. The client's node delays the next command (see StoresResult).
//
// A distributed transaction is already off the event loops and holds slot locks. It does the work itself, but releases
// the latches meanwhile, because other slots share them.

// Prepared is the result that a worker has computed for a write.
type Prepared struct {
	value    any
	versions keyVersions // the keys' versions when the work was offloaded
}

// TryOffloadWrite reports whether a write over that many elements of the keys c.Args[first:end] may compute its result
// without the latches, and reserves a worker if it needs one. If so, the caller must call OffloadWrite.
func (c *Ctx) TryOffloadWrite(elements, first, end int) bool {
	if shouldUnlatch(c, elements) {
		return c.Prepared == nil // otherwise the work has failed, and doing it inline tells why
	}
	return c.StampOf != nil && reserveOffload(c, elements, first, end)
}

// shouldUnlatch reports whether the work is large enough to release the latches, and slot locks make that safe.
func shouldUnlatch(c *Ctx, elements int) bool {
	return elements >= OffloadThreshold && c.OwnsSlotLocks && len(c.latchedSlots) > 0 && c.mode <= modeTransaction && c.Dedup == nil && c.latches != allLatches &&
		!slices.ContainsFunc(c.latchedSlots, func(slot uint16) bool { return !c.KS.IsTxnLocked(slot) })
}

// OffloadWrite runs build on a worker, after TryOffloadWrite returned true. The handler must then return. When it runs
// again, PreparedValue returns build's result, which is nil on failure.
func OffloadWrite(c *Ctx, build func(c *Ctx) any) {
	offloadWriteFrom(c, func() keyVersions { return recordVersions(c, false) }, build)
}

// OffloadWriteBySlot is OffloadWrite for a result that any change to the slots of the command's keys invalidates.
func OffloadWriteBySlot(c *Ctx, build func(c *Ctx) any) {
	offloadWriteFrom(c, func() keyVersions { return recordVersions(c, true) }, build)
}

// offloadWriteFrom is OffloadWrite for a result that depends on the key versions that from returns.
func offloadWriteFrom(c *Ctx, from func() keyVersions, build func(c *Ctx) any) {
	if c.job == nil {
		prepareUnlatched(c, c.latches, build, func() { c.invoke(c.Row) })
		return
	}
	p := &Prepared{versions: from()}
	c.job.write = true
	c.Offload(func(c *Ctx) {
		c.Prepared = p
		p.value = build(c)
	})
}

// prepareUnlatched runs build without the latches of set, and then finish under them, with c.Prepared set.
func prepareUnlatched(c *Ctx, set store.LockSet, build func(c *Ctx) any, finish func()) {
	p := new(Prepared)
	worker := c.Fork(nil)
	worker.Prepared = p
	c.KS.Unlocked(set, func() { p.value = build(&worker) })
	c.Prepared = p
	finish()
	c.Prepared = nil
	if b, ok := p.value.(*BuiltValue); ok {
		b.builder.Discard()
	}
}

// PreparedValue returns the worker's result, or nil if there is none or the keys may have changed. Call it after
// looking up the keys, because lookups delete expired keys.
func PreparedValue(c *Ctx) any {
	if c.Prepared == nil || !c.Prepared.versions.unchanged(c) {
		return nil
	}
	return c.Prepared.value
}

// IfUnchanged lets a worker call fn under the latches of set. It returns false instead if a key has changed.
func IfUnchanged(c *Ctx, set store.LockSet, fn func()) bool {
	return ifKeysUnchanged(c, c.Prepared.versions, set, fn)
}

// IfKeyUnchanged is IfUnchanged for only the key in argument i.
func IfKeyUnchanged(c *Ctx, i int, set store.LockSet, fn func()) bool {
	return ifKeysUnchanged(c, c.Prepared.versions.only(i), set, fn)
}

// ifKeysUnchanged is IfUnchanged for a subset of the command's keys.
func ifKeysUnchanged(c *Ctx, keys keyVersions, set store.LockSet, fn func()) bool {
	c.KS.Lock(set)
	defer c.KS.Unlock(set)
	if !keys.unchanged(c) {
		return false
	}
	fn()
	return true
}

// SetUpWorker loads a command into a worker's Ctx, and returns the latches of its keys.
func SetUpWorker(c *Ctx, row *Row, args [][]byte) store.LockSet {
	c.Row, c.Args = row, args
	set, _ := c.lockSet(row) // the keys are already validated
	return set
}

// CopyArgs returns a deep copy of the arguments, which a worker may keep.
func CopyArgs(c *Ctx) [][]byte {
	args := make([][]byte, len(c.Args))
	for i := range args {
		args[i] = bytes.Clone(c.Args[i])
	}
	return args
}

// SnapshotStep is how many members are copied per latch acquisition, which takes a few hundred microseconds.
const SnapshotStep = 1 << 10
