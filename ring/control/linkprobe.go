package control

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"syscall"
	"time"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/internal/rpc"
	"github.com/ringcache/ringcache/ring"
)

// Probing all pairs would be quadratic, and would wake idle nodes. So a node probes only:
//   - Suspects: peers to which replication, forwarding or gossip lags or fails. Gossip visits every peer in turn, so it
//     also finds a cut that no client has run into.
//   - Down and degraded nodes, if this node is one of their witnesses.
//   - The other ends of this node's bad links, if it is degraded. They may work in this direction.
//
// Probing goes on until the link is good and neither end is degraded, because draining ends the traffic that raised
// the suspicion.

const (
	// maxProbedLinks limits the peers that a node probes at a time. Non-voters that are down get at most half of that.
	maxProbedLinks = 64
	// witnessCount is how many nodes probe a down or degraded node, besides the voters.
	witnessCount = 8
	// A round trip is slow above linkTimeout/slowLinkDivisor.
	slowLinkDivisor = 10
	// A peer is probed once per linkTimeout, and undecidedProbes times while its link is neither good nor bad.
	undecidedProbes = 4
)

// linkProber produces Report.Links. It has a goroutine for each probed peer, and none otherwise.
type linkProber struct {
	plane *Plane

	mu       sync.Mutex
	suspects map[ring.NodeID]bool // members suspected since the last scan
	probed   map[ring.NodeID]*probedPeer
	nextScan time.Duration // Mono time
}

type probedPeer struct {
	history linkHistory
	wanted  bool // there has been a reason to probe since the last probe began
	stop    context.CancelFunc
}

func (lp *linkProber) init(pl *Plane) {
	lp.plane, lp.suspects, lp.probed = pl, map[ring.NodeID]bool{}, map[ring.NodeID]*probedPeer{}
}

// suspect has a member probed soon. It does not block.
func (lp *linkProber) suspect(id ring.NodeID) {
	if lp.plane.Map().IndexOf(id) == ring.None {
		return
	}
	lp.mu.Lock()
	defer lp.mu.Unlock()
	lp.suspects[id] = true
}

// report starts the probes that are due, and returns Report.Links. It must run on a goroutine of the session.
func (lp *linkProber) report(suspects []ring.NodeID) (links map[ring.NodeID]LinkState) {
	for _, id := range suspects {
		lp.suspect(id)
	}
	now, unit := Mono(), linkTimeout(lp.plane.cfg.NodeTimeout)
	lp.mu.Lock()
	defer lp.mu.Unlock()
	if now >= lp.nextScan { // a node may report hundreds of times a second
		lp.nextScan = now + renewInterval(unit)/2
		view := lp.plane.View()
		if l := lp.plane.lead.Load(); l != nil {
			view = cmp.Or(l.view.Load(), view) // a leader with slow links may get no lease itself, and thus no view
		}
		for _, id := range lp.scan(lp.plane.Map(), view, lp.plane.Self()) {
			ctx, stop := context.WithCancel(lp.plane.session.ctx)
			peer := &probedPeer{wanted: true, stop: stop}
			lp.probed[id] = peer
			lp.plane.session.spawn(func(context.Context) { lp.run(ctx, id, peer) })
		}
	}
	for id, peer := range lp.probed {
		if state := peer.history.state(now, unit); state != "" {
			if links == nil {
				links = map[ring.NodeID]LinkState{}
			}
			links[id] = state
		}
	}
	return links
}

// scan prolongs or stops the running probes, and returns the peers to add. The caller must hold mu.
func (lp *linkProber) scan(m *ring.Map, v *View, self ring.NodeID) (add []ring.NodeID) {
	defer clear(lp.suspects)
	at, own, downProbed := m.IndexOf(self), v.Nodes[self], 0
	for _, link := range v.BadLinks {
		if own.Degraded && (link.A == self || link.B == self) {
			lp.suspects[link.A], lp.suspects[link.B] = true, true
		}
	}
	for distance := 1; at != ring.None && distance < len(m.Nodes); distance++ {
		id := m.Nodes[(int(at)+distance)%len(m.Nodes)].ID
		node, peer := v.Nodes[id], lp.probed[id]
		witness := own.Voter || distance <= witnessCount
		recovering := peer != nil && (node.Degraded || own.Degraded)
		wanted := lp.suspects[id] || recovering || witness && node.Degraded
		if node.State == StateDown { // every node suspects it
			fits := node.Voter || downProbed < maxProbedLinks/2
			if wanted = (witness || recovering) && fits; wanted {
				downProbed++
			} else if peer != nil {
				peer.stop()
			}
		}
		switch {
		case !wanted:
		case peer != nil:
			// At the limit, good links to serving nodes make way for other suspects.
			peer.wanted = len(lp.probed) < maxProbedLinks || node.State == StateDown
		case len(lp.probed)+len(add) < maxProbedLinks:
			add = append(add, id)
		}
	}
	return add
}

