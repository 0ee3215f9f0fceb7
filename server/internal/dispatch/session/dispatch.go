package session

import (
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/dispatch/executor"
	"github.com/ringcache/ringcache/server/internal/dispatch/order"
	"github.com/ringcache/ringcache/server/internal/dispatch/proxy"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
	"github.com/ringcache/ringcache/server/internal/dispatch/wait"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
	"github.com/ringcache/ringcache/server/internal/storage/replicator"
	"github.com/ringcache/ringcache/server/resp"
)

// trySimple is what remains of try for the first attempt of a simple command, while runState.plain is set.
func (s *Session) trySimple(d *executor.Decoded, raw []byte) delay {
	row := d.Row
	if !s.unrestricted && !s.admit(row, d.Args) {
		return delay{}
	}
	if s.mgr.req.Memory.Tight() {
		if why := s.awaitTurn(row, len(d.Args), raw); why != wait.None {
			return delay{why: why}
		}
	}
	if s.row = row; row.Has(command.ReadOnly) {
		s.mgr.counters.Count[stats.Reads]++
	} else {
		s.mgr.counters.Count[stats.Writes]++
	}
	kind := s.mgr.kindOf(row, d.Args)
	if s.out.mayWait(kind) && s.out.mustWait(kind, d.Hint.Slot) {
		return s.postpone(row, d.Args, raw, kind)
	}
	return s.tryOneKey(row, d.Args, raw, d.Hint.Slot, kind)
}

// try checks one command, and runs or dispatches it. It returns why the command must wait, or no delay once its reply
// is written or pending. A check that depends on the state of the session or its node needs a mode (modes.go), or
// the shortcuts would bypass it.
func (s *Session) try(row *command.Row, args [][]byte, raw []byte) delay {
	mgr, before := s.mgr, s.row
	valid := row != nil && row.ArityOK(len(args))
	if !s.unrestricted && valid && !s.admit(row, args) {
		return delay{}
	}
	if mgr.monitored() && valid {
		s.monitor.show(row, args)
	}
	if s.subs.tracks() && !s.subs.state.trying {
		return s.subs.state.tryTracked(row, args, raw)
	}
	if s.row = row; !valid {
		s.rejectUnknown(row, args)
		return delay{}
	}
	if mgr.upgrading() {
		if d, done := s.checkLevel(row, args); done {
			return d
		}
	}
	if s.subs.fence != 0 && s.subs.fenced(row) {
		return delay{why: wait.Busy}
	}
	if mgr.pause != command.NoPause {
		if why := s.parked.pauseReason(row, args); why != wait.None {
			return delay{why: why}
		}
	}
	s.mem.listsKeys = row.Route == command.AllPrimaries && row.Has(command.ReadOnly) && row.IsSlow(args)
	if s.mem.listsKeys || mgr.req.Memory.Tight() {
		if why := s.awaitTurn(row, len(args), raw); why != wait.None {
			return delay{why: why}
		}
	}
	switch {
	case s.parked.Why == wait.Order && row.Has(command.Write): // counted at the first attempt
	case row.Has(command.ReadOnly):
		mgr.counters.Count[stats.Reads]++
	case row.Has(command.Write):
		mgr.counters.Count[stats.Writes]++
	case row.Has(command.Protected) && !s.mayDebug():
		s.reject(row, ErrDebug)
		return delay{}
	case row.Has(command.ClusterOnly) && s.Standalone():
		s.refuseCluster(row)
		return delay{}
	case row.Op == command.OpPing && s.failsPing():
		s.reject(row, resp.ErrLoading)
		return delay{}
	}
	if s.subs.state != nil || row.Has(command.PubSub) {
		if d, done := s.subs.intercept(row, args, raw); done {
			return d
		}
	}
	if s.txn.inMulti() && !row.Has(command.NoQueue) {
		s.txn.enqueue(row, args, raw)
		return delay{}
	}
	if !request.SeesKeys(row) && !row.IsSlow(args) {
		if s.keylessMustWait(row) {
			return delay{why: wait.Order}
		}
		if row.Has(command.NoQueue) {
			if d, done := s.txn.transact(row, args); done {
				return d
			}
		}
		if row.Op == command.OpClientTracking {
			return s.subs.runTracking(row, args)
		}
		s.runHere(row, args)
		return delay{}
	}
	kind := mgr.kindOf(row, args)
	if s.keyedMustWait(row, args, kind) {
		return s.postpone(row, args, raw, kind)
	}
	mayUseReplica := s.flags&flagReadOnly != 0 && s.txn.multi == nil && !s.subs.tracks()
	if mayUseReplica && isReplicaRead(row, args) && s.tryReplicaRead(row, args) {
		return delay{}
	}
	oneKey := row.OneKey() && row.Route == command.ByKey
	if oneKey && (!s.subs.tracks() || !s.subs.state.needsPendingReply(args[row.FirstKey], raw)) {
		return s.tryOneKey(row, args, raw, mgr.exec.SlotOf(args[row.FirstKey]), kind)
	}
	if row.Op == command.OpMigrate {
		return s.startMigration(row, raw)
	}
	if row.Op == command.OpSync && s.wantsRDB() {
		return s.startSync(row)
	}
	overlaps := kind == order.Fetch && s.out.tail-s.out.head < maxFetches && s.usesBacklog(row)
	alone := !overlaps && runsAlone(row, args)
	if alone && s.out.mustWait(order.Alone) {
		return delay{why: wait.Order}
	}
	if alone {
		s.detectClusterCLI(before, args)
		s.beginAction(row, args)
	}
	r := request.Request{Row: row, Args: args, Raw: raw, Caller: s.caller, HeldAt: s.parked.heldSince()}
	s.serial = alone
	if d := s.dispatch(&r, kind); d.why != wait.None {
		s.takeAction() // the retry begins it again
		return d
	}
	if row.Has(command.Blocking) {
		s.waitFor(r.Tag)
		s.noteBlocking(r.Tag, raw)
	}
	return delay{}
}

