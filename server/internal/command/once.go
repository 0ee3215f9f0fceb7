package command

import (
	"slices"
	"sync/atomic"

	"github.com/ringcache/ringcache/internal/writeid"
	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/resp"
)

// Requests that may come twice.
//
// A write that came from another node has an id. If the connection or a node fails before the reply arrives, the request
// is sent again with the same id, and must be done only once. The [Once] of the run knows what has been done. It is asked
// under the locks of the request's slots, and told under the same locks what was answered, so that its knowledge agrees
// with the slots.

// RequestID names a request that may come twice. The zero value is none.
type RequestID struct {
	writeid.ID
	Repeat bool // it may have been applied already
	Own    bool // it has come back to the node of its client: once it waits here for its keys, no other copy of it counts
}

// OfClient stands for a request that a client of this node has sent, and that cannot come twice. It has no origin. It only says who has written, for CLIENT TRACKING NOLOOP.
func OfClient(id uint64) RequestID { return RequestID{ID: writeid.ID{Number: id}} }

// Once keeps requests from being done twice, and keeps the effects of a run together.
type Once interface {
	// HoldBack has the effects of some shards' slots wait for Send. Under their locks.
	HoldBack(set store.LockSet)
	// Send gives replicas what has been held back: of each slot all or nothing. Under the same locks, at the end of the run.
	Send()

	// HeldBack is how many effects wait for Send, and TakeBack drops all but the first n of them: what they tell of has been undone. Under the same locks.
	HeldBack() int
	TakeBack(n int)

	// Before is called under the locks of slots, each of which stands there once, ascending, before c.Request runs. True: it has been applied, or must
	// not be, and the reply is written. It may take keys from c.Args that have been seen to, where the row is split by its keys.
	Before(c *Ctx, slots []uint16) bool
	// After is called under the same locks, after the run, whose effects it sends as Send does: reply is what it answered, and is valid during the call.
	After(c *Ctx, reply []byte)

	// Replaced answers what tells that the connection which c.Request came by has been replaced by a newer one, so that it comes again; nil = it came by none.
	Replaced() *atomic.Bool

	// BeginPart is called without locks before a part of a cluster-wide write, which is done slot by slot. True: it must not be done, and the reply is written.
	BeginPart(c *Ctx) bool
	// BeforeSlot and After then are called under the lock of each slot in turn. True: it has been applied to the slot, or must not be.
	BeforeSlot(c *Ctx, slot uint16) bool
}

// perform runs the row's handler under the locks of its keys, and does a repeated request only once.
func (c *Ctx) perform(row *Row) {
	if c.Request.Origin == 0 || c.Once == nil {
		if c.Request.Number != 0 {
			c.sign()
		}
		if !c.Request.Repeat || retryFits(c, row) {
			c.runHandler(row)
		}
		if c.eff.heldBack != 0 {
			c.eff.heldBack = 0
			c.Once.Send()
		}
		return
	}
	start := len(c.Out.B)
	if c.Once.Before(c, c.keySlots()) {
		return
	}
	if c.Request.Repeat && !hasWaited(c) && !c.mayWrite(row) {
		c.Out.Error(resp.ErrNoReplicas)
	} else if !c.Request.Repeat || retryFits(c, row) {
		c.runHandler(row)
	}
	if c.needsTxn { // it has done nothing
		c.Once.Send()
		return
	}
	c.Once.After(c, c.Out.B[start:])
}

// sign has the effects of a request of [OfClient] known as those of its client.
func (c *Ctx) sign() {
	if once, ok := c.Once.(interface{ Sign(*Ctx) }); ok {
		for _, slot := range c.keySlots() {
			c.holdBack(slot)
		}
		if c.eff.heldBack != 0 { // else no Send would end it
			once.Sign(c)
		}
	}
}

// retryFits reports whether a retried request has the memory that it needs, or else replies with the error. Execute
// cannot check that earlier, because a duplicate needs none.
func retryFits(c *Ctx, row *Row) bool { return hasRoom(c, row, keySet(c)) }

// keySlots returns the slots of the run's keys, each once, ascending.
func (c *Ctx) keySlots() []uint16 {
	c.slots = c.slots[:0]
	if c.Row.keyed == keyOne {
		c.slots = append(c.slots, c.Slot)
		return c.slots
	}
	pos, _ := c.Row.KeyPositions(c.Args, c.pos[:0]) // their locks are held: they can be told
	for _, i := range pos {
		c.slots = append(c.slots, c.SlotOf(c.Args[i]))
	}
	if cap(pos) <= keepPositions {
		c.pos = pos[:0]
	}
	slices.Sort(c.slots)
	c.slots = slices.Compact(c.slots)
	return c.slots
}

// holdBack makes what this run does in a slot go to replicas together with the rest of the run. It is not needed for work
// on whole slots, one after another, because each has only one effect. Nor is it for a request with an id, of which
// everything is held back.
func (c *Ctx) holdBack(slot uint16) {
	if c.Once == nil || c.Request.Origin != 0 || c.Row.PartFn != nil {
		return
	}
	if set := c.KS.SetOf(slot); c.eff.heldBack&set == 0 {
		c.eff.heldBack |= set
		c.Once.HoldBack(set)
	}
}
