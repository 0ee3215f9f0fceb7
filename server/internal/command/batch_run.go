package command

import (
	"time"

	"github.com/ringcache/ringcache/internal/clock"
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// Batches of one slot.
//
// These run on the primary's event loop under the slot's latch, and replicate atomically with their reply. Each member
// behaves as if it had come alone. The batch is cut before a member that needs more than that, such as a worker or
// another slot, and the client's node resends the rest.
//
// After a member that wakes a blocked client, the batch pauses: it records its prefix and releases the latch, as for a
// cut. Once that client is served, the batch resumes, and records the longer prefix under the same write ID.

// Limits beyond which no further member starts.
const (
	batchTime       = 5 * time.Millisecond
	batchReplyBytes = 128 << 10
	// batchPausedBytes limits the replies that a batch records at all its pauses, which grow quadratically.
	batchPausedBytes = 512 << 10
	// batchExcessBytes is how far a batch may exceed maxmemory, since it cannot evict under the latch. A full cache is
	// always at that limit, and would otherwise run only one member of each batch.
	batchExcessBytes = 256 << 10
)

// batchState belongs to a Ctx that runs batches.
type batchState struct {
	parser BatchParser
	active bool // a member is running
	batchProgress
}

// batchProgress is the state of the running batch.
type batchProgress struct {
	members []BatchMember
	ran     int
	began   time.Time
	paused  bool
	replies []byte // of the members before the last pause
}

// ExecuteBatch is Execute for a batch. At each pause it calls serveReady, which serves the waiters in c.Ready and
// reports whether it could.
func (c *Ctx) ExecuteBatch(row *Row, serveReady func() bool) Outcome {
	b, start := &c.batch, len(c.Out.B)
	outcome := c.Execute(row)
	for recorded := 0; b.paused && recorded <= batchPausedBytes && serveReady(); recorded += len(b.replies) {
		ran := b.ran
		b.paused, c.Out.B = false, c.Out.B[:start]
		if c.Execute(row); b.ran == ran { // a slot lock, a retry or a refusal has ended the batch at its pause
			c.Out.B = append(c.Out.B[:start], b.replies...)
			c.Out.InsertArray(start, ran)
		}
	}
	b.parser.Release()
	b.batchProgress = batchProgress{}
	return outcome
}

// ResumesBatch reports whether the request is a batch that has already recorded a prefix.
func (c *Ctx) ResumesBatch() bool { return c.batch.ran > 0 }

// ExecuteMember is Execute for a member of a group commit, which may belong to a batch of several slots.
func (c *Ctx) ExecuteMember(row *Row, batched bool) Outcome {
	c.batch.active = batched
	outcome := c.Execute(row)
	c.batch.active = false
	return outcome
}

// runBatch is the handler of a batch. A retry runs nothing, so deduplication records that the batch was declined.
func runBatch(c *Ctx) {
	b, start := &c.batch, len(c.Out.B)
	if c.Out.Raw(b.replies); c.Request.Retry || len(c.latchedSlots) != 1 || scriptRefusal(c) != "" {
		c.Out.InsertArray(start, b.ran)
		return
	}
	if !c.ResumesBatch() {
		members, err := b.parser.Parse(c.Table, c.Args)
		if err != nil {
			c.Out.Raw(EmptyBatchReply)
			return
		}
		b.members, b.began = members, time.Now()
	}
	bufferEffects(c, c.latches)
	call, slots, buffered, serves, reserve := c.Call, c.latchedSlots, c.eff.buffered, c.Serves, c.ReserveOffload
	// Without an ID, and with every reservation granted, a handler reveals long work by returning a job.
	c.Request, c.ReserveOffload = RequestID{}, func(int64) Admission { return AdmitJob }
	c.batch.active, c.Serves = true, func(uint16) bool { return false }

	runMembers(c, start)
	c.Out.InsertArray(start, b.ran)

	c.Call, c.latchedSlots, c.eff.buffered, c.Serves, c.ReserveOffload = call, slots, buffered, serves, reserve
	c.batch.active = false
	c.resetEffects(c.Row)
}

// runMembers runs members until the batch ends, is cut or pauses. Their replies begin at c.Out.B[start].
func runMembers(c *Ctx, start int) {
	for b, now := &c.batch, clock.Tick(); ; {
		m, replyAt, from := &b.members[b.ran], len(c.Out.B), now
		if lacksMemory(c, m.Row) || !runMember(c, m) {
			c.Out.B = c.Out.B[:replyAt]
			return
		}
		if now = clock.Tick(); c.MemberRan != nil {
			c.MemberRan(m, c.Out.B[replyAt:], now.Since(from))
		}
		if b.ran++; b.ran == len(b.members) || len(c.Out.B)-start > batchReplyBytes || time.Since(b.began) > batchTime {
			return
		}
		if b.paused = wokeWaiter(c); b.paused {
			b.replies = append(b.replies[:0], c.Out.B[start:]...)
			return
		}
	}
}

// runMember reports whether the member ran. Otherwise it has changed nothing.
func runMember(c *Ctx, m *BatchMember) bool {
	c.Row, c.Args, c.Slot, c.latchedSlots = m.Row, m.Args, m.Slots[0], m.Slots
	c.resetEffects(m.Row)
	c.runLatched(m.Row, c.latches)
	ran := c.outcome() == Done
	c.job, c.needsTxn = nil, false
	return ran
}

// lacksMemory reports whether a member must come alone, so that it can evict keys or be refused.
func lacksMemory(c *Ctx, row *Row) bool {
	if allocates := row.Has(DenyOOM) || row.Has(Write|scripted); !allocates || c.Node == nil {
		return false
	}
	limit := c.Node.MaxMemory()
	return c.outOfMemory || limit > 0 && c.KS.OverMemory(limit+batchExcessBytes)
}

// wokeWaiter reports whether a blocked command in the latched shard is due. It must be served before the next member.
func wokeWaiter(c *Ctx) bool {
	return c.Waiters != nil && len(c.Waiters.shards[c.Slot%store.Shards].ready) > 0
}
