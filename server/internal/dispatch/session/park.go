package session

import (
	"errors"
	"time"

	"github.com/ringcache/ringcache/internal/longcopy"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
	"github.com/ringcache/ringcache/server/internal/dispatch/router"
)

// parkedCommand keeps the next command of a session while it cannot run, and retries it.
type parkedCommand struct {
	s      *Session
	why    parkReason
	until  time.Duration // monotonic hold deadline; 0 = not held so far
	heldAt time.Duration // monotonic: when it was first held; valid if until is set
	raw    []byte        // a copy of the encoded command
}

// parkReason says what a session's next command waits for.
type parkReason uint8

const (
	notParked parkReason = iota
	parkHold             // waits for a change of the cluster map, a link or the lease
	parkWait             // waits for capacity, such as on a link, or for a subscription fence
	parkDrain            // waits for the session's pending replies
	parkPause            // waits for the end of CLIENT PAUSE
)

// park saves a command for a retry. The session runs nothing else meanwhile.
func (pc *parkedCommand) park(raw []byte, why parkReason) {
	s := pc.s
	first := pc.why == notParked
	if pc.why = why; first || why == parkPause {
		pc.until = 0
	}
	if first {
		pc.raw = longcopy.Append(s.mgr.req.Buffers.Get(), raw)
		s.mgr.parked = s.mgr.appendParked(s.mgr.parked, s)
	}
	if why == parkHold && pc.until == 0 {
		pc.heldAt = s.mgr.loop.Mono()
		pc.until = s.mgr.router.HoldUntil(pc.heldAt)
	}
}

// heldSince returns when the current command was first held, or 0.
func (pc *parkedCommand) heldSince() time.Duration {
	if pc.why == notParked || pc.until == 0 {
		return 0
	}
	return pc.heldAt
}

// appendParked appends s to parked, or to mgr.paused if CLIENT PAUSE is what stops it.
func (mgr *Manager) appendParked(parked []*Session, s *Session) []*Session {
	if s.parked.isPaused() {
		mgr.paused = append(mgr.paused, s)
		return parked
	}
	return append(parked, s)
}

// retry tries the parked command again, and reports whether the session is no longer parked.
func (pc *parkedCommand) retry() bool {
	s := pc.s
	if s.closed {
		return true
	}
	if pc.why == parkPause && !pc.isPaused() {
		pc.unpark()
		s.finish()
		return true
	}
	args, ok := s.mgr.req.Parse(pc.raw)
	if !ok { // unreachable: the command was parsed before
		s.c.Close(errors.New("a parked command does not parse"))
		return true
	}
	if (s.hangup.late() || pc.until != 0 && s.hangup.seen()) && s.hangup.mustWithdraw(args) {
		switch s.hangup.presence() {
		case router.Absent:
			pc.unpark()
			s.finish()
			return true
		case router.Unknown:
			return false
		}
	}
	raw := pc.raw
	if row := s.mgr.req.Lookup(args); row != nil && row.Has(command.Blocking) && pc.until != 0 {
		args, raw = s.mgr.router.WithTimeLeft(row, args, raw, pc.heldAt)
	}
	mode := s.mode
	if why := s.try(args, raw); why != notParked {
		pc.park(nil, why)
		return false
	}
	s.afterCommand(mode)
	pc.unpark()
	return true
}

// unpark discards the parked command, and schedules the session to resume.
func (pc *parkedCommand) unpark() {
	pc.s.mgr.req.Buffers.Put(pc.raw)
	pc.raw, pc.why = nil, notParked
	pc.s.mgr.enqueue(pc.s)
}

// enqueue schedules s to resume at the end of the batch.
func (mgr *Manager) enqueue(s *Session) {
	if !s.queued && !s.closed {
		s.queued = true
		mgr.ready = append(mgr.ready, s)
	}
}

// RunReady resumes the scheduled sessions.
func (mgr *Manager) RunReady() {
	n := len(mgr.ready)
	for i := range n {
		s := mgr.ready[i]
		s.queued = false
		s.resume()
	}
	mgr.ready = append(mgr.ready[:0], mgr.ready[n:]...)
}

// Unpark retries the parked sessions in FIFO order.
func (mgr *Manager) Unpark() {
	parked := mgr.parked
	mgr.parked = nil
	keep := parked[:0]
	for _, s := range parked {
		if !s.parked.retry() {
			keep = mgr.appendParked(keep, s)
		}
	}
	clear(parked[len(keep):])
	mgr.parked = append(keep, mgr.parked...)
}

// ExpireParked fails the parked commands that have timed out.
func (mgr *Manager) ExpireParked(now time.Duration) {
	keep := mgr.parked[:0]
	for _, s := range mgr.parked {
		if s.closed {
			continue
		}
		if s.parked.why != parkHold || !mgr.router.Overdue(s.txn.effectiveRequest(s.parked.raw), &s.parked.until, now) {
			keep = append(keep, s)
			continue
		}
		s.parked.refuse(s.parked.raw)
		s.afterCommand(s.mode)
		s.parked.unpark()
	}
	clear(mgr.parked[len(keep):])
	mgr.parked = keep
}

// refuse replies with an error to a command that cannot be served. For EXEC, it also discards the transaction.
func (pc *parkedCommand) refuse(raw []byte) {
	s := pc.s
	text := s.mgr.router.DownError(s.txn.effectiveRequest(raw))
	s.actions().refuse(raw, text)
	if s.txn.inMulti() {
		s.txn.unwatch()
		s.txn.endMulti()
	}
	s.out.reply(request.ErrorReply(text))
}
