// Package session serves those who ask: clients, and other nodes for theirs.
//
// A [Session] is the connection of a client. It runs one command after the other, here or at the owners of the keys, and gives the replies in the same order. A reply
// that is ready before its turn waits in a place (places.go). A command that cannot run yet is parked (park.go), and those behind it wait in the buffer of the
// connection or at the client. So nobody can make a node keep more than the limits say, however much is sent or left unread (flow.go, strangers.go).
//
// A [Peer] is the connection of another node. Its requests have ids, so that their replies may leave in any order.
package session

import (
	"log/slog"

	"github.com/ringcache/ringcache/internal/clock"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
	"github.com/ringcache/ringcache/server/internal/dispatch/router"
	"github.com/ringcache/ringcache/server/internal/netloop"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
	"github.com/ringcache/ringcache/server/resp"
)

// Session is one client connection on its event loop. It reads commands and runs them one at a time. Each of its
// components owns one aspect of the connection, and refers back to the session. An idle session owns no buffer.
type Session struct {
	l  *Manager
	c  *netloop.Conn
	rd resp.Reader

	out     output
	pushes  pushQueue
	txn     multiState
	subs    subscriptions
	monitor monitorState
	parked  parkedCommand
	long    longInput
	flow    flowControl
	hangup  hangup
	login   *stranger // until it is authed; else nil

	id      uint64
	caller  command.Caller
	mode    command.ReplyMode
	modeSet bool // the command that ran chose the mode
	authed  bool
	closed  bool
	ending  bool // no further command is read: QUIT, or a protocol error
	barrier bool // a cluster-wide or slow command runs: the next one waits for its reply
	queued  bool // in Loop.ready
	flags   sessionFlags
	waitTag uint32     // of the last command that blocked
	wrote   slotGroups // slots that it has written to

	created int64 // unix ms
	row     *command.Row
	more    *sessionInfo // what few clients set
}

func newSession(l *Manager, c *netloop.Conn, id uint64) *Session {
	s := &Session{l: l, c: c, id: id, caller: command.Caller{Proto: 2}, created: l.ev.Now()}
	s.out = output{s: s, places: places{most: firstPlaces}}
	s.flow = flowControl{s: s, active: s.created}
	s.pushes.s, s.txn.s, s.subs.s, s.monitor.s, s.parked.s, s.long.s, s.hangup.s = s, s, s, s, s, s, s
	return s
}

type sessionFlags uint8

const (
	flagReadOnly sessionFlags = 1 << iota
	flagNoEvict
	flagShard  // it asks for this node's own slots, where a command is about a whole node: see server/shard.go
	flagOpened // see opens
	flagWakes  // see WakeAtReply
)

// sessionInfo is what a client told about itself.
type sessionInfo struct{ name, libName, libVer, user string }

// setLimits gives the reader the bounds that fit whether the client has logged in.
func (s *Session) setLimits() {
	s.meet()
	if !s.authed {
		s.rd.SetLimits(resp.PreAuthLimits)
		return
	}
	set := s.l.node.Settings.Load()
	lim := resp.DefaultLimits
	lim.Bulk, lim.Buffer = set.MaxBulk, set.QueryBuffer
	s.rd.SetLimits(lim)
}

// longRest is how many bytes a request must lack for more of it to be read at a time.
const longRest = 128 << 10

// Data implements front.Handler: the client has sent something.
func (s *Session) Data(_ *netloop.Conn, p []byte) {
	s.l.view.Renew()
	s.l.usage.Count[stats.BytesIn] += int64(len(p))
	s.flow.active = s.l.ev.Now()
	if s.long.value != nil {
		if p = s.long.value.Add(p); len(p) == 0 {
			return
		}
	}
	s.rd.Feed(p)
	s.subs.noteInput(len(p))
	if s.blocked() {
		if n := s.rd.Buffered(); n >= maxBehindFlood || !s.flow.flooded && (n >= maxBehindWait || !s.waits() && !s.subs.changing()) {
			s.c.Pause()
		} // what has arrived is kept; the rest stays in the kernel until the session may go on
	} else {
		s.run()
	}
	s.l.usage.ChargeTime()
	s.rd.Keep()
	s.long.receive()
	s.c.ReadLong(s.long.value != nil || s.rd.Lacks() > longRest)
	if s.login != nil {
		s.login.heard()
	}
}

// blocked reports whether the next command has to wait for something.
func (s *Session) blocked() bool {
	return s.parked.why != notParked || s.barrier || s.ending || s.flow.flooded || s.closed || s.c.Closed() || s.out.full()
}

// run works through the commands that have arrived until one must wait or none is left.
func (s *Session) run() {
	late, start := s.hangup.late(), s.c.Produced()
	var ended clock.Ticks // of the command before, if nothing else has been done since
	for known := 0; !s.blocked(); known-- {
		if known == 0 {
			known, ended = s.l.own.LookAhead(&s.rd, s.caller.DB), 0
		}
		cmd, ok, err := s.rd.Next()
		if err != nil {
			s.protocolError(err)
			return
		}
		if !ok {
			return
		}
		if late && s.hangup.withdraws(cmd.Args) {
			switch s.hangup.presence() {
			case router.Absent:
				s.finish()
				return
			case router.Awaited:
				s.parked.parkWith(cmd.Raw, parkDrain)
				return
			case router.Present:
				late = false
			}
		}
		s.l.own.StartAt(ended)
		if s.long.value != nil {
			s.long.execLong(cmd.Args, cmd.Raw)
		} else {
			s.exec(cmd.Args, cmd.Raw)
		}
		if ended = s.l.own.Ended(); s.c.Ease() {
			if ended = 0; !s.flow.pace(start) {
				return
			}
		}
	}
}

