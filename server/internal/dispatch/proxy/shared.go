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

// Shared is the state common to the proxies of all event loops.
type Shared struct {
	Context context.Context // cancelled when the server closes
	Go      func(func())    // starts a background goroutine
	Dial    bus.Dialer
	View    func() *control.View // the leader's latest view of the nodes
	Level   func() int           // the protocol level that all nodes speak
	Timeout time.Duration        // node timeout
	Logger  *slog.Logger
	// KeptLinks is how many of the node's links stay connected while unused, but at least one per peer.
	KeptLinks int

	peers    sync.Map // ring.NodeID to *Peer; small, and never shrinks
	suspects sync.Map // set of ring.NodeID; see TakeSuspects
}

func (sh *Shared) failureLog() control.ConnLogger {
	return control.ConnLogger{Context: sh.Context, Log: sh.Logger, View: sh.View, NodeTimeout: sh.Timeout}
}

// Peer has the statistics of all links to one node, for CLUSTER LINKS and CLUSTER NODES.
type Peer struct {
	Links    atomic.Int64 // connected links
	Since    atomic.Int64 // unix ms since when a link is connected; 0 = none is
	Buffered atomic.Int64 // unsent bytes, as of the last tick
}

// Peer returns the statistics of the links to a node.
func (sh *Shared) Peer(id ring.NodeID) *Peer {
	if p, ok := sh.peers.Load(id); ok {
		return p.(*Peer)
	}
	p, _ := sh.peers.LoadOrStore(id, &Peer{})
	return p.(*Peer)
}

// countLink records that a link has come up (+1) or gone down (-1).
func (sh *Shared) countLink(id ring.NodeID, by int64) {
	p := sh.Peer(id)
	switch n := p.Links.Add(by); {
	case n == 1 && by > 0:
		p.Since.Store(time.Now().UnixMilli())
	case n == 0:
		p.Since.Store(0)
	}
}

// Deps are the components of the same event loop that a Proxy uses.
type Deps struct {
	Loop     *netloop.Loop
	Counters *stats.Counters
	Request  *request.Loop
	View     *ownership.View
	Holder   request.Holder // retries the requests of a broken link
}

// AddLoop initializes the Proxy of an event loop.
func (sh *Shared) AddLoop(px *Proxy, deps Deps) {
	px.shared, px.loop, px.counters, px.req, px.view, px.holder = sh, deps.Loop, deps.Counters, deps.Request, deps.View, deps.Holder
	px.links = map[ring.NodeID]*Link{}
	for i := range px.ids {
		px.ids[i] = idAllocator{origin: rand.Uint64() | 1, longLived: i == kindOf(true)}
	}
}
