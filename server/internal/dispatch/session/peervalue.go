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
	if !ok || !h.Type.IsRequest() {
		return nil
	}
	mayRefuse := !id.Retry // an error would hide that a retried write has run
	if !pr.claimMemory(&h, 0) && mayRefuse {
		return pr.refuse(h.ID)
	}
	if sink := pr.streamValue(h, begun[:len(begun)-len(raw)], raw); sink != nil {
		return sink
	}
	if !pr.claimMemory(&h, int64(h.Bytes)) && mayRefuse { // running a buffered request copies it
		return pr.refuse(h.ID)
	}
	return nil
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

// memoryClaims is the memory that a peer's large requests will take, and that no reading shows yet.
type memoryClaims struct {
	copies map[uint32]int64 // by frame ID: the bytes that a request needs besides its own
	total  int64            // the peer's share of memoryGuard.forwarded
}

// claimMemory counts an arriving request, and reports whether it fits beside those of all peers. The forwarding node
// has checked only its own memory: see memoryguard.go.
func (pr *Peer) claimMemory(h *bus.Header, copyBytes int64) bool {
	if h.Bytes < memoryStep {
		return true
	}
	if pr.claims.copies == nil {
		pr.claims.copies = map[uint32]int64{}
	}
	pr.claims.copies[h.ID] = copyBytes
	pr.updateClaims()
	sh := pr.mgr.shared
	claimed := sh.guard.forwarded.Load() // first, so that bytes which arrive meanwhile are not missed
	usable, free := sh.Memory.Read()
	return int64(h.Bytes) <= usable/slackDivisor || claimed <= free
}

// updateClaims releases the claims for the bytes that have arrived, and for the requests that have ended.
func (pr *Peer) updateClaims() {
	var total int64
	for id, copyBytes := range pr.claims.copies {
		if missing := pr.pieces.Missing(id); missing > 0 {
			total += int64(missing) + copyBytes
		} else {
			delete(pr.claims.copies, id)
		}
	}
	pr.mgr.shared.guard.forwarded.Add(total - pr.claims.total)
	pr.claims.total = total
}

func (pr *Peer) refuse(id uint32) bus.Sink {
	delete(pr.claims.copies, id)
	pr.updateClaims()
	pr.mgr.shared.collect() // it may fit when the client tries again
	return refusedRequest{pr, id}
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
