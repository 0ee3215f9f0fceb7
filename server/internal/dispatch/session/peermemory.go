package session

import (
	"slices"
	"time"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
)

// Protection of the process's memory from forwarded requests, whose sender has checked only its own memory: see
// memoryguard.go. A request that does not fit pauses its link for one garbage collection, because the buffers of
// earlier requests often fill the memory. If it still does not fit, it gets an error.

const (
	// gcPauseDivisor limits that pause to a share of the node timeout, because other clients use the link too.
	gcPauseDivisor = 4

	errNoMemoryOnPrimary = "OOM the request does not fit into the free memory of its key's primary"
)

// memoryClaims is the memory that a peer's large requests will take, and that no reading shows yet.
type memoryClaims struct {
	frames map[uint32]*memoryClaim // by ID
	total  int64                   // the peer's share of memoryGuard.forwarded

	collection int           // the number of the collection for which the link pauses, or 0
	pauseEnd   time.Duration // monotonic
}

type memoryClaim struct {
	copyBytes int64 // needed besides the request's own bytes
	active    bool  // false while the request is deferred, and after its refusal
	hadPause  bool

	collectAfter bool // its buffer is large compared with the free memory: see collectGarbage
}

// claimMemory counts an arriving request if it fits or must not be refused, and reports whether it did.
func (pr *Peer) claimMemory(h *bus.Header, copyBytes int64, mayRefuse bool) bool {
	if h.Bytes < memoryStep {
		return true
	}
	if pr.claims.frames == nil {
		pr.claims.frames = map[uint32]*memoryClaim{}
	}
	c := pr.claims.frames[h.ID]
	if c == nil {
		c = new(memoryClaim)
		pr.claims.frames[h.ID] = c
	}
	g, need := &pr.mgr.shared.guard, int64(pr.pieces.Missing(h.ID))+copyBytes
	g.mu.Lock()
	defer g.mu.Unlock()
	c.active = false
	pr.updateClaims()
	g.read(pr.mgr.shared.Memory, pr.mgr.loop.Mono())
	if mayRefuse && need > g.free && int64(h.Bytes) > g.usable/slackDivisor {
		return false
	}
	g.free -= need
	c.copyBytes, c.active = copyBytes, true
	c.collectAfter = copyBytes > max(g.free/2, g.usable/slackDivisor)
	pr.updateClaims()
	return true
}

// updateClaims releases the claims for the bytes that have arrived, and for the requests that have ended.
func (pr *Peer) updateClaims() {
	var total int64
	for id, c := range pr.claims.frames {
		if missing := pr.pieces.Missing(id); missing == 0 {
			delete(pr.claims.frames, id)
			if c.collectAfter {
				pr.mgr.shared.guard.garbage.Store(true)
			}
		} else if c.active {
			total += int64(missing) + c.copyBytes
		}
	}
	pr.mgr.shared.guard.forwarded.Add(total - pr.claims.total)
	pr.claims.total = total
}

// deferOrRefuse is the result of receive for a request whose claim does not fit.
func (pr *Peer) deferOrRefuse(id uint32) bus.Sink {
	c, sh := pr.claims.frames[id], pr.mgr.shared
	if !c.hadPause {
		c.hadPause = true
		sh.guard.mu.Lock()
		pr.claims.collection = sh.guard.nextCollection()
		sh.guard.mu.Unlock()
		pr.claims.pauseEnd = pr.mgr.loop.Mono() + sh.Replicator.Options().NodeTimeout/gcPauseDivisor
	}
	if pr.claims.collection == 0 {
		return refusedRequest{pr, id}
	}
	pr.pieces.Defer()
	return nil
}

// awaitCollection reports whether the link must pause. If so, a collection runs, and calls maybeResume at its end.
func (pr *Peer) awaitCollection() bool {
	if pr.claims.collection == 0 {
		return false
	}
	g := &pr.mgr.shared.guard
	g.mu.Lock()
	waits := g.collections < pr.claims.collection && pr.mgr.loop.Mono() < pr.claims.pauseEnd
	if waits && !slices.Contains(g.pausedPeers, pr) {
		g.pausedPeers = append(g.pausedPeers, pr)
	}
	g.mu.Unlock()
	if waits {
		pr.mgr.shared.collect()
	} else {
		pr.claims.collection = 0
	}
	return waits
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
