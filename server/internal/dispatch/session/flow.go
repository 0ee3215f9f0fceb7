package session

import (
	"time"

	"github.com/ringcache/ringcache/server/internal/dispatch/wait"
	"github.com/ringcache/ringcache/server/internal/ledger"
	"github.com/ringcache/ringcache/server/internal/netloop"
)

// Backpressure on replies.
//
// A session stops running commands while too much output is unread. Otherwise a pipeline of a few kilobytes could fill
// the node's memory, stall other clients, and push a client that does read over its output limit.
//
// Some clients send everything before they read, so input is still buffered, up to maxInputWhileThrottled. Beyond that
// such a client would deadlock. So if it reads nothing for StallTimeout, its allowance grows at each check until it
// reads, or exceeds its output limit. The memory ledger grants each increase. A client that is not stuck sending gets
// no such increase.

// flowControl pauses a session whose client does not read its replies, and tracks when the client was last active.
type flowControl struct {
	s *Session

	waiting     wait.Entry    // queued while the next command waits for the client to read
	raisedLimit int           // replaces MaxUnread for a stalled client; 0 = not raised
	awaitsRaise bool          // the ledger has yet to grant the next raisedLimit
	unread      int           // unread bytes at progressAt
	progressAt  time.Duration // monotonic: when throttling began, or the client last read

	active   int64 // unix ms of the last input
	output   int64 // sum of the output's offsets at the last call of idleSince
	outputAt int64 // unix ms: when that last grew
}

const (
	// MaxUnread is the unread output, in bytes, that throttles a session. It exceeds a client's socket buffers, so a
	// reading client never notices.
	MaxUnread = 4 << 20
	// maxInputWhileThrottled is how many bytes of input a throttled session buffers.
	maxInputWhileThrottled = 512 << 10
	// StallTimeout is how long a client may read nothing before it is assumed to be stuck sending.
	StallTimeout = time.Second
	// maxLimitStep limits each increase of raisedLimit, in bytes, and so the delay for other clients.
	maxLimitStep = 32 << 20
	// maxOutputPerRun is how many bytes of replies a session produces before it yields to others.
	maxOutputPerRun = 4 << 20
)

func (fc *flowControl) throttled() bool { return fc.waiting.Why != wait.None }

// unreadLimit returns the unread output that throttles the session. Unless raised, it is well below the output limits.
func (fc *flowControl) unreadLimit() int {
	if fc.raisedLimit > 0 {
		return fc.raisedLimit
	}
	most := MaxUnread
	for _, limit := range []int{fc.s.mgr.view.Settings.OutputHard, fc.s.mgr.view.Settings.OutputSoft} {
		if limit > 0 {
			most = min(most, limit/2)
		}
	}
	return most
}

// unreadBudget is unreadLimit, lowered to the session's share of the ledger.
func (fc *flowControl) unreadBudget() int {
	if fc.raisedLimit > 0 {
		return fc.raisedLimit
	}
	return min(fc.unreadLimit(), fc.s.mgr.req.Memory.Share())
}

// inputLimit returns how many bytes of input the session buffers while it is throttled.
func (fc *flowControl) inputLimit() int {
	return min(maxInputWhileThrottled, fc.s.mgr.req.Memory.Share()/2)
}

// flushThreshold returns the output at which the session writes and calls pace. A client must get the chance to read
// before its output limit disconnects it.
func (fc *flowControl) flushThreshold() int { return min(netloop.LargeOutput, fc.unreadBudget()) }

// pace reports whether the session may continue after producing much output. start is the offset where this run began.
func (fc *flowControl) pace(start int64) bool {
	s := fc.s
	if !s.checkMemory() {
		return false
	}
	if n := s.c.Backlog(); n > fc.unreadBudget() {
		if s.c.WasReset() { // the client will never catch up
			s.finish()
			return false
		}
		fc.unread, fc.progressAt = n, s.mgr.loop.Mono()
		s.mgr.req.Queue.Put(&fc.waiting, s, wait.SlowClient)
		s.c.NotifyDrained() // the output may wait for a replica, and then be written without blocking
		if s.rd.Buffered() < fc.inputLimit() {
			s.c.Resume()
		}
		return false
	}
	if s.c.Produced()-start <= maxOutputPerRun {
		return true
	}
	fc.yield()
	return false
}

