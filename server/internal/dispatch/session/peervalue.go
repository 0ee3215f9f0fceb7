package session

import (
	"bytes"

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

// receive returns a sink for a large frame that carries a value for a local key, or nil for any other frame.
func (pr *Peer) receive(h bus.Header, begun []byte) bus.Sink {
	_, raw, ok := request.CutID(&h, begun)
	if !ok || h.Type != bus.FrameRequest || h.Flags&(bus.FlagPart|bus.FlagSlots) != 0 || h.Bytes < replicator.ZeroCopyMin {
		return nil
	}
	a := &peerLongRequest{peer: pr, h: h, id: bytes.Clone(begun[:len(begun)-len(raw)])}
	a.rd.SetLimits(request.BusLimits)
	a.rd.Feed(raw)
	if _, whole, err := a.rd.Next(); !whole && err == nil {
		a.rd.Keep()
		if row, slot := pr.mgr.longWrite(&a.rd); row != nil {
			a.long = pr.mgr.receiveInPlace(&a.rd, row, slot, h.Hops)
		}
	}
	if a.long == nil {
		a.rd.Release()
		return nil
	}
	return a
}

func (a *peerLongRequest) Add(p []byte, last bool) error {
	a.rd.Feed(a.long.Add(p))
	if !last {
		a.rd.Keep()
		return nil
	}
	err := bus.ErrFrame
	if cmd, ok, _ := a.rd.Next(); ok && a.rd.Buffered() == 0 {
		err = a.peer.run(&a.h, append(a.id, cmd.Raw...), a.long)
	}
	if err != nil {
		a.long.Discard()
	}
	a.rd.Release()
	return err
}

func (a *peerLongRequest) Drop() {
	a.long.Discard()
	a.rd.Release()
}
