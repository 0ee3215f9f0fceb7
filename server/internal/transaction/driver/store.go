package driver

import (
	"slices"
	"sync/atomic"
	"time"

	"github.com/ringcache/ringcache/internal/feature"
	"github.com/ringcache/ringcache/internal/slots"
	"github.com/ringcache/ringcache/internal/writeid"
	"github.com/ringcache/ringcache/replication/txn"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
	"github.com/ringcache/ringcache/server/resp"
)

// txnStore implements txn.Store. Except for its atomic field, it is used only during rounds.
type txnStore struct {
	driver    *Driver
	ctx       command.Ctx
	undoLog   command.UndoLog
	groupCtx  command.Ctx   // context for whole members of group commits
	wholeTime time.Duration // their run time in this round
	small     []uint16      // slots that visitsAtMost has found small in this round
	rd        request.Reader
	pos       []int // scratch for key positions
	results   heldResults
	locked    slots.Table[bool]      // slots locked in the keyspace; true while effects are withheld
	eventsOf  slots.Table[txn.ID]    // slots with unpublished events, and their transaction
	paused    map[uint16]*slicedStep // unfinished steps, by slot
	drains    map[uint16]*drain      // steps that wait for messages, by their first slot
	channels  ring.SlotSet           // slots whose channels are locked
	mustWake  bool                   // a held command waits for a lock that has ended
	suspended ring.SlotSet           // slots that may be suspended; see Driver.Suspend
	ended     []uint16               // slots that may have become free in this round
	urgent    bool                   // flush the logs after this round, instead of at the next tick
	waits     atomic.Bool            // acknowledgements must wake the driver
}

var _ txn.Store = (*txnStore)(nil)

func (s *txnStore) init(n *Driver) {
	o := &n.opt
	s.driver = n
	s.paused, s.drains = map[uint16]*slicedStep{}, map[uint16]*drain{}
	s.rd = request.NewReader(o.Table)
	s.ctx = command.NewCtx(command.Env{
		KS: o.Keyspace, SlotOf: ring.SlotOf, Node: o.Commands, Table: o.Table, Watcher: o.Watcher, Stats: o.Stats,
		Owned: func(slot uint16) bool { return n.own.Has(slot) }, OwnsSlotLocks: true, NoBlock: true, RemoteEviction: o.RemoteEviction,
		UndoLog: &s.undoLog, SkipHints: func() bool { return o.Level() >= feature.OneRound }, ReplyCopies: s.replyCopies, ReplicaFull: o.ReplicaFull,
	})
	o.Stats.SuppressSlowLog(true)
}

func (s *txnStore) withLatch(slot uint16, fn func()) {
	s.ctx.KS.LockSlot(slot)
	defer s.ctx.KS.UnlockSlot(slot)
	fn()
}

func (s *txnStore) Savepoint(slot uint16) {
	s.withLatch(slot, func() {
		s.ctx.KS.TxnLock(slot)
		s.driver.opt.Log.Withhold(slot)
	})
	s.locked.Put(slot, true)
}

// catchUp runs the expiry and eviction that a slot missed while locked, before the next transaction gets it.
func (s *txnStore) catchUp(slot uint16) {
	ks, borrowed := s.ctx.KS, false
	s.withLatch(slot, func() { borrowed = ks.BeginCleanup(slot) })
	if borrowed {
		more := s.driver.opt.CatchUp(slot)
		s.withLatch(slot, func() { ks.EndCleanup(slot, more) })
	}
}

// lockUntilReady locks a gained slot against the event loops, and lets unlockSlots release it when possible.
func (s *txnStore) lockUntilReady(slot uint16) {
	s.lock(slot)
	s.ended = append(s.ended, slot)
}

// lock locks a slot against the event loops without scheduling its release.
func (s *txnStore) lock(slot uint16) {
	s.withLatch(slot, func() { s.ctx.KS.TxnLock(slot) })
	s.locked.Put(slot, false)
}

func (s *txnStore) Rollback(slot uint16) {
	if s.unlockChannels(slot) {
		return
	}
	s.abandonStep(slot)
	s.ended = append(s.ended, slot)
	s.eventsOf.Delete(slot)
	s.withLatch(slot, func() {
		s.undoLog.Rollback(&s.ctx, slot)
		s.driver.opt.Log.Discard(slot)
		if s.ctx.Waiters.HasWoken(slot) {
			s.ctx.KS.MarkContended(slot)
		}
	})
}

