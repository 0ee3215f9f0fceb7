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

// notSent is added to call.end while a request is not completely sent.
const notSent = 1 << 63

// SendLong is Send for a non-blocking write whose bytes are borrowed until the reply. It needs feature.FramePieces.
func (k *Link) SendLong(r *request.Request, slot uint16, raw *longcopy.Loan) {
	k.send(r, slot, raw, raw.Len())
}

// mustQueue reports whether a frame with that payload size is large, or follows a queued request of its client.
func (k *Link) mustQueue(f *flight, size int) bool {
	if k.lanes.Empty() && size < bus.LongFrame {
		return false
	}
	return size >= bus.LongFrame && k.l.n.Level() >= feature.FramePieces || k.lanes.Has(f.to.By(f.tag).To)
}

// queue adds a request to l.lanes. Its bytes stay in the call's chunk until the reply arrives.
func (k *Link) queue(f *flight, h bus.Header, r *request.Request) {
	k.queued++
	f.end = notSent + k.queued
	var body [][]byte
	if f.ck.long != nil {
		body = f.ck.long.Parts
	} else {
		body = append(body, f.ck.buf[f.off:f.off+f.n])
	}
	k.lanes.Add(f.to.By(f.tag).To, h.ID, appendHead(nil, h, r), body...)
	k.goOn()
}

// sendPieces sends queued pieces while the connection's backlog is small.
func (k *Link) goOn() {
	if k.Down() {
		return
	}
	for !k.lanes.Empty() && k.c.Backlog() < bus.PiecesAhead {
		k.sendPiece()
	}
	if !k.lanes.Empty() {
		k.c.TellDrained()
	}
}

func (k *Link) sendPiece() {
	k.c.Reserve(bus.HeaderSize + bus.PieceSize)
	before := len(k.c.Out)
	out, id, whole := k.lanes.Next(k.c.Out)
	k.c.Out = out
	k.appended += uint64(len(out) - before)
	k.c.Dirty()
	if whole {
		k.left(id)
	}
}

// interleave advances the large requests after a frame of n bytes has overtaken them. Under constant traffic the output
// never empties, so Drained alone would starve them.
func (k *Link) passed(n int) {
	if k.lanes.Empty() {
		return
	}
	if k.lanes.Passed(n) {
		k.sendPiece()
	}
	k.goOn()
}

// markSent records that a queued request is completely sent, and sends any cancel that was waiting for that.
func (k *Link) left(id uint32) {
	f := &k.flights[id-1]
	f.end = k.appended
	if !f.waits {
		return
	}
	if b := k.waitOf(f); b != nil && b.cancelled {
		b.send()
	}
}

// Drained implements netloop.Handler.
func (k *Link) Drained(*netloop.Conn) { k.goOn() }
