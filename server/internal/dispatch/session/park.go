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
	parkHold             // a change of the cluster map, a link or the lease
	parkWait             // a link to drain, or a subscription fence
	parkDrain            // the session's pending replies
	parkPause            // the end of CLIENT PAUSE
)

// park saves a command for a retry. The session runs nothing else meanwhile.
func (pc *parkedCommand) parkWith(raw []byte, why parkReason) {
	s := pc.s
	first := pc.why == notParked
	if pc.why = why; first || why == parkPause {
		pc.until = 0
	}
	if first {
		pc.raw = longcopy.Append(s.l.req.Buffers.Get(), raw)
		s.l.parked = s.l.list(s.l.parked, s)
	}
	if why == parkHold && pc.until == 0 {
		pc.heldAt = s.l.ev.Mono()
		pc.until = s.l.router.HoldUntil(pc.heldAt)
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
func (l *Manager) list(parked []*Session, s *Session) []*Session {
	if s.parked.sitsOut() {
		l.paused = append(l.paused, s)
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
	if pc.why == parkPause && !pc.sitsOut() {
		pc.unparked()
		s.finish()
		return true
	}
	args, ok := s.l.req.Parse(pc.raw)
	if !ok { // unreachable: the command was parsed before
		s.c.Close(errors.New("session: a parked command does not parse"))
		return true
	}
	if (s.hangup.late() || pc.until != 0 && s.hangup.seen()) && s.hangup.withdraws(args) {
		switch s.hangup.presence() {
		case router.Absent:
			pc.unparked()
			s.finish()
			return true
		case router.Unknown:
			return false
		}
	}
	if s.l.monitored() {
		s.monitor.show(args)
	}
	raw := pc.raw
	if row := s.l.req.Lookup(args); row != nil && row.Has(command.Blocking) && pc.until != 0 {
		args, raw = s.l.router.WithTimeLeft(row, args, raw, pc.heldAt)
	}
	mode := s.mode
	if why := s.try(args, raw); why != notParked {
		pc.parkWith(nil, why)
		return false
	}
	s.ran(mode)
	pc.unparked()
	return true
}

// unpark discards the parked command, and schedules the session to resume.
func (pc *parkedCommand) unparked() {
	pc.s.l.req.Buffers.Put(pc.raw)
	pc.raw, pc.why = nil, notParked
	pc.s.l.enqueue(pc.s)
}

// enqueue schedules s to resume at the end of the batch.
func (l *Manager) enqueue(s *Session) {
	if !s.queued && !s.closed {
		s.queued = true
		l.ready = append(l.ready, s)
	}
}

// RunReady resumes the scheduled sessions.
func (l *Manager) RunReady() {
	n := len(l.ready)
	for i := range n {
		s := l.ready[i]
		s.queued = false
		s.resume()
	}
	l.ready = append(l.ready[:0], l.ready[n:]...)
}

// Unpark retries the parked sessions in FIFO order.
func (l *Manager) Unpark() {
	parked := l.parked
	l.parked = nil
	keep := parked[:0]
	for _, s := range parked {
		if !s.parked.retry() {
			keep = l.list(keep, s)
		}
	}
	clear(parked[len(keep):])
	l.parked = append(keep, l.parked...)
}

// ExpireParked fails the parked commands that have timed out.
func (l *Manager) ExpireParked(now time.Duration) {
	keep := l.parked[:0]
	for _, s := range l.parked {
		if s.closed {
			continue
		}
		if s.parked.why != parkHold || !l.router.Overdue(s.txn.wanted(s.parked.raw), &s.parked.until, now) {
			keep = append(keep, s)
			continue
		}
		s.parked.refuse(s.parked.raw)
		s.ran(s.mode)
		s.parked.unparked()
	}
	clear(l.parked[len(keep):])
	l.parked = keep
}

// refuse replies with an error to a command that cannot be served. For EXEC, it also discards the transaction.
func (pc *parkedCommand) refuse(raw []byte) {
	s := pc.s
	text := s.l.router.DownError(s.txn.wanted(raw))
	if s.txn.inMulti() {
		s.txn.unwatch()
		s.txn.endMulti()
	}
	s.out.answer(request.ErrorReply(text))
}
