package controller

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/ringcache/ringcache/ring"
)

// A lease shows only that a node reaches the leader. So nodes also report on their links to each other (linkprobe.go).
// A dead node looks like a set of cut links, so a link counts only if both ends are alive: each reports to the leader,
// or answers a node that does. Links decide which nodes are drained (degraded.go), but never a failover.

// LinkState is what a node's probes say about a peer.
type LinkState string

// The states of a link. A link is slow, cut or rejected only after three NodeTimeouts without a good probe.
const (
	LinkGood     LinkState = "good"
	LinkSlow     LinkState = "slow"     // round trips take more than a tenth of NodeTimeout
	LinkCut      LinkState = "cut"      // the peer does not answer
	LinkRejected LinkState = "rejected" // one end rejects the other's certificate or secret

	LinkDoubtful LinkState = "doubtful" // the peer has answered recently, but the last probe was not good
)

const (
	// badLinkAfter is for how many link timeouts the probes of a link must fail, or be slow.
	badLinkAfter = 3
	// maxBadLinks limits View.BadLinks.
	maxBadLinks = 64
	// maxLinkText limits a node ID and a state in Report.Links, in bytes.
	maxLinkText = 64
)

// LinkTimeout returns the unit of all times that concern links. A short NodeTimeout is meant to speed up failovers, and
// must not make a busy machine pass for a bad network.
func LinkTimeout(nodeTimeout time.Duration) time.Duration { return max(nodeTimeout, time.Second) }

// severity ranks the bad states from 1. It is 0 for all others, including those of later versions.
func (s LinkState) severity() int {
	return 1 + slices.Index([]LinkState{LinkSlow, LinkCut, LinkRejected}, s)
}

// broken reports whether the link carries no traffic.
func (s LinkState) broken() bool { return s == LinkCut || s == LinkRejected }

// works reports whether the link carries traffic.
func (s LinkState) works() bool { return s == LinkGood || s == LinkSlow }

func validateLinks(links map[ring.NodeID]LinkState) error {
	if len(links) > ring.MaxNodes {
		return fmt.Errorf("%w: more than %d links", errReport, ring.MaxNodes)
	}
	for id, state := range links {
		if max(len(id), len(state)) > maxLinkText {
			return fmt.Errorf("%w: a link's node or state exceeds %d bytes", errReport, maxLinkText)
		}
	}
	return nil
}

// BadLink is a link between two live nodes that is slow, cut or rejected in at least one direction. A is less than B.
type BadLink struct {
	A     ring.NodeID `json:"a"`
	B     ring.NodeID `json:"b"`
	State LinkState   `json:"state"`
}

// nodePair is the two ends of a link, in ascending order.
type nodePair [2]ring.Index

func pairOf(a, b ring.Index) nodePair { return nodePair{min(a, b), max(a, b)} }

// linkSet holds bad links.
type linkSet map[nodePair]LinkState

// recentLinks returns a node's Report.Links, and whether the node has reported within maxAge.
func (s *State) recentLinks(id ring.NodeID, maxAge time.Duration) (links map[ring.NodeID]LinkState, reported bool) {
	l := s.Nodes[id]
	if l.Report == nil || s.Now-l.LastRequest > maxAge {
		return nil, false
	}
	return l.Report.Links, true
}

// eachLink calls fn with each link between members that a current report mentions.
func (s *State) eachLink(fn func(from, to ring.Index, state LinkState)) {
	for i := range s.Map.Nodes {
		links, _ := s.recentLinks(s.Map.Nodes[i].ID, s.NodeTimeout)
		for id, state := range links {
			if to := s.Map.IndexOf(id); to != ring.None && to != ring.Index(i) {
				fn(ring.Index(i), to, state)
			}
		}
	}
}

// aliveByTestimony returns, by node index, whether the node reports to the leader or has a working link to one that
// does.
func (s *State) aliveByTestimony() []bool { return s.aliveBy(LinkState.works) }

// surelyAlive is like aliveByTestimony, but ignores slow links: a link to a dead node stays slow until it is cut.
func (s *State) surelyAlive() []bool {
	return s.aliveBy(func(state LinkState) bool { return state == LinkGood })
}

