package session

import (
	"errors"
	"time"

	"github.com/ringcache/ringcache/internal/bufpool"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
	"github.com/ringcache/ringcache/server/internal/dispatch/router"
	"github.com/ringcache/ringcache/server/internal/dispatch/wait"
)

// delay says why a command must be parked. The zero value means that its reply is written or pending.
type delay struct {
	why       wait.Reason
	downSince time.Duration // with wait.Unavailable: the start of the outage; see router.Router.Dispatch
}

// untilLeased returns the delay of a command that waits for the node's lease.
func (mgr *Manager) untilLeased() delay { return delay{wait.Unavailable, mgr.view.LeaseLostAt} }

// delayFor converts the verdict on the latest request. If the request must wait, its pending reply is cancelled.
func (s *Session) delayFor(v request.Verdict, downSince time.Duration) delay {
	if parkReasons[v] != wait.None {
		s.out.cancelPending()
	}
	return delay{parkReasons[v], downSince}
}

var parkReasons = [...]wait.Reason{request.MustHold: wait.Unavailable, request.LinkFull: wait.Busy, request.MustDrain: wait.Order}

// failsAtOnce reports whether a request whose slot is unavailable has no reason to wait.
func (mgr *Manager) failsAtOnce(d delay, raw []byte) bool {
	return mgr.router.HoldExpired(d.downSince) || mgr.router.Busy(raw)
}

// waiter is a parked command, or the first entry of a backlog.
type waiter interface {
	retry()
	// expire fails the request if it has timed out.
	expire(now time.Duration)
}

// await puts the entry of w into the wait queue. Its deadline starts when its slot is first unavailable.
func (mgr *Manager) await(e *wait.Entry, w waiter, d delay) {
	if e.Why == wait.None || d.why == wait.Paused {
		e.Deadline = 0
	}
	if mgr.req.Queue.Put(e, w, d.why); d.why == wait.Unavailable && e.Deadline == 0 {
		e.Since, e.Deadline = mgr.loop.Mono(), mgr.router.HoldUntil(d.downSince)
	}
}

// parkedCommand keeps the next command of a session while it cannot run, and retries it.
type parkedCommand struct {
	wait.Entry
	s   *Session
	raw []byte // the encoded command
}

// unpooled is the size in bytes from which the buffer pool does not take a parked command back.
const unpooled = 2 * bufpool.MaxSize

// give reports whether the caller may keep raw, the running command, for ever. It must then not change it.
func (s *Session) give(raw []byte) bool {
	parked := len(raw) >= unpooled && len(raw) == len(s.parked.raw) && &raw[0] == &s.parked.raw[0]
	return parked || s.long.assembled || s.rd.Give(raw)
}

// park saves a command for a retry. The session runs nothing else meanwhile.
func (pc *parkedCommand) park(raw []byte, d delay) {
	s := pc.s
	switch {
	case pc.Why != wait.None:
	case len(raw) >= unpooled && s.give(raw):
		pc.raw = raw
	default:
		pc.raw = s.mgr.req.Buffers.Append(nil, raw)
	}
	if pc.Why == wait.Memory && d.why != wait.Memory {
		s.holder().Cancel()
	}
	s.mgr.await(&pc.Entry, pc, d)
	if s.hangup.seen() {
		pc.leavePause()
	}
}

// heldSince returns when the current command was first held, or 0.
func (pc *parkedCommand) heldSince() time.Duration {
	if pc.Why == wait.None || pc.Deadline == 0 {
		return 0
	}
	return pc.Since
}

// retry tries the parked command again.
func (pc *parkedCommand) retry() {
	s := pc.s
	if s.closed || pc.Why == wait.None {
		s.mgr.req.Queue.Remove(&pc.Entry)
		return
	}
	args, ok := s.mgr.req.Parse(pc.raw)
	if !ok { // unreachable: the command was parsed before
		s.c.Close(errors.New("a parked command does not parse"))
		return
	}
	late := s.hangup.late() || pc.Deadline != 0 && s.hangup.seen()
	if late && s.hangup.mustWithdraw(args) {
		switch s.hangup.presence() {
		case router.Absent:
			pc.unpark()
			s.finish()
			return
		case router.Unknown:
			if pc.Why != wait.Unavailable {
				pc.park(nil, delay{why: wait.Busy}) // no reply announces a TCP acknowledgement, so poll
			}
			return
		}
	}
	raw := pc.raw
	if row := s.mgr.req.Lookup(args); row != nil && row.Has(command.Blocking) && pc.Deadline != 0 {
		args, raw = s.mgr.router.WithTimeLeft(row, args, raw, pc.Since)
	}
	mode := s.replyMode
	if d := s.try(s.mgr.shared.Table.Lookup(args), args, raw); d.why != wait.None {
		pc.park(nil, d)
	} else {
		s.afterCommand(mode)
		pc.unpark()
	}
	s.checkMemory() // before the next parked command runs
}

// unpark discards the parked command, if there is one, and schedules the session to resume.
func (pc *parkedCommand) unpark() {
	if pc.Why == wait.None {
		return
	}
	if pc.Why == wait.Memory {
		pc.s.holder().Cancel()
	}
	pc.s.mgr.req.Buffers.Put(pc.raw)
	pc.s.mgr.req.Queue.Remove(&pc.Entry)
	pc.raw = nil
	pc.s.mgr.enqueue(pc.s)
}

// enqueue schedules s to resume at the end of the batch.
func (mgr *Manager) enqueue(s *Session) {
	if !s.queued && !s.closed {
		s.queued = true
		mgr.ready = append(mgr.ready, s)
	}
}

// RunReady resumes the scheduled backlogs and sessions.
func (mgr *Manager) RunReady() {
	mgr.drainScheduled()
	mgr.giveTurns()
	n := len(mgr.ready)
	for i := range n {
		s := mgr.ready[i]
		if s.parked.Why == wait.Order {
			s.parked.retry()
		}
		s.queued = false
		s.resume()
	}
	mgr.ready = append(mgr.ready[:0], mgr.ready[n:]...)
}

// Unpark retries, in FIFO order, the sessions that wait for a wake-up.
func (mgr *Manager) Unpark() {
	for _, w := range mgr.waiting(wait.Unavailable) {
		w.retry()
	}
	if mgr.req.Queue.Len(wait.Paced) == 0 {
		return
	}
	for _, w := range mgr.waiting(wait.Paced) {
		if mgr.req.Memory.Paused() {
			return
		}
		w.retry()
	}
}

func (mgr *Manager) waiting(why wait.Reason) []waiter {
	return wait.Owners[waiter](&mgr.req.Queue, why)
}

// ExpireParked fails the parked and postponed commands that have timed out.
func (mgr *Manager) ExpireParked(now time.Duration) {
	mgr.checkTurns(now)
	for _, w := range mgr.waiting(wait.Unavailable) {
		w.expire(now)
	}
}

func (pc *parkedCommand) expire(now time.Duration) {
	s := pc.s
	if pc.Why == wait.Unavailable && s.mgr.router.Overdue(s.txn.effectiveRequest(pc.raw), nil, 0, &pc.Deadline, now) {
		pc.refuse(pc.raw)
		s.afterCommand(s.replyMode)
		pc.unpark()
	}
}

// refuse replies with an error to a command that cannot be served. For EXEC, it also discards the transaction.
func (pc *parkedCommand) refuse(raw []byte) {
	s := pc.s
	text := s.mgr.router.DownError(s.txn.effectiveRequest(raw), nil)
	s.refuseActions(raw, text)
	if s.txn.inMulti() {
		s.txn.discard()
	}
	s.out.reply(request.ErrorReply(text))
}