func (s *txnStore) Commit(slot uint16, t *txn.Txn) (woke bool) {
	s.ended = append(s.ended, slot)
	s.driver.progress.made = true
	if s.suspended.Has(slot) {
		s.resume(slot)
	}
	s.publishEvents(slot, t)
	s.withLatch(slot, func() {
		s.undoLog.Commit(slot)
		woke = s.ctx.Waiters.HasWoken(slot)
	})
	if woke {
		s.driver.beginTurn(&turn{slot: slot, waitersOnly: true})
	}
	return woke
}

// Suspend rolls back the keys of a slot in doubt, so that a snapshot can copy them. The slot stays locked, and a commit
// applies its prepare record again. Suspend does nothing to other slots.
func (d *Driver) Suspend(slot uint16) {
	d.call(func() {
		s := &d.store
		s.withLatch(slot, func() {
			if d.own.Has(slot) && d.opt.Log.Suspend(slot) {
				s.suspended.Add(slot)
				s.undoLog.RollbackKeys(&s.ctx, slot)
			}
		})
	})
}

func (s *txnStore) resume(slot uint16) {
	var data []byte
	s.suspended.Remove(slot)
	s.withLatch(slot, func() { data = s.driver.opt.Log.Resume(slot) })
	s.Apply(slot, data)
}

// trackEvents records the slots in which the running step has left events. before is the earlier event count.
func (s *txnStore) trackEvents(slots []uint16, before int) {
	if s.undoLog.MessageCount() == before {
		return
	}
	for _, slot := range slots {
		if s.undoLog.HasMessages(slot) {
			s.eventsOf.Put(slot, s.driver.txn.Running())
		}
	}
}

// publishEvents publishes all local events of a transaction when the first slot with events commits. This keeps their
// order, whatever the order in which the slots commit.
func (s *txnStore) publishEvents(slot uint16, t *txn.Txn) {
	if !s.eventsOf.Has(slot) {
		return
	}
	s.eventsOf.Delete(slot)
	list := []uint16{slot}
	for _, p := range t.Locks {
		if s.eventsOf.Has(p.Slot) && s.eventsOf.Get(p.Slot) == t.ID {
			s.eventsOf.Delete(p.Slot)
			list = append(list, p.Slot)
		}
	}
	s.undoLog.PublishMessages(list)
}

// errInvalidStep is the reply to a step that is malformed or uses slots outside its transaction.
const errInvalidStep = "ERR a node sent a command that is not valid in a transaction"

func (s *txnStore) Run(slots []uint16, raw []byte) ([]byte, txn.RunStatus) {
	if isDrainStep(raw) {
		return s.runDrain(slots[0])
	}
	defer s.trackEvents(slots, s.undoLog.MessageCount())
	s.driver.progress.made = true
	if s.driver.opt.Log.DiskFailed() { // even a slot that is only read may need a prepare record
		if id, _ := s.driver.txn.RunningPart(); id.Origin != 0 {
			return nil, txn.Spoiled // only a rerun takes these slots out of the group
		}
		return request.ErrorReply(resp.ErrDiskFailed), txn.Failed
	}
	if len(raw) > 0 && raw[0] == wholePrefix {
		return s.runWhole(slots, raw)
	}
	c := &s.ctx
	row, args := s.rd.Command(raw)
	if row == nil || !row.IsTransaction() || !s.keysWithin(row, args, slots) {
		return request.ErrorReply(errInvalidStep), txn.Failed
	}
	if row.Has(command.DenyOOM) && s.driver.opt.Log.DiskFull() {
		return request.ErrorReply(resp.ErrDiskFull), txn.Failed
	}
	begun := s.paused[slots[0]] != nil
	if !begun && (s.overtakesWaiter(slots, row, args, 0) || s.missesExpiredKey(slots) || s.lacksCapacity(slots, row, len(raw))) {
		return nil, txn.Declined
	}
	if !s.isShort(slots, row, args, 0) {
		return nil, txn.Deferred
	}
	c.Out = resp.Writer{Proto: 2, B: s.results.buffer()}
	c.Args, c.Caller, c.Slot, c.Conn = args, command.StepCaller(args), slots[0], nil
	s.results.slots = len(slots)
	if row.AllSlots() {
		defer s.restrictTo(row, slots)()
	}
	done := false
	defer func() {
		if !done {
			s.driver.panicked(c)
		}
	}()
	now := c.Now
	c.Now = s.driver.txn.StepTime()
	finished := s.execute(row, slots)
	c.Now = now
	done = true
	reply := s.results.detach(c.Out.B)
	c.Out.B, c.Args = nil, nil
	if !finished {
		return nil, txn.Deferred
	}
	if len(reply) >= largeResult && !s.holdResult(slots[0], len(reply), row.Has(command.ReadOnly)) {
		return request.ErrorReply(command.ErrNoMemoryForReply), txn.Failed
	}
	return reply, statusOf(reply)
}

