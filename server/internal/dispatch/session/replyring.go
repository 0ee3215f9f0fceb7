package session

import (
	"unsafe"

	"github.com/ringcache/ringcache/internal/bufpool"
	"github.com/ringcache/ringcache/internal/longcopy"
	"github.com/ringcache/ringcache/server/internal/dispatch/order"
)

// MaxPending limits the pending replies of a session. A deeper pipeline resumes when half of them are sent.
const MaxPending = 8192

// Peers reply at full speed however slowly the client reads. So the window of pending replies starts small, and adapts
// to the reply size (see replyRing.adjustWindow). Replies of known or bounded size are exempt from the window, and
// count only towards MaxPending.
const (
	initialWindow = 64  // pending replies allowed in a new session
	scriptWindow  = 128 // replaces initialWindow for scripts, whose replies are mostly short
	restartWindow = 512 // largest window that carries over to the next pipeline
)

// MaxPendingBytes limits a session's complete replies that wait for an earlier one; a single reply may exceed it. They
// are not the client's fault, so they delay its next commands instead of counting towards its output limit.
const MaxPendingBytes = 4 << 20

// pendingReply is a position in a session's reply order. Consecutive local replies share one.
type pendingReply struct {
	zeroCopy *longcopy.Borrowed // a large reply that precedes buf; usually nil
	buf      []byte
	barriers int32  // number of holds by replication barriers; buf is complete if there are any
	batch    uint32 // the event loop batch of those barriers
	done     bool   // buf is complete and may be sent
	kind     order.Kind
	mute     bool // CLIENT REPLY OFF or SKIP: the reply is dropped when it comes

	writes uint8  // writesSlot or writesMany for a remote write, otherwise 0
	slots  uint32 // the written slot (writesSlot), or a slot mask (writesMany)

	exempt    bool     // does not count towards the window
	postponed bool     // the request has joined the backlog
	short     [14]byte // backs buf for replies such as +OK, which saves a cache miss
}

const pendingReplyBytes = int(unsafe.Sizeof(pendingReply{}))

// append adds a reply to p.buf. If the ring grows, buf may keep pointing into the old one, which is never reused.
func (p *pendingReply) append(pool *bufpool.Pool, reply []byte) {
	if p.buf == nil && len(reply) > 0 {
		p.buf = p.short[:0] // too small for the pool to keep
	}
	p.buf = pool.Append(p.buf, reply)
}

// replyRing keeps a session's pending replies in request order. It is a lazily allocated ring of power-of-two size.
type replyRing struct {
	ring       []pendingReply
	head, tail uint32 // wrapping counters; tail is one past the last
	bytes      int    // size of the stored replies
	window     int    // current limit of the pending replies that are not exempt; at least 1
	exempt     int    // number of exempt replies
}

// adjustWindow shrinks the window so that replies of this size fit in budget bytes, or else grows it if more is set.
func (q *replyRing) adjustWindow(reply, budget int, more bool) {
	switch {
	case reply*q.window > budget:
		q.window = max(1, budget/reply)
	case more:
		q.window = min(q.window+q.window/8+1, MaxPending)
	}
}

// shrink frees a large ring and caps the window, once the ring is empty.
func (q *replyRing) shrink() {
	if len(q.ring) > maxIdleRing {
		*q = replyRing{head: q.head, tail: q.tail, window: q.window} // Manager.InFlight may remember a position
	}
	q.window = min(q.window, restartWindow)
}

func (q *replyRing) empty() bool { return q.head == q.tail }
func (q *replyRing) len() int    { return int(q.tail - q.head) }

func (q *replyRing) full() bool {
	return q.len()-q.exempt >= q.window || q.len() >= MaxPending || q.bytes >= MaxPendingBytes
}

func (q *replyRing) halfFull() bool {
	return q.windowHalfFull() || q.len() > MaxPending/2 || q.bytes > MaxPendingBytes/2
}

func (q *replyRing) windowHalfFull() bool        { return q.len()-q.exempt > q.window/2 }
func (q *replyRing) at(pos uint32) *pendingReply { return &q.ring[pos&uint32(len(q.ring)-1)] }

// push appends a pending reply, and returns its position.
func (q *replyRing) push() uint32 {
	if q.len() == len(q.ring) {
		q.grow()
	}
	pos := q.tail
	q.tail++
	*q.at(pos) = pendingReply{}
	return pos
}

// pop removes the oldest pending reply.
func (q *replyRing) pop() {
	q.clear(q.head)
	q.head++
}

func (q *replyRing) clear(pos uint32) {
	p := q.at(pos)
	if p.exempt {
		q.exempt--
	}
	*p = pendingReply{}
}

func (q *replyRing) grow() {
	size := max(16, 2*len(q.ring))
	ring := make([]pendingReply, size)
	for pos := q.head; pos != q.tail; pos++ {
		ring[pos&uint32(size-1)] = *q.at(pos)
	}
	q.ring = ring
}

// last returns the last pending reply if a local reply may be appended to it (it is done, or held by batch), or nil.
func (q *replyRing) last(batch uint32) *pendingReply {
	if q.empty() {
		return nil
	}
	p := q.at(q.tail - 1)
	if sameBatch := p.barriers > 0 && p.batch == batch; (p.done || sameBatch) && !p.mute {
		return p
	}
	return nil
}

// SetWindow sets the window of pending replies, which otherwise grows with each short reply. Tests use it to skip that.
func (s *Session) SetWindow(n int) { s.out.window = n }
