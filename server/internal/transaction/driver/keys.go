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

// keys is the keyspace as transactions see it. Only the driver uses it, but for what is atomic.
type keys struct {
	n       *Driver
	ctx     command.Ctx
	notes   command.Notes
	inBatch command.Ctx // of the members of batches
	rd      resp.Reader
	pos     []int  // scratch: keys' positions
	marks   uint64 // counts marks
	times   stopped
	taken   slots.Table[bool]   // slots that the keyspace has given to transactions; true: what they change is kept from replicas
	newsOf  slots.Table[txn.ID] // slots with items for subscribers, and the transaction that has made them
	ended   []uint16            // slots that a transaction may have ceased to have in this round
	soon    bool                // somebody waits for what was given to the logs: else it leaves with other effects, or at the next tick
	calm    bool                // nobody waits for the last entry, whose end is asked for next
	waits   atomic.Bool         // replicas have not acknowledged all that transactions wait for
}

var _ txn.Store = (*keys)(nil)

func (k *keys) init(n *Driver) {
	o := &n.opt
	k.n, k.times = n, stopped{}
	k.rd.SetLimits(request.BusLimits)
	k.ctx = command.NewCtx(command.Env{
		KS: o.Keyspace, SlotOf: ring.SlotOf, Node: o.Commands, Table: o.Table, Watcher: o.Watcher, Stats: o.Stats,
		Owned: func(slot uint16) bool { return n.own.Has(slot) }, Takes: true, NoBlock: true, Relief: o.Relief,
		Notes: &k.notes,
	})
	o.Stats.Quiet(true)
}

// under calls a function under the lock of a slot.
func (k *keys) under(slot uint16, fn func()) {
	k.ctx.KS.LockSlot(slot)
	defer k.ctx.KS.UnlockSlot(slot)
	fn()
}

// Mark implements txn.Store.
func (k *keys) Mark(slot uint16) uint64 {
	k.under(slot, func() {
		k.ctx.KS.Take(slot)
		k.n.opt.Log.Hold(slot)
	})
	k.taken.Put(slot, true)
	k.marks++
	return k.marks
}

// catchUp gives expiry and eviction their turn in a slot that they have passed over. Nothing in it is undecided, and a transaction gets it next.
func (k *keys) catchUp(slot uint16) {
	ks, lent := k.ctx.KS, false
	k.under(slot, func() { lent = ks.LendIfMissed(slot) })
	if lent {
		more := k.n.opt.CatchUp(slot)
		k.under(slot, func() { ks.EndLoan(slot, more) })
	}
}

// take has event loops keep off a slot, of whose copy it is not known yet what counts.
func (k *keys) take(slot uint16) {
	k.keepOff(slot)
	k.ended = append(k.ended, slot)
}

// keepOff is take, but the slot is not looked at again by itself.
func (k *keys) keepOff(slot uint16) {
	k.under(slot, func() { k.ctx.KS.Take(slot) })
	k.taken.Put(slot, false)
}

// Undo implements txn.Store.
func (k *keys) Undo(slot uint16, _ uint64) {
	k.ended = append(k.ended, slot)
	k.newsOf.Delete(slot)
	k.under(slot, func() {
		k.notes.Undo(&k.ctx, slot)
		k.n.opt.Log.Drop(slot)
	})
}

// Done implements txn.Store.
func (k *keys) Done(slot uint16, _ uint64, t *txn.Txn) {
	k.ended = append(k.ended, slot)
	k.n.progress.made = true
	k.tell(slot, t)
	k.under(slot, func() { k.notes.Forget(slot) })
}

// noteNews notes in which of these slots the transaction that runs has left items for subscribers, if it has made any since NewsMade was before.
func (k *keys) noteNews(slots []uint16, before int) {
	if k.notes.NewsMade() == before {
		return
	}
	for _, slot := range slots {
		if k.notes.HasNews(slot) {
			k.newsOf.Put(slot, k.n.txn.Running())
		}
	}
}

// tell publishes all items that a transaction has left on this node, when the first slot with such items learns that it exists. Slots learn that in any order, but the items keep theirs.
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
	k.notes.Tell(list)
}

// errNoPart answers a command that is for other slots than its transaction has, or is no part of one.
const errNoPart = "ERR a node has sent a command that no transaction has"

// resultRoom is how many bytes a result has room for at first.
const resultRoom = 64

// Run implements txn.Store.
func (k *keys) Run(slots []uint16, raw []byte) []byte {
	defer k.noteNews(slots, k.notes.NewsMade())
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
	row := c.Table.LookupInner(cmd.Args)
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

// cover has commands about all keys be about some slots only, until the result is called.
func (k *keys) cover(row *command.Row, slots []uint16) (end func()) {
	c, owned, set := &k.ctx, k.ctx.Owned, new(ring.SlotSet)
	for _, slot := range slots {
		set.Add(slot)
	}
	if row.ReadsOwn() {
		set = &k.n.own
	}
	c.Cover, c.Owned = set, set.Has
	return func() { c.Cover, c.Owned = nil, owned }
}

// within reports whether a command is a part of a transaction that has these slots.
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

// Since implements txn.Store.
func (k *keys) Since(slot uint16, _ uint64) (data []byte) {
	k.under(slot, func() { data = k.n.opt.Log.Held(slot) })
	return data
}

// Apply implements txn.Store.
func (k *keys) Apply(slot uint16, data []byte) {
	var err error
	k.n.running(func() { k.under(slot, func() { err = k.n.opt.Log.Redo(&k.ctx, slot, data) }) })
	if err != nil {
		k.n.opt.Logger.Error("a part of a transaction could not be applied", "slot", slot, "err", err)
	}
}

// Append implements txn.Store.
func (k *keys) Append(slot uint16, e txn.Entry) {
	if e.Kind == txn.Part {
		k.taken.Put(slot, false)
	}
	k.calm = e.Kind == txn.Exists || e.Kind == txn.Begun
	k.soon = k.soon || !k.calm && e.Kind != txn.Forget
	k.under(slot, func() { k.n.opt.Log.Append(slot, e) })
}

// End implements txn.Store.
func (k *keys) End(slot uint16) (end uint64) {
	if !k.calm { // before it is looked at: the last acknowledgement may come right then
		k.waits.Store(true)
	}
	var safe uint64
	k.under(slot, func() { end, safe = k.n.opt.Log.End(slot), k.n.opt.Log.Safe(slot) })
	if safe < end {
		if k.calm {
			k.n.calm.Put(slot, waited{end, safe})
		} else {
			k.n.unsafe.Put(slot, waited{end, safe})
			k.soon = true // it may be a calm entry that is waited for
		}
	}
	k.calm = false
	return end
}

// Safe implements txn.Store.
func (k *keys) Safe(slot uint16) (safe uint64) {
	k.under(slot, func() { safe = k.n.opt.Log.Safe(slot) })
	return safe
}

// Answered implements txn.Store.
func (k *keys) Answered(slot uint16, id writeid.ID) (reply []byte, ok bool) {
	if id.Origin == 0 || id.Origin == k.n.origin {
		return nil, false // it never comes twice
	}
	k.under(slot, func() { reply, ok = k.n.opt.Log.Answered(slot, id) })
	return reply, ok
}

// Reply implements txn.Store.
func (k *keys) Reply(id writeid.ID, reply []byte, ok bool) { k.n.answer(id, reply, ok) }

// Open implements txn.Store. Event loops do it, and say when.
func (k *keys) Open(slot uint16) (done bool) {
	k.n.open(slot)
	return false
}

// Send implements txn.Store.
func (k *keys) Send(m txn.Message) { k.n.send(&m) }
