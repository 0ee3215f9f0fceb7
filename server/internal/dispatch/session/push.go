package session

import (
	"github.com/ringcache/ringcache/internal/longcopy"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/dispatch/settings"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
	"github.com/ringcache/ringcache/server/internal/push/pubsub"
)

// Pushes: what a client gets without asking.
//
// A push leaves behind the replies that are owed when it comes. So a message never passes the confirmation of its subscription, and the news that a key has changed never passes
// a reply with the old value. The exception is a command that waits, such as BLPOP: pushes pass it, because it may wait for ever.

// listening is a session's part in pushes.
type listening struct {
	listens    *listener // nil for most clients
	fence      uint64    // the newest fence that was raised when its input arrived; 0 = none: see fence.go
	fenceAgain bool      // when that is lowered, it also waits for those raised meanwhile
}

// listener is what a client has that subscribes, publishes, or gets other pushes.
type listener struct {
	subscriber *pubsub.Subscriber // nil until it subscribes
	pushes     []push             // that wait for replies
	pushBytes  int
	series     series
	fences     ownFences
	tracker
}

// push is one push or several.
type push struct {
	behind uint32 // it leaves when the places before this one have
	buf    []byte
	long   []byte // the bytes of a string that follow buf; nil mostly
}

// pushRoom is the length in bytes from which a buffer of pushes is not enlarged any more.
const pushRoom = 64 << 10

func (s *Session) listener() *listener {
	if s.listens == nil {
		s.listens = new(listener)
	}
	return s.listens
}

// Proto is the version of RESP that the client speaks.
func (s *Session) Proto() int { return int(s.caller.Proto) }

// Push gives the client something that it has not asked for. p is valid during the call only.
func (s *Session) Push(p []byte) {
	if s.push(p, nil) {
		s.c.Dirty()
	}
}

// PushSoon is Push for what many clients get. It may wait a moment for more, and then leaves in one write with that.
func (s *Session) PushSoon(p []byte) {
	if s.push(p, nil) {
		s.c.DirtySoon()
	}
}

// PushLong is Push for what ends with a long string, whose bytes are not copied. head is all before them, and is valid during the call only. body must never change.
func (s *Session) PushLong(head, body []byte) {
	if s.push(head, body) {
		s.c.Dirty()
	}
}

// push reports whether it has added to the output. Otherwise the push waits for replies, or is dropped.
func (s *Session) push(p, long []byte) bool {
	size := len(p) + len(long)
	if s.c.Closed() || s.ending || !s.hasRoomFor(size) {
		return false
	}
	if s.l.usage.Count[stats.BytesOut] += int64(size); long != nil {
		s.l.usage.Count[stats.BytesOut] += int64(len(endOfString))
	}
	behind := s.places.tail
	if !s.places.empty() && s.barrier && s.park == notParked && s.row != nil && isPassed(s.row) { // a parked command has a row, but no place
		behind--
	}
	if behind == s.places.head {
		s.write(p, long)
		return true
	}
	ls := s.listener()
	if last := len(ls.pushes) - 1; last < 0 || !ls.pushes[last].takes(behind) {
		ls.pushes = append(ls.pushes, push{behind: behind})
	}
	last := &ls.pushes[len(ls.pushes)-1]
	last.buf, last.long = longcopy.Append(last.buf, p), long
	ls.pushBytes += size
	return false
}

// isPassed reports whether pushes pass the reply of a command. Those of an unsubscribe are the last messages of its channels.
func isPassed(row *command.Row) bool {
	kind, ends := row.Subscription()
	return row.Flags&(command.Blocking|command.Awaits) != 0 || kind != 0 && ends
}

// takes reports whether another push may be appended.
func (p *push) takes(behind uint32) bool {
	return p.behind == behind && len(p.buf) < pushRoom && p.long == nil
}

// endsWithPush reports whether a push waits behind the last place. The next reply must not pass it there: after HELLO or RESET, the client would take the push for a reply.
func (s *Session) endsWithPush() bool {
	ls := s.listens
	return ls != nil && len(ls.pushes) > 0 && ls.pushes[len(ls.pushes)-1].behind == s.places.tail
}

const endOfString = "\r\n"

// write adds a push to the output, which the caller has to mark as dirty. The output of a client that does not read grows piece by piece, so it is never copied and takes no more memory than it has bytes.
func (s *Session) write(p, long []byte) {
	c := s.c
	if cap(c.Out)-len(c.Out) < len(p) && len(c.Out) >= pushRoom {
		fits := cap(c.Out) - len(c.Out)
		c.Out, p = append(c.Out, p[:fits]...), p[fits:]
		c.Lend(&longcopy.Loan{End: func() {}}) // it sets the output aside
		c.Reserve(pushRoom)
	}
	c.Reserve(len(p))
	c.Out = longcopy.Append(c.Out, p)
	if long != nil {
		c.Lend(&longcopy.Loan{Parts: [][]byte{long}, End: func() {}})
		c.Reserve(len(endOfString))
		c.Out = append(c.Out, endOfString...)
	}
}

// givePushes lets the pushes leave whose turn it is.
func (s *Session) givePushes() {
	ls := s.listens
	for len(ls.pushes) > 0 && int32(ls.pushes[0].behind-s.places.head) <= 0 { //nolint:gosec // positions may have begun anew
		p := ls.pushes[0]
		s.write(p.buf, p.long)
		s.c.Dirty()
		ls.pushBytes -= len(p.buf) + len(p.long)
		ls.pushes[0], ls.pushes = push{}, ls.pushes[1:]
	}
}

// dropPushes forgets the pushes that wait.
func (s *Session) dropPushes() {
	if ls := s.listens; ls != nil {
		ls.pushes, ls.pushBytes = nil, 0
	}
}

// hasRoomFor closes a client that would have more unread than it may with so many more bytes. It reports whether the client stays.
func (s *Session) hasRoomFor(more int) bool {
	set := s.l.view.Settings
	limit := settings.Limit{Hard: set.OutputHard, Soft: set.OutputSoft, SoftFor: set.OutputSoftFor}
	if ls := s.listens; ls != nil {
		more += ls.pushBytes
	}
	if s.subscribed() || s.monitors() {
		limit = set.Subscribers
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
