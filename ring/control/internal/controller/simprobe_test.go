package controller

import (
	"slices"
	"time"

	"github.com/ringcache/ringcache/internal/feature"
	"github.com/ringcache/ringcache/ring"
)

// simIdleSuspicion is how often a node notices the bad links that carry no traffic.
const simIdleSuspicion = 10 * time.Second

// simProber drives a node's real choice of probes over the simulated network.
type simProber struct {
	Probes
	latest map[ring.NodeID]*simProbe
}

// simProbe is the latest probe of a peer.
type simProbe struct {
	began, ends time.Duration
	outcome     LinkState // "" once it has been recorded
}

func newSimProber() *simProber {
	return &simProber{NewProbes(), map[ring.NodeID]*simProbe{}}
}

// probeLinks advances n's probes by one step.
func (s *sim) probeLinks(n *simNode) {
	if !s.unattended || n.view.Level < feature.PartialFailures {
		return
	}
	p := n.prober
	for _, o := range s.nodes {
		if !s.fast(n, o) && (s.Now%simIdleSuspicion == 0 || s.hasTraffic(n, o)) {
			p.Suspects[o.id] = true
		}
	}
	for _, id := range p.Scan(n.m, &n.view, n.id) {
		p.Probed[id] = &ProbedPeer{Wanted: true, Stop: func() { delete(p.Probed, id) }}
		p.latest[id] = s.ping(n, s.nodes[id])
	}
	for id, peer := range p.Probed {
		probe, pause := p.latest[id], s.NodeTimeout
		if s.Now < probe.ends {
			continue
		}
		if probe.outcome != "" {
			peer.History.Record(probe.outcome, probe.began, s.Now, s.NodeTimeout)
			probe.outcome = ""
		}
		if state := peer.History.State(s.Now, s.NodeTimeout); state == "" || state == LinkDoubtful {
			pause /= UndecidedProbes
		}
		switch {
		case s.Now < probe.began+pause:
		case !peer.Wanted && peer.History.Last == LinkGood:
			peer.Stop()
		default:
			peer.Wanted, p.latest[id] = false, s.ping(n, s.nodes[id])
		}
	}
}

// hasTraffic reports whether n forwards or replicates writes to o.
func (s *sim) hasTraffic(n, o *simNode) bool {
	from, to := n.m.IndexOf(n.id), n.m.IndexOf(o.id)
	return !s.idle && n.lease > s.Now && slices.ContainsFunc(s.slots, func(slot uint16) bool {
		e := &n.m.Slots[slot]
		return e.Primary == to && s.ready(n) || e.Primary == from && simLists(e, to)
	})
}

func (s *sim) ping(n, o *simNode) *simProbe {
	probe := &simProbe{began: s.Now, ends: s.Now + s.roundTrip(n, o), outcome: LinkCut}
	switch {
	case s.fast(n, o):
		probe.outcome = LinkGood
	case s.dials(n, o):
		probe.outcome = LinkSlow
	case s.connects(n, o):
		probe.outcome = LinkRejected
	case !s.link(n, o).refuses:
		probe.ends = s.Now + s.NodeTimeout
	}
	return probe
}

// linksOf returns n's Report.Links.
func (s *sim) linksOf(n *simNode) map[ring.NodeID]LinkState {
	links := map[ring.NodeID]LinkState{}
	for id, peer := range n.prober.Probed {
		if state := peer.History.State(s.Now, s.NodeTimeout); state != "" {
			links[id] = state
		}
	}
	return links
}
