package command

import (
	"time"

	"github.com/ringcache/ringcache/internal/clock"
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// Batches of one slot.
//
// These run on the primary's event loop under one hold of the latch, and replicate atomically with their reply. Each
// member behaves as if it had come alone. The batch is cut before a member that needs more than that, such as a worker
// or another slot, and the client's node resends the rest.

// Limits beyond which no further member starts.
const (
	batchTime       = 5 * time.Millisecond
	batchReplyBytes = 128 << 10
	// batchExcessBytes is how far a batch may exceed maxmemory, since it cannot evict under the latch. A full cache is
	// always at that limit, and would otherwise run only one member of each batch.
	batchExcessBytes = 256 << 10
)

// batchState belongs to a Ctx that runs batches.
type batchState struct {
	parser BatchParser
	active bool
}

// runBatch is the handler of a batch. A retry runs nothing, so deduplication records that the batch was declined.
func runBatch(c *Ctx) {
	if c.Request.Retry || len(c.latchedSlots) != 1 || scriptRefusal(c) != "" {
		c.Out.Raw(EmptyBatchReply)
		return
	}
	defer c.batch.parser.Release()
	members, err := c.batch.parser.Parse(c.Table, c.Args)
	if err != nil {
		c.Out.Error(err.Error())
		return
	}
	bufferEffects(c, c.latches)
	call, slots, buffered, serves, reserve := c.Call, c.latchedSlots, c.eff.buffered, c.Serves, c.ReserveOffload
	// Without an ID, and with every reservation granted, a handler reveals long work by returning a job.
	c.Request, c.ReserveOffload = RequestID{}, func(int64) bool { return true }
	c.batch.active, c.Serves = true, func(uint16) bool { return false }

	start := len(c.Out.B)
	c.Out.InsertArray(start, runMembers(c, members))

	c.Call, c.latchedSlots, c.eff.buffered, c.Serves, c.ReserveOffload = call, slots, buffered, serves, reserve
	c.batch.active = false
	c.resetEffects(c.Row)
}

// runMembers runs a prefix of members, and returns its length.
func runMembers(c *Ctx, members []BatchMember) int {
	start, began, now := len(c.Out.B), time.Now(), clock.Tick()
	for i := range members {
		m, replyAt, from := &members[i], len(c.Out.B), now
		if lacksMemory(c, m.Row) || !runMember(c, m) {
			c.Out.B = c.Out.B[:replyAt]
			return i
		}
		if now = clock.Tick(); c.MemberRan != nil {
			c.MemberRan(m, c.Out.B[replyAt:], now.Since(from))
		}
		if len(c.Out.B)-start > batchReplyBytes || time.Since(began) > batchTime || wokeWaiter(c) {
			return i + 1
		}
	}
	return len(members)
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
