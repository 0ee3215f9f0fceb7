package session

import (
	"log/slog"

	"github.com/ringcache/ringcache/internal/longcopy"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/dispatch/executor"
	"github.com/ringcache/ringcache/server/internal/dispatch/settings"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
)

// output writes the replies of a session to its connection in request order, and enforces the output buffer limits.
//
// A local reply goes straight into the connection's buffer if no earlier reply is pending. Otherwise it waits in the
// ring. A reply that depends on unacknowledged writes also waits for the replication barrier of its batch.
type output struct {
	s *Session
	places

	apart     []apartRequest    // distributed transactions that have no reply yet
	routed    uint64            // epoch of the map that the outstanding requests were routed by
	gate      *executor.Barrier // replication barrier of the current batch, if it holds this output
	gates     int32             // number of barriers that hold this output
	softSince int64             // unix ms since when the output is over the soft limit; 0 = it is not
}

// minReplyCapacity is the buffer space ensured before a reply is written, in bytes. Most replies fit.
const minReplyRoom = 128

// begin returns the buffer to append a local reply to: the connection's, or the last pending reply's if there is one.
func (o *output) begin() []byte {
	s := o.s
	if o.empty() {
		s.c.Reserve(minReplyRoom)
		return s.c.Out
	}
	if p := o.last(s.l.own.Barrier); p != nil && !s.pushes.endsWithPush() {
		return p.buf
	}
	pos := o.push()
	p := o.at(pos)
	p.done, p.buf = true, s.l.req.Buffers.Get()
	return p.buf
}

// end stores the buffer from begin after a reply was appended at start.
func (o *output) end(b []byte, start int) { o.give(b, start, o.s.mode != command.ReplyOn) }

// commit is like end, but the caller decides whether the reply is dropped.
func (o *output) give(b []byte, start int, mute bool) {
	if mute {
		b = b[:start]
	}
	o.s.l.usage.Count[stats.BytesOut] += int64(len(b) - start)
	if o.empty() {
		o.s.c.Out = b
		o.s.c.Dirty()
		return
	}
	o.last(o.s.l.own.Barrier).buf = b
	o.bytes += len(b) - start
}

// endHeld is end for a reply that must wait for this batch's replication barrier.
func (o *output) endHeld(b []byte, start int) {
	if o.s.mode != command.ReplyOn {
		o.end(b, start)
		return
	}
	g := o.s.l.own.Barrier
	if o.empty() {
		o.s.c.Hold(o.s.c.Produced()) // c.Out ends where the reply begins
		o.holdBy(g)
	} else if p := o.last(g); p.done {
		p.done, p.gate = false, g
		g.HoldPending(o, o.tail-1)
	}
	o.end(b, start)
}

// complete fills the pending reply at pos. own means that reply need not be copied.
func (o *output) complete(pos uint32, reply []byte, own bool) {
	s := o.s
	if s.closed {
		return
	}
	p := o.at(pos)
	if p.apart {
		o.apartEnded(pos)
	}
	if s.flags&flagWakes != 0 {
		s.flags &^= flagWakes
		s.l.req.Wake = true
	}
	if p.mute {
		reply = nil
	}
	s.l.usage.Count[stats.BytesOut] += int64(len(reply))
	before := o.halfFull()
	o.learn(len(reply), s.flow.mayLead()/2, before && pos == o.head)
	if pos != o.head {
		if !own {
			reply = longcopy.Append(s.l.req.Buffers.Get(), reply)
		}
		p.buf, p.done, p.mute = reply, true, false
		o.bytes += len(reply)
		return
	}
	if own && cap(s.c.Out) == 0 {
		s.c.Out = reply
	} else {
		s.c.Reserve(len(reply))
		s.c.Out = longcopy.Append(s.c.Out, reply)
	}
	*p = place{}
	o.head++
	o.advance(before)
}

func (o *output) holdBy(g *executor.Barrier) {
	if o.gate == g {
		return
	}
	o.gate = g
	o.gates++
	g.Hold(o)
}

