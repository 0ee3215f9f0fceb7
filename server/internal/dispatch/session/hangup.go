package session

import (
	"bytes"
	"time"

	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/dispatch/order"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
	"github.com/ringcache/ringcache/server/internal/dispatch/router"
	"github.com/ringcache/ringcache/server/internal/dispatch/wait"
	"github.com/ringcache/ringcache/server/internal/netloop"
)

// Half-close and disconnect.
//
// A client may send its commands, half-close, and read the replies. A client that has disconnected looks the same, but
// must not consume data: a job pushed during a failover would go to a worker that left long ago. So once a client stops
// sending, its blocking and consuming commands are withdrawn:
//   - if blocked on a key, immediately, as in Redis;
//   - if in flight to a peer, by a cancel that follows it, so it is served at once or never;
//   - if held, when its slot is served again;
//   - if queued behind other commands, when it is reached, provided that it is late (see hangup.late).
//
// The session then ends after the preceding reply. But a client that has received a reply since its EOF is still there,
// so its late commands run normally.

// hangup tracks a client that has closed or half-closed its connection, and decides which of its commands still run.
type hangup struct {
	s *Session

	eof        bool          // all input has been read
	shut       bool          // the client half-closed with input still unread
	endAt      time.Duration // monotonic: when the hangup was seen, or input was last processed
	endEpoch   uint64        // epoch of the cluster map at the hangup, or of the requests then in flight
	endOffset  int64         // output offset written when the hangup was seen
	stillReads bool          // the client has received replies since the hangup, so it only half-closed
	gaveUp     bool          // the client hung up after waiting for a reply, or is a cache, which has a short timeout
	timedOut   bool          // the client had sent everything, waited for minSilence, and hung up in a surge
	resuming   bool          // Session.resume is running buffered commands
	byServer   bool          // Manager.DisconnectClients has ended the session
}

// seen reports whether the client has stopped sending.
func (h *hangup) seen() bool { return h.eof || h.shut }

// maxDelayAfterEOF is how long a pipeline may stall after a hangup before its blocking and consuming commands are
// withdrawn. It detects a node that hangs and recovers; a failover is detected by the map epoch instead.
const maxDelayAfterEOF = time.Second

// late reports whether the client is gone, or its pipeline has stalled since it hung up. Call it on each resume.
func (h *hangup) late() bool {
	if !h.seen() || h.stillReads {
		return false
	}
	now := h.s.mgr.loop.Mono()
	late := h.s.c.WasReset() || h.endEpoch != h.s.mgr.view.Map.Epoch || now-h.endAt > maxDelayAfterEOF
	if !late {
		h.endAt = now
	}
	return late
}

// presence infers from TCP acknowledgements whether the client still reads. A closed socket acknowledges no more data.
func (h *hangup) presence() router.Presence {
	if h.stillReads {
		return router.Present
	}
	upTo, ok := h.s.c.Acked()
	switch {
	case ok && upTo > h.endOffset:
		h.stillReads = true
		return router.Present
	case ok && (h.s.c.Produced() > h.endOffset || !h.s.out.empty()):
		return router.Unknown
	}
	return router.Absent
}

// OnEOF implements netloop.EOFHandler. The connection stays open for the remaining replies.
func (s *Session) OnEOF(*netloop.Conn) bool {
	s.hangup.noteEnd(false)
	s.hangup.eof = true
	s.parked.leavePause()
	s.hangup.withdrawBlocked()
	s.hangup.closeIfDone()
	return true
}

// OnHalfClose implements netloop.HalfCloseHandler.
func (s *Session) OnHalfClose(*netloop.Conn) {
	s.hangup.noteEnd(true)
	s.hangup.shut = true
	s.parked.leavePause()
	s.hangup.withdrawBlocked()
}

