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
	k         *Link
	flight    uint32
	since     time.Duration // monotonic: when it was sent
	cancelled bool
	why       request.Ending
}

// Cancel implements request.Blocked. It asks the peer to cancel. The peer still replies, and may have served it.
func (b *Wait) Cancel(why request.Ending) bool {
	if b.cancelled {
		return false
	}
	b.cancelled, b.why = true, why
	if b.k.Down() {
		return true // retryBlocking handles the cancel
	}
	if b.k.flights[b.flight-1].end < notSent { // otherwise markSent sends the cancel
		b.send()
	}
	return true
}

// Recheck implements request.PassiveWaiter. A waiter that has not reached the peer checks anyway when it does.
func (b *Wait) LookAgain() {
	if !b.cancelled && !b.k.Down() && b.k.flights[b.flight-1].end < notSent {
		b.tell(bus.FlagAgain)
	}
}

func (b *Wait) send() {
	switch b.why {
	case request.TimedOut:
		b.tell(bus.FlagTimedOut)
	case request.Superseded:
		b.tell(bus.FlagTimedOut | bus.FlagLook)
	case request.ClientGone:
		b.tell(bus.FlagGone)
	case request.Unblocked:
		b.tell(0)
	}
}

func (b *Wait) tell(flags uint8) {
	k, h := b.k, bus.Header{ID: b.flight, Type: bus.FrameCancel, Flags: flags}
	k.appended += bus.HeaderSize
	k.c.Reserve(bus.HeaderSize)
	k.c.Out = bus.AppendHeader(k.c.Out, h)
	k.c.Dirty()
}

// Withdraw implements request.Blocked. The peer's reply shows whether the command had been served.
func (b *Wait) Leave() {
	c, ok := b.ID.To.(request.Client)
	if !ok {
		return
	}
	waits := &b.k.l.req.Waits
	waits.Forget(b)
	b.ID.To = c.Leaving()
	b.k.flights[b.flight-1].to = b.ID.To
	waits.Put(b)
	b.Cancel(request.ClientGone)
}

// OnTimer implements request.Blocked. It does nothing, because the peer owns the timeout.
func (b *Wait) Due() {}

// Drop implements request.Blocked.
func (b *Wait) Drop() {}

// waitOf returns the Wait of a blocking call, or nil.
func (k *Link) waitOf(f *flight) *Wait {
	b, _ := k.l.req.Waits.Get(request.ID{To: f.to, Tag: f.tag}).(*Wait)
	return b
}

// resolved replaces the request of f with the form in which it blocks on the peer. Only the peer knows which ID the "$"
// of XREAD stood for; after a failover it would stand for a later one.
func (k *Link) resolved(f *flight, raw []byte) error {
	req := k.l.req
	f.ck.join()
	args, ok := req.Parse(f.ck.buf[f.off : f.off+f.n])
	if !ok || !f.waits {
		return fmt.Errorf("%w: a request that does not block was resolved", bus.ErrFrame)
	}
	row, count := req.Lookup(args), len(args)
	timeout := row.TimeoutLeft(args, 0) // the peer's may be shorter, if it has held the request
	if args, ok = req.Parse(raw); !ok || len(args) != count || req.Lookup(args) != row || !row.MayBlock(args) {
		return fmt.Errorf("%w: a request was resolved to another one", bus.ErrFrame)
	}
	raw = row.AppendWithTimeout(nil, args, timeout)
	k.waitingBytes += len(raw) - f.n
	f.ck.buf, f.off, f.n = raw, 0, len(raw) // a blocking request has a chunk of its own
	if peer, ok := f.to.(request.Peer); ok {
		peer.Resolved(f.tag, raw)
	}
	return nil
}

