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
	"github.com/ringcache/ringcache/internal/longcopy"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/dispatch/executor"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
	"github.com/ringcache/ringcache/server/internal/dispatch/router"
	"github.com/ringcache/ringcache/server/internal/netloop"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
	"github.com/ringcache/ringcache/server/resp"
)

// Session is one client connection on its loop. It keeps the order of replies: a reply that is ready before its turn waits
// in places. An idle session owns no buffer.
type Session struct {
	l  *Manager
	c  *netloop.Conn
	rd resp.Reader

	places places
	routed uint64 // epoch of the map that the outstanding requests were routed by

	id      uint64
	caller  command.Caller
	mode    command.ReplyMode
	modeSet bool // the command that ran chose the mode
	authed  bool
	login   *stranger // until it is authed; else nil
	closed  bool
	ending  bool           // no further command is read: QUIT, or a protocol error
	shown   bool           // monitors have seen the command that is tried
	barrier bool           // a cluster-wide or slow command runs: the next one waits for its reply
	queued  bool           // in Loop.ready
	waitTag uint32         // of the last command that blocked
	gates   int32          // that hold its output
	gate    *executor.Gate // of this batch, if that is one of them
	flags   sessionFlags
	wrote   slotGroups // slots that it has written to

	long       longValue    // that the client is sending; nil = none
	monitoring *monitorList // of its loop, after MONITOR; else nil

	parking
	departure
	outflow
	transacting
	spreading
	listening

	created, active int64 // unix ms
	softSince       int64 // unix ms since when the output is over the soft limit; 0 = it is not
	row             *command.Row
	more            *sessionInfo // what few clients set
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
	s.active = s.l.ev.Now()
	if s.long != nil {
		if p = s.long.Add(p); len(p) == 0 {
			return
		}
	}
	s.rd.Feed(p)
	s.noteInput(len(p))
	if s.blocked() {
		if n := s.rd.Buffered(); n >= maxBehindFlood || !s.flooded && (n >= maxBehindWait || !s.waits() && !s.changing()) {
			s.c.Pause()
		} // what has arrived is kept; the rest stays in the kernel until the session may go on
	} else {
		s.run()
	}
	s.l.usage.ChargeTime()
	s.rd.Keep()
	s.receive()
	s.c.ReadLong(s.long != nil || s.rd.Lacks() > longRest)
	if s.login != nil {
		s.heard()
	}
}

// blocked reports whether the next command has to wait for something.
func (s *Session) blocked() bool {
	return s.park != notParked || s.barrier || s.ending || s.flooded || s.closed || s.c.Closed() || s.places.full()
}

// run works through the commands that have arrived until one must wait or none is left.
func (s *Session) run() {
	late, start := s.late(), s.c.Produced()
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
		if late && s.withdraws(cmd.Args) {
			switch s.presence() {
			case router.Absent:
				s.finish()
				return
			case router.Awaited:
				s.parkWith(cmd.Raw, parkDrain)
				return
			case router.Present:
				late = false
			}
		}
		s.l.own.StartAt(ended)
		if s.long != nil {
			s.execLong(cmd.Args, cmd.Raw)
		} else {
			s.exec(cmd.Args, cmd.Raw)
		}
		if ended = s.l.own.Ended(); s.c.Ease() {
			if ended = 0; !s.pace(start) {
				return
			}
		}
	}
}

// exec runs one command, or parks the session with it.
func (s *Session) exec(args [][]byte, raw []byte) {
	mode := s.mode
	if s.l.monitored() {
		s.show(args)
	}
	if why := s.try(args, raw); why == parkHold && (s.l.router.InVain() || s.l.router.Busy(s.wanted(raw))) {
		s.refuse(raw)
	} else if why != notParked {
		s.parkWith(raw, why)
		return
	}
	s.ran(mode)
	s.checkOutput()
}

// ran follows a command that was run in that mode: CLIENT REPLY SKIP silences one only.
func (s *Session) ran(mode command.ReplyMode) {
	if mode == command.ReplySkip && !s.modeSet {
		s.mode = command.ReplyOn
	}
	s.modeSet, s.shown = false, false
}