// run probes a peer for as long as there is a reason.
func (lp *linkProber) run(ctx context.Context, id ring.NodeID, peer *probedPeer) {
	unit := linkTimeout(lp.plane.cfg.NodeTimeout)
	pinger := rpc.Pinger{Self: lp.plane.bus.Identity(), Peer: id, Timeout: unit}
	defer pinger.Close()
	defer peer.stop()
	for lp.proceed(ctx, id, peer) {
		began, pause := Mono(), unit
		var rtt time.Duration
		addr, err := lp.plane.peers.busAddr(id)
		if err == nil {
			rtt, err = pinger.Ping(ctx, addr)
		}
		lp.mu.Lock()
		peer.history.record(probeOutcome(rtt, err, unit), began, Mono(), unit)
		if state := peer.history.state(Mono(), unit); state == "" || state == linkDoubtful {
			pause /= undecidedProbes
		}
		lp.mu.Unlock()
		select {
		case <-ctx.Done():
		case <-time.After(began + pause - Mono()):
		}
	}
}

// proceed reports whether the peer needs another probe, and forgets the peer if not.
func (lp *linkProber) proceed(ctx context.Context, id ring.NodeID, peer *probedPeer) bool {
	lp.mu.Lock()
	defer lp.mu.Unlock()
	cleared := !peer.wanted && peer.history.last == LinkGood
	if cleared || ctx.Err() != nil || lp.plane.Map().IndexOf(id) == ring.None {
		delete(lp.probed, id)
		return false
	}
	peer.wanted = false
	return true
}

// probeOutcome classifies one probe. It returns "" if the failure says nothing about the link. A refused connection
// counts as no answer, because a firewall refuses as a host without the process does.
func probeOutcome(rtt time.Duration, err error, unit time.Duration) LinkState {
	switch {
	case errors.Is(err, syscall.EMFILE), errors.Is(err, syscall.ENFILE):
		return ""
	case errors.Is(err, bus.ErrSecret):
		return LinkRejected
	case err != nil:
		return LinkCut
	case rtt > unit/slowLinkDivisor:
		return LinkSlow
	}
	return LinkGood
}

// linkHistory turns the outcomes of a peer's probes into a LinkState. Times are Mono times, or 0 for none.
type linkHistory struct {
	last         LinkState     // the latest outcome
	answeredAt   time.Duration // the latest answer, even a rejection
	failingSince time.Duration // the start of the current run of unanswered or rejected probes
	slowSince    time.Duration // the start of the first slow probe since the link was good or broken
}

func (h *linkHistory) record(outcome LinkState, began, now, unit time.Duration) {
	if outcome == LinkGood || h.state(now, unit).broken() {
		h.slowSince = 0
	}
	if outcome == LinkSlow && h.slowSince == 0 {
		h.slowSince = began
	}
	if !outcome.broken() {
		h.failingSince = 0
	} else if h.failingSince == 0 {
		h.failingSince = began
	}
	if outcome.works() || outcome == LinkRejected {
		h.answeredAt = now
	}
	h.last = outcome
}

// state returns what to report, or "" for nothing.
func (h *linkHistory) state(now, unit time.Duration) LinkState {
	limit := badLinkAfter * unit
	broken := h.failingSince != 0 && now-h.failingSince >= limit
	switch {
	case h.last == LinkGood:
		return LinkGood
	case broken && h.answeredAt > 0 && now-h.answeredAt < limit:
		return LinkRejected
	case broken:
		return LinkCut
	case h.slowSince != 0 && h.answeredAt-h.slowSince >= limit:
		return LinkSlow
	case h.answeredAt != 0:
		return linkDoubtful
	}
	return ""
}
