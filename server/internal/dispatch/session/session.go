// Package session handles the connections of clients, and those on which other nodes forward requests. It never blocks
// the event loop. Start reading at [Session.Data], Session.run and Session.try. Some commands bypass
// try, under the rules in modes.go.
//
// A [Session] dispatches a client's commands one at a time, and sends the replies in request order, even if they arrive
// out of order (replyring.go). A request that must wait for earlier ones joins the backlog (backlog.go). Any other
// command that cannot run yet is parked (park.go), and later ones stay in the input buffer or the socket. Memory per
// client is bounded by the configured limits, however much the client sends or leaves unread (flow.go,
// unauthenticated.go), and that of all clients by the node's memory ledger (memory.go).
//
// A [Peer] is the connection of another node. Its requests have IDs, so replies may be sent in any order.
package session

import (
	"log/slog"

	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/dispatch/order"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
	"github.com/ringcache/ringcache/server/internal/dispatch/wait"
	"github.com/ringcache/ringcache/server/internal/netloop"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
	"github.com/ringcache/ringcache/server/resp"
)

// Session is one client connection on its event loop. It reads commands and runs them one at a time. Each of its
// components owns one aspect of the connection, and refers back to the session. An idle session owns no buffer.
type Session struct {
	mgr *Manager
	c   *netloop.Conn
	rd  resp.Reader

	backlog *backlog // nil unless a postponed request is unanswered
	out     output
	pushes  pushQueue
	txn     multiState
	subs    subscriptions
	monitor monitorState
	parked  parkedCommand
	long    longInput
	flow    flowControl
	hangup  hangup
	mem     clientMemory
	unauth  *unauthClient // nil once authenticated

	id           uint64
	caller       command.Caller
	replyMode    command.ReplyMode
	replyModeSet bool // the current command has set replyMode
	authed       bool
	closed       bool
	closing      bool // no further command is read: QUIT, or a protocol error
	serial       bool // the next command waits for all pending replies
	queued       bool // in Manager.ready
	running      bool // a command is being dispatched
	flags        sessionFlags
	waitTag      uint32     // tag of the last command that blocked
	wrote        slotGroups // slots written, for WAIT

	unrestricted bool // authenticated as a user who may do everything, so admit can be skipped
	backoff      batchBackoff

	created int64 // unix ms
	row     *command.Row
	details *sessionInfo // allocated on first use
}

func newSession(mgr *Manager, c *netloop.Conn, id uint64) *Session {
	s := &Session{mgr: mgr, c: c, id: id, caller: command.Caller{Proto: 2}, created: mgr.loop.Now()}
	s.out = output{s: s, replyRing: replyRing{window: initialWindow}, replySize: presumedReply}
	s.flow = flowControl{s: s, active: s.created}
	s.pushes.s, s.txn.s, s.subs.s, s.monitor.s, s.parked.s, s.long.s, s.hangup.s = s, s, s, s, s, s, s
	return s
}

type sessionFlags uint16

const (
	flagReadOnly sessionFlags = 1 << iota
	flagNoEvict
	flagShard        // commands such as DBSIZE cover only this node's slots
	flagSawInfo      // the client opened with INFO; see detectClusterCLI
	flagWakes        // retry the held requests at this session's next reply
	flagAction       // the next reply ends details.action
	flagAwaitsUsers  // the client connected before the node knew the users
	flagLoading      // the node was loading Redis's files when the client last logged in or sent a command
	flagUnconfirmed  // the client logged in while the node's users may have been out of date
	flagRevoked      // details.blocking is being cancelled, because its user has lost a right
	flagUnsynced     // the client has written since WAITAOF last confirmed its writes
	flagMayHaveLost  // a failure may have lost one of those writes
	flagMayLeadBatch // the request being routed has passed mayLeadBatch
	flagInProcess    // the client is the node itself; see inprocess.go
)

type sessionInfo struct {
	name, libName, libVer string
	capa                  string
	blocking              blockingCommand
	rdb                   command.RDBRequest
	action                *action // the operator action in flight
}

// setLimits applies the request size limits for the session's authentication state.
func (s *Session) setLimits() {
	s.syncAuthState()
	if !s.authed {
		s.rd.SetLimits(resp.PreAuthLimits)
		return
	}
	set := s.mgr.shared.Settings.Load()
	lim := resp.DefaultLimits
	lim.Bulk, lim.Buffer, lim.SkimArgs = set.MaxBulk, set.QueryBuffer, command.MaxLongReadArgs
	if s.inProcess() {
		liftLimits(&lim)
	}
	s.rd.SetLimits(lim)
}

// Data implements netloop.Handler. It runs the commands in p, or buffers them if the session must wait.
func (s *Session) Data(_ *netloop.Conn, p []byte) {
	s.mgr.view.RecheckLease()
	s.mgr.counters.Count[stats.BytesIn] += int64(len(p))
	s.flow.active = s.mgr.loop.Now()
	if s.long.value != nil {
		if p = s.long.value.Add(p); len(p) == 0 {
			s.checkMemory()
			return
		}
	}
	s.rd.Feed(p)
	s.subs.noteInput(len(p))
	idle := s.out.empty() && s.c.Backlog() == 0
	if s.blocked() {
		if !s.readsWhileBlocked() {
			s.c.Pause() // further input stays in the kernel until the session resumes
			s.flow.check()
		}
	} else {
		s.run()
		s.mgr.exec.Lookahead.Release()
		s.backlog.drainIfScheduled()
	}
	// The replies to a pipeline come from several nodes, and should share one write. They never wait for a later read.
	beganPipeline := idle && !s.out.empty() && !s.serial
	s.c.Cork(beganPipeline && s.mgr.view.Settings.BatchDelay > 0)
	s.mgr.counters.ChargeTime()
	s.rd.Keep()
	if s.admitInput(); !s.checkMemory() {
		return
	}
	s.long.receive()
	mayReadLong := s.unauth == nil && !s.mgr.req.Memory.Tight()
	inputGranted := s.mem.input > 0 && !s.blocked()
	s.c.ReadLong(s.long.value != nil || inputGranted || s.rd.Coming() >= netloop.LongInput && mayReadLong)
	if s.unauth != nil {
		s.unauth.afterRead()
	}
}

