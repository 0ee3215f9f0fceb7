package controller

import (
	"time"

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
	// A round trip is slow above LinkTimeout/SlowLinkDivisor.
	SlowLinkDivisor = 10
	// A peer is probed once per LinkTimeout, and UndecidedProbes times while its link is neither good nor bad.
	UndecidedProbes = 4
)

// Probes is the state of one node's link probes.
type Probes struct {
	Suspects map[ring.NodeID]bool // members suspected since the last scan
	Probed   map[ring.NodeID]*ProbedPeer
}

// NewProbes returns the state of a node that probes nobody.
func NewProbes() Probes {
	return Probes{Suspects: map[ring.NodeID]bool{}, Probed: map[ring.NodeID]*ProbedPeer{}}
}

// ProbedPeer is the state of the probes of one link.
type ProbedPeer struct {
	History linkHistory
	Wanted  bool // there has been a reason to probe since the last probe began
	Stop    func()
}

// Scan prolongs or stops the running probes, and returns the peers to add.
func (lp *Probes) Scan(m *ring.Map, v *View, self ring.NodeID) (add []ring.NodeID) {
	defer clear(lp.Suspects)
	at, own, downProbed := m.IndexOf(self), v.Nodes[self], 0
	for _, link := range v.BadLinks {
		if own.Degraded && (link.A == self || link.B == self) {
			lp.Suspects[link.A], lp.Suspects[link.B] = true, true
		}
	}
	for distance := 1; at != ring.None && distance < len(m.Nodes); distance++ {
		id := m.Nodes[(int(at)+distance)%len(m.Nodes)].ID
		node, peer := v.Nodes[id], lp.Probed[id]
		witness := own.Voter || distance <= witnessCount
		recovering := peer != nil && (node.Degraded || own.Degraded)
		wanted := lp.Suspects[id] || recovering || witness && node.Degraded
		if node.State == StateDown { // every node suspects it
			fits := node.Voter || downProbed < maxProbedLinks/2
			if wanted = (witness || recovering) && fits; wanted {
				downProbed++
			} else if peer != nil {
				peer.Stop()
			}
		}
		switch {
		case !wanted:
		case peer != nil:
			// At the limit, good links to serving nodes make way for other suspects.
			peer.Wanted = len(lp.Probed) < maxProbedLinks || node.State == StateDown
		case len(lp.Probed)+len(add) < maxProbedLinks:
			add = append(add, id)
		}
	}
	return add
}

// linkHistory turns the outcomes of a peer's probes into a LinkState. Times are Mono times, or 0 for none.
type linkHistory struct {
	Last         LinkState     // the latest outcome
	answeredAt   time.Duration // the latest answer, even a rejection
	failingSince time.Duration // the start of the current run of unanswered or rejected probes
	slowSince    time.Duration // the start of the first slow probe since the link was good or broken
}

func (h *linkHistory) Record(outcome LinkState, began, now, unit time.Duration) {
	if outcome == LinkGood || h.State(now, unit).broken() {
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
	h.Last = outcome
}

// State returns what to report, or "" for nothing.
func (h *linkHistory) State(now, unit time.Duration) LinkState {
	limit := badLinkAfter * unit
	broken := h.failingSince != 0 && now-h.failingSince >= limit
	switch {
	case h.Last == LinkGood:
		return LinkGood
	case broken && h.answeredAt > 0 && now-h.answeredAt < limit:
		return LinkRejected
	case broken:
		return LinkCut
	case h.slowSince != 0 && h.answeredAt-h.slowSince >= limit:
		return LinkSlow
	case h.answeredAt != 0:
		return LinkDoubtful
	}
	return ""
}