// resume goes on with what had arrived while the session could not run. Only a session that is through with it is read again:
// else each command of a pipeline that makes the next one wait would let in another read of it, and all would gather here.
func (s *Session) resume() {
	if s.closed || s.park != notParked || s.barrier || s.places.halfFull() {
		s.settleFences() // it may be parked behind its own fence, or blocked for long
		return
	}
	s.resuming = true
	s.run()
	s.resuming = false
	s.settleFences()
	s.rd.Keep()
	if !s.blocked() && !s.queued {
		s.c.Resume()
	}
	s.over()
}

// minReplyRoom is the room, in bytes, that a reply finds in its output: most need no more, and then nothing has to grow.
const minReplyRoom = 128

// begin answers the buffer for a local reply: the connection's own when nothing is outstanding, else that of the last place.
func (s *Session) begin() []byte {
	if s.places.empty() {
		s.c.Reserve(minReplyRoom)
		return s.c.Out
	}
	if p := s.places.last(s.l.own.Gate); p != nil && !s.endsWithPush() {
		return p.buf
	}
	pos := s.places.push()
	p := s.places.at(pos)
	p.done, p.buf = true, s.l.req.Buffers.Get()
	return p.buf
}

// end takes back the buffer of begin with the reply appended; start is its length before.
func (s *Session) end(b []byte, start int) { s.give(b, start, s.mode != command.ReplyOn) }

// give is end, and drops the reply where the client asked for none.
func (s *Session) give(b []byte, start int, mute bool) {
	if mute {
		b = b[:start]
	}
	s.l.usage.Count[stats.BytesOut] += int64(len(b) - start)
	if s.places.empty() {
		s.c.Out = b
		s.c.Dirty()
		return
	}
	s.places.last(s.l.own.Gate).buf = b
	s.places.bytes += len(b) - start
}

// endHeld is end for a reply that waits for this batch's gate.
func (s *Session) endHeld(b []byte, start int) {
	if s.mode != command.ReplyOn {
		s.end(b, start)
		return
	}
	g := s.l.own.Gate
	if s.places.empty() {
		s.c.Hold(s.c.Produced()) // c.Out ends where the reply begins
		s.holdBy(g)
	} else if p := s.places.last(g); p.done {
		p.done, p.gate = false, g
		g.HoldPlace(s, s.places.tail-1)
	}
	s.end(b, start)
}

// Owe reserves the place of a reply that comes later and answers its position.
func (s *Session) Owe() uint32 {
	if s.places.empty() {
		s.routed = s.l.view.Map.Epoch
	}
	pos := s.places.push()
	s.places.at(pos).mute = s.mode != command.ReplyOn
	return pos
}

// Complete implements request.Taker: the reply for the place pos has come.
func (s *Session) Complete(pos uint32, reply []byte) { s.complete(pos, reply, false) }

// Keep implements request.Keeper.
func (s *Session) Keep(pos uint32, reply []byte) { s.complete(pos, reply, true) }

// complete takes a reply; own: nobody else uses its bytes.
func (s *Session) complete(pos uint32, reply []byte, own bool) {
	if s.closed {
		return
	}
	p := s.places.at(pos)
	if p.apart {
		s.apartEnded(pos)
	}
	if s.flags&flagWakes != 0 {
		s.flags &^= flagWakes
		s.l.req.Wake = true
	}
	if p.mute {
		reply = nil
	}
	s.l.usage.Count[stats.BytesOut] += int64(len(reply))
	before := s.places.halfFull()
	s.places.learn(len(reply), s.mayLead()/2, before && pos == s.places.head)
	if pos != s.places.head {
		if !own {
			reply = longcopy.Append(s.l.req.Buffers.Get(), reply)
		}
		p.buf, p.done, p.mute = reply, true, false
		s.places.bytes += len(reply)
		return
	}
	if own && cap(s.c.Out) == 0 {
		s.c.Out = reply
	} else {
		s.c.Reserve(len(reply))
		s.c.Out = longcopy.Append(s.c.Out, reply)
	}
	*p = place{}
	s.places.head++
	s.advance(before)
}

// holdBy has the gate of this batch hold the output.
func (s *Session) holdBy(g *executor.Gate) {
	if s.gate == g {
		return
	}
	s.gate = g
	s.gates++
	g.Hold(s)
}