// BarrierClosed returns the current end offset, up to which the batch's barrier holds the output.
func (o *output) BarrierClosed() (end int64) {
	o.gate = nil
	return o.s.c.Produced()
}

// BarrierOpened releases the output up to end (all of it, if no barrier remains), or closes it if lost is set.
func (o *output) BarrierOpened(end int64, lost error) {
	s := o.s
	o.gates--
	switch {
	case lost != nil:
		s.c.Close(lost)
	case s.closed:
	case o.gates > 0:
		s.c.Release(end)
	default:
		s.c.Release(s.c.Produced())
	}
}

// PendingReady releases the pending reply at pos, or closes the connection if lost is set.
func (o *output) PendingReady(pos uint32, lost error) {
	if lost != nil {
		o.s.c.Close(lost)
	}
	if lost != nil || o.s.closed {
		return
	}
	p := o.at(pos)
	p.done, p.gate = true, nil
	if pos == o.head {
		o.advance(o.halfFull())
	}
}

// advance moves the complete replies at the head of the ring to the connection.
func (o *output) advance(before bool) {
	s := o.s
	for {
		if len(s.pushes.list) > 0 {
			s.pushes.givePushes()
		}
		if o.empty() || !o.at(o.head).done {
			break
		}
		p := o.at(o.head)
		if p.lent != nil {
			o.bytes -= p.lent.Len()
			s.c.Lend(p.lent)
		}
		s.c.Reserve(len(p.buf))
		s.c.Out = longcopy.Append(s.c.Out, p.buf)
		o.bytes -= len(p.buf)
		s.l.req.Buffers.Put(p.buf)
		*p = place{}
		o.head++
	}
	s.c.Dirty()
	o.checkOutput()
	if before && !o.halfFull() {
		s.l.enqueue(s)
	}
	if o.empty() {
		s.drained()
	}
}

// cancelPending undoes the latest ReserveReply.
func (o *output) disown() {
	o.tail--
	o.s.barrier = false
}

// checkLimits disconnects the client and returns false if adding more bytes violates its output limits.
func (o *output) hasRoomFor(more int) bool {
	s := o.s
	set := s.l.view.Settings
	limit := settings.Limit{Hard: set.OutputHard, Soft: set.OutputSoft, SoftFor: set.OutputSoftFor}
	more += s.pushes.bytes
	if s.subs.subscribed() || s.monitor.monitors() {
		limit = set.Subscribers
	}
	n := s.c.Backlog() + more
	if limit.Hard > 0 && n > limit.Hard {
		o.cutOff(n)
		return false
	}
	if limit.Soft == 0 || n <= limit.Soft {
		o.softSince = 0
		return true
	}
	now := s.l.ev.Now()
	if o.softSince == 0 {
		o.softSince = now
	}
	if now-o.softSince > limit.SoftFor.Milliseconds() {
		o.cutOff(n)
		return false
	}
	return true
}

// checkOutput calls checkLimits if any limit may apply.
func (o *output) checkOutput() {
	if set := o.s.l.view.Settings; o.s.subs.listens != nil || set.OutputHard|set.OutputSoft != 0 || o.softSince != 0 {
		o.hasRoomFor(0)
	}
}

func (o *output) cutOff(bytes int) {
	if o.s.c.Closed() {
		return
	}
	o.s.tell(&o.s.l.node.unread, slog.LevelWarn, "closing a client that does not read: output buffer over its limit", slog.Int("bytes", bytes))
	o.s.c.Close(errOutputFull)
}

// reserveConfirmation is ReserveReply for a subscription confirmation, which CLIENT REPLY does not suppress.
func (o *output) oweConfirmation() uint32 {
	tag := o.s.Owe()
	o.at(tag).mute = false
	return tag
}

func (o *output) answer(reply []byte) {
	b := o.begin()
	o.end(append(b, reply...), len(b))
}
