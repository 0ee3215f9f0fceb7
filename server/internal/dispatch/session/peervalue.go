package session

import (
	"bytes"
	"strconv"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/server/internal/dispatch/executor"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
	"github.com/ringcache/ringcache/server/internal/storage/replicator"
	"github.com/ringcache/ringcache/server/resp"
)

// peerLongRequest is a forwarded write whose large value streams directly into the keyspace. See longvalue.go.
type peerLongRequest struct {
	peer *Peer
	h    bus.Header
	id   []byte // the encoded write ID that precedes the request
	rd   resp.Reader
	long *executor.PreSend
}

// receive returns a sink for a large frame that does not fit into memory, or carries a value for a local key. For any
// other frame it returns nil.
func (pr *Peer) receive(h bus.Header, begun []byte) bus.Sink {
	id, raw, ok := request.CutID(&h, begun)
	if !ok || !h.Type.IsRequest() {
		return nil
	}
	mayRefuse := !id.Retry // an error would hide that a retried write has run
	if refusal, ok := pr.claim(h.ID, frameClaim{}, mayRefuse); !ok {
		return refusal
	}
	if sink := pr.streamValue(h, begun[:len(begun)-len(raw)], raw); sink != nil {
		return sink
	}
	size := int(h.Bytes)
	refusal, _ := pr.claim(h.ID, frameClaim{buffered: size, copied: size * (pr.mgr.copies(pr.shapeOf(h, raw), size) - 1)}, mayRefuse)
	return refusal
}

// shapeOf returns the shape of the request that begins with raw.
func (pr *Peer) shapeOf(h bus.Header, raw []byte) shape {
	if h.Type == bus.FrameUserRequest {
		_, raw, _ = bus.CutUser(raw)
	}
	header, _, _ := bytes.Cut(raw, []byte("\r\n"))
	count, _ := strconv.Atoi(string(bytes.TrimPrefix(header, []byte("*"))))
	var rd resp.Reader
	rd.SetLimits(request.BusLimits)
	defer rd.Release()
	rd.Feed(raw)
	_, _, _ = rd.Next() // it is incomplete, and Peer.run reports any error
	return pr.mgr.shapeOf(rd.Begun(), count)
}

// streamValue returns a sink if the request that begins with raw has a value that can go directly into the keyspace.
func (pr *Peer) streamValue(h bus.Header, id, raw []byte) bus.Sink {
	plain := h.Type == bus.FrameRequest && h.Flags&(bus.FlagPart|bus.FlagSlots) == 0
	if !plain || h.Bytes < replicator.ZeroCopyMin {
		return nil
	}
	a := &peerLongRequest{peer: pr, h: h, id: bytes.Clone(id)}
	a.rd.SetLimits(request.BusLimits)
	a.rd.Feed(raw)
	if _, whole, err := a.rd.Next(); !whole && err == nil {
		a.rd.Keep()
		if row, slot := pr.mgr.longWrite(&a.rd); row != nil {
			a.long = pr.mgr.receiveInPlace(&a.rd, row, slot)
		}
	}
	if a.long == nil {
		a.rd.Release()
		return nil
	}
	return a
}

func (lr *peerLongRequest) Add(p []byte, last bool) error {
	lr.rd.Feed(lr.long.Add(p))
	if !last {
		lr.rd.Keep()
		return nil
	}
	err := bus.ErrFrame
	if cmd, ok, _ := lr.rd.Next(); ok && lr.rd.Buffered() == 0 {
		err = lr.peer.run(&lr.h, append(lr.id, cmd.Raw...), &executor.Decoded{}, lr.long)
	}
	if err != nil {
		lr.long.Discard()
	}
	lr.rd.Release()
	return err
}

func (lr *peerLongRequest) Drop() {
	lr.long.Discard()
	lr.rd.Release()
}