// readsWhileBlocked reports whether a session that cannot run commands accepts more input. It does so for a client that
// sends before it reads, to notice a disconnect during a blocked command, and to fence further subscriptions.
func (s *Session) readsWhileBlocked() bool {
	n := s.rd.Buffered()
	if s.flow.throttled() {
		return n < s.flow.inputLimit()
	}
	return n < maxInputWhileBlocked && (s.hasBlockedCommand() || s.subs.changing())
}

// blocked reports whether the next command has to wait for something.
func (s *Session) blocked() bool {
	waiting := s.parked.Why != wait.None || s.serial || s.mem.awaitsInput
	ending := s.closing || s.closed || s.c.Closed()
	return waiting || ending || s.flow.throttled() || s.out.full()
}

// resume runs the buffered commands, and reads the socket again only when they are done. Otherwise each waiting command
// of a pipeline would admit another read, and the buffer would grow without bound.
func (s *Session) resume() {
	s.backlog.schedule() // flow control may have stopped it
	if s.closed || s.awaitsCommand() || s.out.halfFull() {
		s.subs.settleFences() // do not delay other clients, or this one, while the session cannot run
		return
	}
	s.hangup.resuming = true
	s.run()
	s.mgr.exec.Lookahead.Release()
	s.hangup.resuming = false
	s.subs.settleFences()
	s.rd.Keep()
	s.admitInput()
	s.checkMemory()
	if !s.blocked() && !s.queued {
		s.c.Resume()
	}
	s.hangup.closeIfDone()
}

// awaitsCommand reports whether a command is parked, or must be answered before the next one runs.
func (s *Session) awaitsCommand() bool { return s.parked.Why != wait.None || s.serial }

// ReserveReply appends a pending reply, and returns its position for use as the request's tag.
func (s *Session) ReserveReply() uint32 {
	if s.out.empty() {
		s.out.inFlight.Reset(s.mgr.view.Map.Epoch, s.out.tail)
		s.out.headSince = s.mgr.loop.Mono()
	}
	pos := s.out.push()
	s.out.at(pos).mute = s.replyMode != command.ReplyOn
	return pos
}

// Complete implements request.ReplySink.
func (s *Session) Complete(pos uint32, reply []byte) {
	if s.out.complete(pos, reply); s.mem.steps != 0 || len(reply) >= notableReply {
		s.checkMemory()
	}
}

// drained is called when no reply is pending any more.
func (s *Session) drained() {
	s.out.shrink()
	s.closeBacklog()
	switch {
	case s.closing:
		s.c.CloseAfterFlush()
	case s.serial:
		s.serial = false
		s.endBlocking()
		s.mgr.enqueue(s)
	case s.parked.Why == wait.Order:
		s.mgr.enqueue(s)
	default:
		s.hangup.closeIfDone()
	}
}

// maxIdleRing is the largest reply ring, in entries, that a session keeps between pipelines.
const maxIdleRing = 64

// Gone implements request.ReplySink.
func (s *Session) Gone() bool { return s.closed }

// Requester implements request.ReplySink.
func (s *Session) Requester(tag uint32) request.ID { return request.ID{Sink: s, Tag: tag} }

// reject replies with an error to a command that did not run, and aborts an open MULTI.
func (s *Session) reject(row *command.Row, text string) {
	b := s.out.begin()
	w := resp.Writer{B: b, Proto: int(s.caller.Proto)}
	w.Error(text)
	s.mgr.counters.Commands.Reject(row, w.B[len(b):])
	s.out.end(w.B, len(b))
	if s.txn.inMulti() {
		s.txn.multi.aborted = true
	}
}

// Close implements netloop.Handler.
func (s *Session) Close(_ *netloop.Conn, err error) {
	s.closed = true
	s.abandonActions()
	if s.serial {
		s.mgr.router.Cancel(request.ID{Sink: s, Tag: s.waitTag}, request.ClientGone)
		if p := s.mgr.req.Waits.Get(request.ID{Sink: s.WithdrawalSink(), Tag: s.waitTag}); p != nil {
			p.Cancel(request.ClientGone)
		}
	}
	s.mgr.shared.clients.Add(-1)
	delete(s.mgr.withheld, s)
	s.dropAuthState()
	s.txn.unwatch()
	s.txn.endMulti()
	s.subs.leaveChannels()
	s.subs.settleFences()
	s.subs.endTracking()
	if n := s.inputBytes(); n > 0 && err != nil && !s.closing {
		s.logLimited(&s.mgr.shared.logDisconnect, slog.LevelInfo, "a client disconnected in the middle of a request", slog.Int("bytes", n), slog.Any("err", err))
	}
	s.releaseInput()
	s.pushes.dropPushes()
	if s.mem.holder != nil {
		s.mem.holder.Release()
	}
	for pos := s.out.head; pos != s.out.tail; pos++ {
		p := s.out.at(pos)
		if s.mgr.req.Buffers.Put(p.buf); p.zeroCopy != nil {
			p.zeroCopy.Release()
		}
	}
	s.out.replyRing, s.out.inFlight = replyRing{}, order.Pipeline{}
	s.closeBacklog()
	s.mgr.req.Queue.Remove(&s.parked.Entry)
	s.mgr.req.Queue.Remove(&s.flow.waiting)
}
