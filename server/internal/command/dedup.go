package command

import (
	"slices"
	"sync/atomic"

	"github.com/ringcache/ringcache/internal/writeid"
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// Deduplication.
//
// A forwarded write carries an ID. After a connection or node failure it is resent with the same ID, and must not
// execute twice. The [Deduplicator] is consulted and updated under the request's latches, so it always agrees with the
// data.

// RequestID identifies a retryable request. The zero value means no ID.
type RequestID struct {
	writeid.ID
	Retry    bool // the request may have been applied already
	AtOrigin bool // the request is back on its client's node; once it blocks here, it supersedes its duplicates
}

// LocalRequestID returns the ID for a local client's request, which is never retried. It only identifies the writer,
// for CLIENT TRACKING NOLOOP.
func LocalRequestID(id uint64) RequestID { return RequestID{ID: writeid.ID{Number: id}} }

// Deduplicator prevents retried requests from executing twice, and replicates a command's effects atomically. Except
// for ConnReplaced and BeginPart, its methods are called under the latches of the slots involved.
type Deduplicator interface {
	// BufferEffects buffers the effects on the shards in set until FlushEffects.
	BufferEffects(set store.LockSet)
	// FlushEffects replicates the buffered effects at the end of a command, atomically per slot.
	FlushEffects()

	// BufferedEffects counts the buffered effects. TruncateEffects keeps only the first n, after a rollback.
	BufferedEffects() int
	TruncateEffects(n int)

	// Before is called before c.Request runs, with its slots sorted and distinct. It writes the reply and returns true
	// if the request must not run. For a command split by key, it may remove already applied keys from c.Args.
	Before(c *Ctx, slots []uint16) bool
	// After records the reply, which is valid only during the call, and flushes the effects.
	After(c *Ctx, reply []byte)

	// ConnReplaced returns a flag that is set once c.Request's connection is replaced, which means that the request
	// will be resent. It returns nil if the request came over no connection.
	ConnReplaced() *atomic.Bool

	// BeginPart is called without latches before this node runs its share of a cluster-wide write, such as FLUSHALL. It
	// writes the reply and returns true if the write must not run here.
	BeginPart(c *Ctx) bool
	// BeforeSlot is called for each slot of a cluster-wide write, followed by After. It returns true to skip the slot.
	BeforeSlot(c *Ctx, slot uint16) bool
}

// runDeduplicated runs the handler, unless the request is a duplicate. The caller must hold the keys' latches.
func (c *Ctx) runDeduplicated(row *Row) {
	if c.Request.Origin == 0 || c.Dedup == nil {
		if c.Request.Number != 0 {
			c.attributeToClient()
		}
		if !c.Request.Retry || retryFits(c, row) {
			c.runHandler(row)
		}
		if c.eff.buffered != 0 {
			c.eff.buffered = 0
			c.Dedup.FlushEffects()
		}
		return
	}
	start := len(c.Out.B)
	if c.Dedup.Before(c, c.keySlots()) {
		return
	}
	refusal := ""
	if c.Request.Retry && !WasBlocked(c) {
		refusal = c.writeRefusal(row)
	}
	if refusal != "" {
		c.Out.Error(refusal)
	} else if !c.Request.Retry || retryFits(c, row) {
		c.runHandler(row)
	}
	if c.needsTxn { // the request reruns as a transaction, so there is no reply to record yet
		c.Dedup.FlushEffects()
		return
	}
	c.Dedup.After(c, c.Out.B[start:])
}

// attributeToClient tags the command's effects with the client of a [LocalRequestID].
func (c *Ctx) attributeToClient() {
	if dedup, ok := c.Dedup.(interface{ SetWriter(*Ctx) }); ok {
		for _, slot := range c.keySlots() {
			c.bufferSlotEffects(slot)
		}
		if c.eff.buffered != 0 { // only FlushEffects clears the tag, and it runs only if effects are buffered
			dedup.SetWriter(c)
		}
	}
}

// retryFits reports whether a retried request has the memory that it needs, or else replies with the error. Execute
// cannot check that earlier, because a duplicate needs none.
func retryFits(c *Ctx, row *Row) bool { return checkCapacity(c, row, keyShards(c)) }

// keySlots returns the sorted, distinct slots of the command's keys.
func (c *Ctx) keySlots() []uint16 {
	c.slots = c.slots[:0]
	if c.Row.keyed == keyOne {
		c.slots = append(c.slots, c.Slot)
		return c.slots
	}
	pos, _ := c.Row.KeyPositions(c.Args, c.pos[:0]) // cannot fail: the keys were validated earlier
	for _, i := range pos {
		c.slots = append(c.slots, c.SlotOf(c.Args[i]))
	}
	if cap(pos) <= MaxScratchLen {
		c.pos = pos[:0]
	}
	slices.Sort(c.slots)
	c.slots = slices.Compact(c.slots)
	return c.slots
}

// bufferSlotEffects buffers the slot's effects until the command ends. That is unnecessary for keyspace-wide commands,
// which emit one effect per slot, and for requests with an ID, which are buffered anyway.
func (c *Ctx) bufferSlotEffects(slot uint16) {
	if c.Dedup == nil || c.Request.Origin != 0 || c.Row.PartFn != nil {
		return
	}
	if set := c.KS.SetOf(slot); c.eff.buffered&set == 0 {
		c.eff.buffered |= set
		c.Dedup.BufferEffects(set)
	}
}
