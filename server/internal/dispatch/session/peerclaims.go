package session

import (
	"time"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
	"github.com/ringcache/ringcache/server/internal/ledger"
)

// A peer and the node's memory ledger.
//
// The sender of a forwarded request has admitted it against its own ledger, so this node mostly just charges it. But a
// request may be too large for what the keys leave here. It then pauses its link briefly. If that does not help,
// it is discarded, and its sender may try again.

// claimPauseDivisor limits that pause to a share of the node timeout, because other clients use the link too.
const claimPauseDivisor = 4

// peerClaims is the memory of a peer's connection, and of its long requests that are arriving.
type peerClaims struct {
	frames              map[uint32]frameClaim // by ID
	allocated, promised ledger.Charge

	wanted   int           // bytes for which the link pauses, or 0
	pauseEnd time.Duration // monotonic
}

type frameClaim struct {
	admitted bool
	large    bool          // the ledger had to decide
	runs     bool          // it has arrived, and its copies stay promised until its reply
	buffered int           // its size, unless it streams into the keyspace
	copied   int           // what running it takes besides
	deadline time.Duration // monotonic: when it is refused; 0 unless it has had to wait
}

// charge reports the peer's buffers to the ledger.
func (pr *Peer) charge() {
	allocated, promised := 0, 0
	for id, c := range pr.claims.frames {
		switch missing := pr.pieces.Missing(id); {
		case c.runs && !pr.closed:
			promised += c.copied
		case missing == 0:
			delete(pr.claims.frames, id)
		case c.admitted:
			allocated += max(0, c.buffered-missing)
			promised += missing + c.copied
		}
	}
	if !pr.closed {
		allocated += pr.c.OutputMemory() + pr.lanes.OwnBytes()
	}
	pr.mgr.req.Memory.Set(&pr.claims.allocated, ledger.Forwarding, allocated)
	pr.mgr.req.Memory.Set(&pr.claims.promised, ledger.Promised, promised)
}

// claim charges an arriving request. If it does not fit, claim returns false, and the result for receive.
func (pr *Peer) claim(id uint32, c frameClaim, mayRefuse bool) (_ bus.Sink, ok bool) {
	if pr.claims.frames == nil {
		pr.claims.frames = map[uint32]frameClaim{}
	}
	now := pr.mgr.loop.Mono()
	c.deadline = pr.claims.frames[id].deadline
	pr.claims.frames[id] = c
	pr.charge()
	need := pr.pieces.Missing(id) + c.copied
	overdue := c.deadline != 0 && now >= c.deadline
	verdict := pr.mgr.req.Memory.Claim(&pr.claims.promised, need, overdue)
	c.large = !pr.mgr.req.Memory.IsSmall(need)
	c.admitted = verdict == ledger.Fits || !mayRefuse
	if !c.admitted && c.deadline == 0 {
		c.deadline = now + pr.mgr.shared.Replicator.Options().NodeTimeout/claimPauseDivisor
	}
	pr.claims.frames[id] = c
	pr.charge()
	switch {
	case c.admitted:
		return nil, true
	case verdict == ledger.DoesNotFit:
		return refusedRequest{pr, id, request.ErrNoMemoryOnPrimary}, false
	case now >= c.deadline:
		return refusedRequest{pr, id, request.ErrNoMemoryYet}, false
	}
	pr.claims.wanted, pr.claims.pauseEnd = need, c.deadline
	pr.pieces.Defer()
	return nil, false
}

// keepClaim makes the claim of a large request, if it has one, last until endClaim.
func (pr *Peer) keepClaim(id uint32) {
	if c, ok := pr.claims.frames[id]; ok && c.large && c.copied > 0 {
		c.runs = true
		pr.claims.frames[id] = c
	}
}

// endClaim follows a reply.
func (pr *Peer) endClaim(id uint32) {
	if len(pr.claims.frames) > 0 && pr.claims.frames[id].runs {
		delete(pr.claims.frames, id)
	}
}

// isPaced reports whether the hard mark stops the link. It never stops a request that has been admitted, whose memory
// is released only once the rest of it has arrived.
func (pr *Peer) isPaced() bool {
	if !pr.mgr.req.Memory.Paused() {
		return false
	}
	for _, c := range pr.claims.frames {
		if c.admitted && c.large && !c.runs {
			return false
		}
	}
	return true
}

// awaitsClaim reports whether the link must pause for a request that may fit soon.
func (pr *Peer) awaitsClaim() bool {
	c := &pr.claims
	if c.wanted > 0 && (pr.mgr.loop.Mono() >= c.pauseEnd || pr.mgr.req.Memory.Check(c.wanted) != ledger.FitsLater) {
		c.wanted = 0
	}
	return c.wanted > 0
}

// refusedRequest discards a forwarded request, and then replies with an error.
type refusedRequest struct {
	peer *Peer
	id   uint32
	text string
}

func (r refusedRequest) Add(_ []byte, last bool) error {
	if last {
		request.Fail(r.peer, r.id, r.text)
	}
	return nil
}

func (refusedRequest) Drop() {}
