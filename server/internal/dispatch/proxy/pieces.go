package proxy

import (
	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/internal/feature"
	"github.com/ringcache/ringcache/internal/longcopy"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
	"github.com/ringcache/ringcache/server/internal/netloop"
)

// A large request is sent in pieces, interleaved with other clients' requests. The same client's later requests queue
// behind it, so that they arrive in order.

// PieceSender sends the queued frames of either end of a link.
type PieceSender struct {
	bus.SendQueue
	sent func(id uint32) // called when a frame is completely in the output; may be nil
}

// Flush sends pieces while the connection's backlog is small. The connection's Drained callback must call it too.
func (s *PieceSender) Flush(c *netloop.Conn) {
	for !s.Empty() && !c.Closed() {
		if c.Backlog() >= bus.ChunkWindow {
			c.NotifyDrained()
			return
		}
		s.sendPiece(c)
	}
}

func (s *PieceSender) sendPiece(c *netloop.Conn) {
	c.Reserve(bus.HeaderSize + bus.ChunkSize)
	out, id, whole := s.Next(c.Out)
	c.Out = out
	c.Dirty()
	if whole && s.sent != nil {
		s.sent(id)
	}
}

// Interleave sends more of the queued frames after a frame of n bytes has overtaken them. Under constant traffic the
// output never empties, so Drained alone would starve them.
func (s *PieceSender) Interleave(c *netloop.Conn, n int) {
	if s.Empty() {
		return
	}
	if s.Bypassed(n) {
		s.sendPiece(c)
	}
	s.Flush(c)
}

// notSent is added to call.end while a request is not completely sent.
const notSent = 1 << 63

// SendLong is Send for a non-blocking write whose bytes are borrowed until the reply. It needs feature.FramePieces.
func (l *Link) SendLong(r *request.Request, slot uint16, raw *longcopy.Borrowed) {
	l.send(r, slot, raw, raw.Len())
}

// mustQueue reports whether a frame with that payload size is large, or follows a queued request of its client.
func (l *Link) mustQueue(f *call, size int) bool {
	if l.lanes.Empty() && size < bus.LongFrame {
		return false
	}
	return size >= bus.LongFrame && l.proxy.shared.Level() >= feature.FramePieces || l.lanes.Has(f.sink.Requester(f.tag).Sink)
}

// queue adds a request to l.lanes. Its bytes stay in the call's chunk until the reply arrives.
func (l *Link) queue(id uint32, head []byte) {
	f := &l.calls[id-1]
	l.queued++
	f.end = notSent + l.queued
	var body [][]byte
	if f.chunk.long != nil {
		body = f.chunk.long.Parts
	} else {
		body = append(body, f.chunk.buf[f.off:f.off+f.n])
	}
	if f.n >= bus.LongFrame {
		if l.heads == nil {
			l.heads = map[uint32][]byte{}
		}
		l.heads[id] = head
		if c, ok := f.sink.Requester(f.tag).Sink.(localClient); ok {
			c.ForwardedLarge()
		}
	}
	l.lanes.Add(f.sink.Requester(f.tag).Sink, id, head, body...)
	if l.c != nil {
		l.lanes.Flush(l.c)
	}
}

// noMemoryYet is the reply to a large request that the peer has discarded, but may have the memory for soon.
const noMemoryYet = "-" + request.ErrNoMemoryYet + "\r\n"

// resend sends a request again that was answered with noMemoryYet, and reports whether it did. It does so for --hold,
// unless a later request of the client may have overtaken it. The peer has paused before each refusal.
func (l *Link) resend(id uint32) bool {
	f := &l.calls[id-1]
	by := f.sink.Requester(f.tag)
	c, ok := by.Sink.(localClient)
	clientWaits := ok && !c.Gone() && c.IsLast(by.Tag)
	if !clientWaits || f.blocking || l.heads[id] == nil {
		return false
	}
	if f.deadline == 0 {
		f.deadline = l.proxy.view.HoldDeadline()
	}
	if l.proxy.loop.Mono() >= f.deadline {
		return false
	}
	l.queue(id, l.heads[id])
	return true
}

// markSent records that a queued request is completely sent, and sends any cancel that was waiting for that.
func (l *Link) markSent(id uint32) {
	f := &l.calls[id-1]
	f.end = uint64(l.c.Produced())
	if b := l.waitOf(f); f.blocking && b != nil && b.cancelled {
		b.sendCancel(cancelFlags[b.why])
	}
}

// Drained implements netloop.Handler.
func (l *Link) Drained(c *netloop.Conn) { l.lanes.Flush(c) }
