package session

import (
	"time"

	"github.com/ringcache/ringcache/server/internal/netloop"
)

// How far a session runs ahead of its client.
//
// A client that sends a long pipeline and reads the replies has them as fast as it takes them, and no faster: else a pipeline of a few kilobytes would fill the node's memory with
// replies, hold up all other clients while they are made, and have a client cut off by its output limit although it reads. So the next command waits while much is unread.
//
// A client may also send all of its commands before it reads any reply. So it is read on, up to maxBehindFlood. Beyond that it would wait for ever, so one that has taken nothing for a
// second is given more at each look, until it reads or is over its limit. One that can send, or has sent all, has only to read: if it hangs, it costs no more.

// flowControl pauses a session whose client does not read its replies, and tracks when the client was last active.
type flowControl struct {
	s *Session

	flooded bool          // much is unread: the next command waits
	listed  bool          // in Loop.flooded
	ahead   int           // bytes that may be unread, for a client that took none; 0 = as usual
	unread  int           // bytes that were unread when it last took some, or at the last look
	taken   time.Duration // monotonic: when that was

	active    int64 // unix ms of the last input
	written   int64 // offset up to which replies had been written when the session was last looked at
	writtenAt int64 // unix ms: when that was found to be more than before
}

const (
	// MaxAhead is how many bytes of replies a client may have unread before its next command waits. One that reads never notices: its own system's buffers are smaller.
	MaxAhead = 4 << 20
	// maxBehindFlood is how many bytes of requests are taken meanwhile.
	maxBehindFlood = 512 << 10
	// TakesNothing is how long a client takes no reply until it counts as one that will not before it has sent all.
	TakesNothing = time.Second
	// maxAheadStep bounds by how much more a client gets at each look that takes nothing: what it makes others wait for at once.
	maxAheadStep = 32 << 20
	// maxTurn is how many bytes of replies one session makes before others get their turn.
	maxTurn = 4 << 20
)

// mayLead is how many bytes may be unread before the next command waits: not so many that a client which reads comes near its limits.
func (fc *flowControl) mayLead() int {
	if fc.ahead > 0 {
		return fc.ahead
	}
	most := MaxAhead
	for _, limit := range []int{fc.s.l.view.Settings.OutputHard, fc.s.l.view.Settings.OutputSoft} {
		if limit > 0 {
			most = min(most, limit/2)
		}
	}
	return most
}

// pace follows a command with much output unread or just written, and reports whether the session goes on with the next. start is where its turn began.
func (fc *flowControl) pace(start int64) bool {
	s := fc.s
	if n := s.c.Backlog(); n > fc.mayLead() {
		fc.flooded, fc.unread, fc.taken = true, n, s.l.ev.Mono()
		if !fc.listed {
			fc.listed = true
			s.l.flooded = append(s.l.flooded, s)
		}
		if s.rd.Buffered() < maxBehindFlood {
			s.c.Resume()
		}
		return false
	}
	if s.c.Produced()-start <= maxTurn {
		return true
	}
	s.c.Pause() // until it is through with what has come
	s.l.enqueue(s)
	return false
}

// check looks whether a session that waits for its client may go on.
func (fc *flowControl) check() {
	s := fc.s
	if !fc.flooded {
		return
	}
	n := s.c.Backlog()
	if n < fc.unread {
		fc.active = s.l.ev.Now() // it is not idle, though it sends nothing
	}
	switch {
	case n == 0, n <= fc.mayLead()/2 && fc.ahead == 0:
		fc.ahead = 0
	case n < fc.unread:
		fc.unread, fc.taken = n, s.l.ev.Mono()
		return
	case !s.c.Paused() || s.hangup.seen(): // it is not held up in sending
		return
	case fc.ahead == 0 && s.l.ev.Mono()-fc.taken < TakesNothing:
		return
	default:
		fc.ahead = n + min(max(n, MaxAhead), maxAheadStep)
	}
	fc.flooded = false
	s.l.enqueue(s)
}

// idleSince is when the client last sent or took something, in unix ms; now is when it is asked. It is to be asked again and again, as it is found out that way. A client that takes
// a long reply over a slow network is not idle.
func (fc *flowControl) idleSince(now int64) int64 {
	if n := fc.s.c.Written(); n != fc.written {
		fc.written, fc.writtenAt = n, now
	}
	return max(fc.active, fc.writtenAt)
}

// CheckFlooded looks at the sessions that wait for their clients.
func (l *Manager) CheckFlooded() {
	list := l.flooded
	l.flooded = l.flooded[:0]
	for _, s := range list {
		s.flow.check()
		if s.flow.listed = s.flow.flooded && !s.closed; s.flow.listed {
			l.flooded = append(l.flooded, s)
		}
	}
	clear(list[len(l.flooded):])
}

// Drained implements front.Handler.
func (s *Session) Drained(*netloop.Conn) {
	s.flow.ahead = 0
	s.flow.check()
}

// State is a snapshot of a session's buffers and flow control.
type State struct {
	Unread int  // bytes of replies that the client has not taken
	Unrun  int  // bytes of requests that have come, and wait
	Owed   int  // replies that wait, for another node or for one before them
	Kept   int  // bytes of those that are ready
	Full   bool // no more is asked for until some have left
	Ended  bool // all that the client will ever send has come
	Shut   bool // it sends no more, but not all has been read
}

// State returns the current state. It must be called on the loop.
func (s *Session) State() State {
	return State{s.c.Backlog(), s.rd.Buffered(), s.out.len(), s.out.bytes, s.out.full(), s.hangup.eof, s.hangup.shut}
}

// Backdate moves the client's activity into the past. Tests that need real sockets use it instead of virtual time.
func (s *Session) Backdate(by time.Duration) {
	s.flow.active -= by.Milliseconds()
	s.flow.taken -= by
	if s.login != nil {
		s.login.since -= by.Milliseconds()
	}
}
