package session

import (
	"bytes"
	"slices"
	"time"

	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
	"github.com/ringcache/ringcache/server/internal/dispatch/router"
	"github.com/ringcache/ringcache/server/internal/netloop"
)

// How a session ends.
//
// A client may send its commands, shut its side, and read until the end: all is run and answered, and then the connection is closed. But a
// client that has gone looks the same. What it must not do then is to take something out: a job that is pushed while a slot is being failed
// over would go to a worker that has left long ago. So a command that takes something, or waits for a key, is withdrawn once its client sends no more:
//
//	where it waits for a key at once, as in Redis; a peer at which it waits is told
//	where it is on its way to a peer the peer is told behind it: it is served at once or not at all
//	where it is held when its slot is served again
//	where it is queued behind others when its turn comes, if that is late: see late
//
// The session then ends with the last reply before that command. A client that has taken a reply since its end is there, however: only its sending side is shut.
// What would be late for one that has gone is then run, as everything else is.

// hangup tracks a client that has closed or half-closed its connection, and decides which of its commands still run.
type hangup struct {
	s *Session

	eof      bool          // all that it sent has been read
	shut     bool          // or not all of it yet
	endAt    time.Duration // monotonic: when that was seen, or when it was last worked on what had come
	endBy    uint64        // epoch of the map by which that was done
	endTo    int64         // offset up to which replies had been written when its end was seen
	reads    bool          // it has taken replies since: only its sending side is shut
	resuming bool          // what it has sent is being run: there may be more of it
}

// seen reports whether the client has stopped sending.
func (h *hangup) seen() bool { return h.eof || h.shut }

// promptness is how long the next command of a pipeline may wait after its client's end so that it still counts as run at once, as Redis runs it. A failover is told by
// the map; this is for a node that hangs and comes back.
const promptness = time.Second

// late reports whether a client sends no more, and what it has sent was held up since. It is asked when work on that goes on.
func (h *hangup) late() bool {
	if !h.seen() || h.reads {
		return false
	}
	now := h.s.l.ev.Mono()
	late := h.endBy != h.s.l.view.Map.Epoch || now-h.endAt > promptness
	if !late {
		h.endAt = now
	}
	return late
}

// presence looks whether the client is there, so that what is late may be run all the same. One that has closed its socket takes nothing more.
func (h *hangup) presence() router.Presence {
	if h.reads {
		return router.Present
	}
	upTo, ok := h.s.c.Taken()
	switch {
	case ok && upTo > h.endTo:
		h.reads = true
		return router.Present
	case ok && (h.s.c.Produced() > h.endTo || !h.s.out.empty()):
		return router.Awaited
	}
	return router.Absent
}

// Ended implements front.Ender: the client has sent its last command, and may wait for replies yet.
func (s *Session) Ended(*netloop.Conn) bool {
	s.hangup.noteEnd()
	s.hangup.eof = true
	s.parked.leavePause()
	s.hangup.leaveWaiting()
	s.hangup.over()
	return true
}

// Shut implements front.ShutWatcher.
func (s *Session) Shut(*netloop.Conn) {
	s.hangup.noteEnd()
	s.hangup.shut = true
	s.parked.leavePause()
	s.hangup.leaveWaiting()
}

func (h *hangup) noteEnd() {
	s := h.s
	if h.seen() {
		return
	}
	h.endAt, h.endBy, h.endTo = s.l.ev.Mono(), s.l.view.Map.Epoch, s.c.Written()
	if !s.out.empty() {
		h.endBy = s.out.routed
	}
}

// over closes the connection of a client that sends no more once all it has sent is answered.
func (h *hangup) over() {
	s := h.s
	if h.eof && !h.resuming && s.parked.why == notParked && !s.barrier && !s.flow.flooded && !s.queued && s.out.empty() {
		s.c.CloseAfterFlush()
	}
}

// finish ends the session once all it is owed has left.
func (s *Session) finish() {
	s.ending = true
	s.c.Pause()
	if s.out.empty() {
		s.c.CloseAfterFlush()
	}
}