// OnReset implements netloop.ResetHandler. A client may write a pipeline and close without reading. Redis would have
// run its commands by then, so those that still wait here run too, up to the first that blocks or consumes data.
//
// But a client also resets a connection to abandon its requests, which must not overwrite its newer writes. That is
// likely if they have waited for a lease or a failover, or if the client is a cache, which has a short timeout. See
// hangup.owesBacklog for the exception.
func (s *Session) OnReset(_ *netloop.Conn, unread bool) bool {
	s.hangup.noteEnd(unread)
	s.hangup.shut, s.hangup.stillReads = true, false
	hasCommands := unread || s.rd.Buffered() > 0 || s.parked.Why != wait.None
	stalled := s.flow.throttled() || s.parked.Why == wait.Paused || s.hasBlockedCommand()
	mayRun := s.authed && !s.closing && !stalled
	disrupted := !s.mgr.view.Leased || s.hangup.endEpoch != s.mgr.view.Map.Epoch
	abandoned := disrupted && !s.hangup.owesBacklog() || s.subs.tracks()
	hasWork := hasCommands && mayRun || s.backlog != nil || s.serial && s.mgr.exec.HasQueuedWrite(s)
	stay := hasWork && !abandoned && !s.hasBlockedCommand()
	if stay && !mayRun { // only the backlog runs, because later commands have overtaken it
		s.parked.unpark()
		s.finish()
	}
	s.backlog.schedule()
	s.mgr.anyReset = s.mgr.anyReset || stay
	return stay
}

// minClientTimeout is how long a client must have waited for a reply before its hangup counts as a timeout.
const minClientTimeout = 50 * time.Millisecond

// owesBacklog reports whether the session outlives a map change or the lease after a reset. A client that never waited
// for its replies will not retry, and commands that overtook its backlog may have run.
func (h *hangup) owesBacklog() bool { return h.s.backlog != nil && !h.gaveUp }

// CloseReset closes the sessions that OnReset has kept open. Call it when the cluster map changes or the lease lapses.
func (mgr *Manager) CloseReset() {
	if !mgr.anyReset {
		return
	}
	mgr.anyReset = false
	mgr.eachSession(func(s *Session) {
		if s.c.WasReset() && !s.hangup.owesBacklog() {
			s.c.CloseAfterFlush() // does not wait after a reset
		}
	})
}

// noteEnd records the hangup. unread means that the socket still has input, so the client may have sent until now.
func (h *hangup) noteEnd(unread bool) {
	s := h.s
	if h.seen() {
		return
	}
	h.endAt, h.endEpoch, h.endOffset = s.mgr.loop.Mono(), s.mgr.view.Map.Epoch, s.c.Written()
	if !s.out.empty() {
		h.endEpoch = s.out.inFlight.Epoch
		h.gaveUp = h.endAt-s.out.headSince >= minClientTimeout || s.subs.tracks()
		awaitedReplies := !unread && s.replyMode == command.ReplyOn && h.silence() >= minSilence
		h.timedOut = awaitedReplies && s.mgr.inSurge()
	}
}

// silence returns the time since the client's last input.
func (h *hangup) silence() time.Duration {
	return time.Duration(h.s.mgr.loop.Now()-h.s.flow.active) * time.Millisecond
}

// closeIfDone closes the connection after EOF, once every command is answered.
func (h *hangup) closeIfDone() {
	s := h.s
	if !h.eof || h.resuming {
		return
	}
	willResume := s.awaitsCommand() || s.flow.throttled() || s.queued || s.mem.awaitsInput
	if !willResume && s.out.empty() {
		s.c.CloseAfterFlush()
	}
}

// finish stops reading, and closes the connection after the pending replies.
func (s *Session) finish() {
	s.closing = true
	s.c.Pause()
	if s.out.empty() {
		s.c.CloseAfterFlush()
	}
}

// EndSessions begins a graceful shutdown: it disconnects the clients, and refuses new ones.
func (mgr *Manager) EndSessions() {
	mgr.shuttingDown = true
	mgr.DisconnectClients()
}

// DisconnectClients ends the current sessions. Backlogs drain, but no further command is run, and blocked commands are
// withdrawn. A connection closes once it has its outstanding replies, among them an element that was just popped.
func (mgr *Manager) DisconnectClients() {
	mgr.eachSession(func(s *Session) {
		s.parked.unpark()
		s.backlog.schedule()
		s.hangup.byServer = true
		s.finish()
		if s.hangup.withdrawBlocked(); s.serial && s.lastIsKeyless() {
			s.c.CloseAfterFlush() // SHUTDOWN, for example, is never answered
		}
	})
	mgr.req.Wake = true // retrying the held requests withdraws the blocking ones
}

