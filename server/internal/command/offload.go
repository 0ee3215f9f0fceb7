package command

import (
	"math"

	"github.com/ringcache/ringcache/internal/longcopy"
	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/resp"
)

// Offloading.
//
// Sorting or combining huge collections would stall the event loop and every client that needs the same latches. So the
// handler copies its input under the latches, which gives it a consistent snapshot, and a worker does the rest. Small
// inputs are processed inline, without a copy.
//
// A write that changes a large key in place has no such snapshot: see sliced.go.

// OffloadThreshold is the element count from which work is offloaded. It equals a few milliseconds of CPU time.
const OffloadThreshold = 1 << 14

// elementOverhead is the approximate working memory per element in bytes, excluding two copies of its text.
const elementOverhead = 128

// Job is the unfinished work of a command whose outcome is [Offload].
type Job struct {
	do       func(c *Ctx)
	step     func(c *Ctx) (done, ok bool) // replaces do for an incremental reply
	zeroCopy *longcopy.Borrowed           // replaces do for a zero-copy reply
	versions keyVersions                  // version of the key that step reads
	budget   int64                        // bytes acquired from the WorkBudget
	write    bool                         // the result must be stored: see offload_write.go

	placeholder bool // the job is not admitted, and holds no budget: see admission.go
	multi       bool // the placeholder is that of a MULTI, which has rolled back: see transaction_long.go
}

// Writes reports whether the command must run again to store the result of [Ctx.RunJob].
func (j *Job) Writes() bool { return j.write }

// ZeroCopyReply returns the reply if the job only has to send it from keyspace memory, or nil.
func (j *Job) ZeroCopyReply() *longcopy.Borrowed { return j.zeroCopy }

// ZeroCopyBytes returns the length of the last command's zero-copy reply, or 0 if there is none.
func (c *Ctx) ZeroCopyBytes() int {
	if c.job == nil || c.job.zeroCopy == nil {
		return 0
	}
	return c.job.zeroCopy.Len()
}

// ReplyZeroCopy replies with a long string without copying it. It returns false if the item does not qualify.
func ReplyZeroCopy(c *Ctx, it store.Item) bool {
	if !it.Pinnable() || !worthOffloading(c, OffloadThreshold) || c.Request.Origin != 0 {
		return false
	}
	if c.batch.active { // the job only cuts the batch
		c.job = new(Job)
		return true
	}
	val, unpin := c.KS.Pin(it)
	var head resp.Writer
	head.BulkHead(len(val))
	c.job = &Job{zeroCopy: &longcopy.Borrowed{Parts: [][]byte{head.B, val, []byte("\r\n")}, Release: unpin, Shared: true}}
	return true
}

// TryOffload reports whether a read of that many elements of the keys c.Args[first:end] may finish without the latches.
// If so, the handler must call Offload and return. Requests with an ID are never offloaded, because their reply is
// recorded when the handler returns. Older nodes send an ID even for SORT without STORE.
func (c *Ctx) TryOffload(elements, first, end int) bool {
	if shouldUnlatch(c, elements) || multiMustWait(c, elements) {
		return true
	}
	return c.Request.Origin == 0 && reserveOffload(c, elements, first, end)
}

// reserveOffload is admit for work on copies of the keys, if that work is large enough.
func reserveOffload(c *Ctx, elements, first, end int) bool {
	if !worthOffloading(c, elements) {
		return false
	}
	return c.admit(int64(elements)*elementOverhead + 2*int64(KeyBytes(c, first, end)))
}

// KeyBytes returns the total size of the keys c.Args[first:end].
func KeyBytes(c *Ctx, first, end int) (n int) {
	for i := first; i < end; i++ {
		if it := c.KS.Lookup(c.Ref(i), c.Now, store.Expired); it.Exists() {
			n += it.PlainSize()
		}
	}
	return n
}

func worthOffloading(c *Ctx, elements int) bool {
	return elements >= OffloadThreshold && c.ReserveOffload != nil && c.mode == modeNormal
}

// Offload schedules do on a worker, after TryOffload returned true. do holds no latches, so it must use only copied
// data, not the arguments or the keyspace. It replies through the Ctx that it receives. A distributed transaction is
// already off the event loops, and calls do itself.
func (c *Ctx) Offload(do func(c *Ctx)) {
	if c.job != nil {
		c.job.do = do
		return
	}
	worker := c.Fork(nil)
	worker.Out = c.Out
	c.Unlatched(func() { do(&worker) })
	c.Out = worker.Out
}

// HasJob reports whether the last command produced a [Job] instead of a reply.
func (c *Ctx) HasJob() bool { return c.job != nil }

// TakeJob returns and clears the last command's job.
func (c *Ctx) TakeJob() *Job {
	job := c.job
	c.job = nil
	return job
}

// RunJob runs a job created by another Ctx, and releases its memory budget.
func (c *Ctx) RunJob(job *Job) {
	c.budgetHeld = job.budget
	defer c.ReleaseBudget()
	if job.write {
		job.do(c)
		return
	}
	start := len(c.Out.B)
	c.Out.Meter, c.reply.copied = (*replyMeter)(c), int(min(job.budget, math.MaxInt))
	job.do(c)
	c.Out.Meter = nil
	c.endReply(start)
}

// TextArena holds copies of collection elements.
type TextArena struct{ arena []byte }

// maxArenaBytes is the size up to which an arena's buffers double, and up to which one is worth reusing.
const maxArenaBytes = 256 << 10

// Reset invalidates all copies, and reuses their memory.
func (t *TextArena) Reset() { t.arena = t.arena[:0] }

// IsSmall reports whether the arena is small enough to be kept in a pool.
func (t *TextArena) IsSmall() bool { return cap(t.arena) <= maxArenaBytes }

// Clone copies e's text into the arena, and never returns nil. Earlier results stay valid when the arena grows.
func (t *TextArena) Clone(e store.Element) []byte {
	const (
		least   = 4 << 10
		integer = 20 // length of the longest int64 in decimal
	)
	if need := max(len(e.Str), integer); len(t.arena)+need > cap(t.arena) {
		t.arena = make([]byte, 0, max(least, need, min(2*cap(t.arena), maxArenaBytes)))
	}
	at := len(t.arena)
	t.arena = e.Append(t.arena)
	return t.arena[at:len(t.arena):len(t.arena)]
}
