package proxy

import (
	"bytes"
	"fmt"
	"time"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/internal/clock"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
	"github.com/ringcache/ringcache/server/resp"
)

// Wait is a blocking request that was forwarded to a peer.
type Wait struct {
	request.Wait
	link      *Link
	callID    uint32
	since     time.Duration // monotonic: when it was sent
	cancelled bool
	why       request.CancelReason
}

// Cancel implements request.Blocked. It asks the peer to cancel. The peer still replies, and may have served it.
func (w *Wait) Cancel(why request.CancelReason) bool {
	if w.cancelled {
		return false
	}
	w.cancelled, w.why = true, why
	w.sendCancel(cancelFlags[why])
	return true
}

// Recheck implements request.PassiveWaiter. A waiter that has not reached the peer checks anyway when it does.
func (w *Wait) Recheck() {
	if !w.cancelled {
		w.sendCancel(bus.FlagRearm)
	}
}

// cancelFlags encodes a request.CancelReason in a bus.FrameCancel.
var cancelFlags = [...]uint8{
	request.ClientGone: bus.FlagGone,
	request.Unblocked:  0,
	request.TimedOut:   bus.FlagTimedOut,
	request.Superseded: bus.FlagTimedOut | bus.FlagTryOnce,
}

func (w *Wait) sendCancel(flags uint8) {
	l, h := w.link, bus.Header{ID: w.callID, Type: bus.FrameCancel, Flags: flags}
	if l.Down() || l.calls[w.callID-1].end >= notSent {
		return // retryBlocking or markSent handles a cancel
	}
	if l.c == nil {
		l.early = bus.AppendHeader(l.early, h)
		return
	}
	l.c.Reserve(bus.HeaderSize)
	l.c.Out = bus.AppendHeader(l.c.Out, h)
	l.c.Dirty()
}

// Withdraw implements request.Blocked. The peer's reply shows whether the command had been served.
func (w *Wait) Withdraw() {
	w.link.proxy.req.Waits.Withdraw(w)
	w.link.calls[w.callID-1].sink = w.ID.Sink
}

// OnTimer implements request.Blocked. It does nothing, because the peer owns the timeout.
func (w *Wait) OnTimer() {}

// Drop implements request.Blocked.
func (w *Wait) Drop() {}

// waitOf returns the Wait of a blocking call, or nil.
func (l *Link) waitOf(f *call) *Wait {
	b, _ := l.proxy.req.Waits.Get(request.ID{Sink: f.sink, Tag: f.tag}).(*Wait)
	return b
}

// resolved replaces the request of f with the form in which it blocks on the peer. Only the peer knows which ID the "$"
// of XREAD stood for; after a failover it would stand for a later one.
func (l *Link) resolved(f *call, raw []byte) error {
	req := l.proxy.req
	f.chunk.flatten()
	args, ok := req.Parse(f.chunk.buf[f.off : f.off+f.n])
	if !ok || !f.blocking {
		return fmt.Errorf("%w: a request that does not block was resolved", bus.ErrFrame)
	}
	row, count := req.Lookup(args), len(args)
	timeout := row.TimeoutLeft(args, 0) // keep our timeout: the peer may have subtracted its hold time
	args, ok = req.Parse(raw)
	sameCommand := ok && len(args) == count && req.Lookup(args) == row
	if !sameCommand || !row.MayBlock(args) {
		return fmt.Errorf("%w: a request was resolved to another one", bus.ErrFrame)
	}
	raw = row.AppendWithTimeout(nil, args, timeout)
	l.blockingBytes += len(raw) - f.n
	f.chunk.buf, f.off, f.n = raw, 0, len(raw) // a blocking request has a chunk of its own
	if peer, ok := f.sink.(request.Peer); ok {
		peer.Resolved(f.tag, raw)
	}
	return nil
}