func (h *hangup) withdrawBlocked() {
	if !h.s.serial {
		return
	}
	if p := h.s.mgr.req.Waits.Get(request.ID{Sink: h.s, Tag: h.s.waitTag}); p != nil {
		p.Withdraw()
	}
}

// Withdrawn implements request.Client. It drops the replies from tag on, and closes after the earlier ones.
func (s *Session) Withdrawn(tag uint32) {
	s.closing = true
	for pos := tag; pos != s.out.tail; pos++ {
		p := s.out.at(pos)
		s.out.bytes -= len(p.buf)
		p.mute, p.buf = true, p.buf[:0]
	}
	s.parked.unpark()
	s.backlog.dropFrom(tag)
	s.Complete(tag, nil)
}

// mustWithdraw reports whether a command blocks or consumes data, and so must not run late for a client that is gone.
func (h *hangup) mustWithdraw(args [][]byte) bool {
	row := h.s.mgr.shared.Table.Lookup(args)
	if row != nil && h.s.txn.inMulti() {
		return row.Op == command.OpExec && h.s.txn.multi.queue.Consumes()
	}
	valid := row != nil && row.ArityOK(len(args))
	return valid && (row.MayBlock(args) || row.Consumes(args))
}

// WithdrawalSink implements request.Client.
func (s *Session) WithdrawalSink() request.ReplySink { return withdrawalSink{s} }

// withdrawalSink receives the reply to a command that was on a peer when its client hung up. Values for the same
// session compare equal, so the session can still look the command up.
type withdrawalSink struct{ s *Session }

func (w withdrawalSink) Complete(tag uint32, reply []byte) {
	switch {
	case w.s.closed:
	case bytes.HasPrefix(reply, unservedReply), bytes.HasPrefix(reply, lostReply):
		w.s.Withdrawn(tag)
	case w.NeedsOutcome() && bytes.Equal(reply, request.TimedOut.Reply(w.s.caller.Proto)):
		// The timeout may be the 1 ms that WithMinTimeout substituted, which the client must not see.
		w.s.Withdrawn(tag)
	default:
		w.s.Complete(tag, reply)
	}
}

// NeedsOutcome implements request.OutcomeSink. A client that the server disconnects is still there, so it must get an
// element that a failed primary has popped for it.
func (w withdrawalSink) NeedsOutcome() bool {
	return w.s.hangup.byServer && !w.s.closed && !w.s.hangup.seen()
}

func (w withdrawalSink) Gone() bool { return w.s.closed }

func (w withdrawalSink) Requester(tag uint32) request.ID { return request.ID{Sink: w.s, Tag: tag} }

// Prefixes of the replies to a cancelled command, and to one that a failed primary may have served.
var unservedReply, lostReply = []byte("-UNBLOCKED "), []byte("-" + request.ErrLostWrite)

// CheckHeld returns whether a held request should run (Present), wait (Unknown) or be withdrawn (Absent). A
// non-blocking request always runs if later ones were dispatched, so that the pipeline has no gap.
func (s *Session) CheckHeld(row *command.Row, args [][]byte, tag uint32) router.Presence {
	switch {
	case row == nil:
		return router.Present
	case s.closing && row.MayBlock(args):
		return router.Absent // see Manager.DisconnectClients
	case !s.hangup.seen():
		return router.Present
	case row.MayBlock(args) || row.Consumes(args) && s.endsPipeline(tag):
		return s.hangup.presenceAt(tag)
	}
	return router.Present
}

// endsPipeline reports whether all requests after the one with that tag can be dropped, since none has been dispatched.
func (s *Session) endsPipeline(tag uint32) bool {
	if tag+1 == s.out.tail {
		return true
	}
	if s.hasBacklog() && order.Before(s.backlog.Entries()[0].Pos, tag) {
		return false
	}
	next := tag + 1
	for next != s.out.tail && s.backlog.holds(next) {
		next++
	}
	return next == s.out.tail || s.IsLast(tag)
}

// presenceAt is presence for a request that has a pending reply.
func (h *hangup) presenceAt(tag uint32) router.Presence {
	if who := h.presence(); who != router.Unknown || tag != h.s.out.head || h.s.c.Produced() > h.endOffset {
		return who
	}
	return router.Absent // no other reply could show that the client still reads
}
