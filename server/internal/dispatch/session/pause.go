package session

import (
	"slices"

	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
	"github.com/ringcache/ringcache/server/internal/dispatch/wait"
)

// CLIENT PAUSE.
//
// Each node pauses its own clients' commands before routing. Leases, failovers, replication and requests already in
// flight continue. Paused sessions are parked without a deadline until the pause changes.

// SetPause sets which commands are paused, and retries the paused sessions.
func (mgr *Manager) SetPause(what command.Pause) {
	if what == mgr.pause {
		return
	}
	mgr.pause = what
	mgr.modes.set(modePaused, what != command.NoPause)
	for _, w := range mgr.waiting(wait.Paused) {
		w.retry()
	}
}

// Paused returns the number of paused sessions.
func (mgr *Manager) Paused() int { return mgr.req.Queue.Len(wait.Paused) }

// pauseReason returns why a command must wait during a pause, or wait.None.
func (pc *parkedCommand) pauseReason(row *command.Row, args [][]byte) wait.Reason {
	s := pc.s
	switch {
	case row.Flags&(command.NoAuth|command.PauseExempt) != 0, s.inProcess():
		return wait.None
	case s.hasBacklog(): // a session counts as paused only once
		return wait.Order
	case s.mgr.pause == command.PauseAll:
		return wait.Paused
	case s.txn.inMulti() && row.Op == command.OpExec:
		return s.txn.execPauseReason()
	case !row.MayWrite():
		return wait.None
	}
	switch reads, known := row.DeclaresNoWrites(s.mgr.exec.Ctx.Scripts, args, s.mgr.view.LeaseLostAt); {
	case !known:
		return wait.Busy
	case reads:
		return wait.None
	}
	return wait.Paused
}

// execPauseReason is pauseReason for EXEC while writes are paused.
func (tx *multiState) execPauseReason() wait.Reason {
	switch {
	case tx.multi.mayWrite:
		return wait.Paused
	case tx.multi.queue.Empty():
		return wait.None
	}
	args := request.Parse(tx.multi.queue.Request())
	if args == nil { // it exceeds request.BusLimits
		return wait.Paused
	}
	list, _ := tx.s.mgr.shared.Table.Plan(nil, args)
	for _, p := range list {
		if p.Row == nil {
			continue // the entry is a watched key, not a command
		}
		if why := tx.s.parked.pauseReason(p.Row, p.Args); why != wait.None {
			return why
		}
	}
	return wait.None
}

// leavePause ends a paused session after its client hung up. As in Redis, the command does not run.
func (pc *parkedCommand) leavePause() {
	pc.s.backlog.schedule()
	if pc.Why == wait.Paused {
		pc.unpark()
		pc.s.finish()
	}
}

// lastIsKeyless reports whether the last command uses no keys, or contains CLIENT PAUSE, which must not await itself.
func (s *Session) lastIsKeyless() bool {
	switch {
	case s.row == nil, s.backlog != nil:
		return false
	case s.row.Op == command.OpExec:
		return s.txn.multi != nil && s.txn.multi.pauses
	}
	return !request.SeesKeys(s.row) && !s.row.MayWrite()
}

// InFlight snapshots the unanswered keyed requests, except blocked and paused ones. The returned function, which must
// also run on the event loop, reports whether any of them is still unanswered.
func (mgr *Manager) InFlight() (still func() bool) {
	type pending struct {
		s    *Session
		tail uint32
	}
	var list []pending
	mgr.eachSession(func(s *Session) {
		tail := s.out.tail
		if s.hasBlockedCommand() || s.serial && s.lastIsKeyless() {
			tail--
		}
		list = append(list, pending{s, tail})
	})
	return func() bool {
		list = slices.DeleteFunc(list, func(o pending) bool {
			return o.s.closed || int32(o.tail-o.s.out.head) <= 0 || o.s.backlog.pausedBefore(o.tail)
		})
		return len(list) > 0
	}
}
