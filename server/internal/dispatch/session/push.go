package session

import (
	"github.com/ringcache/ringcache/internal/longcopy"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/dispatch/wait"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
)

// Ordering of pushes.
//
// A push is sent after the replies that were pending when it arrived. So a message never overtakes its subscription's
// confirmation, and an invalidation never overtakes a reply with the old value. Pushes do overtake a blocking command,
// which may wait forever.

// pushQueue delivers the pushes of a session, and keeps those that wait behind pending replies. It implements
// pubsub.Client.
type pushQueue struct {
	s     *Session
	list  []push
	bytes int // total size of list
}

// push is one or more consecutive queued pushes.
type push struct {
	behind uint32 // position in the reply ring; the push is sent after all earlier replies
	buf    []byte
	long   *longcopy.Borrowed // a string body that follows buf; usually nil
}

// pushChunkSize is the size, in bytes, at which a new buffer is started instead of growing the current one.
const pushChunkSize = 64 << 10

// Proto returns the client's RESP version.
func (q *pushQueue) Proto() int { return int(q.s.caller.Proto) }

// Push sends a copy of p to the client.
func (q *pushQueue) Push(p []byte) { q.PushLong(p, nil) }

// PushCoalesced is Push for fan-out. The write may be delayed briefly, to coalesce it with later ones.
func (q *pushQueue) PushCoalesced(p []byte) {
	if q.admitMessage(); q.push(p, nil) {
		q.s.c.DirtySoon()
	}
}

// PushLong is Push for a message that ends in a large string. head is copied; body is not, and must never change.
func (q *pushQueue) PushLong(head, body []byte) {
	if q.admitMessage(); q.push(head, body) {
		q.s.c.Dirty()
	}
}

// push reports whether it appended to the output. Otherwise the push was queued or dropped.
func (q *pushQueue) push(p, body []byte) bool {
	s := q.s
	size := len(p) + len(body)
	if s.c.Closed() || s.closing || !s.out.checkLimits(size) {
		return false
	}
	var long *longcopy.Borrowed
	if s.mgr.counters.Count[stats.BytesOut] += int64(size); body != nil {
		long = &longcopy.Borrowed{Parts: [][]byte{body}, Release: s.mgr.req.Memory.Ledger().Share(body), Shared: true}
		s.mgr.counters.Count[stats.BytesOut] += int64(len(endOfString))
	}
	behind := s.out.tail
	// Overtake a blocked last command.
	if s.awaitsLastReply() && pushesOvertake(s.row) {
		behind--
	}
	if behind == s.out.head {
		q.write(p, long)
		return true
	}
	if last := len(q.list) - 1; last < 0 || !q.list[last].canAppend(behind) {
		q.list = append(q.list, push{behind: behind})
	}
	last := &q.list[len(q.list)-1]
	last.buf, last.long = longcopy.Append(last.buf, p), long
	q.bytes += size
	s.out.shared += len(body)
	return false
}

// awaitsLastReply reports whether the session waits for its last pending reply, and s.row is the command of that reply.
// If the session is parked, s.row is a command without a pending reply.
func (s *Session) awaitsLastReply() bool {
	waits := !s.out.empty() && s.serial
	return waits && s.parked.Why == wait.None && s.row != nil
}

// pushesOvertake reports whether pushes precede the reply to row. An unsubscribe follows its channels' last messages.
func pushesOvertake(row *command.Row) bool {
	kind, ends := row.Subscription()
	return row.Flags&(command.Blocking|command.WaitsForReplicas) != 0 || kind != 0 && ends
}

func (p *push) canAppend(behind uint32) bool {
	return p.behind == behind && len(p.buf) < pushChunkSize && p.long == nil
}

// endsWithPush reports whether a push is queued after the last pending reply. The next reply must not overtake it:
// after HELLO or RESET, the client would mistake the push for a reply.
func (q *pushQueue) endsWithPush() bool {
	return len(q.list) > 0 && q.list[len(q.list)-1].behind == q.s.out.tail
}

const endOfString = "\r\n"

// write appends a push to the output, which the caller must mark dirty.
func (q *pushQueue) write(p []byte, long *longcopy.Borrowed) {
	c := q.s.c
	if c.Append(p); long != nil {
		c.WriteZeroCopy(long)
		c.Append([]byte(endOfString))
	}
}

// flushReady writes the queued pushes whose preceding replies have been sent.
func (q *pushQueue) flushReady() {
	for len(q.list) > 0 && int32(q.list[0].behind-q.s.out.head) <= 0 { // the counters wrap around
		p := q.pop()
		q.write(p.buf, p.long)
		q.s.c.Dirty()
	}
}

func (q *pushQueue) pop() push {
	p := q.list[0]
	if q.bytes -= len(p.buf); p.long != nil {
		q.bytes -= p.long.Len()
		q.s.out.shared -= p.long.Len()
	}
	q.list[0], q.list = push{}, q.list[1:]
	return p
}

func (q *pushQueue) dropPushes() {
	for len(q.list) > 0 {
		if p := q.pop(); p.long != nil {
			p.long.Release()
		}
	}
}
