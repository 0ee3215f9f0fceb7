package session

import (
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/dispatch/executor"
	"github.com/ringcache/ringcache/server/internal/dispatch/wait"
	"github.com/ringcache/ringcache/server/internal/ledger"
)

// This file measures the buffers of sessions for the memory ledger.

const (
	// chargeStep is the change in bytes from which a session is measured anew. Small requests never are.
	chargeStep = 8 << 10
	// argBytes is the size of an entry in a request's list of arguments.
	argBytes = 24
)

// bufferedBytes returns the length of the session's requests, transaction and replies.
func (s *Session) bufferedBytes() int {
	requests := s.inputBytes() + len(s.rd.Begun())*argBytes + s.txn.multi.bytes() + len(s.parked.raw) + s.long.staged
	if s.backlog != nil {
		requests += s.backlog.bytes
	}
	return requests + s.c.Backlog() + s.out.bytes + s.pushes.bytes
}

// requestBytes returns the capacity of the buffers of the session's requests.
func (s *Session) requestBytes() int {
	n := s.rd.Capacity() + cap(s.rd.Begun())*argBytes + s.txn.multi.bytes() + cap(s.parked.raw) + s.long.staged
	if s.long.value != nil {
		n += s.long.value.Received()
	}
	if s.backlog != nil {
		n += s.backlog.bytes
	}
	return n
}

// expectedBytes returns the probable size of the replies that have yet to arrive, or 0 if that is little. A blocking
// command does not count, because it may wait for ever.
func (s *Session) expectedBytes() int {
	replies, lastIsDue := s.out.len()-s.out.exempt, s.serial
	if why := s.parked.Why; why != wait.None && why != wait.Memory && why != wait.Paced && why != wait.Paused {
		replies, lastIsDue = replies+1, true
	}
	n := -s.out.bytes
	if s.awaitsList() && lastIsDue && replies > 0 {
		// Only the last reply is a list. Joining its parts takes more, which no second list may be granted meanwhile.
		n, replies = n+s.expectedReply()*3/2, replies-1
	}
	n += replies * int(s.out.replySize)
	if n < ledger.Unit || s.mayWaitForEver() {
		return 0
	}
	return n
}

// mayWaitForEver reports whether the last command is a blocking one.
func (s *Session) mayWaitForEver() bool {
	return s.row != nil && s.row.Flags&(command.Blocking|command.WaitsForReplicas) != 0
}

// presumedList is the size in bytes presumed for a list of all keys, if the soft mark is that high.
const presumedList = 16 << 20

// awaitsList reports whether the last command lists all keys.
func (s *Session) awaitsList() bool {
	return s.mem.listsKeys && s.row != nil && s.row.Route == command.AllPrimaries
}

// expectedReply returns the probable size of the reply to the last command.
func (s *Session) expectedReply() int {
	if s.awaitsList() {
		return min(presumedList, s.mgr.req.Memory.Soft())
	}
	return int(s.out.replySize)
}

func (s *Session) chargeSteps() int32 {
	return int32((s.bufferedBytes() + s.expectedBytes() + s.mem.input + s.mem.copies) / chargeStep)
}

// charge reports the session's buffers to the ledger.
func (s *Session) charge() {
	m, mgr := &s.mem, s.mgr
	if s.closed {
		return
	}
	m.steps = s.chargeSteps()
	u := ledger.Usage{
		Requests: s.requestBytes(), Replies: s.c.OutputMemory(), PendingReplies: s.out.bytes + s.pushes.bytes - s.out.shared,
		Size: max(s.bufferedBytes(), m.input), Protected: s.flags&(flagNoEvict|flagInProcess) != 0,
	}
	granted := max(0, m.input-u.Requests)
	if m.input == 0 {
		granted = m.copies
	}
	u.Promised, u.Expected = granted, s.expectedBytes()+max(0, s.flow.raisedLimit-s.c.Backlog())
	u.Staged = s.long.staged
	if _, arrives := s.long.value.(*executor.PreSend); arrives {
		u.Staged += s.long.value.Received()
	}
	if s.out.replySize >= ledger.Unit && u.Replies > 0 {
		mgr.largeReplyAt[s.row] = mgr.loop.Mono()
	}
	s.noteSlowness()
	u.SlowSince = m.slowSince
	s.holder().Set(u)
	mgr.loop.LimitReads(mgr.req.Memory.Tight())
	if u.Replies > 0 && !m.unsettled {
		m.unsettled, mgr.unsettled = true, append(mgr.unsettled, s)
	}
}

// noteSlowness records since when the oldest bytes have waited for the client to read them, or to complete them.
func (s *Session) noteSlowness() {
	m := &s.mem
	sends := m.input > 0 && !s.blocked()
	switch {
	case !sends && !s.c.Blocked():
		m.slowSince = 0
	case m.slowSince == 0 || !sends && s.c.Written() >= m.slowUntil:
		m.slowSince, m.slowUntil = s.mgr.loop.Mono(), s.c.Produced()
	}
}

// Settle charges what the batch's writes have left of the output, and resumes the peers that have caught up.
func (mgr *Manager) Settle() {
	for _, s := range mgr.unsettled {
		s.charge() // it stays marked, and so is not listed again
		s.mem.unsettled = false
	}
	clear(mgr.unsettled)
	mgr.unsettled = mgr.unsettled[:0]
	for _, pr := range mgr.peers {
		pr.charge()
		pr.maybeResume()
	}
}