func (s *State) aliveBy(testifies func(LinkState) bool) []bool {
	alive := make([]bool, len(s.Map.Nodes))
	for i := range alive {
		_, alive[i] = s.recentLinks(s.Map.Nodes[i].ID, s.NodeTimeout)
	}
	s.eachLink(func(_, to ring.Index, state LinkState) { alive[to] = alive[to] || testifies(state) })
	return alive
}

// mayBeStale reports whether a link's state may describe the past absence of an end. An absent node does not look slow.
func (s *State) mayBeStale(pair nodePair, state LinkState) bool {
	return state.broken() && (s.Nodes[s.Map.ID(pair[0])].linksStale || s.Nodes[s.Map.ID(pair[1])].linksStale)
}

// badLinks returns the bad links between live nodes, each with the worse state of its two directions. It is never nil.
func (s *State) badLinks() linkSet {
	links := linkSet{}
	s.eachLink(func(from, to ring.Index, state LinkState) {
		if pair := pairOf(from, to); state.severity() > links[pair].severity() {
			links[pair] = state
		}
	})
	if len(links) == 0 {
		return links
	}
	alive := s.aliveByTestimony()
	maps.DeleteFunc(links, func(pair nodePair, state LinkState) bool {
		a, b := s.Nodes[s.Map.ID(pair[0])], s.Nodes[s.Map.ID(pair[1])]
		known := a.Degraded || b.Degraded
		return !alive[pair[0]] || !alive[pair[1]] || s.mayBeStale(pair, state) && !known
	})
	return links
}

// cut reports whether the link between two live nodes is cut, in either direction. If a is degraded, it suffices that a
// reaches b: a primary opens its own streams, so it can hand off its slots through a firewall that lets nobody in.
func (p *pass) cut(a, b ring.Index) bool {
	if p.links == nil {
		p.links = p.badLinks()
	}
	if len(p.links) == 0 || !p.links[pairOf(a, b)].broken() {
		return false
	}
	from := &p.nodes[a]
	return !from.degraded || !from.report.Links[p.Map.ID(b)].works()
}

// answers reports whether the node answers the probes of any other, even if only by rejecting its certificate. Keys may
// be given up if it does not, so one lost probe or late report does not change the result. It reads every report.
func (s *State) answers(id ring.NodeID) bool {
	for i := range s.Map.Nodes {
		links, _ := s.recentLinks(s.Map.Nodes[i].ID, badLinkAfter*s.NodeTimeout)
		if state, probed := links[id]; probed && state != LinkCut {
			return true
		}
	}
	return false
}

// DescribeLinks sets the fields of nodes that concern links. It returns the first bad links, and the number of all.
func DescribeLinks(s *State, nodes map[ring.NodeID]NodeView) (first []BadLink, count int) {
	links, cut := s.badLinks(), map[ring.NodeID]bool{}
	pairs := slices.SortedFunc(maps.Keys(links), func(a, b nodePair) int {
		return cmp.Or(cmp.Compare(a[0], b[0]), cmp.Compare(a[1], b[1]))
	})
	var alive []bool
	if len(pairs) > 0 {
		alive = s.surelyAlive()
	}
	for _, pair := range pairs {
		link := BadLink{s.Map.ID(pair[0]), s.Map.ID(pair[1]), links[pair]}
		// A cut node disconnects its clients. Reports that may describe an outage can prolong a cut, but not begin one.
		for k, end := range []ring.NodeID{link.A, link.B} {
			current := alive[pair[1-k]] && !s.mayBeStale(pair, link.State)
			if link.State.broken() && (current || s.LastView[end].Cut) {
				cut[end] = true
			}
		}
		if len(first) < maxBadLinks {
			first = append(first, link)
		}
	}
	awaitsReports := s.Now-s.LeaderSince < LinkTimeout(s.NodeTimeout) // a new leader knows no links yet
	for id, node := range nodes {
		if cut[id] || awaitsReports && s.LastView[id].Cut {
			node.Cut = node.Degraded
			nodes[id] = node
		}
	}
	return first, len(links)
}

