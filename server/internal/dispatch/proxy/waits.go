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

// Wait is a request that was sent to a peer, and may wait for a key there.
type Wait struct {
	request.Wait
	k         *Link
	flight    uint32
	since     time.Duration // when
	cancelled bool          // because of why
	why       request.Ending
}

// Cancel implements request.Pending. It asks the peer to end the waiting, once. The reply comes as any other does: the peer may have served it.
func (b *Wait) Cancel(why request.Ending) bool {
	if b.cancelled {
		return false
	}
	b.cancelled, b.why = true, why
	if b.k.Down() {
		return true // it is not tried again: see retryWaiting
	}
	if b.k.flights[b.flight-1].end < notSent { // else this follows the request
		b.send()
	}
	return true
}

// LookAgain implements request.Lookout. Where the request has not left, or the link is down, the lookout begins later, and looks then.
func (b *Wait) LookAgain() {
	if !b.cancelled && !b.k.Down() && b.k.flights[b.flight-1].end < notSent {
		b.tell(bus.FlagAgain)
	}
}

// send tells the peer that the waiting is cancelled.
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

// Leave implements request.Pending. It tells the peer that the client sends no more. The reply says whether the command had been served.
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

// Due implements request.Pending: the time-out is the peer's.
func (b *Wait) Due() {}

// Drop implements request.Pending.
func (b *Wait) Drop() {}

// waitOf answers what is known of the waiting of a flight, or nil.
func (k *Link) waitOf(f *flight) *Wait {
	b, _ := k.l.req.Waits.Get(request.ID{To: f.to, Tag: f.tag}).(*Wait)
	return b
}

// resolved replaces the request of a flight by the form in which it blocks at the peer. Only the peer knew what "$" of
// XREAD stood for, and at its successor it would stand for a later entry.
func (k *Link) resolved(f *flight, raw []byte) error {
	req := k.l.req
	f.ck.join()
	args, ok := req.Parse(f.ck.buf[f.off : f.off+f.n])
	if !ok || !f.waits {
		return fmt.Errorf("%w: a request that does not block was resolved", bus.ErrFrame)
	}
	row, count := req.Lookup(args), len(args)
	timeout := row.TimeoutLeft(args, 0) // the peer's may be shorter, if it has held the request
	if args, ok = req.Parse(raw); !ok || len(args) != count || req.Lookup(args) != row || !row.Waits(args) {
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

// moved takes back a request that has waited at the peer until its slot had another owner; raw is what is to be sent there.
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
	case b.cancelled: // the two have met on the way
		k.l.Finish(b.ID.To, b.ID.Tag, name, b.why.Reply(b.Proto))
	default:
		if !passedOn && !name.Repeat { // it has never run, so it starts again as a new request
			k.l.Finish(b.ID.To, b.ID.Tag, name, nil)
			name = command.RequestID{}
		} // else it keeps its id: an earlier owner may have served it, and the peer could not look; or another copy of it is under way
		there := clock.Mono() - b.since
		until := held + there // it goes on being held, where the peer could not serve
		if !passedOn || held == 0 || there > k.l.view.Settings.Hold {
			until = k.l.view.HoldFor(k.l.ev.Mono(), 0)
		}
		k.l.later.Hold(b.Request(raw, name), until)
		k.l.req.Wake = k.l.req.Wake || !passedOn || there > waitedAtAll
	}
}

// waitedAtAll is how long a request is at a peer, at least, that has waited there. One that was passed on and comes back sooner may do so again and again, as the
// peer cannot serve yet: it is sent again with the next map or tick.
const waitedAtAll = 50 * time.Millisecond

// insist tries a repeat again that a cancel has ended without a result, if its taker insists, and reports whether it does. The peer may have held it, and so not have
// looked whether an earlier owner has served it.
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

// retryWaiting tries a request again whose link was lost, with what is left of its time-out. A write that may have been served is asked
// for even when no time is left.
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
		if left <= 0 && !name.Repeat {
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