// EndSessions begins a graceful shutdown. No further command is run, and blocked commands are withdrawn. A
// connection closes once it has its outstanding replies, among them an element that was popped for it a moment ago.
func (l *Manager) EndSessions() {
	l.ending = true
	for _, s := range slices.Concat(l.parked, l.paused) {
		s.parked.unparked()
	}
	l.parked, l.paused = nil, nil
	l.eachSession(func(s *Session) {
		s.finish()
		if s.hangup.leaveWaiting(); s.barrier && s.standsBy() {
			s.c.CloseAfterFlush() // SHUTDOWN, for one, is never answered
		}
	})
	l.req.Wake = true // for held requests
}

// leaveWaiting withdraws the command that the session waits for: its client sends no more.
func (h *hangup) leaveWaiting() {
	if !h.s.barrier {
		return
	}
	if p := h.s.l.req.Waits.Get(request.ID{To: h.s, Tag: h.s.waitTag}); p != nil {
		p.Leave()
	}
}

// Withdrawn implements request.Client: it ends the session in place of a reply: nothing more is run, and what it was owed before leaves.
func (s *Session) Withdrawn(tag uint32) {
	s.ending = true
	for pos := tag; pos != s.out.tail; pos++ {
		p := s.out.at(pos)
		s.out.bytes -= len(p.buf)
		p.mute, p.buf = true, p.buf[:0]
	}
	s.Complete(tag, nil)
}

// withdraws reports whether a command is not to be run any more for a client that went while it was held up.
func (h *hangup) withdraws(args [][]byte) bool {
	row := h.s.l.node.Table.Lookup(args)
	if row != nil && h.s.txn.inMulti() {
		return row.Op == command.OpExec && h.s.txn.multi.queue.Takes()
	}
	return row != nil && row.ArityOK(len(args)) && (row.Waits(args) || row.Takes(args))
}

// Leaving implements request.Client.
func (s *Session) Leaving() request.ReplySink { return leaving{s} }

// leaving takes the reply to a command that was at a peer when its client sent no more. Those of one session are equal, so the session finds the command again.
type leaving struct{ s *Session }

// Complete implements request.Taker.
func (v leaving) Complete(tag uint32, reply []byte) {
	switch {
	case v.s.closed:
	case bytes.HasPrefix(reply, unservedReply), bytes.HasPrefix(reply, lostReply):
		v.s.Withdrawn(tag)
	case v.Insists() && bytes.Equal(reply, request.TimedOut.Reply(v.s.caller.Proto)): // the timeout may not be the client's
		v.s.Withdrawn(tag)
	default:
		v.s.Complete(tag, reply)
	}
}

// Insists implements request.Insister. In a graceful shutdown the client is still there, so it must get an element that
// a failed primary has popped for it.
func (v leaving) Insists() bool { return v.s.l.ending && !v.s.closed && !v.s.hangup.seen() }

// Gone implements request.Taker.
func (v leaving) Gone() bool { return v.s.closed }

// By implements request.Taker.
func (v leaving) By(tag uint32) request.ID { return request.ID{To: v.s, Tag: tag} }

// How the replies begin to what was withdrawn, and to what may have been served by an owner that failed.
var unservedReply, lostReply = []byte("-UNBLOCKED "), []byte("-" + request.ErrLostWrite)

// Held decides on a request of the session that is held: whether it is run, goes on being held, or is withdrawn. One that does not wait for a key
// is run where others have been sent behind it: those are run, and it must not be left out.
func (s *Session) Held(row *command.Row, args [][]byte, tag uint32) router.Presence {
	switch {
	case row == nil:
		return router.Present
	case s.ending && row.Waits(args):
		return router.Absent // the node shuts down: see Loop.EndSessions
	case !s.hangup.seen():
		return router.Present
	case row.Waits(args) || row.Takes(args) && tag+1 == s.out.tail:
		if who := s.hangup.presence(); who != router.Awaited || tag != s.out.head || s.c.Produced() > s.hangup.endTo {
			return who
		}
		return router.Absent // no other reply is on its way
	}
	return router.Present
}
