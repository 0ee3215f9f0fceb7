package session

import (
	"errors"
	"time"

	"github.com/ringcache/ringcache/internal/longcopy"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/dispatch/router"
	"github.com/ringcache/ringcache/server/resp"
)

// parking is a session's next command while that cannot run yet.
type parking struct {
	park      parkReason
	parkUntil time.Duration // monotonic: when it is given up; 0 = it has not been held so far
	heldAt    time.Duration // monotonic: since when it has been held; of use where parkUntil is set
	parkedCmd []byte        // the command, as RESP; own copy
}

// parkReason says what a session's next command waits for.
type parkReason uint8

const (
	notParked parkReason = iota
	parkHold             // the map, a link or the lease
	parkWait             // a link to drain, or a subscription fence
	parkDrain            // its own outstanding replies
	parkPause            // the end of CLIENT PAUSE
)

// parkWith keeps a command until what it waits for has changed; nothing more is read from the client meanwhile.
func (s *Session) parkWith(raw []byte, why parkReason) {
	first := s.park == notParked
	if s.park = why; first || why == parkPause {
		s.parkUntil = 0
	}
	if first {
		s.parkedCmd = longcopy.Append(s.l.req.Buffers.Get(), raw)
		s.l.parked = s.l.list(s.l.parked, s)
	}
	if why == parkHold && s.parkUntil == 0 {
		s.heldAt = s.l.ev.Mono()
		s.parkUntil = s.l.router.HoldUntil(s.heldAt)
	}
}

// heldSince is since when the command that is being tried has been held; 0 = it has not.
func (s *Session) heldSince() time.Duration {
	if s.park == notParked || s.parkUntil == 0 {
		return 0
	}
	return s.heldAt
}

// list appends a session to a list of parked ones, unless it belongs in that of the paused.
func (l *Manager) list(parked []*Session, s *Session) []*Session {
	if s.sitsOut() {
		l.paused = append(l.paused, s)
		return parked
	}
	return append(parked, s)
}

// retry runs the parked command again; it reports whether the session is free.
func (s *Session) retry() bool {
	if s.closed {
		return true
	}
	if s.park == parkPause && !s.sitsOut() {
		s.unparked()
		s.finish()
		return true
	}
	args, ok := s.l.req.Parse(s.parkedCmd)
	if !ok { // cannot be: it was parsed before
		s.c.Close(errors.New("server: a parked command does not parse"))
		return true
	}
	if (s.late() || s.parkUntil != 0 && (s.eof || s.shut)) && s.withdraws(args) {
		switch s.presence() {
		case router.Absent:
			s.unparked()
			s.finish()
			return true
		case router.Awaited:
			return false
		}
	}
	if s.l.monitored() {
		s.show(args)
	}
	raw := s.parkedCmd
	if row := s.l.req.Lookup(args); row != nil && row.Has(command.Blocking) && s.parkUntil != 0 {
		args, raw = s.l.router.WithTimeLeft(row, args, raw, s.heldAt)
	}
	mode := s.mode
	if why := s.try(args, raw); why != notParked {
		s.parkWith(nil, why)
		return false
	}
	s.ran(mode)
	s.unparked()
	return true
}

// unparked lets the session go on after its parked command was answered.
func (s *Session) unparked() {
	s.l.req.Buffers.Put(s.parkedCmd)
	s.parkedCmd, s.park = nil, notParked
	s.l.enqueue(s)
}

// enqueue lets a session go on at the end of the batch.
func (l *Manager) enqueue(s *Session) {
	if !s.queued && !s.closed {
		s.queued = true
		l.ready = append(l.ready, s)
	}
}

// RunReady goes on with the sessions that can.
func (l *Manager) RunReady() {
	n := len(l.ready)
	for i := range n {
		s := l.ready[i]
		s.queued = false
		s.resume()
	}
	l.ready = append(l.ready[:0], l.ready[n:]...)
}

// Unpark tries every parked session again, first come first served.
func (l *Manager) Unpark() {
	parked := l.parked
	l.parked = nil
	keep := parked[:0]
	for _, s := range parked {
		if !s.retry() {
			keep = l.list(keep, s)
		}
	}
	clear(parked[len(keep):])
	l.parked = append(keep, l.parked...)
}

// ExpireParked answers the sessions whose wait has been too long.
func (l *Manager) ExpireParked(now time.Duration) {
	keep := l.parked[:0]
	for _, s := range l.parked {
		if s.closed {
			continue
		}
		if s.park != parkHold || !l.router.Overdue(s.wanted(s.parkedCmd), &s.parkUntil, now) {
			keep = append(keep, s)
			continue
		}
		s.refuse(s.parkedCmd)
		s.ran(s.mode)
		s.unparked()
	}
	clear(l.parked[len(keep):])
	l.parked = keep
}

// refuse answers a command that cannot run. If it is EXEC, the transaction has ended.
func (s *Session) refuse(raw []byte) {
	text := s.l.router.DownError(s.wanted(raw))
	if s.inMulti() {
		s.unwatch()
		s.endMulti()
	}
	b := s.begin()
	w := resp.Writer{B: b, Proto: int(s.caller.Proto)}
	w.Error(text)
	s.end(w.B, len(b))
}
