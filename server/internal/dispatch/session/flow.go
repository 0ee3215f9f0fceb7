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

// outflow is a session's part in this.
type outflow struct {
	flooded bool          // much is unread: the next command waits
	listed  bool          // in Loop.flooded
	ahead   int           // bytes that may be unread, for a client that took none; 0 = as usual
	unread  int           // bytes that were unread when it last took some, or at the last look
	taken   time.Duration // monotonic: when that was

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
func (s *Session) mayLead() int {
	if s.ahead > 0 {
		return s.ahead
	}
	most := MaxAhead
	for _, limit := range []int{s.l.view.Settings.OutputHard, s.l.view.Settings.OutputSoft} {
		if limit > 0 {
			most = min(most, limit/2)
		}
	}
	return most
}

// pace follows a command with much output unread or just written, and reports whether the session goes on with the next. start is where its turn began.
func (s *Session) pace(start int64) bool {
	if n := s.c.Backlog(); n > s.mayLead() {
		s.flooded, s.unread, s.taken = true, n, s.l.ev.Mono()
		if !s.listed {
			s.listed = true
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

// flow looks whether a session that waits for its client may go on.
func (s *Session) flow() {
	if !s.flooded {
		return
	}
	n := s.c.Backlog()
	if n < s.unread {
		s.active = s.l.ev.Now() // it is not idle, though it sends nothing
	}
	switch {
	case n == 0, n <= s.mayLead()/2 && s.ahead == 0:
		s.ahead = 0
	case n < s.unread:
		s.unread, s.taken = n, s.l.ev.Mono()
		return
	case !s.c.Paused() || s.eof || s.shut: // it is not held up in sending
		return
	case s.ahead == 0 && s.l.ev.Mono()-s.taken < TakesNothing:
		return
	default:
		s.ahead = n + min(max(n, MaxAhead), maxAheadStep)
	}
	s.flooded = false
	s.l.enqueue(s)
}

// idleSince is when the client last sent or took something, in unix ms; now is when it is asked. It is to be asked again and again, as it is found out that way. A client that takes
// a long reply over a slow network is not idle.
func (s *Session) idleSince(now int64) int64 {
	if n := s.c.Written(); n != s.written {
		s.written, s.writtenAt = n, now
	}
	return max(s.active, s.writtenAt)
}

// CheckFlooded looks at the sessions that wait for their clients.
func (l *Manager) CheckFlooded() {
	list := l.flooded
	l.flooded = l.flooded[:0]
	for _, s := range list {
		s.flow()
		if s.listed = s.flooded && !s.closed; s.listed {
			l.flooded = append(l.flooded, s)
		}
	}
	clear(list[len(l.flooded):])
}

// Drained implements front.Handler.
func (s *Session) Drained(*netloop.Conn) {
	s.ahead = 0
	s.flow()
}