// runsAlone reports whether a command waits for its client's earlier commands, and the later ones wait for it.
func runsAlone(row *command.Row, args [][]byte) bool {
	hasNoSlot := row.Route != command.ByKey && row.SlotArg == nil
	if hasNoSlot || fetchesValues(row, args) {
		return true
	}
	return row.IsSlow(args) || row.IsLongRead(args)
}

// fetchesValues reports whether a call, such as LCS, computes its reply from the whole values of several keys.
func fetchesValues(row *command.Row, args [][]byte) bool {
	return row.Split == command.SplitGet && len(args) > row.FirstKey+1
}

// maxFetches is how many consecutive such calls of a client run at once, instead of alone. Each may occupy a worker.
const maxFetches = 8

// maxInputWhileBlocked is how many bytes a session reads during a blocked command, in order to notice a disconnect.
const maxInputWhileBlocked = 64 << 10

// waitFor stops the session until the command with that tag is answered, if it has blocked or may block on a peer.
func (s *Session) waitFor(tag uint32) {
	if s.mgr.req.Waits.Get(request.ID{Sink: s, Tag: tag}) == nil {
		return
	}
	s.serial, s.waitTag = true, tag
	if s.hangup.seen() {
		s.hangup.withdrawBlocked() // as Redis does, which would read the EOF at this point
	} else if s.rd.Buffered() < maxInputWhileBlocked {
		s.c.Resume() // keep reading, to notice a disconnect
	}
}

func (s *Session) hasBlockedCommand() bool {
	return s.serial && s.mgr.req.Waits.Get(request.ID{Sink: s, Tag: s.waitTag}) != nil
}

