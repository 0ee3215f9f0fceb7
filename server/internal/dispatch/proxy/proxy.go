package proxy

import (
	"slices"
	"time"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/internal/feature"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/ring/control"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/dispatch/ownership"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
	"github.com/ringcache/ringcache/server/internal/netloop"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
)

// Proxy owns an event loop's links, one to each other node.
type Proxy struct {
	shared   *Shared
	loop     *netloop.Loop
	counters *stats.Counters
	req      *request.Loop
	view     *ownership.View
	holder   request.Holder

	links  map[ring.NodeID]*Link
	byNode []*Link        // by index in the cluster map; nil for this node
	conns  uint16         // connections opened so far, modulo 2^16
	ids    [2]idAllocator // write IDs: short-lived and long-lived

	inFlight int                             // unanswered requests over all links
	bytes    int                             // size of those requests, except blocking ones
	relayed  map[request.OrderKey]relayCount // unanswered requests that later ones may wait for
	relays   uint64                          // total relayed requests

	anyPaused bool // a link may have stopped reading; see memory.go
}

// SetNodes opens and closes links to match the nodes of m.
func (px *Proxy) SetNodes(m *ring.Map) {
	px.byNode = make([]*Link, len(m.Nodes))
	keep := make(map[ring.NodeID]bool, len(m.Nodes))
	for i := range m.Nodes {
		n := &m.Nodes[i]
		if ring.Index(i) == px.view.Self {
			continue
		}
		keep[n.ID] = true
		l := px.links[n.ID]
		if l == nil {
			l = newLink(px, n.ID)
			px.links[n.ID] = l
		}
		l.ch.SetAddr(n.Bus)
		l.dial()
		px.byNode[i] = l
	}
	for id, l := range px.links {
		if !keep[id] {
			delete(px.links, id)
			l.ch.Close()
			l.Disconnect(errLinkRemoved)
		}
	}
}

// Check redials links that are down, immediately if the peer is marked up. It disconnects hung or partitioned peers,
// which never close a connection themselves. It recognizes them by being marked down, or by having lost all slots,
// which the cluster map shows sooner. For each node newly marked down, it calls sendBack to return that node's blocked
// requests. It also releases the buffers and connections of unused links.
func (px *Proxy) Check(now time.Duration, sendBack func(ring.NodeID)) {
	px.ResumeLinks(true)
	view := px.shared.View()
	for _, l := range px.links {
		if view.Nodes[l.id].State != control.StateDown {
			l.markedDownAt = 0
		} else if l.markedDownAt == 0 {
			l.markedDownAt = now
			sendBack(l.id)
		}
		if l.markedDownAt == 0 && l.suspect(now) {
			px.shared.suspects.Store(l.id, nil)
		}
		l.check(now, view.Nodes[l.id].State)
	}
}

// Idle reports whether no link is down or has a request in flight.
func (px *Proxy) Idle() bool {
	for _, l := range px.links {
		if l.Down() || l.inflight+l.blocking > 0 {
			return false
		}
	}
	return true
}

// silent reports whether the peer's kernel has stopped acknowledging requests. An idle link is never silent.
func (l *Link) silent() bool {
	if l.inflight+l.blocking == 0 {
		return l.ch.Silent(0, false)
	}
	return l.ch.Silent(l.c.Silence())
}

// timedOut reports whether the peer has sent nothing for too long during an outage in which no leader may mark it down:
// this node has no lease, or the link is cut. A cut that strikes after a request has arrived does not make it silent.
func (l *Link) timedOut(now time.Duration) bool {
	v := l.proxy.view
	silence := min(l.ch.Uptime(), now-max(v.LeaseLostAt, l.lastRecv, l.busySince))
	return silence > request.InFlightTimeout(v.Settings.Hold, l.proxy.shared.Timeout) && (!v.Leased || l.isCut())
}

// isCut reports whether the leader lists the link as cut.
func (l *Link) isCut() bool {
	self := l.proxy.view.Map.ID(l.proxy.view.Self)
	return slices.ContainsFunc(l.proxy.shared.View().BadLinks, func(bad control.BadLink) bool {
		ends := []ring.NodeID{bad.A, bad.B}
		return bad.State == control.LinkCut && slices.Contains(ends, self) && slices.Contains(ends, l.id)
	})
}

// DeposedSilenceDivisor divides the node timeout to give how long a peer without slots may be silent with requests in
// flight. A peer that handed off its slots in a graceful shutdown still replies.
const DeposedSilenceDivisor = 2

// DisconnectDeposed closes the links to silent nodes that have lost all slots. Unlike Check it never dials, because the
// cluster map may change hundreds of times a second.
func (px *Proxy) DisconnectDeposed(now time.Duration) {
	for _, l := range px.links {
		if l.deposed(now) {
			l.Disconnect(ErrPeerDown)
		}
	}
}

// deposed reports whether the peer has requests in flight, is silent, and is the primary of no slot.
func (l *Link) deposed(now time.Duration) bool {
	if l.inflight == 0 || now-max(l.lastRecv, l.busySince) < l.proxy.shared.Timeout/DeposedSilenceDivisor {
		return false
	}
	m := l.proxy.view.Map
	at := m.IndexOf(l.id)
	return !slices.ContainsFunc(m.Slots[:], func(s ring.Slot) bool { return s.Primary == at })
}

// UpdateStats updates the gauges of connected links and their unsent bytes.
func (px *Proxy) UpdateStats() {
	n := &px.counters.Count
	n[stats.Links], n[stats.LinkBytes] = 0, 0
	for id, l := range px.links {
		if l.c != nil {
			n[stats.Links]++
			n[stats.LinkBytes] += int64(l.c.Backlog())
			px.shared.Peer(id).Buffered.Store(int64(l.c.Backlog()))
		}
	}
}

// userSize returns how many bytes r needs to name its user, or an error reply. The peer checks the calls of scripts,
// and blocked commands when the users change. Naming begins before the cluster has users: otherwise a peer that learns
// of the first user sooner would refuse this node's scripts.
func (px *Proxy) userSize(r *request.Request) (size int, refusal string) {
	switch blocks := r.Row.Has(command.Blocking); {
	case r.User == nil || !blocks && !px.mayCallScripts(r):
	case px.view.Settings.ClusterUsers || px.shared.Level() >= feature.Users:
		return bus.UserSize(r.User.Name()), ""
	case !blocks && !r.User.Unrestricted():
		return 0, "ERR scripts of restricted users cannot be forwarded until all nodes are upgraded"
	}
	return 0, ""
}

// mayCallScripts reports whether r calls scripts. Every batch counts as doing so.
func (px *Proxy) mayCallScripts(r *request.Request) bool {
	return px.req.CallsScripts(r) || r.Row.IsBatch()
}

// At returns the link to the node with that index in the cluster map, or nil for this node.
func (px *Proxy) At(i ring.Index) *Link { return px.byNode[i] }

// InFlight returns the number of unanswered requests over all links.
func (px *Proxy) InFlight() int { return px.inFlight }

// Congested reports whether the unanswered requests of all links would take a quarter of one link's capacity.
func (px *Proxy) Congested() bool {
	return px.inFlight >= MaxInflight/4 || px.bytes >= px.linkBytes()/4
}

// Len returns the number of links, including those that are down.
func (px *Proxy) Len() int { return len(px.links) }
