package driver

import (
	"slices"
	"sync/atomic"

	"github.com/ringcache/ringcache/internal/slots"
	"github.com/ringcache/ringcache/internal/writeid"
	"github.com/ringcache/ringcache/replication/txn"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
	"github.com/ringcache/ringcache/server/resp"
)

// txnStore implements txn.Store. Except for its atomic field, only the driver's goroutine uses it.
type keys struct {
	n       *Driver
	ctx     command.Ctx
	notes   command.UndoLog
	inBatch command.Ctx // context for members of group commits
	rd      resp.Reader
	pos     []int  // scratch for key positions
	marks   uint64 // last savepoint number
	times   stopped
	taken   slots.Table[bool]   // slots locked in the keyspace; true while effects are withheld
	newsOf  slots.Table[txn.ID] // slots with unpublished events, and their transaction
	ended   []uint16            // slots that may have become free in this round
	soon    bool                // flush the logs after this round, instead of at the next tick
	calm    bool                // no client waits for the last entry; applies to the next LastIndex
	waits   atomic.Bool         // acknowledgements must wake the driver
}

var _ txn.Store = (*keys)(nil)

func (k *keys) init(n *Driver) {
	o := &n.opt
	k.n, k.times = n, stopped{}
	k.rd.SetLimits(request.BusLimits)
	k.ctx = command.NewCtx(command.Env{
		KS: o.Keyspace, SlotOf: ring.SlotOf, Node: o.Commands, Table: o.Table, Watcher: o.Watcher, Stats: o.Stats,
		Owned: func(slot uint16) bool { return n.own.Has(slot) }, OwnsSlotLocks: true, NoBlock: true, RemoteEviction: o.Relief,
		UndoLog: &k.notes,
	})
	o.Stats.Quiet(true)
}

func (k *keys) under(slot uint16, fn func()) {
	k.ctx.KS.LockSlot(slot)
	defer k.ctx.KS.UnlockSlot(slot)
	fn()
}

func (k *keys) Mark(slot uint16) uint64 {
	k.under(slot, func() {
		k.ctx.KS.TxnLock(slot)
		k.n.opt.Log.Hold(slot)
	})
	k.taken.Put(slot, true)
	k.marks++
	return k.marks
}

// catchUp runs the expiry and eviction that a slot missed while locked, before the next transaction gets it.
func (k *keys) catchUp(slot uint16) {
	ks, lent := k.ctx.KS, false
	k.under(slot, func() { lent = ks.BeginCleanup(slot) })
	if lent {
		more := k.n.opt.CatchUp(slot)
		k.under(slot, func() { ks.EndCleanup(slot, more) })
	}
}

// lockUntilReady locks a gained slot against the event loops, and lets unlockSlots release it when possible.
func (k *keys) take(slot uint16) {
	k.keepOff(slot)
	k.ended = append(k.ended, slot)
}

// lock locks a slot against the event loops without scheduling its release.
func (k *keys) keepOff(slot uint16) {
	k.under(slot, func() { k.ctx.KS.TxnLock(slot) })
	k.taken.Put(slot, false)
}

func (k *keys) Undo(slot uint16, _ uint64) {
	k.ended = append(k.ended, slot)
	k.newsOf.Delete(slot)
	k.under(slot, func() {
		k.notes.Rollback(&k.ctx, slot)
		k.n.opt.Log.Drop(slot)
	})
}

func (k *keys) Done(slot uint16, _ uint64, t *txn.Txn) {
	k.ended = append(k.ended, slot)
	k.n.progress.made = true
	k.tell(slot, t)
	k.under(slot, func() { k.notes.Commit(slot) })
}

// trackEvents records the slots in which the running step has left events. before is the earlier event count.
func (k *keys) noteNews(slots []uint16, before int) {
	if k.notes.MessageCount() == before {
		return
	}
	for _, slot := range slots {
		if k.notes.HasMessages(slot) {
			k.newsOf.Put(slot, k.n.txn.Running())
		}
	}
}

// publishEvents publishes all local events of a transaction when the first slot with events commits. This keeps their
// order, whatever the order in which the slots commit.
func (k *keys) tell(slot uint16, t *txn.Txn) {
	if !k.newsOf.Has(slot) {
		return
	}
	k.newsOf.Delete(slot)
	list := []uint16{slot}
	for _, p := range t.Places {
		if k.newsOf.Has(p.Slot) && k.newsOf.Get(p.Slot) == t.ID {
			k.newsOf.Delete(p.Slot)
			list = append(list, p.Slot)
		}
	}
	k.notes.PublishMessages(list)
}

// errInvalidStep is the reply to a step that is malformed or uses slots outside its transaction.
const errNoPart = "ERR a node has sent a command that no transaction has"

const resultRoom = 64

