package driver

import (
	"bytes"
	"slices"
	"time"

	"github.com/ringcache/ringcache/internal/clock"
	"github.com/ringcache/ringcache/replication/txn"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
	"github.com/ringcache/ringcache/server/resp"
)

// The participant's side of group commit: it runs whole members, and declines those that must run alone.

const (
	// maxWholeTime is how long a round keeps starting whole members. The others wait for the next round.
	maxWholeTime = 5 * time.Millisecond
	// maxBatchedVisit is how many bytes of stored data a batched command may read. Alone, it does so incrementally or
	// on a worker.
	maxBatchedVisit = 4 << 20
	// maxKeptOutput is the capacity in bytes up to which the reply buffer is reused.
	maxKeptOutput = 64 << 10
)

// wholeCall is a whole member that is about to run.
type wholeCall struct {
	command.BatchMember
	caller  command.Caller
	batched bool
	request *pendingRequest // nil unless this node is the coordinator
}

// runWhole is Run for the step of a wholeWork. The result is valid until the next call.
func (s *txnStore) runWhole(slots []uint16, step []byte) ([]byte, txn.RunStatus) {
	var m wholeCall
	if !s.decodeWhole(&m, slots, step) || m.batched && !s.mayRunBatched(&m) {
		return nil, txn.Declined
	}
	if s.wholeTime > maxWholeTime || !s.isShort(slots, m.Row, m.Args, m.caller.DB) {
		s.driver.queue.wakeGoroutine()
		return nil, txn.Deferred
	}
	c, changes := &s.groupCtx, 0
	if m.Row.RunsScript() {
		changes = s.changeCount(slots)
	}
	var ran bool
	s.driver.withHeartbeat(func() { ran = s.executeWhole(&m) })
	reply := c.Out.B
	if c.Args = nil; cap(reply) > maxKeptOutput {
		c.Out.B = nil
	}
	switch {
	case ran:
		return reply, txn.Succeeded
	case m.Row.RunsScript() && s.changeCount(slots) != changes: // only a script can fail halfway
		return nil, txn.Spoiled
	}
	return nil, txn.Declined
}

// decodeWhole fills in m, and reports whether the step is valid.
func (s *txnStore) decodeWhole(m *wholeCall, slots []uint16, step []byte) (ok bool) {
	id, index := s.driver.txn.RunningPart()
	m.Slots, m.batched, m.request = slots, index >= 0, s.driver.requests[keyOf(id)]
	switch p := m.request; {
	case len(step) > len(localStep):
		m.caller, m.Raw, ok = cutWholeStep(step)
		m.Row, m.Args = s.rd.Command(m.Raw)
		return ok && s.ctx.Table.CanJoinBatch(m.Row, m.Args) && s.declares(m)
	case p == nil: // the request was cancelled, or its slots have moved here
		return false
	case m.batched && p.batch != nil && index < len(p.batch.members):
		m.BatchMember, m.caller, ok = p.batch.members[index], p.r.Caller, true
	case isWhole(p.work):
		m.Row, m.Raw, m.Slots, m.caller = p.r.Row, p.r.Raw, p.slots, p.r.Caller
		m.Args, ok = s.rd.Parse(m.Raw)
	}
	return ok && slices.Equal(slots, m.Slots)
}

// declares reports whether the member's keys are in the slots of its step.
func (s *txnStore) declares(m *wholeCall) bool {
	return (len(m.Slots) == 1 || !m.Row.OneKey()) && s.keysWithin(m.Row, m.Args, m.Slots)
}

// mayRunBatched reports whether a batch's member needs nothing that only an event loop can do or wait for.
func (s *txnStore) mayRunBatched(m *wholeCall) bool {
	switch c, row := &s.groupCtx, m.Row; {
	case s.overtakesWaiter(m.Slots, row, m.Args, m.caller.DB), s.lacksCapacity(m.Slots, row, len(m.Raw)):
		return false
	case row.RunsScript(): // ScriptReady starts to fetch a missing script
		return row.ScriptReady(c.Scripts, m.Args, 0, s.driver.roundStart) && !c.MustWaitToPublish(row, m.Args)
	case row.IsTransaction(), row.OneKey() && row.Has(command.Write), command.IsPointAccess(row, m.Args):
		return true
	case row.Has(command.StoresResult): // the undo log and the prepare record may each get a copy
		return !row.HasUnboundedWork(m.Args) && s.visitsAtMost(m.Slots, row, m.Args, m.caller.DB, shortStepBytes)
	default:
		return !row.HasUnboundedWork(m.Args) && s.visitsAtMost(m.Slots, row, m.Args, m.caller.DB, maxBatchedVisit)
	}
}