// moved reroutes a blocked request whose slot has left the peer. raw is the request to send to the new primary.
func (l *Link) moved(id uint32, raw []byte) {
	f := &l.calls[id-1]
	b := Wait{}
	if known := l.waitOf(f); known != nil {
		b.cancelled, b.why, b.since = known.cancelled, known.why, known.since
	}
	b.Wait = request.Wait{ID: request.ID{Sink: f.sink, Tag: f.tag}, Caller: f.Caller, Hops: f.hops}
	writeID, held, relayed := f.id, f.deadline, request.PeerOf(f.sink) != nil
	l.drop(id)
	ok := l.proxy.req.Has(raw, command.Blocking)
	cancelled := ok && b.cancelled
	if cancelled && (b.why == request.Superseded || request.NeedsOutcome(b.ID.Sink, writeID)) {
		b.cancelled, raw = false, l.proxy.req.WithMinTimeout(raw)
	}
	switch {
	case !ok:
		l.proxy.Finish(b.ID.Sink, b.ID.Tag, writeID, request.ErrorReply(resp.ErrInternal))
	case b.ID.Sink.Gone():
		l.proxy.Finish(b.ID.Sink, b.ID.Tag, writeID, nil)
	case b.cancelled: // the peer redirected the request before our cancel arrived
		l.proxy.Finish(b.ID.Sink, b.ID.Tag, writeID, b.why.Reply(b.Proto))
	default:
		if !relayed && !writeID.Retry { // it has never run, so it starts again as a new request
			l.proxy.Finish(b.ID.Sink, b.ID.Tag, writeID, nil)
			writeID = command.RequestID{}
		} // otherwise keep the ID: an earlier primary may have served it, or a duplicate is in flight
		elapsed := clock.Mono() - b.since
		until := held + elapsed // keep the remaining hold time if the peer could not serve
		if !relayed || held == 0 || elapsed > l.proxy.view.Settings.Hold {
			until = l.proxy.view.HoldDeadline()
		}
		l.proxy.holder.Hold(b.Request(raw, writeID), until)
		l.proxy.req.Wake = l.proxy.req.Wake || !relayed || elapsed > minBlockedTime
	}
}

// minBlockedTime is the time at a peer from which a request is assumed to have blocked there. A relayed request that
// returns sooner could bounce until the peer can serve, so it waits for the next cluster map or tick.
const minBlockedTime = 50 * time.Millisecond

// retryForOutcome resends a cancelled retry whose sink needs the outcome, and reports whether it did. The peer may only
// have held the request, without checking whether an earlier primary served it.
func (l *Link) retryForOutcome(id uint32, reply []byte) bool {
	f := &l.calls[id-1]
	if !request.NeedsOutcome(f.sink, f.id) {
		return false
	}
	if b := l.waitOf(f); b == nil || !b.cancelled || !bytes.Equal(reply, b.why.Reply(f.Proto)) {
		return false
	}
	f.chunk.flatten()
	l.retryBlocking(id, f.id, l.proxy.view.HoldDeadline(), true)
	l.drop(id)
	l.proxy.req.Wake = true
	return true
}

// retryBlocking retries a blocking request with its remaining timeout. A write that may have been served is retried
// even if no time is left. So is a request that was not sent, because its keys must be checked once.
func (l *Link) retryBlocking(id uint32, writeID command.RequestID, deadline time.Duration, sent bool) {
	f := &l.calls[id-1]
	px := l.proxy
	raw := f.chunk.buf[f.off : f.off+f.n]
	b := l.waitOf(f)
	if b != nil && b.cancelled {
		if !request.NeedsOutcome(f.sink, writeID) {
			px.Finish(f.sink, f.tag, writeID, b.why.ReplyInTransit(f.sink, f.Proto, writeID))
			return
		}
		raw = px.req.WithMinTimeout(raw)
	}
	if args, ok := px.req.Parse(raw); ok && b != nil && b.HasTimeout {
		row := px.req.Lookup(args)
		left := row.TimeoutLeft(args, (clock.Mono() - b.since).Milliseconds())
		if left <= 0 && sent && !writeID.Retry {
			px.Finish(f.sink, f.tag, writeID, request.TimedOut.Reply(f.Proto))
			return
		}
		left = max(left, 1)
		raw = row.AppendWithTimeout(nil, args, left)
	}
	px.holder.Hold(&request.Request{
		Raw: raw, Caller: f.Caller, Hops: f.hops, Sink: f.sink, Tag: f.tag, ID: writeID,
	}, deadline)
}

// Backdate makes the wait older, so that a test need not block for hours.
func (w *Wait) Backdate(by time.Duration) {
	w.since -= by
	if f := &w.link.calls[w.callID-1]; f.deadline != 0 {
		f.deadline -= by
	}
}
