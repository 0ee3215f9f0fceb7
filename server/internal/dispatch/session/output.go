package session

import (
	"log/slog"
	"time"

	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/dispatch/order"
	"github.com/ringcache/ringcache/server/internal/dispatch/settings"
	"github.com/ringcache/ringcache/server/internal/ledger"
	"github.com/ringcache/ringcache/server/internal/netloop"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
)

// output writes the replies of a session to its connection in request order, and enforces the output buffer limits.
//
// A local reply goes straight into the connection's buffer if no earlier reply is pending. Otherwise it waits in the
// ring. A reply that depends on unacknowledged writes also waits for a replication barrier (hold.go).
type output struct {
	s *Session
	replyRing

	inFlight  order.Pipeline // footprints of the requests that were not postponed; stale while the ring is empty
	holds     []hold         // ascending by offset; the first one has a holder
	headSince time.Duration  // monotonic: when the oldest pending reply became the oldest
	softSince int64          // unix ms: when the output exceeded the soft limit; 0 = within it

	shared    int   // the bytes of the ring and of the queued pushes that are not the session's own
	replySize int32 // the probable size of the next reply: a decaying maximum
}

const (
	// presumedReply is the first replySize, in bytes. It keeps the pipelines of new clients short when memory is tight.
	presumedReply = ledger.Unit - 1
	// notableReply is the size in bytes from which a reply is charged at once.
	notableReply = 1 << 10
	// maxReplySize limits replySize, so that one huge reply does not make the next requests too large to be admitted.
	maxReplySize = 4 << 20
)

// noteReply updates replySize.
func (o *output) noteReply(size int) {
	const decayShift = 3
	o.replySize = max(int32(min(size, maxReplySize)), o.replySize-o.replySize>>decayShift)
}

// fitWindow shrinks the window of pending replies to the session's share of the ledger.
func (o *output) fitWindow() {
	if share := o.s.mgr.req.Memory.Share(); share < MaxUnread {
		o.adjustWindow(int(o.replySize), share, false)
	}
}

// minReplyCapacity is the buffer space ensured before a reply is written, in bytes. Most replies fit.
const minReplyCapacity = 128

// begin returns the buffer to append a local reply to. That is the connection's, unless a reply is pending. Then it is
// scratch space, because the size of the reply is not known yet, and end moves the reply to the ring.
func (o *output) begin() []byte {
	s := o.s
	if o.empty() {
		s.c.Reserve(minReplyCapacity)
		return s.c.Out
	}
	if o.last(s.mgr.exec.Batch()) == nil || s.pushes.endsWithPush() {
		o.at(o.push()).done = true
		o.exemptLast()
		o.record(order.Local)
	}
	return s.mgr.req.Buffers.Get(netloop.MaxReply)
}

// end commits the buffer from begin, after a reply was appended at start. The caller must not use b afterwards.
func (o *output) end(b []byte, start int) { o.commit(b, start, o.s.replyMode != command.ReplyOn) }

// commit is like end, but the caller decides whether the reply is dropped.
func (o *output) commit(b []byte, start int, mute bool) {
	if mute {
		b = b[:start]
	}
	o.s.mgr.counters.Count[stats.BytesOut] += int64(len(b) - start)
	o.noteReply(len(b) - start)
	if o.empty() {
		o.s.c.Out = b
		o.s.c.Dirty()
		return
	}
	o.bytes += len(b)
	p, pool := o.last(o.s.mgr.exec.Batch()), o.s.mgr.req.Buffers
	if cap(p.buf) == 0 && len(b) > netloop.MaxReply { // too long to copy
		p.buf = b
		return
	}
	p.append(pool, b)
	pool.Put(b)
}

// complete fills the pending reply at pos.
func (o *output) complete(pos uint32, reply []byte) {
	s := o.s
	if s.closed {
		return
	}
	p := o.at(pos)
	if s.backlog.schedule(); p.kind == order.Txn {
		o.endTxn(pos)
	}
	if s.flags&(flagWakes|flagAction|flagRevoked) != 0 {
		s.mgr.req.Wake = s.mgr.req.Wake || s.flags&flagWakes != 0
		s.flags &^= flagWakes
		s.endAction(reply)
		reply = s.revokedReply(pos, reply)
	}
	if p.mute || s.c.Closed() {
		reply = nil
	}
	s.mgr.counters.Count[stats.BytesOut] += int64(len(reply))
	wasHalfFull := o.halfFull()
	o.noteReply(len(reply))
	o.adjustWindow(len(reply), s.flow.unreadBudget()/2, o.windowHalfFull() && pos == o.head)
	if pos != o.head {
		p.buf, p.done, p.mute = nil, true, false
		p.append(s.mgr.req.Buffers, reply)
		o.bytes += len(reply)
		return
	}
	s.c.Append(reply)
	o.pop()
	o.advance(wasHalfFull)
}