// exec runs one command, or parks the session with it.
func (s *Session) exec(args [][]byte, raw []byte) {
	mode := s.mode
	if s.l.monitored() {
		s.monitor.show(args)
	}
	if why := s.try(args, raw); why == parkHold && (s.l.router.InVain() || s.l.router.Busy(s.txn.wanted(raw))) {
		s.parked.refuse(raw)
	} else if why != notParked {
		s.parked.parkWith(raw, why)
		return
	}
	s.ran(mode)
	s.out.checkOutput()
}

// ran follows a command that was run in that mode: CLIENT REPLY SKIP silences one only.
func (s *Session) ran(mode command.ReplyMode) {
	if mode == command.ReplySkip && !s.modeSet {
		s.mode = command.ReplyOn
	}
	s.modeSet, s.monitor.shown = false, false
}

// resume goes on with what had arrived while the session could not run. Only a session that is through with it is read again:
// else each command of a pipeline that makes the next one wait would let in another read of it, and all would gather here.
func (s *Session) resume() {
	if s.closed || s.parked.why != notParked || s.barrier || s.out.halfFull() {
		s.subs.settleFences() // it may be parked behind its own fence, or blocked for long
		return
	}
	s.hangup.resuming = true
	s.run()
	s.hangup.resuming = false
	s.subs.settleFences()
	s.rd.Keep()
	if !s.blocked() && !s.queued {
		s.c.Resume()
	}
	s.hangup.over()
}

// Owe reserves the place of a reply that comes later and answers its position.
func (s *Session) Owe() uint32 {
	if s.out.empty() {
		s.out.routed = s.l.view.Map.Epoch
	}
	pos := s.out.push()
	s.out.at(pos).mute = s.mode != command.ReplyOn
	return pos
}

// Complete implements request.Taker: the reply for the place pos has come.
func (s *Session) Complete(pos uint32, reply []byte) { s.out.complete(pos, reply, false) }

// Keep implements request.Keeper.
func (s *Session) Keep(pos uint32, reply []byte) { s.out.complete(pos, reply, true) }

// drained follows the last outstanding reply.
func (s *Session) drained() {
	if s.out.rest(); s.subs.listens != nil {
		s.subs.listens.series = series{}
	}
	switch {
	case s.ending:
		s.c.CloseAfterFlush()
	case s.barrier:
		s.barrier = false
		s.l.enqueue(s)
	case s.parked.why == parkDrain:
		s.l.req.Wake = true
	default:
		s.hangup.over()
	}
}

// idlePlaces is the size up to which a session keeps its ring of places for the next pipeline.
const idlePlaces = 64

// Gone implements request.Taker.
func (s *Session) Gone() bool { return s.closed }

// By implements request.Taker.
func (s *Session) By(tag uint32) request.ID { return request.ID{To: s, Tag: tag} }

func (s *Session) protocolError(err error) {
	s.tell(&s.l.node.broken, slog.LevelWarn, "protocol error, closing the connection", slog.Any("err", err))
	s.l.usage.Count[stats.ProtocolErrors]++
	s.out.answer(request.ErrorReply("ERR " + err.Error()))
	s.finish()
}

// reject answers a command that was refused before it ran.
func (s *Session) reject(row *command.Row, text string) {
	b := s.out.begin()
	w := resp.Writer{B: b, Proto: int(s.caller.Proto)}
	w.Error(text)
	s.l.usage.Commands.Reject(row, w.B[len(b):])
	s.out.end(w.B, len(b))
	if s.txn.inMulti() {
		s.txn.multi.broken = true
	}
}

// Close implements front.Handler.
func (s *Session) Close(_ *netloop.Conn, err error) {
	s.closed = true
	if s.barrier {
		s.l.router.Cancel(request.ID{To: s, Tag: s.waitTag}, request.ClientGone)
		if p := s.l.req.Waits.Get(request.ID{To: s.Leaving(), Tag: s.waitTag}); p != nil {
			p.Cancel(request.ClientGone)
		}
	}
	s.l.node.clients.Add(-1)
	s.forget()
	s.txn.unwatch()
	s.txn.endMulti()
	s.subs.leaveChannels()
	s.subs.settleFences()
	s.subs.endTracking()
	if n := s.held(); n > 0 && err != nil && !s.ending {
		s.tell(&s.l.node.left, slog.LevelInfo, "a client went away in the middle of a request", slog.Int("bytes", n), slog.Any("err", err))
	}
	s.rd.Release()
	if s.long.value != nil {
		s.long.value.Discard()
		s.long.value = nil
	}
	for pos := s.out.head; pos != s.out.tail; pos++ {
		p := s.out.at(pos)
		if s.l.req.Buffers.Put(p.buf); p.lent != nil {
			p.lent.End()
		}
	}
	s.out.places, s.out.apart = places{}, nil
	if s.parked.leavePause(); s.parked.why != notParked {
		s.l.req.Wake = true // it leaves the list of parked ones there
	}
}
