package session

import (
	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/internal/feature"
	"github.com/ringcache/ringcache/internal/longcopy"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
)

// inPieces reports whether a reply of so many bytes leaves in pieces, so that others pass it.
func (b *Peer) inPieces(size int) bool {
	return size >= bus.LongFrame && b.l.node.Level() >= feature.FramePieces
}

// queue has a long reply leave in pieces. It is nobody else's.
func (b *Peer) queue(id uint32, reply []byte) {
	b.lanes.Add(nil, id, bus.AppendHeader(nil, bus.Header{Bytes: uint32(len(reply)), ID: id, Type: bus.FrameReply}), reply)
	b.sendOn()
}

// Borrow implements request.Borrower.
func (b *Peer) Borrow(id uint32, reply *longcopy.Loan) {
	switch size := reply.Len(); {
	case b.closed:
		reply.End()
	case size > request.MaxFrame(b.l.view.Settings) || !b.inPieces(size):
		b.Keep(id, reply.AppendTo(nil))
	default:
		b.lanes.Lend(nil, id, bus.AppendHeader(nil, bus.Header{Bytes: uint32(size), ID: id, Type: bus.FrameReply}), reply)
		b.sendOn()
	}
}

// sendOn hands the next pieces to the connection, as long as little waits there.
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

// passed has the long replies go on that a short one of n bytes has passed. Where there are such all the time, the connection never has all written, and Drained does not
// come.
func (b *Peer) passed(n int) {
	if b.lanes.Empty() {
		return
	}
	if b.lanes.Passed(n) {
		b.sendPiece()
	}
	b.sendOn()
}