// yield has the session resume after other clients. The caller must run no more of its commands.
func (fc *flowControl) yield() {
	fc.s.c.Pause() // read no more until the buffered commands have run
	fc.s.mgr.enqueue(fc.s)
}

// check resumes a throttled session whose client has caught up or is stuck sending.
func (fc *flowControl) check() {
	s := fc.s
	if !fc.throttled() {
		return
	}
	n := s.c.Backlog()
	if n < fc.unread {
		fc.active = s.mgr.loop.Now() // a client that reads is not idle
	}
	if fc.awaitsRaise {
		defer fc.cancelRaise()
	}
	fc.awaitsRaise = false
	switch {
	case n == 0, n <= fc.unreadBudget()/2 && fc.raisedLimit == 0:
		fc.raisedLimit = 0
	case n < fc.unread:
		fc.unread, fc.progressAt = n, s.mgr.loop.Mono()
		return
	case !s.c.Paused() || s.hangup.seen(): // the client is not stuck sending
		return
	case fc.raisedLimit == 0 && s.mgr.loop.Mono()-fc.progressAt < StallTimeout:
		return
	case s.requestAwaitsMemory() || !fc.raise(n):
		return
	}
	s.mgr.req.Queue.Remove(&fc.waiting)
	s.mgr.enqueue(s)
}

// raise lets a client that is stuck sending leave more than its n unread bytes, once the ledger has granted them.
func (fc *flowControl) raise(n int) bool {
	const leastStep = 256 << 10
	s, need := fc.s, ledger.Unread
	if fc.raisedLimit > 0 {
		need |= ledger.Growing
	}
	step := min(max(n, MaxUnread), maxLimitStep, max(s.mgr.req.Memory.Share(), n/8, leastStep))
	if fc.awaitsRaise = !s.acquire(step, need); fc.awaitsRaise {
		return false
	}
	fc.raisedLimit = n + step
	return true
}

// cancelRaise leaves the ledger's queue, unless the session still waits there.
func (fc *flowControl) cancelRaise() {
	if s := fc.s; !fc.awaitsRaise && !s.requestAwaitsMemory() {
		s.holder().Cancel()
	}
}

// idleSince returns when the client last sent data, or when its output last grew or left, in unix ms. It must be called
// periodically, because it samples the output's offsets. So a client gets the whole timeout to receive a reply, however
// long it has waited for it, and is not idle while it slowly receives a large one.
func (fc *flowControl) idleSince(now int64) int64 {
	if n := fc.s.c.Produced() + fc.s.c.Written(); n != fc.output {
		fc.output, fc.outputAt = n, now
	}
	return max(fc.active, fc.outputAt)
}

// CheckThrottled resumes the throttled sessions and peers that may continue.
func (mgr *Manager) CheckThrottled() {
	for _, s := range wait.Owners[*Session](&mgr.req.Queue, wait.SlowClient) {
		s.flow.check()
	}
	for _, pr := range wait.Owners[*Peer](&mgr.req.Queue, wait.SlowPeer) {
		pr.resumeAtTick()
	}
}

// Drained implements netloop.Handler.
func (s *Session) Drained(*netloop.Conn) {
	s.flow.raisedLimit = 0
	s.charge()
	s.flow.check()
}

// State is a snapshot of a session's buffers and flow control.
type State struct {
	Unread     int  // bytes of unsent output
	Input      int  // bytes of buffered requests
	Pending    int  // replies that wait for another node or for an earlier reply
	ReadyBytes int  // size of the pending replies that are complete
	Full       bool // the window of pending replies is full
	Ended      bool // EOF was read
	Shut       bool // the client half-closed with input still unread
}

// State returns the current state. It must be called on the loop.
func (s *Session) State() State {
	return State{s.c.Backlog(), s.rd.Buffered(), s.out.len(), s.out.bytes, s.out.full(), s.hangup.eof, s.hangup.shut}
}

// Backdate moves the client's activity into the past. Tests that need real sockets use it instead of virtual time.
func (s *Session) Backdate(by time.Duration) {
	s.flow.active -= by.Milliseconds()
	s.flow.progressAt -= by
	s.out.headSince -= by
	if s.mem.slowSince != 0 {
		s.mem.slowSince -= by
	}
	if s.mem.progressAt != 0 {
		s.mem.progressAt -= by
	}
	if s.unauth != nil {
		s.unauth.since -= by.Milliseconds()
	}
}
