package proxy

import (
	"context"
	"log/slog"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/ring/control"
	"github.com/ringcache/ringcache/server/internal/dispatch/ownership"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
	"github.com/ringcache/ringcache/server/internal/netloop"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
)

// Shared is what the links of all loops have in common.
type Shared struct {
	Context context.Context // ends when the server closes
	Go      func(func())    // has something done beside the loops
	Dial    bus.Dialer
	View    func() *control.View // the leader's last word on all nodes
	Level   func() int           // the protocol level that all nodes speak
	Timeout time.Duration        // node timeout
	Logger  *slog.Logger

	peers sync.Map // *peer by id: few, and only ever more
}

// witness logs the failures of links.
func (n *Shared) witness() control.Witness {
	return control.Witness{Context: n.Context, Log: n.Logger, View: n.View, NodeTimeout: n.Timeout}
}

// Peer is what CLUSTER LINKS and NODES show of this node's links to another, over all loops.
type Peer struct {
	Links    atomic.Int64 // standing
	Since    atomic.Int64 // unix ms since when at least one stands; 0 = none
	Buffered atomic.Int64 // bytes waiting, as of the last tick
}

// Peer answers what is known of the links to a node.
func (n *Shared) Peer(id ring.NodeID) *Peer {
	if p, ok := n.peers.Load(id); ok {
		return p.(*Peer)
	}
	p, _ := n.peers.LoadOrStore(id, &Peer{})
	return p.(*Peer)
}

// changed counts a link of one loop that has come up (+1) or gone down (-1).
func (n *Shared) changed(id ring.NodeID, by int64) {
	p := n.Peer(id)
	switch n := p.Links.Add(by); {
	case n == 1 && by > 0:
		p.Since.Store(time.Now().UnixMilli())
	case n == 0:
		p.Since.Store(0)
	}
}

// Rooms are the parts of an event loop that its links use.
type Rooms struct {
	Events  *netloop.Loop
	Usage   *stats.Counters
	Request *request.Loop
	Serving *ownership.View
	Later   request.Later // takes back what a link has lost
}

// AddLoop begins the links of an event loop.
func (n *Shared) AddLoop(l *Proxy, r Rooms) {
	l.n, l.ev, l.usage, l.req, l.view, l.later = n, r.Events, r.Usage, r.Request, r.Serving, r.Later
	l.links = map[ring.NodeID]*Link{}
	for i := range l.numbers {
		l.numbers[i] = numbering{origin: rand.Uint64() | 1, waits: i == kindOf(true)}
	}
}
