package session

import (
	"github.com/ringcache/ringcache/internal/longcopy"
	"github.com/ringcache/ringcache/server/command"
	"github.com/ringcache/ringcache/server/pubsub"
	"github.com/ringcache/ringcache/server/settings"
	"github.com/ringcache/ringcache/server/usage"
)

// Pushes: what a client gets without asking.
//
// A push leaves behind the replies that are owed when it comes. So a message never passes the confirmation of its subscription, and the news that a key has changed never passes
// a reply with the old value. The exception is a command that waits, such as BLPOP: pushes pass it, because it may wait for ever.

// listening is a session's part in pushes.
type listening struct {
	listens *listener // nil for most clients
}

// listener is what a client has that subscribes, publishes, or gets other pushes.
type listener struct {
	subscriber *pubsub.Subscriber // nil until it subscribes
	pushes     []push             // that wait for replies
	pushBytes  int
	series     series
	tracker
}

// push is one push or several.
type push struct {
	behind uint32 // it leaves when the places before this one have
	buf    []byte
}

// pushRoom is the length in bytes from which a push that waits gets no others appended.
const pushRoom = 64 << 10

func (s *Session) listener() *listener {
	if s.listens == nil {
		s.listens = new(listener)
	}
	return s.listens
}

// Proto is the version of RESP that the client speaks.
func (s *Session) Proto() int { return int(s.proto) }

// Push gives the client something that it has not asked for. p is valid during the call only.
func (s *Session) Push(p []byte) {
	if s.c.Closed() || s.ending || !s.hasRoomFor(len(p)) {
		return
	}
	s.l.usage.Count[usage.BytesOut] += int64(len(p))
	behind := s.places.tail
	if !s.places.empty() && s.barrier && s.row != nil && s.row.Flags&(command.Blocking|command.Awaits|command.PubSub) != 0 {
		behind--
	}
	if behind == s.places.head {
		s.write(p)
		return
	}
	ls := s.listener()
	if last := len(ls.pushes) - 1; last < 0 || ls.pushes[last].behind != behind || len(ls.pushes[last].buf) >= pushRoom {
		ls.pushes = append(ls.pushes, push{behind: behind})
	}
	last := &ls.pushes[len(ls.pushes)-1]
	last.buf = longcopy.Append(last.buf, p)
	ls.pushBytes += len(p)
}

func (s *Session) write(p []byte) {
	s.c.Reserve(len(p))
	s.c.Out = longcopy.Append(s.c.Out, p)
	s.c.Dirty()
}

// givePushes lets the pushes leave whose turn it is.
func (s *Session) givePushes() {
	ls := s.listens
	for len(ls.pushes) > 0 && int32(ls.pushes[0].behind-s.places.head) <= 0 { //nolint:gosec // positions may have begun anew
		s.write(ls.pushes[0].buf)
		ls.pushBytes -= len(ls.pushes[0].buf)
		ls.pushes[0], ls.pushes = push{}, ls.pushes[1:]
	}
}

// hasRoomFor closes a client that would have more unread than it may with so many more bytes. It reports whether the client stays.
func (s *Session) hasRoomFor(more int) bool {
	set := s.l.view.Settings
	limit := settings.Limit{Hard: set.OutputHard, Soft: set.OutputSoft, SoftFor: set.OutputSoftFor}
	if ls := s.listens; ls != nil {
		if more += ls.pushBytes; ls.subscriber.Any() {
			limit = set.Subscribers
		}
	}
	n := s.c.Backlog() + more
	if limit.Hard > 0 && n > limit.Hard {
		s.cutOff(n)
		return false
	}
	if limit.Soft == 0 || n <= limit.Soft {
		s.softSince = 0
		return true
	}
	now := s.l.ev.Now()
	if s.softSince == 0 {
		s.softSince = now
	}
	if now-s.softSince > limit.SoftFor.Milliseconds() {
		s.cutOff(n)
		return false
	}
	return true
}