// statusOf classifies the reply to a step. It has succeeded if it is an array without errors.
func statusOf(reply []byte) txn.RunStatus {
	n, rest, ok := resp.ParseArray(reply)
	for ; n > 1 && !resp.IsError(rest); n-- { // the last reply needs no scan, which is slow for millions of elements
		_, rest = resp.CutReply(rest)
	}
	elementFailed := n > 0 && (len(rest) == 0 || resp.IsError(rest))
	if !ok || elementFailed {
		return txn.Failed
	}
	return txn.Succeeded
}

// restrictTo restricts keyspace-wide commands to the given slots until end is called.
func (s *txnStore) restrictTo(row *command.Row, slots []uint16) (end func()) {
	c, owned, set := &s.ctx, s.ctx.Owned, new(ring.SlotSet)
	for _, slot := range slots {
		set.Add(slot)
	}
	if row.ReadsOwnedSlots() {
		set = &s.driver.own
	}
	c.CoveredSlots, c.Owned = set, set.Has
	return func() { c.CoveredSlots, c.Owned = nil, owned }
}

// keysWithin reports whether all keys of a call are in these slots.
func (s *txnStore) keysWithin(row *command.Row, args [][]byte, slots []uint16) bool {
	pos, err := row.KeyPositions(args, s.pos[:0])
	s.pos = pos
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

func (s *txnStore) Effects(slot uint16) (data []byte) {
	s.withLatch(slot, func() { data = s.driver.opt.Log.Withheld(slot) })
	return data
}

func (s *txnStore) Apply(slot uint16, data []byte) {
	var err error
	s.driver.withHeartbeat(func() { s.withLatch(slot, func() { err = s.driver.opt.Log.Redo(&s.ctx, slot, data) }) })
	if err != nil {
		s.driver.opt.Logger.Error("could not apply a prepare record", "slot", slot, "err", err)
	}
}

func (s *txnStore) Append(slot uint16, e txn.Entry) (index uint64) {
	if e.Kind == txn.EntryPrepare {
		s.locked.Put(slot, false)
	}
	urgent := e.Kind == txn.EntryPrepare || e.Kind == txn.EntryAbort
	s.urgent = s.urgent || urgent
	s.withLatch(slot, func() {
		if s.driver.opt.Log.Append(slot, e); e.Kind != txn.EntryForget {
			index = s.awaitEnd(slot, urgent)
		}
	})
	return index
}

func (s *txnStore) LastIndex(slot uint16) (end uint64) {
	s.withLatch(slot, func() { end = s.awaitEnd(slot, true) })
	return end
}

// awaitEnd returns the end of a slot's log, and has pollAcks report its replication. urgent means that a client waits
// for that. The caller must hold the slot's latch.
func (s *txnStore) awaitEnd(slot uint16, urgent bool) uint64 {
	d, acks := s.driver, &s.driver.lazyAcks
	if urgent {
		acks = &d.urgentAcks
		s.waits.Store(true) // before reading the index, or the last acknowledgement could be missed
	}
	end, safe := d.opt.Log.LastIndex(slot), d.opt.Log.ReplicatedIndex(slot)
	if safe < end {
		acks.Put(slot, ackWait{end, safe})
		s.urgent = s.urgent || urgent // the entry waited for may be a commit, which Append does not flush
	}
	return end
}

func (s *txnStore) ReplicatedIndex(slot uint16) (safe uint64) {
	s.withLatch(slot, func() { safe = s.driver.opt.Log.ReplicatedIndex(slot) })
	return safe
}

func (s *txnStore) LookupReply(slot uint16, id writeid.ID) (reply []byte, ok bool) {
	if id.Origin == 0 || id.Origin == s.driver.origin {
		return nil, false // a request with no ID, or one from newLocalID, is never retried
	}
	s.withLatch(slot, func() { reply, ok = s.driver.opt.Log.LookupReply(slot, id) })
	return reply, ok
}

func (s *txnStore) Reply(id writeid.ID, reply []byte, ok bool) { s.driver.complete(id, reply, ok) }

func (s *txnStore) Send(m txn.Message) { s.driver.send(&m) }

func (s *txnStore) Flush() { s.driver.flushPeers(false) }
