package proxy

import (
	"slices"
	"time"

	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/ring/control"
	"github.com/ringcache/ringcache/server/internal/dispatch/ownership"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
	"github.com/ringcache/ringcache/server/internal/netloop"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
)

// Proxy owns an event loop's links, one to each other node.
type Proxy struct {
	n     *Shared
	ev    *netloop.Loop
	usage *stats.Counters
	req   *request.Loop
	view  *ownership.View
	later request.Later

	links   map[ring.NodeID]*Link
	byNode  []*Link // by index in the cluster map; nil for this node
	chunks  chunkPool
	conns   uint16       // links opened, modulo 2^16
	numbers [2]numbering // write IDs: short-lived and long-lived

	passed map[request.Line]underWay // unanswered requests that later ones may wait for
}

// SetNodes opens and closes links to match the nodes of m.
func (l *Proxy) SetNodes(m *ring.Map) {
	l.byNode = make([]*Link, len(m.Nodes))
	keep := make(map[ring.NodeID]bool, len(m.Nodes))
	for i := range m.Nodes {
		n := &m.Nodes[i]
		if ring.Index(i) == l.view.Self {
			continue
		}
		keep[n.ID] = true
		k := l.links[n.ID]
		if k == nil {
			k = newLink(l, n.ID)
			l.links[n.ID] = k
		}
		k.ch.SetAddr(n.Bus)
		k.ch.Poll()
		l.byNode[i] = k
	}
	for id, k := range l.links {
		if !keep[id] {
			delete(l.links, id)
			k.remove()
		}
	}
}

// Check redials links that are down, immediately if the peer is marked up. It disconnects hung or partitioned peers,
// which never close a connection themselves. It recognizes them by being marked down, or by having lost all slots,
// which the cluster map shows sooner. For each node newly marked down, it calls sendBack to return that node's blocked
// requests.
func (l *Proxy) Check(now time.Duration, sendBack func(ring.NodeID)) {
	view := l.n.View()
	for _, k := range l.links {
		down := view.Nodes[k.id].State == control.StateDown
		if down && !k.saidDown {
			sendBack(k.id)
		}
		k.saidDown = down
		if k.c == nil {
			if view.Nodes[k.id].State.Serving() {
				k.ch.RetryNow()
			}
			k.ch.Poll()
			continue
		}
		// A younger link leads to a restarted process that the leader has not marked up yet.
		old := k.ch.Uptime() > l.n.Timeout
		if old && k.inflight+k.waiting > 0 && down || k.fallen(now) {
			k.Cut(ErrPeerDown)
		} else if k.silent() {
			k.Cut(errNoAnswer)
		}
	}
}

// Idle reports whether all links are up and have nothing in flight.
func (l *Proxy) Rest() bool {
	for _, k := range l.links {
		if k.c == nil || k.inflight+k.waiting > 0 {
			return false
		}
	}
	return true
}

// silent reports whether the peer's kernel has stopped acknowledging requests. An idle link is never silent.
func (k *Link) silent() bool {
	if k.inflight+k.waiting == 0 {
		return k.ch.Silent(0, false)
	}
	return k.ch.Silent(k.c.Silence())
}

// DeposedSilenceDivisor divides the node timeout to give how long a peer without slots may be silent with requests in
// flight. A peer that handed off its slots in a graceful shutdown still replies.
const FallenSilence = 2

// DisconnectDeposed closes the links to silent nodes that have lost all slots. Unlike Check it never dials, because the
// cluster map may change hundreds of times a second.
func (l *Proxy) LeaveFallen(now time.Duration) {
	for _, k := range l.links {
		if k.c != nil && k.fallen(now) {
			k.Cut(ErrPeerDown)
		}
	}
}

// deposed reports whether the peer has requests in flight, is silent, and is the primary of no slot.
func (k *Link) fallen(now time.Duration) bool {
	if k.inflight == 0 || now-max(k.heard, k.owes) < k.l.n.Timeout/FallenSilence {
		return false
	}
	m := k.l.view.Map
	at := m.IndexOf(k.id)
	return !slices.ContainsFunc(m.Slots[:], func(s ring.Slot) bool { return s.Primary == at })
}

// UpdateStats updates the gauges of connected links and their unsent bytes.
func (l *Proxy) Count() {
	n := &l.usage.Count
	n[stats.Links], n[stats.LinkBytes] = 0, 0
	for id, k := range l.links {
		if k.c != nil {
			n[stats.Links]++
			n[stats.LinkBytes] += int64(k.c.Backlog())
			l.n.Peer(id).Buffered.Store(int64(k.c.Backlog()))
		}
	}
}

// At returns the link to the node with that index in the cluster map, or nil for this node.
func (l *Proxy) At(i ring.Index) *Link { return l.byNode[i] }

// InFlight returns the number of unanswered requests over all links.
func (l *Proxy) InFlight() (n int) {
	for _, k := range l.links {
		n += k.inflight + k.waiting
	}
	return n
}

// Len returns the number of links, including those that are down.
func (l *Proxy) Len() int { return len(l.links) }
