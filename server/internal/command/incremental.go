package command

import (
	"bytes"

	"github.com/ringcache/ringcache/internal/longcopy"
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// Incremental replies.
//
// Encoding a million elements takes hundreds of milliseconds, and copying them for a worker would take as long. So the
// event loop writes such a reply in steps, and serves other clients in between. Later commands of the same client
// wait until it is complete. If the key changes, the reply is discarded, and the command restarts as a transaction,
// which takes the same steps under a slot lock.

// StepElements is the number of elements per step, which takes under a millisecond.
const StepElements = 1 << 9

// ReplyIncrementally tries to start an incremental reply with n of the total elements of the key in argument 1. If it
// returns true, the handler must return, and write is called with a different Ctx until it reports done.
func ReplyIncrementally(c *Ctx, n, total int, write func(c *Ctx, it store.Item) (done bool)) bool {
	locked := shouldUnlatch(c, n)
	if !locked && (!worthOffloading(c, n) || c.StampOf == nil || c.Request.Origin != 0) {
		return multiMustWait(c, n)
	}
	r := c.Ref(1)
	it := c.KS.Lookup(r, c.Now, store.Expired)
	const perElement = 16 // typical upper bound on the RESP framing, in bytes
	size := int(float64(it.Size())/float64(total)*float64(n)) + perElement*n
	tooLong := n > total && size > maxRandomBytes // reject early, without first reserving the memory
	switch {
	case tooLong || !IsChunkable(it, true):
		return false
	case locked:
		replyInSlices(c, r, size, write)
		return true
	case !reserveIncremental(c, min(int64(size), max(c.spareForReply(), minRefusedReply))):
		return false
	}
	r = r.WithKey(bytes.Clone(r.Key()))
	job := c.job
	job.versions = recordVersions(c, false)
	job.step = func(c *Ctx) (done, ok bool) {
		c.KS.LockSlot(r.Slot)
		defer c.KS.UnlockSlot(r.Slot)
		it := c.KS.Lookup(r, c.Now, store.Expired)
		if !job.versions.unchanged(c) || !it.Exists() || c.KS.IsTxnLocked(r.Slot) {
			return false, false
		}
		if c.Out.B == nil { // allocate once, to avoid long copies
			c.Out.B, c.Out.Meter = c.allocReply(size), (*replyMeter)(c)
		}
		if done = write(c, it) || !c.Out.Admits(0); done {
			c.endReply(0)
		}
		return done, true
	}
	return true
}

// replyInSlices writes a reply of about size bytes under the slot lock of r, and releases the latches after each step.
func replyInSlices(c *Ctx, r store.Ref, size int, write func(c *Ctx, it store.Item) (done bool)) {
	own := c.Fork(nil) // write expects its reply to begin the buffer
	c.Unlatched(func() { own.Out.B, own.Out.Meter = longcopy.Alloc(size), c.Out.Meter })
	for !write(&own, c.KS.Lookup(r, c.Now, store.Expired)) {
		if !own.Out.Admits(0) || !pauseUnlatched(c) {
			return
		}
	}
	if c.Out.Admits(len(own.Out.B)) {
		c.Unlatched(func() { c.Out.B = longcopy.Append(c.Out.B, own.Out.B) })
	}
}

// reserveIncremental is admit for an incremental reply.
func reserveIncremental(c *Ctx, size int64) bool {
	c.wantsIncremental = true
	defer func() { c.wantsIncremental = false }()
	return c.admit(size)
}

// WantsIncremental tells Env.ReserveOffload that the reservation is for an incremental reply, not for a worker.
func (c *Ctx) WantsIncremental() bool { return c.wantsIncremental }

// IsIncremental reports whether the job is a reply to be written with Step.
func (j *Job) IsIncremental() bool { return j.step != nil }

// Step appends the next part of the reply to c.Out. If the key has changed or its slot is locked, ok is false and the
// partial reply must be discarded.
func (j *Job) Step(c *Ctx) (done, ok bool) { return j.step(c) }

// Close must be called after the last Step. The caller must hold no latch.
func (j *Job) Close(c *Ctx) {
	j.versions.release(c.KS)
	c.releaseReply()
}

// Budget returns the bytes that the job holds of the WorkBudget, or waits for.
func (j *Job) Budget() int64 { return j.budget }
