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

// receive returns a sink for a large frame that does not fit into memory, or carries a value for a local key. For any
// other frame it returns nil.
func (pr *Peer) receive(h bus.Header, begun []byte) bus.Sink {
	id, raw, ok := request.CutID(&h, begun)
	mayRefuse := ok && h.Type.IsRequest() && !id.Retry // an error would hide that a retried write has run
	if mayRefuse && !pr.mgr.shared.fitsForwarded(int64(h.Bytes)) {
		return refusedRequest{pr, h.ID}
	}
	plain := h.Type == bus.FrameRequest && h.Flags&(bus.FlagPart|bus.FlagSlots) == 0
	if !ok || !plain || h.Bytes < replicator.ZeroCopyMin {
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

const errNoMemoryOnPrimary = "OOM the request does not fit into the free memory of its key's primary"

// fitsForwarded reports whether there is memory for a forwarded request. The forwarding node has checked only its own:
// see memoryguard.go.
func (sh *Shared) fitsForwarded(bytes int64) bool {
	if bytes < memoryStep {
		return true
	}
	usable, free := sh.Memory.Read()
	if bytes <= max(free, usable/slackDivisor) {
		return true
	}
	sh.collect() // it may fit when the client tries again
	return false
}

// refusedRequest discards a forwarded request, and then replies with an error.
type refusedRequest struct {
	peer *Peer
	id   uint32
}

func (r refusedRequest) Add(_ []byte, last bool) error {
	if last {
		request.Fail(r.peer, r.id, errNoMemoryOnPrimary)
	}
	return nil
}

func (refusedRequest) Drop() {}
