package session

import (
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/dispatch/proxy"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
	"github.com/ringcache/ringcache/server/internal/storage/replicator"
	"github.com/ringcache/ringcache/server/resp"
)

// try checks one command, and runs or dispatches it. It returns why the command must wait, or notParked once its reply
// is written or pending.
func (s *Session) try(args [][]byte, raw []byte) parkReason {
	if s.subs.tracks() && !s.subs.listens.trying {
		return s.subs.listens.tryTracked(args, raw)
	}
	l := s.l
	row, before := l.node.Table.Lookup(args), s.row
	s.row = row
	if row == nil || !row.ArityOK(len(args)) {
		s.unknown(row, args)
		return notParked
	}
	if !s.authed && !row.Has(command.NoAuth) && !s.letIn() {
		s.reject(row, resp.ErrNoAuth)
		return notParked
	}
	if s.subs.fence != 0 && s.subs.fenced(row) {
		return parkWait
	}
	if l.pause != command.NoPause {
		if why := s.parked.pauses(row, args); why != notParked {
			return why
		}
	}
	switch {
	case row.Has(command.ReadOnly):
		l.usage.Count[stats.Reads]++
	case row.Has(command.Write):
		l.usage.Count[stats.Writes]++
	case row.Has(command.Protected) && !s.mayDebug():
		s.reject(row, ErrDebug)
		return notParked
	case row.Has(command.ClusterOnly) && s.Standalone():
		s.refuseCluster(row)
		return notParked
	}
	if s.subs.listens != nil || row.Has(command.PubSub) {
		if why, done := s.subs.listen(row, args, raw); done {
			return why
		}
	}
	if s.txn.inMulti() && !row.Has(command.NoQueue) {
		s.txn.enqueue(row, args, raw)
		return notParked
	}
	if !request.SeesKeys(row) && !row.IsSlow(args) {
		if row.Has(command.WaitsForReplicas) && !s.out.empty() {
			return parkDrain
		}
		if row.Has(command.NoQueue) {
			if why, done := s.txn.transact(row, args); done {
				return why
			}
		}
		if row.Op == command.OpClientTracking {
			return s.subs.runTracking(row, args)
		}
		s.runHere(row, args)
		return notParked
	}
	if !s.out.empty() && s.out.routed != l.view.Map.Epoch {
		return parkDrain // the pending requests were routed by an older cluster map
	}
	roams := l.roams(row, args)
	if roams && !s.out.allRun() || len(s.out.apart) > 0 && s.out.overtakes(row, args) {
		return parkDrain
	}
	if s.flags&flagReadOnly != 0 && s.txn.multi == nil && !s.subs.tracks() && readsHere(row, args) && s.tryCopies(row, args) {
		return notParked
	}
	if row.OneKey() && row.Route == command.ByKey && (!s.subs.tracks() || !s.subs.listens.takesPlace(args[row.FirstKey], raw)) {
		return s.tryOneKey(row, args, raw)
	}
	alone := row.Route != command.ByKey && row.SlotArg == nil || row.Split == command.SplitGet && len(args) > row.FirstKey+1 || row.IsSlow(args)
	if alone && !s.out.empty() {
		return parkDrain
	}
	if alone {
		s.opens(before, args)
	}
	r := request.Request{Row: row, Args: args, Raw: raw, Caller: s.caller, Sink: s, Tag: s.Owe(), HeldAt: s.parked.heldSince(), MayGroup: true}
	s.barrier = alone
	stores := row.Has(command.StoresResult) && !row.IsReadOnly(args)
	if why := s.dispatched(l.router.Dispatch(&r)); why != notParked {
		return why
	}
	s.barrier = (s.barrier || r.Serial) && !s.out.empty() || r.Sent && stores // see feature.OrderedOffload
	if roams {
		s.roamed(&r)
	}
	if row.Has(command.Blocking) {
		s.waitFor(r.Tag)
	}
	return notParked
}

// maxInputWhileBlocked is how many bytes a session reads during a blocked command, in order to notice a disconnect.
const maxBehindWait = 64 << 10

