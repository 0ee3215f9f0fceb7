package replicator

import (
	"math/bits"
	"slices"
	"sync/atomic"

	"github.com/ringcache/ringcache/internal/writeid"
	"github.com/ringcache/ringcache/replication"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/resp"
)

// Dedup applies each forwarded write at most once, and replicates a command's effects atomically per slot. The last
// effect in each slot carries the write ID and the reply. Each goroutine that runs commands needs its own Dedup.
type Once struct {
	By *Caller // the request's connection; if nil, it is never considered replaced

	copies *Replicator
	id     writeid.ID
	set    store.LockSet // the shards whose effects are buffered
	run    run
	all    []uint16 // the command's slots, ascending; empty after BeforeSlot
	partly bool     // an earlier attempt was applied to some of the slots
	args   [][]byte // scratch

	seen *ring.SlotSet // slots in which a cluster-wide command has already run, or nil
}

// NewDedup returns a [Dedup] for the requests of a peer connection, or for local requests if by is nil.
func (c *Replicator) Once(by *Caller) *Once { return &Once{copies: c, By: by} }

// Error replies to duplicate requests.
const (
	ErrOldCopy    = "ERR this is an old copy of a request that has been answered"
	ErrLostReply  = request.ErrLostReply
	ErrDoneInPart = "ERR the node that owned these keys failed amid this write: it may have been done in some of their slots only"
)

// Before replies to a duplicate request and returns true. Otherwise it starts buffering the effects in slots.
func (o *Once) Before(c *command.Ctx, slots []uint16) bool {
	o.name(c)
	switch {
	case c.Request.Retry:
		if o.answered(c, slots) {
			return true
		}
		if w := c.Retrying(); w != nil && w.Superseded() {
			c.Out.Error(ErrOldCopy)
			return true
		}
	case o.By != nil && o.By.stale.Load():
		c.Out.Error(ErrOldCopy)
		return true
	}
	o.all = append(o.all[:0], slots...)
	for _, slot := range slots {
		o.BufferEffects(c.KS.SetOf(slot))
	}
	o.Sign(c)
	return false
}

// ConnReplaced returns the flag that is set when the request's connection is superseded, or nil.
func (o *Once) ConnReplaced() *atomic.Bool {
	if o.By == nil {
		return nil
	}
	return &o.By.stale
}

// BufferEffects starts buffering the effects in a set of shards.
func (o *Once) BufferEffects(set store.LockSet) {
	o.set |= set
	for left := uint64(set); left != 0; left &= left - 1 {
		o.copies.stages[bits.TrailingZeros64(left)] = &o.run
	}
}

func (o *Once) letGo() {
	for left := uint64(o.set); left != 0; left &= left - 1 {
		o.copies.stages[bits.TrailingZeros64(left)] = nil
	}
	o.set = 0
	o.run.sort()
}

// FlushEffects replicates the buffered effects without a write ID.
func (o *Once) FlushEffects() {
	o.letGo()
	for i := 0; i < len(o.run.list); {
		slot, effects, rest, after := o.run.next(i, writeid.ID{}, nil)
		o.copies.sendRun(slot, effects, rest)
		i = after
	}
	o.run.reset()
}

// BufferedEffects returns the number of buffered effects.
func (o *Once) BufferedEffects() int { return len(o.run.list) }

// TruncateEffects discards all but the first n buffered effects. It also rewinds the positions, or complete replicas would
// look diverged at the next handoff.
func (o *Once) TruncateEffects(n int) {
	for _, p := range slices.Backward(o.run.list[n:]) {
		o.copies.positions.Back(p.slot, p.before)
		o.copies.undone(p.slot)
	}
	o.run.forgetChanges(n)
	clear(o.run.list[n:])
	o.run.list = o.run.list[:n]
}

func (o *Once) name(c *command.Ctx) {
	o.partly = false
	o.id = c.Request.ID
}

// BeginPart starts this node's part of a cluster-wide write. It returns true if it has refused the request.
func (o *Once) BeginPart(c *command.Ctx) bool {
	o.name(c)
	o.seen = nil
	if !c.Request.Retry {
		return false
	}
	var forgotten bool
	c.KS.Lock(everyLock) // waits for an earlier attempt to finish its current slot; BeforeSlot then stops that attempt
	o.seen, forgotten = o.copies.requests.Slots(o.id)
	c.KS.Unlock(everyLock)
	if forgotten { // a second SWAPDB would undo the first in some slots
		c.Out.Error(request.ErrLostWrite)
	}
	return forgotten
}