// lacksCapacity reports whether the running step belongs to a batch, and would alone wait for a disk or for eviction.
// The coordinator has checked only its own node, before any member ran, and eviction skips the batch's slots.
func (s *txnStore) lacksCapacity(slots []uint16, row *command.Row, bytes int) bool {
	if _, index := s.driver.txn.RunningPart(); index < 0 || !row.Has(command.Write) {
		return false
	}
	allocates := row.Has(command.DenyOOM) || row.RunsScript()
	return s.driver.opt.Log.MustThrottle(slots) || allocates && s.driver.opt.MustAwaitEviction(bytes)
}

// overtakesWaiter reports whether the running step could take or see what an earlier member of its batch has added for
// a blocked client, which is served only after the commit. Steps that only add more proceed, or a queue with idle
// workers would gain nothing from batches.
func (s *txnStore) overtakesWaiter(slots []uint16, row *command.Row, args [][]byte, db int) bool {
	if _, index := s.driver.txn.RunningPart(); index <= 0 || s.ctx.Waiters.Len() == 0 {
		return false
	}
	fed := slices.ContainsFunc(slots, func(slot uint16) (woken bool) {
		s.withLatch(slot, func() { woken = s.ctx.Waiters.HasWoken(slot) })
		return woken && len(s.Effects(slot)) > 0 // otherwise the change has been rolled back
	})
	return fed && (row.RunsScript() || s.ctx.UsesBlockedKeys(row, args, db))
}

// missesExpiredKey reports whether a whole member, which uses this node's clock, may have deleted a key that is alive
// at the time of the running step.
func (s *txnStore) missesExpiredKey(slots []uint16) bool {
	if id, _ := s.driver.txn.RunningPart(); id.Origin == 0 {
		return false
	}
	now := s.driver.txn.StepTime()
	return slices.ContainsFunc(slots, func(slot uint16) bool {
		return s.ctx.KS.ExpiryHorizon(slot) > now && len(s.Effects(slot)) > 0
	})
}

// changeCount returns a number that grows whenever the transaction changes these slots or publishes an event.
func (s *txnStore) changeCount(slots []uint16) int {
	n := s.undoLog.MessageCount()
	for _, slot := range slots {
		n += len(s.Effects(slot))
	}
	return n
}

// executeWhole runs a member, and reports whether it may commit with its group.
func (s *txnStore) executeWhole(m *wholeCall) (ran bool) {
	c, st, published := &s.groupCtx, s.driver.opt.Stats, s.undoLog.PublishCount()
	c.Load(m.caller, nil, m.Args, m.Slots[0], c.Out.B[:0])
	if c.Now, c.MayRestart = s.ctx.Now, nil; m.batched {
		c.MayRestart = func() bool { return true }
	}
	done := false
	defer func() {
		if !done {
			s.driver.panicked(c)
		}
	}()
	st.SuppressSlowLog(false)
	st.Begin(m.Row)
	began := clock.Tick()
	ran, done = c.ExecuteMember(m.Row, m.batched) == command.Done, true
	took := clock.Tick().Since(began)
	s.wholeTime += took
	// Each node publishes at its own commit, which would reorder a pipeline's messages.
	if m.batched && (s.undoLog.PublishCount() != published || isOutOfMemory(c.Out.B)) {
		ran = false
	}
	if ran {
		s.recordWhole(m, took)
	} else {
		st.UndoBegin(m.Row)
	}
	st.SuppressSlowLog(true)
	if by := st.TakeSlowClient(); by != nil && m.request != nil {
		m.request.slow = append(m.request.slow, by)
	} else if by != nil {
		by.Identify("", "")
	}
	return ran
}

// isOutOfMemory reports whether a reply refuses a command or a transaction for lack of memory.
func isOutOfMemory(reply []byte) bool {
	return resp.IsError(reply) && bytes.HasPrefix(bytes.TrimPrefix(reply[1:], []byte(command.ExecAborted)), []byte("OOM "))
}

// recordWhole adds the member that has just run to the statistics.
func (s *txnStore) recordWhole(m *wholeCall, took time.Duration) {
	c, st := &s.groupCtx, s.driver.opt.Stats
	st.Ran(m.Row, m.Args, c.Out.B, took)
	if st.WantsCost(len(m.Raw) + len(c.Out.B)) {
		st.RecordCost(stats.CostOf(m.Row, m.Args, len(c.Out.B), took))
	}
	if m.batched {
		s.driver.runner.tally.Record(&m.BatchMember, m.caller.DB, len(c.Out.B), took)
	}
}

// flushTally hands the round's batched commands to an event loop, because only those count ops/s, slots and hot keys.
func (d *Driver) flushTally() {
	switch r := &d.runner; {
	case r.tally.Empty():
	case r.loop != nil:
		r.counters.AddTally(&r.tally)
	default:
		l, tally := d.loops[0], r.tally
		r.tally = stats.Tally{}
		l.ev.Post(func() { l.opt.Counters.AddTally(&tally) }) // a full queue drops the counts
	}
}