// GateClosed answers where the output ends now: up to there the gate of this batch holds it.
func (s *Session) GateClosed() (end int64) {
	s.gate = nil
	return s.c.Produced()
}

// GateOpened gives the output up to end, or all if no other gate holds it. With an error it closes the connection.
func (s *Session) GateOpened(end int64, lost error) {
	s.gates--
	switch {
	case lost != nil:
		s.c.Close(lost)
	case s.closed:
	case s.gates > 0:
		s.c.Release(end)
	default:
		s.c.Release(s.c.Produced())
	}
}

// PlaceReady is told that the local reply at pos may leave when it is its turn. With an error it closes the connection.
func (s *Session) PlaceReady(pos uint32, lost error) {
	if lost != nil {
		s.c.Close(lost)
	}
	if lost != nil || s.closed {
		return
	}
	p := s.places.at(pos)
	p.done, p.gate = true, nil
	if pos == s.places.head {
		s.advance(s.places.halfFull())
	}
}

// advance gives the replies whose turn it is; before is whether the places were half full.
func (s *Session) advance(before bool) {
	for {
		if s.listens != nil {
			s.givePushes()
		}
		if s.places.empty() || !s.places.at(s.places.head).done {
			break
		}
		p := s.places.at(s.places.head)
		if p.lent != nil {
			s.places.bytes -= p.lent.Len()
			s.c.Lend(p.lent)
		}
		s.c.Reserve(len(p.buf))
		s.c.Out = longcopy.Append(s.c.Out, p.buf)
		s.places.bytes -= len(p.buf)
		s.l.req.Buffers.Put(p.buf)
		*p = place{}
		s.places.head++
	}
	s.c.Dirty()
	s.checkOutput()
	if before && !s.places.halfFull() {
		s.l.enqueue(s)
	}
	if s.places.empty() {
		s.drained()
	}
}

// drained follows the last outstanding reply.
func (s *Session) drained() {
	if s.places.rest(); s.listens != nil {
		s.listens.series = series{}
	}
	switch {
	case s.ending:
		s.c.CloseAfterFlush()
	case s.barrier:
		s.barrier = false
		s.l.enqueue(s)
	case s.park == parkDrain:
		s.l.req.Wake = true
	default:
		s.over()
	}
}

// idlePlaces is the size up to which a session keeps its ring of places for the next pipeline.
const idlePlaces = 64

// Gone implements request.Taker.
func (s *Session) Gone() bool { return s.closed }

// By implements request.Taker.
func (s *Session) By(tag uint32) request.ID { return request.ID{To: s, Tag: tag} }

// Shares implements request.Taker.
func (s *Session) Shares() bool { return false }

func (s *Session) protocolError(err error) {
	s.tell(&s.l.node.broken, slog.LevelWarn, "protocol error, closing the connection", slog.Any("err", err))
	s.l.usage.Count[stats.ProtocolErrors]++
	b := s.begin()
	w := resp.Writer{B: b, Proto: int(s.caller.Proto)}
	w.Error("ERR " + err.Error())
	s.end(w.B, len(b))
	s.finish()
}

// reject answers a command that was refused before it ran.
func (s *Session) reject(row *command.Row, text string) {
	b := s.begin()
	w := resp.Writer{B: b, Proto: int(s.caller.Proto)}
	w.Error(text)
	s.l.usage.Commands.Reject(row, w.B[len(b):])
	s.end(w.B, len(b))
	if s.inMulti() {
		s.multi.broken = true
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
	s.unwatch()
	s.endMulti()
	s.leaveChannels()
	s.settleFences()
	s.endTracking()
	if n := s.held(); n > 0 && err != nil && !s.ending {
		s.tell(&s.l.node.left, slog.LevelInfo, "a client went away in the middle of a request", slog.Int("bytes", n), slog.Any("err", err))
	}
	s.rd.Release()
	if s.long != nil {
		s.long.Discard()
		s.long = nil
	}
	for pos := s.places.head; pos != s.places.tail; pos++ {
		p := s.places.at(pos)
		if s.l.req.Buffers.Put(p.buf); p.lent != nil {
			p.lent.End()
		}
	}
	s.places, s.apart = places{}, nil
	if s.leavePause(); s.park != notParked {
		s.l.req.Wake = true // it leaves the list of parked ones there
	}
}