const everyLock = ^store.LockSet(0)

// BeforeSlot reports whether a cluster-wide write must skip a slot. Unchanged slots get no dedup record: the client
// sends nothing before the reply, so a retry can only meet concurrent writes of other clients.
func (o *Once) BeforeSlot(c *command.Ctx, slot uint16) bool {
	if o.seen.Has(slot) || o.By != nil && o.By.stale.Load() {
		return true
	}
	o.all = o.all[:0]
	o.BufferEffects(c.KS.SetOf(slot))
	return false
}

// replayReply writes the reply to a retry that must not run, and reports whether it did. For a partly applied MSET, it
// removes the finished keys from the arguments and returns false.
func (o *Once) answered(c *command.Ctx, slots []uint16) bool {
	var reply []byte
	var done []uint16
	refused := 0 // slots that recorded an error
	for _, slot := range slots {
		r, a := o.copies.requests.Reply(o.id, slot)
		switch a {
		case replication.Settled:
			c.Out.Error(ErrOldCopy)
			return true
		case replication.Forgotten:
			if c.Row.MayBlock(c.Args) {
				continue // a command that blocked for long is as old as evicted records without having run
			}
			c.Out.Error(request.ErrLostWrite)
			return true
		case replication.Applied:
			done, reply = append(done, slot), r
			if resp.IsError(r) {
				refused++
			}
		}
	}
	switch {
	case len(done) == 0:
		return false
	case refused == len(done):
		c.Out.B = append(c.Out.B, reply...)
	case refused > 0:
		c.Out.Error(ErrDoneInPart)
	case len(done) < len(slots) && c.Row.Split == command.SplitPairs:
		o.args = append(o.args[:0], c.Args[0])
		for i := 1; i+1 < len(c.Args); i += 2 {
			if _, before := slices.BinarySearch(done, c.SlotOf(c.Args[i])); !before {
				o.args = append(o.args, c.Args[i], c.Args[i+1])
			}
		}
		c.Args, o.partly = o.args, true
		return false
	case len(done) < len(slots):
		c.Out.Error(ErrDoneInPart)
	case len(reply) == 0:
		c.Out.Error(ErrLostReply)
	default:
		c.Out.B = append(c.Out.B, reply...)
	}
	return true
}

// After replicates the buffered effects and records the reply. A write that changed nothing is recorded too, because a
// retry could otherwise hit the client's later writes. It gets a no-op effect, which advances the position, so a
// replica without the record does not look identical.
func (o *Once) After(c *command.Ctx, reply []byte) {
	id := o.id
	if o.partly && resp.IsError(reply) { // the error would imply that nothing was written
		start := len(c.Out.B) - len(reply)
		c.Out.B = c.Out.B[:start]
		c.Out.Error(ErrDoneInPart)
		reply = c.Out.B[start:]
	}
	if len(reply) == 0 && !staysHome(c) {
		id = writeid.ID{} // the command has blocked; its only effects are expirations
	}
	if id.Origin != 0 && c.Row.Has(command.Write) {
		o.run.sort()
		if slots := o.unchanged(); len(slots) > 0 {
			o.run.restates = true
			c.EmitNoOps(slots)
			o.run.restates = false
		}
	}
	o.letGo()
	for i := 0; i < len(o.run.list); {
		slot, effects, rest, after := o.run.next(i, id, reply)
		o.copies.sendRun(slot, effects, rest)
		o.copies.Remember(id, slot, reply)
		i = after
	}
	o.run.reset()
}

// RecordReply stores the dedup record of a forwarded write. The caller must hold the slot's latch.
func (c *Replicator) Remember(id writeid.ID, slot uint16, reply []byte) {
	c.requests.Done(id, slot, reply)
}

// blocksLocally reports whether a retried command now blocks on its client's node, without its ID. A forwarded
// duplicate may still arrive, here or at a later primary, so the ID must be recorded as done.
func staysHome(c *command.Ctx) bool {
	return c.Request.AtOrigin && c.Request.Retry && !c.HasJob()
}

// unchanged reduces o.all to the slots without effects. The buffer must be sorted.
func (o *Once) unchanged() []uint16 {
	i, list := 0, o.run.list
	return slices.DeleteFunc(o.all, func(slot uint16) bool {
		for i < len(list) && list[i].slot < slot {
			i++
		}
		return i < len(list) && list[i].slot == slot
	})
}
