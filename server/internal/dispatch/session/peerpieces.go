package session

import (
	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/internal/feature"
	"github.com/ringcache/ringcache/internal/longcopy"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
)

// inPieces reports whether a reply of that size is sent in pieces, so that other replies can overtake it.
func (pr *Peer) inPieces(size int) bool {
	return size >= bus.LongFrame && pr.mgr.shared.Level() >= feature.FramePieces
}

// queue takes ownership of a large reply, and sends it in pieces.
func (pr *Peer) queue(id uint32, reply []byte) {
	pr.lanes.Add(nil, id, bus.AppendHeader(nil, bus.Header{Bytes: uint32(len(reply)), ID: id, Type: bus.FrameReply}), reply)
	pr.sendPieces()
}

// CompleteZeroCopy implements request.ZeroCopySink.
func (pr *Peer) CompleteZeroCopy(id uint32, reply *longcopy.Borrowed) {
	switch size := reply.Len(); {
	case pr.closed:
		reply.Release()
	case size > request.MaxFrame(pr.mgr.view.Settings) || !pr.inPieces(size):
		pr.CompleteOwned(id, reply.AppendTo(nil))
	default:
		pr.lanes.AddZeroCopy(nil, id, bus.AppendHeader(nil, bus.Header{Bytes: uint32(size), ID: id, Type: bus.FrameReply}), reply)
		pr.sendPieces()
	}
}

// sendPieces sends queued pieces while the connection's backlog is small.
func (pr *Peer) sendPieces() {
	for !pr.lanes.Empty() && pr.c.Backlog() < bus.ChunkWindow {
		pr.sendPiece()
	}
	if !pr.lanes.Empty() {
		pr.c.NotifyDrained()
	}
}

func (pr *Peer) sendPiece() {
	pr.c.Reserve(bus.HeaderSize + bus.ChunkSize)
	pr.c.Out, _, _ = pr.lanes.Next(pr.c.Out)
	pr.c.Dirty()
}

// interleave sends more of the queued large replies after a frame of n bytes has overtaken them. Under constant traffic
// the output never empties, so Drained alone would starve them.
func (pr *Peer) interleave(n int) {
	if pr.lanes.Empty() {
		return
	}
	if pr.lanes.Bypassed(n) {
		pr.sendPiece()
	}
	pr.sendPieces()
}
