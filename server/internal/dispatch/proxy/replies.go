package proxy

import (
	"fmt"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/internal/longcopy"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
	"github.com/ringcache/ringcache/server/internal/netloop"
)

// Data implements netloop.Handler.
func (k *Link) Data(c *netloop.Conn, p []byte) {
	k.l.usage.OtherWork()
	k.heard = k.l.ev.Mono()
	if len(k.in) > 0 {
		k.in = bus.Gather(k.in, p, bus.FrameSize(k.in))
		p = k.in
	}
	rest, err := k.replies(p)
	if err != nil {
		k.l.n.Logger.Error("malformed reply from a node, closing the link", "node", k.id, "err", err)
		c.Close(err)
		return
	}
	k.in = bus.KeepRest(k.in, rest)
	c.ReadLong(k.pieces.Any())
}

// handleFrames processes the complete frames at the start of p, and returns the rest.
func (k *Link) replies(p []byte) ([]byte, error) {
	for {
		if k.pieces.Within() {
			rest, long, err := k.pieces.Take(p)
			if err == nil && long != nil {
				_, err = k.replies(long)
			}
			if err != nil || len(rest) == 0 {
				return nil, err
			}
			p = rest
		}
		h, ok, err := bus.ParseHeader(p)
		if err != nil {
			return nil, err
		}
		if ok && h.Type == bus.FramePiece {
			if err := k.pieces.Begin(&h); err != nil {
				return nil, err
			}
			p = p[bus.HeaderSize:]
			continue
		}
		if !ok || len(p)-bus.HeaderSize < int(h.Bytes) {
			return p, nil
		}
		if h.Type == bus.FrameWho {
			k.identify(&h)
			p = p[bus.HeaderSize:]
			continue
		}
		f, err := k.flightOf(&h)
		if err != nil {
			return nil, err
		}
		end := bus.HeaderSize + int(h.Bytes)
		if h.Flags&bus.FlagMoved != 0 {
			if !f.waits {
				return nil, fmt.Errorf("%w: a non-blocking request was redirected", bus.ErrFrame)
			}
			k.moved(h.ID, p[bus.HeaderSize:end])
			p = p[end:]
			continue
		}
		if h.Flags&bus.FlagResolved != 0 {
			if err := k.resolved(f, p[bus.HeaderSize:end]); err != nil {
				return nil, err
			}
			p = p[end:]
			continue
		}
		if h.Flags&bus.FlagOffer != 0 {
			to, ok := f.to.(request.Chooser)
			if !ok || !f.waits || h.Bytes != 1 {
				return nil, fmt.Errorf("%w: wake-up for a request that is not a passive waiter", bus.ErrFrame)
			}
			something := p[bus.HeaderSize] != 0
			p = p[end:]
			to.Offered(f.tag, something)
			continue
		}
		if string(p[bus.HeaderSize:end]) == lostRead && k.readAgain(h.ID) || f.waits && k.insist(h.ID, p[bus.HeaderSize:end]) {
			p = p[end:]
			continue
		}
		to, tag, id := f.to, f.tag, f.id
		k.drop(h.ID)
		k.l.Finish(to, tag, id, p[bus.HeaderSize:end])
		p = p[end:]
	}
}

// callOf returns the call that a reply frame belongs to.
func (k *Link) flightOf(h *bus.Header) (*flight, error) {
	if h.Type != bus.FrameReply || h.ID == 0 || int(h.ID) > len(k.flights) || !k.flights[h.ID-1].used {
		return nil, fmt.Errorf("%w: reply to an unknown request, id %d", bus.ErrFrame, h.ID)
	}
	f := &k.flights[h.ID-1]
	if f.end >= notSent { // the request's bytes are still needed
		return nil, fmt.Errorf("%w: reply to an unsent request, id %d", bus.ErrFrame, h.ID)
	}
	return f, nil
}

// longReply reassembles a large reply. It is not streamed to the client, so a broken link still allows a retry.
type longReply struct {
	k    *Link
	h    bus.Header
	heap *longcopy.Heap
}

// collect begins a longReply, if the frame is a plain reply.
func (k *Link) collect(h bus.Header, begun []byte) bus.Sink {
	if h.Flags != 0 {
		return nil
	}
	r := &longReply{k, h, longcopy.NewHeap(int(h.Bytes))}
	r.heap.Add(begun)
	return r
}

func (r *longReply) Add(p []byte, last bool) error {
	if r.heap.Add(p); !last {
		return nil
	}
	f, err := r.k.flightOf(&r.h)
	if err != nil {
		r.Drop()
		return err
	}
	to, tag := f.to, f.tag
	r.k.l.Finish(to, tag, f.id, nil)
	r.k.drop(r.h.ID)
	request.Lend(to, tag, r.heap.Lend(nil, nil))
	return nil
}

func (r *longReply) Drop() { r.heap.Discard() }
