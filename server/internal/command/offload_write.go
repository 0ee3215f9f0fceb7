package command

import (
	"bytes"
	"slices"

	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// Offloaded writes use optimistic concurrency control.
//
// A worker computes the result from large keys, and then the command runs again on its event loop. If its keys are
// unchanged, it stores the prepared result. Otherwise it starts over, and the third attempt does the work inline. The
// command thus stays atomic and replicates as usual. The client's node delays the next command (see StoresResult).
//
// A distributed transaction is already off the event loops and holds slot locks. It does the work itself, but releases
// the latches meanwhile, because other slots share them.

// Prepared is the result that a worker has computed for a write.
type Prepared struct {
	value    any
	versions keyVersions // the keys' versions when the work was offloaded
	tries    int
}

// MaxJobAttempts is how often a request may lose the work of a [Job], to a changed key or a slot lock, before it runs
// inline. On a busy key it would otherwise restart forever.
const MaxJobAttempts = 2

// tryOffloadWrite reports whether a write over that many elements of the keys c.Args[first:end] may compute its result
// without the latches, and reserves a worker if it needs one. If so, the caller must call offloadWrite.
func (c *Ctx) tryOffloadWrite(elements, first, end int) bool {
	if c.Prepared != nil && c.Prepared.tries >= MaxJobAttempts {
		return false
	}
	return shouldUnlatch(c, elements) || c.StampOf != nil && reserveOffload(c, elements, first, end)
}

// shouldUnlatch reports whether the work is large enough to release the latches, and slot locks make that safe.
func shouldUnlatch(c *Ctx, elements int) bool {
	return elements >= offloadThreshold && c.OwnsSlotLocks && len(c.latchedSlots) > 0 && c.mode <= modeTransaction && c.Dedup == nil && c.latches != allLatches &&
		!slices.ContainsFunc(c.latchedSlots, func(slot uint16) bool { return !c.KS.IsTxnLocked(slot) })
}

// offloadWrite runs build on a worker, after tryOffloadWrite returned true. The handler must then return. When it runs
// again, preparedValue returns build's result, which is nil on failure.
func offloadWrite(c *Ctx, build func(c *Ctx) any) {
	offloadWriteFrom(c, func() keyVersions { return recordVersions(c, false) }, build)
}

// offloadWriteFrom is offloadWrite for a result that depends on the key versions that from returns.
func offloadWriteFrom(c *Ctx, from func() keyVersions, build func(c *Ctx) any) {
	if c.job == nil {
		prepareUnlatched(c, c.latches, build, func() { c.invoke(c.Row) })
		return
	}
	p := &Prepared{versions: from(), tries: 1}
	if c.Prepared != nil {
		p.tries += c.Prepared.tries
	}
	c.job.write = true
	c.offload(func(c *Ctx) {
		c.Prepared = p
		p.value = build(c)
	})
}

// prepareUnlatched runs build without the latches of set, and then finish under them, with c.Prepared set.
func prepareUnlatched(c *Ctx, set store.LockSet, build func(c *Ctx) any, finish func()) {
	p := &Prepared{tries: MaxJobAttempts}
	worker := c.Fork(nil)
	worker.Prepared = p
	c.KS.Unlocked(set, func() { p.value = build(&worker) })
	c.Prepared = p
	finish()
	c.Prepared = nil
	if b, ok := p.value.(*builtValue); ok {
		b.builder.Discard()
	}
}

// preparedValue returns the worker's result, or nil if there is none or the keys may have changed. Call it after
// looking up the keys, because lookups delete expired keys.
func preparedValue(c *Ctx) any {
	if c.Prepared == nil || !c.Prepared.versions.unchanged(c) {
		return nil
	}
	return c.Prepared.value
}

// ifUnchanged lets a worker call fn under the latches of set. It returns false instead if a key has changed.
func ifUnchanged(c *Ctx, set store.LockSet, fn func()) bool {
	return ifKeysUnchanged(c, c.Prepared.versions, set, fn)
}

// ifKeysUnchanged is ifUnchanged for a subset of the command's keys.
func ifKeysUnchanged(c *Ctx, keys keyVersions, set store.LockSet, fn func()) bool {
	c.KS.Lock(set)
	defer c.KS.Unlock(set)
	if !keys.unchanged(c) {
		return false
	}
	fn()
	return true
}

// setUpWorker loads a command into a worker's Ctx, and returns the latches of its keys.
func setUpWorker(c *Ctx, row *Row, args [][]byte) store.LockSet {
	c.Row, c.Args = row, args
	set, _ := c.lockSet(row) // the keys are already validated
	return set
}

func copyArgs(c *Ctx) [][]byte {
	args := make([][]byte, len(c.Args))
	for i := range args {
		args[i] = bytes.Clone(c.Args[i])
	}
	return args
}
