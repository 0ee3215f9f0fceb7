package session

import (
	"github.com/ringcache/ringcache/internal/longcopy"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
)

// Pushes: what a client gets without asking.
//
// A push leaves behind the replies that are owed when it comes. So a message never passes the confirmation of its subscription, and the news that a key has changed never passes
// a reply with the old value. The exception is a command that waits, such as BLPOP: pushes pass it, because it may wait for ever.

// pushQueue delivers the pushes of a session, and keeps those that wait behind pending replies. It implements
// pubsub.Client and tracking.Conn.
type pushQueue struct {
	s     *Session
	list  []push
	bytes int // total size of list
}

// push is one push or several.
type push struct {
	behind uint32 // it leaves when the places before this one have
	buf    []byte
	long   []byte // the bytes of a string that follow buf; nil mostly
}

// pushRoom is the length in bytes from which a buffer of pushes is not enlarged any more.
const pushRoom = 64 << 10

// Proto is the version of RESP that the client speaks.
func (q *pushQueue) Proto() int { return int(q.s.caller.Proto) }

// Push gives the client something that it has not asked for. p is valid during the call only.
func (q *pushQueue) Push(p []byte) {
	if q.push(p, nil) {
		q.s.c.Dirty()
	}
}

// PushSoon is Push for what many clients get. It may wait a moment for more, and then leaves in one write with that.
func (q *pushQueue) PushSoon(p []byte) {
	if q.push(p, nil) {
		q.s.c.DirtySoon()
	}
}

// PushLong is Push for what ends with a long string, whose bytes are not copied. head is all before them, and is valid during the call only. body must never change.
func (q *pushQueue) PushLong(head, body []byte) {
	if q.push(head, body) {
		q.s.c.Dirty()
	}
}

// push reports whether it has added to the output. Otherwise the push waits for replies, or is dropped.
func (q *pushQueue) push(p, long []byte) bool {
	s := q.s
	size := len(p) + len(long)
	if s.c.Closed() || s.ending || !s.out.hasRoomFor(size) {
		return false
	}
	if s.l.usage.Count[stats.BytesOut] += int64(size); long != nil {
		s.l.usage.Count[stats.BytesOut] += int64(len(endOfString))
	}
	behind := s.out.tail
	if !s.out.empty() && s.barrier && s.parked.why == notParked && s.row != nil && isPassed(s.row) { // a parked command has a row, but no place
		behind--
	}
	if behind == s.out.head {
		q.write(p, long)
		return true
	}
	if last := len(q.list) - 1; last < 0 || !q.list[last].takes(behind) {
		q.list = append(q.list, push{behind: behind})
	}
	last := &q.list[len(q.list)-1]
	last.buf, last.long = longcopy.Append(last.buf, p), long
	q.bytes += size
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
func (q *pushQueue) endsWithPush() bool {
	return len(q.list) > 0 && q.list[len(q.list)-1].behind == q.s.out.tail
}

const endOfString = "\r\n"

// write adds a push to the output, which the caller has to mark as dirty. The output of a client that does not read grows piece by piece, so it is never copied and takes no more memory than it has bytes.
func (q *pushQueue) write(p, long []byte) {
	c := q.s.c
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
func (q *pushQueue) givePushes() {
	for len(q.list) > 0 && int32(q.list[0].behind-q.s.out.head) <= 0 { //nolint:gosec // positions may have begun anew
		p := q.list[0]
		q.write(p.buf, p.long)
		q.s.c.Dirty()
		q.bytes -= len(p.buf) + len(p.long)
		q.list[0], q.list = push{}, q.list[1:]
	}
}

// dropPushes forgets the pushes that wait.
func (q *pushQueue) dropPushes() { q.list, q.bytes = nil, 0 }
