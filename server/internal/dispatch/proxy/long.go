package proxy

import (
	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/internal/feature"
	"github.com/ringcache/ringcache/internal/longcopy"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
	"github.com/ringcache/ringcache/server/internal/netloop"
)

// Long requests leave in pieces, between which those of others pass: see bus.Lanes. What the same client asks behind a long request waits until that has left, so that its
// requests arrive in their order.

// notSent is where the ends of flights begin that have not left whole.
const notSent = 1 << 63

// SendLong is Send for a write whose bytes are lent until it has been answered. All nodes must know pieces, and the write must not wait for a key.
func (k *Link) SendLong(r *request.Request, slot uint16, raw *longcopy.Loan) {
	k.send(r, slot, raw, raw.Len())
}

// mustQueue reports whether a request is so long, or must not overtake one that is. size is that of the payload of its frame.
func (k *Link) mustQueue(f *flight, size int) bool {
	if k.lanes.Empty() && size < bus.LongFrame {
		return false
	}
	return size >= bus.LongFrame && k.l.n.Level() >= feature.FramePieces || k.lanes.Has(f.to.By(f.tag).To)
}

// queue has a request wait for its turn. Its bytes are in the flight's chunk, and stay there until the reply has come.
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

// goOn hands the next pieces to the connection, as long as little waits there.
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

// passed has the long requests go on that a frame of n bytes has passed. Where others ask all the time, the connection never has all written, and Drained does not come.
func (k *Link) passed(n int) {
	if k.lanes.Empty() {
		return
	}
	if k.lanes.Passed(n) {
		k.sendPiece()
	}
	k.goOn()
}

// left notes that a request has left whole that had to wait for its turn.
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

// Drained implements front.Handler.
func (k *Link) Drained(*netloop.Conn) { k.goOn() }