// waitFor stops the session until the command with that tag is answered, if it has blocked or may block on a peer.
func (s *Session) waitFor(tag uint32) {
	if s.l.req.Waits.Get(request.ID{Sink: s, Tag: tag}) == nil {
		return
	}
	s.barrier, s.waitTag = true, tag
	if s.hangup.seen() {
		s.hangup.leaveWaiting() // as Redis does, which would read the EOF at this point
	} else if s.rd.Buffered() < maxBehindWait {
		s.c.Resume() // keep reading, to notice a disconnect
	}
}

func (s *Session) waits() bool {
	return s.barrier && s.l.req.Waits.Get(request.ID{Sink: s, Tag: s.waitTag}) != nil
}

// tryOneKey is the fast path for single-key commands. It calls the executor or the link directly.
func (s *Session) tryOneKey(row *command.Row, args [][]byte, raw []byte) parkReason {
	l := s.l
	slot := ring.SlotOf(args[row.FirstKey])
	if row.Has(command.Write) {
		s.wrote.add(slot)
	}
	if l.router.HeldBefore(slot, 0) {
		return parkHold
	}
	if l.view.Local(slot) {
		if l.router.WaitsForMemory(row, len(raw)) {
			return parkHold
		}
		lent := len(raw) >= replicator.LendFrom && row.Has(command.Write) && s.rd.Give(raw)
		if lent && s.bring(row, args, raw, slot) {
			return notParked
		}
		b := s.out.begin()
		c := &l.own.Ctx
		c.Load(s.caller, s, args, slot, b)
		var outcome command.Outcome
		if lent {
			outcome = l.own.ExecuteZeroCopy(row, raw)
		} else {
			outcome = l.own.Execute(row, len(raw))
		}
		if outcome != command.Done {
			s.out.end(c.Out.B, len(b))
			if outcome == command.Locked {
				l.router.ResetDownSince()
				return parkHold
			}
			l.own.FinishOffloaded(s, s.Owe(), nil)
			return notParked
		}
		if l.view.Replicated(slot) && l.own.NeedsAcks(slot) {
			s.out.endHeld(c.Out.B, len(b))
		} else {
			s.out.end(c.Out.B, len(b))
		}
		return notParked
	}
	k := l.router.LinkTo(slot)
	if k == nil {
		return parkHold
	}
	if k.Full(len(raw)) {
		return parkWait
	}
	r := request.Request{Row: row, Raw: raw, Caller: s.caller, Sink: s, Tag: s.Owe()}
	if row.Has(command.Write) {
		s.out.writes(r.Tag, slot)
	}
	if len(raw) > proxy.ChunkBytes {
		r.OwnsRaw = s.rd.Give(raw)
	}
	k.Send(&r, slot)
	s.barrier = l.own.MayPreSend(row, len(raw)) // later commands would overtake a pre-sent value on the primary
	return notParked
}

// preSend ships a large argument to the replicas before the write runs, while the session waits. It returns false if
// the caller should run the write now.
func (s *Session) bring(row *command.Row, args [][]byte, raw []byte, slot uint16) bool {
	r := request.Request{Row: row, Args: args, Raw: raw, Caller: s.caller, Sink: s, Tag: s.Owe(), OwnsRaw: true}
	if !s.l.own.PreSend(&r, slot) {
		s.out.disown()
		return false
	}
	s.barrier = true
	return true
}

// runHere runs a command that needs no routing.
func (s *Session) runHere(row *command.Row, args [][]byte) {
	c := &s.l.own.Ctx
	b := s.out.begin()
	start, before := len(b), s.mode
	c.Load(s.caller, s, args, 0, b)
	s.l.own.Execute(row, 0)
	if a := c.TakeReplicaWait(); a != nil {
		s.await(a)
		return
	}
	s.out.give(c.Out.B, start, before != command.ReplyOn && s.mode != command.ReplyOn)
	if s.ending {
		s.finish()
	}
}
