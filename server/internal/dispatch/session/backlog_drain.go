package session

import (
	"time"

	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/dispatch/order"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
	"github.com/ringcache/ringcache/server/internal/dispatch/router"
	"github.com/ringcache/ringcache/server/internal/dispatch/wait"
)

// This file dispatches the entries of a backlog. The first entry waits and times out as a parked command does.

// schedule has the backlog drained before the event loop polls again. b may be nil.
func (b *backlog) schedule() {
	if b != nil && !b.scheduled && !b.draining {
		b.scheduled = true
		b.s.mgr.readyBacklogs = append(b.s.mgr.readyBacklogs, b.s)
	}
}

// drainScheduled drains the scheduled backlogs.
func (mgr *Manager) drainScheduled() {
	n := len(mgr.readyBacklogs)
	for i := range n {
		mgr.readyBacklogs[i].backlog.drainIfScheduled()
	}
	clear(mgr.readyBacklogs[:n])
	mgr.readyBacklogs = append(mgr.readyBacklogs[:0], mgr.readyBacklogs[n:]...)
}

func (b *backlog) drainIfScheduled() {
	if b != nil && b.scheduled {
		b.drain()
	}
}

// retry implements waiter.
func (b *backlog) retry() {
	if b.waiting.Why != wait.None {
		b.drain()
	}
}

// drain dispatches entries until one must wait, and closes the backlog once all are answered.
func (b *backlog) drain() {
	s := b.s
	b.scheduled, b.draining = false, true
	if s.out.forgetAnswered(); b.batch.members == 0 && b.Sent.Empty() {
		b.returnShare()
	}
	d := b.dispatchReady()
	b.draining = false
	if d.why != wait.None {
		s.mgr.await(&b.waiting, b, d)
		return
	}
	s.mgr.req.Queue.Remove(&b.waiting)
	if s.out.forgetAnswered(); s.out.empty() || b.Sent.Empty() {
		s.closeBacklog()
	}
}

// dispatchReady returns why the first entry must wait, or no delay if none is left.
func (b *backlog) dispatchReady() delay {
	s := b.s
	start, flushAt, stalls := s.c.Produced(), s.flow.flushThreshold(), s.mgr.exec.Ctx.Stalls()
	for b.Len() > 0 {
		if s.out.forgetAnswered(); b.Sent.Empty() {
			b.held = 0
		}
		if s.c.Closed() || b.outputFull() {
			return delay{why: wait.Order}
		}
		if b.mustAwaitTurn() {
			return delay{why: wait.Turn}
		}
		d, batched := b.tryBatch()
		if !batched {
			d = b.tryFirst()
		}
		if d.why != wait.None {
			return d
		}
		paced := b.Len() > 0 && !s.c.WasReset()
		if paced && s.c.FlushIfLarge(flushAt) && !s.c.WasReset() {
			if !s.flow.pace(start) {
				return delay{why: wait.Order} // Session.resume continues
			}
		}
		if paced && s.mgr.exec.Ctx.Stalls() != stalls {
			s.flow.yield()
			return delay{why: wait.Order}
		}
	}
	return delay{}
}

// outputFull reports whether the session has so many unsent replies that the first entry must not add another.
func (b *backlog) outputFull() bool {
	s := b.s
	if b.held > s.flow.unreadBudget()/2 { // a barrier releases them all at once
		return true
	}
	if s.c.WasReset() { // the replies are dropped
		return false
	}
	return s.flow.throttled() || s.out.bytes >= min(MaxPendingBytes, s.mgr.req.Memory.Share()) && b.Entries()[0].Pos != s.out.head
}

