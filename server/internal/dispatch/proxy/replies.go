package proxy

import (
	"fmt"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/internal/clock"
	"github.com/ringcache/ringcache/internal/longcopy"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
	"github.com/ringcache/ringcache/server/internal/ledger"
	"github.com/ringcache/ringcache/server/internal/netloop"
)

// Data implements netloop.Handler.
func (l *Link) Data(c *netloop.Conn, p []byte) {
	l.proxy.counters.SuspendTiming()
	l.lastRecv = l.proxy.loop.Mono()
	if err := l.in.Feed(p, l.handleFrames); err != nil {
		l.proxy.shared.Logger.Error("malformed reply from a node, closing the link", "node", l.id, "err", err)
		c.Close(err)
		return
	}
	c.ReadLong(l.pieces.HasPartial() || l.in.Coming() >= netloop.LongInput)
	if c == l.c && l.mustPause() {
		l.pause()
	}
}

// handleFrames processes the complete frames at the start of p, and returns the rest.
func (l *Link) handleFrames(p []byte) ([]byte, error) {
	for {
		if l.pieces.InChunk() {
			rest, long, err := l.pieces.Consume(p)
			if err == nil && long != nil {
				_, err = l.handleFrames(long)
			}
			if err != nil || len(rest) == 0 {
				return nil, err
			}
			p = rest
		}
		var h bus.Header
		ok, err := h.Parse(p)
		if err != nil {
			return nil, err
		}
		if ok && h.Type == bus.FrameChunk {
			if err := l.pieces.Begin(&h); err != nil {
				return nil, err
			}
			p = p[bus.HeaderSize:]
			continue
		}
		if !ok || len(p)-bus.HeaderSize < int(h.Bytes) {
			return p, nil
		}
		if h.Type == bus.FrameClientQuery {
			l.identify(&h)
			p = p[bus.HeaderSize:]
			continue
		}
		f, err := l.callOf(&h)
		if err != nil {
			return nil, err
		}
		end := bus.HeaderSize + int(h.Bytes)
		switch payload := p[bus.HeaderSize:end]; {
		case h.Flags&bus.FlagMoved != 0:
			if !f.blocking {
				return nil, fmt.Errorf("%w: a non-blocking request was redirected", bus.ErrFrame)
			}
			l.moved(h.ID, payload)
		case h.Flags&bus.FlagResolved != 0:
			if err := l.resolved(f, payload); err != nil {
				return nil, err
			}
		case h.Flags&bus.FlagWakeup != 0:
			sink, ok := f.sink.(request.WakeupSink)
			if !ok || !f.blocking || h.Bytes != 1 {
				return nil, fmt.Errorf("%w: wake-up for a request that is not a passive waiter", bus.ErrFrame)
			}
			sink.Wakeup(f.tag, payload[0] != 0)
		case string(payload) == lostRead && l.retryLostRead(h.ID):
		case string(payload) == noMemoryYet && l.resend(h.ID):
		case f.blocking && l.retryForOutcome(h.ID, payload):
		default:
			if h.ID == l.distance.call && l.c != nil {
				l.distance.answered(clock.Mono(), l.c) // the reply may have arrived long after the batch began
			}
			sink, tag, id := f.sink, f.tag, f.id
			l.drop(h.ID)
			l.proxy.Finish(sink, tag, id, payload)
		}
		p = p[end:]
	}
}

// callOf returns the call that a reply frame belongs to.
func (l *Link) callOf(h *bus.Header) (*call, error) {
	known := h.ID != 0 && int(h.ID) <= len(l.calls) && l.calls[h.ID-1].used
	if h.Type != bus.FrameReply || !known {
		return nil, fmt.Errorf("%w: reply to an unknown request, id %d", bus.ErrFrame, h.ID)
	}
	f := &l.calls[h.ID-1]
	l.prefetchCall(f.next)
	if f.end >= notSent { // accepting the reply would free bytes that are still queued for sending
		return nil, fmt.Errorf("%w: reply to an unsent request, id %d", bus.ErrFrame, h.ID)
	}
	return f, nil
}

// longReply reassembles a large reply. It is not streamed to the client, so a broken link still allows a retry.
type longReply struct {
	link   *Link
	h      bus.Header
	buf    *longcopy.ChunkBuffer // nil if the reply is discarded
	charge ledger.Charge

	displaces bool          // it exceeds the spare memory, so keys are evicted for it
	promised  ledger.Charge // the rest of such a reply
}

// collect begins a longReply, if the frame is a plain reply.
func (l *Link) collect(h bus.Header, begun []byte) bus.Sink {
	if h.Flags != 0 {
		return nil
	}
	r := &longReply{link: l, h: h}
	fits, displaces := l.proxy.req.Memory.TakesReply(int(h.Bytes))
	if r.displaces = displaces; fits {
		r.buf = longcopy.NewChunkBuffer(int(h.Bytes))
		r.buf.Add(begun)
	}
	return r
}

func (r *longReply) Add(p []byte, last bool) error {
	if r.buf != nil && !r.keepsFitting() {
		r.Drop()
		r.buf = nil
	}
	if r.buf != nil {
		r.buf.Add(p)
		r.setCharge(r.buf.Received())
	}
	if !last {
		return nil
	}
	f, err := r.link.callOf(&r.h)
	if err != nil {
		r.Drop()
		return err
	}
	sink, tag, id, lost := f.sink, f.tag, f.id, request.ErrLostReply
	if f.readOnly {
		lost = request.ErrNoMemoryForReply
	}
	r.link.drop(r.h.ID)
	if r.setCharge(0); r.buf == nil {
		r.link.proxy.Finish(sink, tag, id, request.ErrorReply(lost))
		return nil
	}
	r.link.proxy.Finish(sink, tag, id, nil)
	request.CompleteZeroCopy(sink, tag, r.buf.Borrow(nil, nil))
	return nil
}

// keepsFitting reports whether the rest of the reply to a read still fits, now that other replies arrive too.
func (r *longReply) keepsFitting() bool {
	if r.restFits() {
		return true
	}
	f, err := r.link.callOf(&r.h)
	return err != nil || !f.readOnly
}

func (r *longReply) restFits() bool {
	const leastChecked = 4 << 20
	mem, size := r.link.proxy.req.Memory, int(r.h.Bytes)
	if r.displaces { // it may turn out that too few keys can be evicted
		return mem.CanEverTake(size)
	}
	return size <= leastChecked || !mem.Exhausted(size-r.buf.Received())
}

// setCharge charges the n bytes that have arrived. 0 ends the charges.
func (r *longReply) setCharge(n int) {
	mem, rest := r.link.proxy.req.Memory, 0
	if r.displaces && n > 0 {
		rest = int(r.h.Bytes) - n
	}
	mem.Set(&r.charge, ledger.Forwarding, n)
	mem.Set(&r.promised, ledger.Promised, rest)
}

func (r *longReply) Drop() {
	if r.setCharge(0); r.buf != nil {
		r.buf.Discard()
	}
}