// advance moves the complete replies at the head of the ring to the connection.
func (o *output) advance(wasHalfFull bool) {
	s := o.s
	o.headSince = s.mgr.loop.Mono()
	for {
		if len(s.pushes.list) > 0 {
			s.pushes.flushReady()
		}
		if o.empty() || !o.at(o.head).done {
			break
		}
		p := o.at(o.head)
		if p.zeroCopy != nil {
			o.bytes -= p.zeroCopy.Len()
			o.shared -= p.zeroCopy.Len() - p.zeroCopy.OwnLen()
			s.c.WriteZeroCopy(p.zeroCopy)
		}
		s.c.Append(p.buf)
		o.bytes -= len(p.buf)
		s.mgr.req.Buffers.Put(p.buf)
		o.pop()
	}
	s.c.Dirty()
	o.checkOutput()
	if wasHalfFull && !o.halfFull() {
		s.mgr.enqueue(s)
	}
	if o.empty() {
		s.c.Cork(false)
		s.drained()
	}
}

// reserveReplyTo is ReserveReply for a request whose reply may be exempt from the window. None is while the links are
// congested, or a few pipelines that wait for a slow replica would fill a link, and stop all its other clients.
func (s *Session) reserveReplyTo(row *command.Row, args [][]byte) uint32 {
	pos := s.ReserveReply()
	pipelined := pos != s.out.head
	if pipelined && !s.mgr.proxy.Congested() && s.mgr.shared.Table.HasBoundedReply(row, args) {
		s.out.exemptLast()
	} else if row.RunsScript() && s.out.window == initialWindow && s.flow.unreadLimit() >= MaxUnread {
		s.out.window = scriptWindow
	}
	return pos
}

// exemptLast exempts the newest pending reply from the window, unless the output limits are so low that a burst of
// short replies could exceed them.
func (o *output) exemptLast() {
	if o.s.flow.unreadLimit() >= MaxUnread {
		o.at(o.tail - 1).exempt = true
		o.exempt++
	}
}

// cancelPending undoes the latest ReserveReply.
func (o *output) cancelPending() {
	o.tail--
	o.clear(o.tail)
	o.s.serial = false
}

// checkLimits disconnects the client and returns false if adding more bytes violates its output limits, or if
// memory is short.
func (o *output) checkLimits(more int) bool {
	s := o.s
	if s.inProcess() {
		return true
	}
	set := s.mgr.view.Settings
	limit := settings.Limit{Hard: set.OutputHard, Soft: set.OutputSoft, SoftFor: set.OutputSoftFor}
	more += s.pushes.bytes
	if s.subs.subscribed() || s.monitor.active() {
		limit = set.Subscribers
	}
	n := s.c.Backlog() + more
	if limit.Hard > 0 && n > limit.Hard {
		o.closeOverLimit(n)
		return false
	}
	if s.c.Backlog()+s.pushes.bytes >= chargeStep && !s.checkMemory() {
		return false
	}
	if limit.Soft == 0 || n <= limit.Soft {
		o.softSince = 0
		return true
	}
	now := s.mgr.loop.Now()
	if o.softSince == 0 {
		o.softSince = now
	}
	if now-o.softSince > limit.SoftFor.Milliseconds() {
		o.closeOverLimit(n)
		return false
	}
	return true
}

// checkOutput calls checkLimits if any limit may apply.
func (o *output) checkOutput() {
	if set := o.s.mgr.view.Settings; o.s.subs.state != nil || set.OutputHard|set.OutputSoft != 0 || o.softSince != 0 {
		o.checkLimits(0)
	}
}

func (o *output) closeOverLimit(bytes int) {
	if o.s.c.Closed() {
		return
	}
	o.s.logLimited(&o.s.mgr.shared.logOutputLimit, slog.LevelWarn, "closing a client that does not read: output buffer over its limit", slog.Int("bytes", bytes))
	o.s.c.Close(errOutputFull)
}

// reserveConfirmation is ReserveReply for a subscription confirmation, which CLIENT REPLY does not suppress.
func (o *output) reserveConfirmation() uint32 {
	tag := o.s.ReserveReply()
	o.at(tag).mute = false
	return tag
}

func (o *output) reply(reply []byte) {
	b := o.begin()
	o.end(append(b, reply...), len(b))
}