// tryFirst dispatches, fails or withdraws the first entry, or returns why it must wait. It repeats those checks of
// Session.try whose outcome may have changed.
func (b *backlog) tryFirst() delay {
	s, mgr, e := b.s, b.s.mgr, &b.Entries()[0]
	f := e.Footprint
	if f.Kind == order.Publish {
		f.Slots = []uint16{mgr.channelPath(f.Slots[0])}
	}
	if !b.Ready(f, &s.out.inFlight, mgr.view.Map.Epoch) {
		return delay{why: wait.Order}
	}
	paused := mgr.pause == command.PauseAll || mgr.pause != command.NoPause && e.Request.row.MayWrite()
	switch who := b.presence(e, paused); {
	case who == router.Absent:
		s.Withdrawn(e.Pos)
		return delay{}
	case paused:
		return delay{why: wait.Paused}
	case who == router.Unknown:
		return delay{why: wait.Busy} // no reply announces a TCP acknowledgement, so poll
	}
	if e.Request.admitted != s.caller.User {
		if text := s.Recheck(command.Caller{User: e.Request.admitted}, e.Request.raw); text != "" {
			b.failFirst(text)
			return delay{}
		}
	}
	d := b.dispatchFirst(f)
	if d.why == wait.Unavailable && b.waiting.Deadline == 0 && mgr.failsAtOnce(d, e.Request.raw) {
		b.failFirst(mgr.router.DownError(e.Request.raw, nil))
		return delay{}
	}
	return d
}

// presence returns whether e should run (Present), wait (Unknown) or be withdrawn (Absent); see hangup.go.
func (b *backlog) presence(e *backlogEntry, paused bool) router.Presence {
	h := &b.s.hangup
	if paused && (h.gaveUp || h.byServer) {
		return router.Absent
	}
	if b.late() && e.Request.consumes {
		return h.presenceAt(e.Pos)
	}
	return router.Present
}

// late is hangup.late for the first entry.
func (b *backlog) late() bool {
	return b.s.hangup.late() || b.waiting.Deadline != 0 && b.s.hangup.seen()
}

// dispatchFirst hands the first entry, whose footprint is f, to the router.
func (b *backlog) dispatchFirst(f order.Footprint) delay {
	s, e := b.s, &b.Entries()[0]
	r := request.Request{Row: e.Request.row, Raw: e.Request.raw, Caller: s.caller, Sink: s, Tag: e.Pos}
	r.Args, _ = s.mgr.req.Parse(r.Raw) // it was parsed before
	if b.waiting.Deadline != 0 {
		r.HeldAt = b.waiting.Since
	}
	p := s.out.at(r.Tag)
	p.kind, p.mute = order.Undeclared, p.mute || s.c.WasReset() // the kind satisfies IsLast
	b.serialized = false
	held := s.mgr.exec.HeldReplyBytes()
	took, v, downSince := s.route(&r, f.Kind)
	b.held += max(0, s.mgr.exec.HeldReplyBytes()-held)
	if v != request.Finished {
		s.out.at(r.Tag).writes, s.out.at(r.Tag).slots = 0, 0
		return delay{parkReasons[v], downSince}
	}
	b.takeShare(b.Entries()[:1])
	if b.pop(); !s.out.unanswered(r.Tag) {
		return delay{}
	}
	switch {
	case b.serialized:
		took = order.Footprint{Kind: order.Undeclared}
	case f.Kind == order.Publish:
		took = f
	case r.Row.OneKey() && r.Row.Has(command.Write) && r.Sent:
		s.out.writes(r.Tag, f.Slots[0])
	}
	s.out.at(r.Tag).kind, b.Sent.Epoch = took.Kind, s.mgr.view.Map.Epoch
	b.Sent.Add(r.Tag, took)
	return delay{}
}

func (b *backlog) failFirst(text string) {
	pos := b.Entries()[0].Pos
	b.pop()
	request.Fail(b.s, pos, text)
}

// expire implements waiter.
func (b *backlog) expire(now time.Duration) {
	if b.waiting.Why != wait.Unavailable || b.Len() == 0 {
		return
	}
	if rt, raw := b.s.mgr.router, b.Entries()[0].Request.raw; rt.Overdue(raw, nil, 0, &b.waiting.Deadline, now) {
		b.failFirst(rt.DownError(raw, nil))
	}
}

// pausedBefore reports whether a pause has stopped the backlog, and no request before pos is in flight. b may be nil.
func (b *backlog) pausedBefore(pos uint32) bool {
	if b == nil || b.waiting.Why != wait.Paused {
		return false
	}
	b.s.out.forgetAnswered()
	return b.Sent.Empty() && b.s.out.inFlight.AnsweredBefore(pos)
}
