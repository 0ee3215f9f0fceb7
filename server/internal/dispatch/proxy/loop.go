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

// Proxy is what a loop has of links: one to each other node.
type Proxy struct {
	n     *Shared
	ev    *netloop.Loop
	usage *stats.Counters
	req   *request.Loop
	view  *ownership.View
	later request.Later

	links   map[ring.NodeID]*Link
	byNode  []*Link // by index into the nodes of the map; nil for this node itself
	chunks  chunkPool
	conns   uint16       // links opened, modulo 2^16
	numbers [2]numbering // of writes sent to peers: those that are answered soon, and those that may wait

	passed map[request.Line]underWay // requests of other nodes that have been passed on, and have no reply
}

// SetNodes has the links fit the nodes of m.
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

// Check redials what is down, at once where the cluster has the peer back, and cuts the links to nodes that hang or are cut off, which close nothing
// themselves. That is when the leader holds them for down; and when all their slots have another primary, as the map is here earlier than the leader's word.
// sendBack is called for each node that has come to be held for down: it gives back what waits here for that node's clients.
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
		// A link that is younger is to the process that has come back, which the leader does not know to be up yet.
		old := k.ch.Uptime() > l.n.Timeout
		if old && k.inflight+k.waiting > 0 && down || k.fallen(now) {
			k.Cut(ErrPeerDown)
		} else if k.silent() {
			k.Cut(errNoAnswer)
		}
	}
}

// Rest reports whether all links stand, and nothing is on its way.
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

// FallenSilence is the part of the node timeout for which a peer has owed replies and said nothing when its link is given up because it has lost all its slots.
// One that hands them over, to be stopped, still answers what it was sent.
const FallenSilence = 2

// LeaveFallen cuts the links to nodes that a new map shows to have fallen. It does not dial, as Check does: maps may change hundreds of times a second.
func (l *Proxy) LeaveFallen(now time.Duration) {
	for _, k := range l.links {
		if k.c != nil && k.fallen(now) {
			k.Cut(ErrPeerDown)
		}
	}
}

// fallen reports whether the peer owes replies, is silent, and is primary of nothing.
func (k *Link) fallen(now time.Duration) bool {
	if k.inflight == 0 || now-max(k.heard, k.owes) < k.l.n.Timeout/FallenSilence {
		return false
	}
	m := k.l.view.Map
	at := m.IndexOf(k.id)
	return !slices.ContainsFunc(m.Slots[:], func(s ring.Slot) bool { return s.Primary == at })
}

// Count counts the links that stand, and what lies in them.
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

// At answers the link to a node, by its place in the map; nil = it is this one.
func (l *Proxy) At(i ring.Index) *Link { return l.byNode[i] }

// InFlight is how many requests other nodes have of this loop.
func (l *Proxy) InFlight() (n int) {
	for _, k := range l.links {
		n += k.inflight + k.waiting
	}
	return n
}

// Len returns the number of links, including those that are down.
func (l *Proxy) Len() int { return len(l.links) }
