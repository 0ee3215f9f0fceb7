package session

import (
	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/internal/feature"
	"github.com/ringcache/ringcache/internal/longcopy"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
)

// inPieces reports whether a reply of that size is sent in pieces, so that other replies can overtake it.
func (b *Peer) inPieces(size int) bool {
	return size >= bus.LongFrame && b.l.node.Level() >= feature.FramePieces
}

// queue takes ownership of a large reply, and sends it in pieces.
func (b *Peer) queue(id uint32, reply []byte) {
	b.lanes.Add(nil, id, bus.AppendHeader(nil, bus.Header{Bytes: uint32(len(reply)), ID: id, Type: bus.FrameReply}), reply)
	b.sendOn()
}

// CompleteZeroCopy implements request.ZeroCopySink.
func (b *Peer) CompleteZeroCopy(id uint32, reply *longcopy.Loan) {
	switch size := reply.Len(); {
	case b.closed:
		reply.End()
	case size > request.MaxFrame(b.l.view.Settings) || !b.inPieces(size):
		b.CompleteOwned(id, reply.AppendTo(nil))
	default:
		b.lanes.Lend(nil, id, bus.AppendHeader(nil, bus.Header{Bytes: uint32(size), ID: id, Type: bus.FrameReply}), reply)
		b.sendOn()
	}
}

// sendPieces sends queued pieces while the connection's backlog is small.
func (b *Peer) sendOn() {
	for !b.lanes.Empty() && b.c.Backlog() < bus.PiecesAhead {
		b.sendPiece()
	}
	if !b.lanes.Empty() {
		b.c.TellDrained()
	}
}

func (b *Peer) sendPiece() {
	b.c.Reserve(bus.HeaderSize + bus.PieceSize)
	b.c.Out, _, _ = b.lanes.Next(b.c.Out)
	b.c.Dirty()
}

// interleave advances the large replies after a frame of n bytes has overtaken them. Under constant traffic the output
// never empties, so Drained alone would starve them.
func (b *Peer) passed(n int) {
	if b.lanes.Empty() {
		return
	}
	if b.lanes.Passed(n) {
		b.sendPiece()
	}
	b.sendOn()
}