// awaitedNodes returns, by node index, whether the node is silent and has a complete copy of a slot that is not served.
func (s *State) awaitedNodes() []bool {
	const failoverWithin = 2 // NodeTimeouts
	silent, unserved := make([]bool, len(s.Map.Nodes)), make([]bool, len(s.Map.Nodes))
	for i := range s.Map.Nodes {
		n := &s.Map.Nodes[i]
		silent[i] = s.Now-max(s.Nodes[n.ID].LastRequest, s.LeaderSince) > failoverWithin*s.NodeTimeout
		unserved[i] = silent[i] || Restarted(s, n)
	}
	awaited := make([]bool, len(s.Map.Nodes))
	for i := range s.Map.Slots {
		slot := &s.Map.Slots[i]
		if slot.Primary == ring.None || !unserved[slot.Primary] {
			continue
		}
		awaited[slot.Primary] = silent[slot.Primary]
		for _, r := range slot.Copies() {
			awaited[r] = awaited[r] || silent[r] && slot.IsInSync(r)
		}
	}
	return awaited
}

// betterLeader returns the voter that should take over, or "". A leader gives way if it is degraded or too slow, or if
// slots wait for a degraded node that only others reach. Raft's own choice would ignore the links.
func (p *pass) betterLeader() ring.NodeID {
	needed := p.awaitedBehindCut()
	unfit := p.Nodes[p.Self].Degraded || p.starvesVoters()
	if !unfit && len(needed) == 0 {
		return ""
	}
	best, bestReach, bestCuts := ring.None, 0, 0
	for i := range p.nodes {
		voter, reach, cuts := ring.Index(i), 0, 0
		if !p.mayLead(voter) {
			continue
		}
		for _, id := range needed {
			if p.nodes[i].report.Links[id].works() {
				reach++
			}
		}
		for other := range p.nodes {
			if p.cut(voter, ring.Index(other)) {
				cuts++
			}
		}
		if best == ring.None || cmp.Or(reach-bestReach, bestCuts-cuts) > 0 {
			best, bestReach, bestCuts = voter, reach, cuts
		}
	}
	if !unfit && bestReach == 0 {
		return ""
	}
	return p.Map.ID(best)
}

// starvesVoters reports whether the leader's links are so slow that a majority of the voters gets no leases. Raft's
// heartbeats need fewer round trips, so no election follows. With most nodes silent, the leader may never be degraded.
func (p *pass) starvesVoters() bool {
	links, _ := p.recentLinks(p.Self, p.NodeTimeout)
	voters, starved := 0, 0
	for i := range p.nodes {
		if id := p.Map.Nodes[i].ID; p.Voters[id] {
			if voters++; links[id] == LinkSlow && !p.nodes[i].state.Serving() {
				starved++
			}
		}
	}
	return starved > voters/2
}

// awaitedBehindCut returns the degraded nodes that slots wait for, and whose link to the leader is cut.
func (p *pass) awaitedBehindCut() (ids []ring.NodeID) {
	var awaited []bool
	for i := range p.nodes {
		id := p.Map.Nodes[i].ID
		if p.nodes[i].state != StateDown || !p.Nodes[id].Degraded || !p.cut(p.Map.IndexOf(p.Self), ring.Index(i)) {
			continue
		}
		if awaited == nil {
			awaited = p.awaitedNodes()
		}
		if awaited[i] {
			ids = append(ids, id)
		}
	}
	return ids
}

// mayLead reports whether node i is another voter that is fit to lead. Over a slow link, only probes may get through.
func (p *pass) mayLead(i ring.Index) bool {
	id, f := p.Map.ID(i), &p.nodes[i]
	if id == p.Self || !p.Voters[id] {
		return false
	}
	l := p.Nodes[id]
	impaired := f.draining || f.report.Leaving || f.report.Disk != ""
	links, _ := p.recentLinks(p.Self, p.NodeTimeout)
	reachable := f.present && p.heardRecently(&l) || links[id] == LinkSlow
	return reachable && !impaired
}

// TransferEvery is the minimum time between a node's attempts to carry out Decision.TransferTo, in NodeTimeouts. Each
// may pause leases and map changes.
const TransferEvery = 10
