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

// Once has each write of another node applied once, and sends what a run does as a whole: one for each goroutine that runs commands. The last effect of each
// slot goes out with the id of the request, if it has one, and the reply: a replica has both, or none of them.
type Once struct {
	By *Caller // the connection that the request came by; nil: it is not asked whether it still stands

	copies *Replicator
	id     writeid.ID
	set    store.LockSet // the shards whose effects are held back
	run    run
	all    []uint16 // the slots of this run, ascending; none of a part's, see BeforeSlot
	partly bool     // it has been applied to some of them before
	args   [][]byte // scratch

	seen *ring.SlotSet // to which the part that runs has been applied before; nil = none
}

// Once is a new [Once] for the requests that come by a connection; nil: they are this node's own.
func (c *Replicator) Once(by *Caller) *Once { return &Once{copies: c, By: by} }

// What a peer is told whose request is not run, or not again.
const (
	ErrOldCopy    = "ERR this is an old copy of a request that has been answered"
	ErrLostReply  = request.ErrLostReply
	ErrDoneInPart = "ERR the node that owned these keys failed amid this write: it may have been done in some of their slots only"
)

// Before implements command.Once.
func (o *Once) Before(c *command.Ctx, slots []uint16) bool {
	o.name(c)
	switch {
	case c.Request.Repeat:
		if o.answered(c, slots) {
			return true
		}
		if w := c.Retrying(); w != nil && w.Old() {
			c.Out.Error(ErrOldCopy)
			return true
		}
	case o.By != nil && o.By.stale.Load():
		c.Out.Error(ErrOldCopy)
		return true
	}
	o.all = append(o.all[:0], slots...)
	for _, slot := range slots {
		o.HoldBack(c.KS.SetOf(slot))
	}
	o.Sign(c)
	return false
}

// Replaced implements command.Once.
func (o *Once) Replaced() *atomic.Bool {
	if o.By == nil {
		return nil
	}
	return &o.By.stale
}

// HoldBack implements command.Once.
func (o *Once) HoldBack(set store.LockSet) {
	o.set |= set
	for left := uint64(set); left != 0; left &= left - 1 {
		o.copies.stages[bits.TrailingZeros64(left)] = &o.run
	}
}

// letGo ends the holding back.
func (o *Once) letGo() {
	for left := uint64(o.set); left != 0; left &= left - 1 {
		o.copies.stages[bits.TrailingZeros64(left)] = nil
	}
	o.set = 0
	o.run.sort()
}

// Send implements command.Once.
func (o *Once) Send() {
	o.letGo()
	for i := 0; i < len(o.run.list); {
		slot, effects, rest, after := o.run.next(i, writeid.ID{}, nil)
		o.copies.sendRun(slot, effects, rest)
		i = after
	}
	o.run.reset()
}

// HeldBack implements command.Once.
func (o *Once) HeldBack() int { return len(o.run.list) }

// TakeBack implements command.Once. The effects do not count in the positions of their slots either. Else a replica that has everything would be behind for good. It
// would be taken for different at the next handoff, and the slot would have no copy until a new one was made.
func (o *Once) TakeBack(n int) {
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

// BeginPart implements command.Once.
func (o *Once) BeginPart(c *command.Ctx) bool {
	o.name(c)
	o.seen = nil
	if !c.Request.Repeat {
		return false
	}
	var forgotten bool
	c.KS.Lock(everyLock) // an old copy is through with the slot that it is in, and does no other: see BeforeSlot
	o.seen, forgotten = o.copies.requests.Slots(o.id)
	c.KS.Unlock(everyLock)
	if forgotten { // done twice, SWAPDB would be undone in some slots
		c.Out.Error(request.ErrLostWrite)
	}
	return forgotten
}

const everyLock = ^store.LockSet(0)

// BeforeSlot implements command.Once. Slots that the part does not change are not remembered: the client sends nothing before it has the reply, so
// that what a repeat would meet there is others' and no older.
func (o *Once) BeforeSlot(c *command.Ctx, slot uint16) bool {
	if o.seen.Has(slot) || o.By != nil && o.By.stale.Load() {
		return true
	}
	o.all = o.all[:0]
	o.HoldBack(c.KS.SetOf(slot))
	return false
}

// answered sees to a request that may have been applied: it writes the reply that it got then. One that is split by its keys may have been
// applied in some slots only; then it answers false, and their keys are gone from the arguments.
func (o *Once) answered(c *command.Ctx, slots []uint16) bool {
	var reply []byte
	var done []uint16
	refused := 0 // so many of them answered with an error
	for _, slot := range slots {
		r, a := o.copies.requests.Reply(o.id, slot)
		switch a {
		case replication.Settled:
			c.Out.Error(ErrOldCopy)
			return true
		case replication.Forgotten:
			if c.Row.Waits(c.Args) {
				continue // many are served while one goes on waiting: that is why it is as old as what was dropped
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
	case refused == len(done): // all of it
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

// After implements command.Once. A write that has changed nothing is remembered as well, here and by replicas: done again, it would meet what the
// same client has written since. It goes to replicas with an effect that says what is so already. That counts in the slot's position as any other
// does, so that who has not got it is not taken for equal.
func (o *Once) After(c *command.Ctx, reply []byte) {
	id := o.id
	if o.partly && resp.IsError(reply) { // it would say that nothing was done
		start := len(c.Out.B) - len(reply)
		c.Out.B = c.Out.B[:start]
		c.Out.Error(ErrDoneInPart)
		reply = c.Out.B[start:]
	}
	if len(reply) == 0 && !staysHome(c) {
		id = writeid.ID{} // it waits, and has not been done: it has only removed what had expired
	}
	if id.Origin != 0 && c.Row.Has(command.Write) {
		o.run.sort()
		if slots := o.unchanged(); len(slots) > 0 {
			o.run.restates = true
			c.Restate(slots)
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

// Remember notes how a write of another node was answered that is done in a slot. Under the slot's lock.
func (c *Replicator) Remember(id writeid.ID, slot uint16, reply []byte) {
	c.requests.Done(id, slot, reply)
}

// staysHome reports whether a run without a reply is one that waits from now on without its id, at the node of its client, though a copy of it may still come by
// another node. That copy is not to be run, here or at a later owner of the keys: so the id is remembered as done.
func staysHome(c *command.Ctx) bool {
	return c.Request.Own && c.Request.Repeat && !c.HasLeft()
}

// unchanged takes the slots out of o.all in which the run, whose effects are sorted, had none.
func (o *Once) unchanged() []uint16 {
	i, list := 0, o.run.list
	return slices.DeleteFunc(o.all, func(slot uint16) bool {
		for i < len(list) && list[i].slot < slot {
			i++
		}
		return i < len(list) && list[i].slot == slot
	})
}