func (k *keys) Run(slots []uint16, raw []byte) []byte {
	defer k.noteNews(slots, k.notes.MessageCount())
	k.n.progress.made = true
	if k.runBatch(slots, raw) {
		return nil
	}
	c := &k.ctx
	c.Out = resp.Writer{Proto: 2, B: make([]byte, 0, resultRoom)}
	k.rd.Feed(raw)
	cmd, ok, err := k.rd.Next()
	if err != nil || !ok || k.rd.Buffered() != 0 {
		k.rd.Release()
		c.Out.Error(errNoPart)
		return c.Out.B
	}
	row := c.Table.LookupInternal(cmd.Args)
	if row == nil || !k.within(row, cmd.Args, slots) {
		c.Out.Error(errNoPart)
		return c.Out.B
	}
	c.Args, c.Caller, c.Slot, c.Conn = cmd.Args, command.StepCaller(cmd.Args), slots[0], nil
	if row.AllSlots() {
		defer k.cover(row, slots)()
	}
	done := false
	defer func() {
		if !done {
			k.n.panicked()
		}
	}()
	now := c.Now
	c.Now = k.times.time(k.n.txn.Running(), slots[0], now)
	k.n.running(func() { c.Execute(row) })
	c.Now = now
	done = true
	reply := c.Out.B
	c.Out.B, c.Args = nil, nil
	return reply
}

// cover restricts keyspace-wide commands to the given slots until end is called.
func (k *keys) cover(row *command.Row, slots []uint16) (end func()) {
	c, owned, set := &k.ctx, k.ctx.Owned, new(ring.SlotSet)
	for _, slot := range slots {
		set.Add(slot)
	}
	if row.ReadsOwnedSlots() {
		set = &k.n.own
	}
	c.CoveredSlots, c.Owned = set, set.Has
	return func() { c.CoveredSlots, c.Owned = nil, owned }
}

// within reports whether a command is a valid step on these slots.
func (k *keys) within(row *command.Row, args [][]byte, slots []uint16) bool {
	return row.IsTransaction() && row.ArityOK(len(args)) && k.keysWithin(row, args, slots)
}

// keysWithin reports whether all keys of a call are in these slots.
func (k *keys) keysWithin(row *command.Row, args [][]byte, slots []uint16) bool {
	pos, err := row.KeyPositions(args, k.pos[:0])
	k.pos = pos
	if !slices.IsSorted(slots) {
		slots = slices.Sorted(slices.Values(slots))
	}
	for _, i := range pos {
		if _, found := slices.BinarySearch(slots, ring.SlotOf(args[i])); !found {
			return false
		}
	}
	return err == nil
}

func (k *keys) Since(slot uint16, _ uint64) (data []byte) {
	k.under(slot, func() { data = k.n.opt.Log.Held(slot) })
	return data
}

func (k *keys) Apply(slot uint16, data []byte) {
	var err error
	k.n.running(func() { k.under(slot, func() { err = k.n.opt.Log.Redo(&k.ctx, slot, data) }) })
	if err != nil {
		k.n.opt.Logger.Error("could not apply a prepare record", "slot", slot, "err", err)
	}
}

func (k *keys) Append(slot uint16, e txn.Entry) {
	if e.Kind == txn.Part {
		k.taken.Put(slot, false)
	}
	k.calm = e.Kind == txn.Exists || e.Kind == txn.Begun
	k.soon = k.soon || !k.calm && e.Kind != txn.Forget
	k.under(slot, func() { k.n.opt.Log.Append(slot, e) })
}

func (k *keys) End(slot uint16) (end uint64) {
	if !k.calm { // set the flag before reading the index, or the last acknowledgement could be missed
		k.waits.Store(true)
	}
	var safe uint64
	k.under(slot, func() { end, safe = k.n.opt.Log.End(slot), k.n.opt.Log.Safe(slot) })
	if safe < end {
		if k.calm {
			k.n.calm.Put(slot, waited{end, safe})
		} else {
			k.n.unsafe.Put(slot, waited{end, safe})
			k.soon = true // the awaited entry may be a lazy one that was not flushed
		}
	}
	k.calm = false
	return end
}

func (k *keys) Safe(slot uint16) (safe uint64) {
	k.under(slot, func() { safe = k.n.opt.Log.Safe(slot) })
	return safe
}

func (k *keys) Answered(slot uint16, id writeid.ID) (reply []byte, ok bool) {
	if id.Origin == 0 || id.Origin == k.n.origin {
		return nil, false // such requests are never retried
	}
	k.under(slot, func() { reply, ok = k.n.opt.Log.Answered(slot, id) })
	return reply, ok
}

func (k *keys) Reply(id writeid.ID, reply []byte, ok bool) { k.n.answer(id, reply, ok) }

func (k *keys) Open(slot uint16) (done bool) {
	k.n.open(slot)
	return false
}

func (k *keys) Send(m txn.Message) { k.n.send(&m) }