// tryOneKey is the fast path for single-key commands. It calls the executor or the link directly.
func (s *Session) tryOneKey(row *command.Row, args [][]byte, raw []byte, slot uint16, kind order.Kind) delay {
	mgr := s.mgr
	if row.Has(command.Write) {
		s.noteWrite(slot)
	}
	if mgr.router.HeldBefore(slot, 0) {
		return delay{why: wait.Unavailable}
	}
	if mgr.view.Local(slot) {
		if mgr.router.WaitsForCapacity(row, len(raw)+mgr.exec.Ctx.BytesToEvict(row, args, s.caller.DB), slot) {
			return delay{why: wait.Unavailable}
		}
		zeroCopy := len(raw) >= replicator.ZeroCopyMin && row.Has(command.Write) && s.give(raw)
		if zeroCopy && s.preSend(row, args, raw, slot) {
			return delay{}
		}
		if kind == order.Strict && row.Has(command.Write) && mgr.awaitsDurability() { // it needs a pending reply
			return s.dispatchOneKey(row, args, raw, kind)
		}
		b := s.out.begin()
		c := &mgr.exec.Ctx
		c.Load(s.caller, s, args, slot, b)
		var outcome command.Outcome
		if zeroCopy {
			outcome = mgr.exec.ExecuteZeroCopy(row, raw)
		} else {
			outcome = mgr.exec.Execute(row, len(raw))
		}
		if outcome != command.Done {
			s.out.end(c.Out.B, len(b))
			if outcome == command.Locked {
				return delay{why: wait.Unavailable}
			}
			if outcome == command.NeedsTransaction {
				return s.dispatchOneKey(row, args, raw, kind)
			}
			mgr.exec.FinishOffloaded(s, s.ReserveReply(), nil)
			s.out.record(kind, slot)
			return delay{}
		}
		if mgr.view.Replicated(slot) && mgr.exec.NeedsAcks(slot) {
			s.out.endHeld(c.Out.B, len(b))
		} else {
			s.out.end(c.Out.B, len(b))
		}
		return delay{}
	}
	k, downSince := mgr.router.LinkTo(slot)
	if k == nil {
		return delay{wait.Unavailable, downSince}
	}
	if k.Full(len(raw)) {
		return delay{why: wait.Busy}
	}
	r := &request.Request{Row: row, Raw: raw, Caller: s.caller, Sink: s, Tag: s.reserveReplyTo(row, args)}
	if row.Has(command.Write) {
		s.out.writes(r.Tag, slot)
	}
	if len(raw) > proxy.ChunkBytes {
		r.OwnsRaw = s.give(raw)
	}
	s.out.record(kind, slot)
	k.Send(r, slot)
	if executor.IsLongWrite(row, len(raw)) { // later commands would overtake a pre-sent value on the primary
		s.Serialize()
	}
	return delay{}
}

// dispatchOneKey leaves the fast path for the router.
func (s *Session) dispatchOneKey(row *command.Row, args [][]byte, raw []byte, kind order.Kind) delay {
	return s.dispatch(&request.Request{Row: row, Args: args, Raw: raw, Caller: s.caller, HeldAt: s.parked.heldSince()}, kind)
}

// preSend ships a large argument to the replicas before the write runs, while the session waits. It returns false if
// the caller should run the write now.
func (s *Session) preSend(row *command.Row, args [][]byte, raw []byte, slot uint16) bool {
	r := request.Request{Row: row, Args: args, Raw: raw, Caller: s.caller, Sink: s, Tag: s.ReserveReply(), OwnsRaw: true}
	if !s.mgr.exec.PreSend(&r, slot) {
		s.out.cancelPending()
		return false
	}
	s.Serialize()
	return true
}

// runHere runs a command that needs no routing.
func (s *Session) runHere(row *command.Row, args [][]byte) {
	c := &s.mgr.exec.Ctx
	b := s.out.begin()
	start, before := len(b), s.replyMode
	c.Load(s.caller, s, args, 0, b)
	s.mgr.exec.Execute(row, 0)
	if a := c.TakeReplicaWait(); a != nil {
		s.waitForReplicas(a)
		return
	}
	if row.Action != nil {
		s.finishAction(s.describeAction(row, args, s.caller.DB), c.Out.B[start:])
	}
	s.out.commit(c.Out.B, start, before != command.ReplyOn && s.replyMode != command.ReplyOn)
	if s.closing {
		s.finish()
	}
}