// moved takes back a blocked request whose slot has left the peer. raw is the request to send to the new primary.
func (k *Link) moved(id uint32, raw []byte) {
	f := &k.flights[id-1]
	b := Wait{}
	if known := k.waitOf(f); known != nil {
		b.cancelled, b.why, b.since = known.cancelled, known.why, known.since
	}
	b.Wait = request.Wait{ID: request.ID{To: f.to, Tag: f.tag}, Caller: f.Caller, Hops: f.hops}
	name, held, passedOn := f.id, f.deadline, request.PeerOf(f.to) != nil
	k.drop(id)
	args, ok := k.l.req.Parse(raw)
	ok = ok && k.l.req.MayWait(args)
	if ok && b.cancelled && (b.why == request.Superseded || request.Insists(b.ID.To, name)) {
		b.cancelled, raw = false, k.l.req.Shortest(raw)
	}
	switch {
	case !ok:
		k.l.Finish(b.ID.To, b.ID.Tag, name, request.ErrorReply(resp.ErrInternal))
	case b.ID.To.Gone():
		k.l.Finish(b.ID.To, b.ID.Tag, name, nil)
	case b.cancelled: // the cancel and the redirect crossed
		k.l.Finish(b.ID.To, b.ID.Tag, name, b.why.Reply(b.Proto))
	default:
		if !passedOn && !name.Retry { // it has never run, so it starts again as a new request
			k.l.Finish(b.ID.To, b.ID.Tag, name, nil)
			name = command.RequestID{}
		} // otherwise keep the ID: an earlier primary may have served it, or a duplicate is in flight
		there := clock.Mono() - b.since
		until := held + there // keep the remaining hold time if the peer could not serve
		if !passedOn || held == 0 || there > k.l.view.Settings.Hold {
			until = k.l.view.HoldFor(k.l.ev.Mono(), 0)
		}
		k.l.later.Hold(b.Request(raw, name), until)
		k.l.req.Wake = k.l.req.Wake || !passedOn || there > waitedAtAll
	}
}

// minBlockedTime is the time at a peer from which a request is assumed to have blocked there. A relayed request that
// returns sooner could bounce until the peer can serve, so it waits for the next cluster map or tick.
const waitedAtAll = 50 * time.Millisecond

// retryForOutcome resends a cancelled retry whose sink needs the outcome, and reports whether it did. The peer may only
// have held the request, without checking whether an earlier primary served it.
func (k *Link) insist(id uint32, reply []byte) bool {
	f := &k.flights[id-1]
	if !request.Insists(f.to, f.id) {
		return false
	}
	if b := k.waitOf(f); b == nil || !b.cancelled || !bytes.Equal(reply, b.why.Reply(f.Proto)) {
		return false
	}
	f.ck.join()
	k.retryWaiting(id, f.id, k.l.view.HoldFor(k.l.ev.Mono(), 0))
	k.drop(id)
	k.l.req.Wake = true
	return true
}

// retryBlocking retries a blocking request with its remaining timeout. A write that may have been served is retried
// even if no time is left.
func (k *Link) retryWaiting(id uint32, name command.RequestID, deadline time.Duration) {
	f := &k.flights[id-1]
	l := k.l
	raw := f.ck.buf[f.off : f.off+f.n]
	b := k.waitOf(f)
	if b != nil && b.cancelled {
		if !request.Insists(f.to, name) {
			l.Finish(f.to, f.tag, name, b.why.ReplyInTransit(f.to, f.Proto, name))
			return
		}
		raw = l.req.Shortest(raw)
	}
	if args, ok := l.req.Parse(raw); ok && b != nil && b.Timed {
		row := l.req.Lookup(args)
		left := row.TimeoutLeft(args, (clock.Mono() - b.since).Milliseconds())
		if left <= 0 && !name.Retry {
			l.Finish(f.to, f.tag, name, request.TimedOut.Reply(f.Proto))
			return
		}
		left = max(left, 1)
		raw = row.AppendWithTimeout(nil, args, left)
	}
	l.later.Hold(&request.Request{
		Raw: raw, Caller: f.Caller, Hops: f.hops, To: f.to, Tag: f.tag, ID: name,
	}, deadline)
}

// Backdate makes the wait older, so that a test need not block for hours.
func (b *Wait) Backdate(by time.Duration) {
	b.since -= by
	b.k.flights[b.flight-1].deadline -= by
}
