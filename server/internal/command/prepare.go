package command

import (
	"bytes"
	"slices"

	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// Writes that take long.
//
// A command that stores a result which it works out from large keys leaves this work to a worker, as a read does. But the
// result has to be stored. So the worker prepares it, and then the command runs again, on its loop, as if it came now. If
// none of its keys has changed since the first run, the prepared result is stored. Otherwise the work begins
// again, and the third time the loop does everything at once. So the command is one step for everybody, and its effects go
// to replicas as usual.
//
// The client's next command waits for it. The client's own node takes care of that, even if another node has the keys: see
// the flag Stores.
//
// A transaction over several nodes, or a write in several slots with replicas, runs on no loop, and has its slots for itself. But others need their locks, which
// are also those of other slots. So it does the work of the worker itself, and gives back the locks meanwhile.

// Prepared is what a worker has made for a write.
type Prepared struct {
	value any
	since stamped // the keys that it is made of, as the first run has seen them
	tries int
}

// maxPrepared is how often a result is prepared.
const maxPrepared = 2

// mayPrepare is mayLeave for the work of a write.
func (c *Ctx) mayPrepare(elements, first, end int) bool {
	if c.Prepared != nil && c.Prepared.tries >= maxPrepared {
		return false
	}
	return mayUnlock(c, elements) || c.StampOf != nil && takeBeside(c, elements, first, end)
}

// mayUnlock reports whether the run has work over so many elements that it should give back its locks meanwhile, and may, because all its slots are taken for it.
func mayUnlock(c *Ctx, elements int) bool {
	return elements >= besideElements && c.Takes && len(c.locked) > 0 && c.mode != modeScript && c.Once == nil && c.held != everyLock &&
		!slices.ContainsFunc(c.locked, func(slot uint16) bool { return !c.KS.IsTaken(slot) })
}

// prepareWrite leaves the work of a write to a worker. mayPrepare must have returned true, and the handler must return after the call. The result of build is what
// prepared returns in the next run; nil = it failed.
func prepareWrite(c *Ctx, build func(c *Ctx) any) {
	prepareFrom(c, func() stamped { return stampKeys(c, false) }, build)
}

// prepareFrom is prepare for a result that is made of the keys that from stamps.
func prepareFrom(c *Ctx, from func() stamped, build func(c *Ctx) any) {
	if c.rest == nil {
		prepareHere(c, build)
		return
	}
	p := &Prepared{since: from(), tries: 1}
	if c.Prepared != nil {
		p.tries += c.Prepared.tries
	}
	c.rest.write = true
	c.leave(func(c *Ctx) {
		c.Prepared = p
		p.value = build(c)
	})
}

// prepareHere does the work without the locks, and runs the handler again. mayUnlock must have returned true.
func prepareHere(c *Ctx, build func(c *Ctx) any) {
	p := &Prepared{tries: maxPrepared}
	worker := c.Fork(nil)
	worker.Prepared = p
	c.KS.Unlocked(c.held, func() { p.value = build(&worker) })
	c.Prepared = p
	c.invoke(c.Row)
	c.Prepared = nil
	if b, ok := p.value.(*built); ok {
		b.made.Discard()
	}
}

// preparedValue returns what a worker has made for this run, or nil if there is nothing, or if the keys may have changed since.
// Call it after the keys have been looked up, because that removes expired ones.
func preparedValue(c *Ctx) any {
	if c.Prepared == nil || !c.Prepared.since.holds(c) {
		return nil
	}
	return c.Prepared.value
}

// stillStamped calls fn under the locks of the run's keys if these have not changed since; else it returns false. For workers.
func stillStamped(c *Ctx, set store.LockSet, fn func()) bool {
	return whileUnchanged(c, c.Prepared.since, set, fn)
}

// whileUnchanged is stillStamped for some of the keys, whose locks are set.
func whileUnchanged(c *Ctx, keys stamped, set store.LockSet, fn func()) bool {
	c.KS.Lock(set)
	defer c.KS.Unlock(set)
	if !keys.holds(c) {
		return false
	}
	fn()
	return true
}

// setUpWorker sets up a worker's Ctx for a run of row with args, and returns the locks of its keys.
func setUpWorker(c *Ctx, row *Row, args [][]byte) store.LockSet {
	c.Row, c.Args = row, args
	set, _ := c.lockSet(row) // the run has found its keys, so there is no error
	return set
}

// copyArgs is a copy of the run's arguments, for a worker.
func copyArgs(c *Ctx) [][]byte {
	args := make([][]byte, len(c.Args))
	for i := range args {
		args[i] = bytes.Clone(c.Args[i])
	}
	return args
}
