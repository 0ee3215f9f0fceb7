package sentinel

import (
	"context"
	"math"
	"net"
	"strconv"
	"sync"
	"time"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/internal/config"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/ring/control"
)

const (
	// probeCall needs no protocol level, because only nodes that have reported a sentinel port get it.
	probeCall = "sentinel-probe"
	// connectGrace is the time that a client gets between a lookup and the closing of the port that it was given.
	connectGrace = 100 * time.Millisecond
)

// Member is the node's part in the assignment of masters. It connects a [Server] to the control plane.
type Member struct {
	self     ring.Node
	settings *config.Store
	plane    *control.Plane // set by Attach

	mu        sync.Mutex // guards what follows
	used      control.BucketSet
	serving   bool      // as reported to the leader
	accepting bool      // as told to probes
	lastProbe time.Time // when a probe last succeeded
	cached    *Topology
	cachedFor topologyInputs
}

type topologyInputs struct {
	view *control.View
	m    *ring.Map
	cfg  *config.Config
}

// NewMember returns a Member that can only Report until it is attached.
func NewMember(self ring.Node, settings *config.Store) *Member {
	return &Member{self: self, settings: settings}
}

// Attach starts answering probes, and offers the node as a master. Call it once the client ports are open.
func (m *Member) Attach(plane *control.Plane) {
	m.plane = plane
	m.mu.Lock()
	m.serving, m.accepting = true, true
	m.mu.Unlock()
	control.HandleCall(plane, probeCall, func(context.Context, bus.Peer, struct{}) (bool, error) { return m.answerProbe(), nil })
	plane.Kick()
}

func (m *Member) answerProbe() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	ok := m.accepting && m.Unleased() == 0
	if ok {
		m.lastProbe = time.Now()
	}
	return ok
}

// HoldLookups makes all sentinels hold the lookups that would name this node. It returns when the clients of earlier
// lookups have had time to connect.
func (m *Member) HoldLookups() {
	m.mu.Lock()
	m.accepting = false
	since := time.Since(m.lastProbe)
	m.mu.Unlock()
	time.Sleep(connectGrace - min(since, connectGrace))
}

// Withdraw has the leader move this node's clients to other nodes. Their connections must be closed by now, or they
// would repeat the commands in flight.
func (m *Member) Withdraw() {
	m.mu.Lock()
	m.serving = false
	m.mu.Unlock()
	m.plane.Kick()
}

// Withdrawn reports whether the leader has acted on Withdraw, or no client could gain from waiting for that.
func (m *Member) Withdrawn() bool {
	v := m.plane.View()
	return !v.Nodes[m.self.ID].Sentinel.Serving || !v.KnowsSentinels || len(v.Nodes) < 2 || m.Unleased() > 0
}

// Report returns what the node tells the leader.
func (m *Member) Report() control.Sentinel {
	cfg := m.settings.Load()
	if !cfg.HasSentinel() {
		return control.Sentinel{}
	}
	plain, tls := cfg.AdvertisedSentinelPorts()
	m.mu.Lock()
	defer m.mu.Unlock()
	return control.Sentinel{
		Port: uint16(plain), TLSPort: uint16(tls), Serving: m.serving && m.hasHadLease(), Buckets: m.used,
		Single: cfg.SentinelSpread != config.Yes, Rebalance: cfg.SentinelRebalance == config.Yes,
	}
}

// hasHadLease is false while the node loads its journal, although its client ports may be open.
func (m *Member) hasHadLease() bool {
	select {
	case <-m.plane.Ready():
		return true
	default:
		return false
	}
}

// Use implements [Cluster].
func (m *Member) Use(bucket uint8) {
	m.mu.Lock()
	known := m.used.Has(bucket)
	m.used.Add(bucket)
	m.mu.Unlock()
	if !known {
		m.plane.Kick()
	}
}

// Unleased implements [Cluster].
func (m *Member) Unleased() time.Duration {
	until := m.plane.LeaseUntil()
	if until == 0 {
		return math.MaxInt64
	}
	return max(0, control.Mono()-until)
}

// Probe implements [Cluster].
func (m *Member) Probe(ctx context.Context, id string) bool {
	if ring.NodeID(id) == m.self.ID {
		return m.answerProbe()
	}
	accepting, _ := control.Call[bool](ctx, m.plane, ring.NodeID(id), probeCall, struct{}{})
	if !accepting {
		m.plane.Kick() // the next view may have another master
	}
	return accepting
}

// Topology implements [Cluster].
func (m *Member) Topology() *Topology {
	m.mu.Lock()
	defer m.mu.Unlock()
	if in := (topologyInputs{m.plane.View(), m.plane.Map(), m.settings.Load()}); in != m.cachedFor {
		m.cached, m.cachedFor = in.build(&m.self), in
	}
	return m.cached
}

func (in topologyInputs) build(self *ring.Node) *Topology {
	own := in.view.Nodes[self.ID]
	if own.Sentinel == (control.Sentinel{}) { // the leader is of an older version, or has not answered yet
		plain, tls := in.cfg.AdvertisedSentinelPorts()
		own.Sentinel, own.Hostname = control.Sentinel{Port: uint16(plain), TLSPort: uint16(tls)}, in.cfg.Hostname
		own.TLSPorts = control.TLSPorts{Port: in.cfg.AdvertisedTLSPort(), Only: in.cfg.TLSOnly()}
	}
	t := &Topology{Self: in.describe(self, &own), Epoch: in.view.Epoch}
	for i := range in.m.Nodes {
		n := &in.m.Nodes[i]
		if v := in.view.Nodes[n.ID]; n.ID != self.ID && v.Sentinel != (control.Sentinel{}) {
			t.Others = append(t.Others, in.describe(n, &v))
		}
	}
	for b, id := range in.view.SentinelMasters() {
		if t.Masters[b] = t.find(string(id)); t.Masters[b] == nil {
			t.Masters[b] = t.Self
			t.Provisional = t.Provisional || in.view.KnowsSentinels || id != "" // an older leader assigns none
		}
	}
	return t
}

func (in topologyInputs) describe(n *ring.Node, v *control.NodeView) *Node {
	host, port, _ := net.SplitHostPort(n.Addr)
	if in.cfg.EndpointType == "hostname" && v.Hostname != "" {
		host = v.Hostname
	}
	node := &Node{
		ID: string(n.ID), Host: host, Down: !v.ServesSentinelClients(),
		Client: Ports{TLS: v.TLSPorts.Port}, Sentinel: Ports{int(v.Sentinel.Port), int(v.Sentinel.TLSPort)},
	}
	if !v.TLSPorts.Only {
		node.Client.Plain, _ = strconv.Atoi(port)
	}
	return node
}
