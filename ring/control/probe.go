package control

import (
	"context"
	"errors"
	"net"
	"syscall"
	"time"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/ring"
)

// Nobody need wait as long for a node whose process has ended, or that the network has cut off, as for one that may only
// be slow. Such a node can be told by its port: no connection to it can be made, while the system accepts connections even
// for a process that stands still. This is a hint, like what gossip says, and no proof. Leases decide: see State.StateOf.

// Parts of NodeTimeout.
const (
	probeAfter   = 3 // eighths: a node that is silent for so long is probed; it asks every two
	probeTimeout = 2 // eighths: how long a probe takes at most
	probeEvery   = 1 // eighths: between the beginnings of two
)

// probe looks, beside the controller, whether anybody listens where silent nodes should be. mu is not held.
func (l *leadership) probe(s *State, beside func(func())) {
	for i := range s.Map.Nodes {
		n := &s.Map.Nodes[i]
		known := s.Nodes[n.ID]
		heard := max(known.LastAsked, s.LeaderSince)
		if n.ID == s.Self || known.Unreached || s.Now-heard < s.NodeTimeout*probeAfter/8 || s.StateOf(n) == StateDown {
			continue
		}
		p := l.probes[n.ID]
		if p.under || s.Now-p.began < s.NodeTimeout*probeEvery/8 && p.began > 0 {
			continue
		}
		l.probes[n.ID] = nodeProbe{true, s.Now}
		id, addr, asked, timeout := n.ID, n.Bus, known.LastAsked, s.NodeTimeout*probeTimeout/8
		beside(func() {
			r := probeResult{id, asked, unreached(l.ctx, l.n.bus.Identity().Net(), addr, timeout)}
			select {
			case l.probed <- r:
			case <-l.ctx.Done():
			}
		})
	}
}

// nodeProbe is the last probe of a node.
type nodeProbe struct {
	under bool // it is under way
	began time.Duration
}

// probeResult is what a probe of a node found, which had last asked at asked.
type probeResult struct {
	id        ring.NodeID
	asked     time.Duration
	unreached bool
}

// noteProbe takes a result in.
func (l *leadership) noteProbe(r probeResult) {
	l.probes[r.id] = nodeProbe{began: l.probes[r.id].began}
	if !r.unreached {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	v := l.mu.nodes[r.id]
	if v == nil {
		v = &Liveness{}
		l.mu.nodes[r.id] = v
	}
	v.Unreached = v.LastAsked == r.asked
}

// isThere reports whether a node answers where it should be, by the handshake that Raft would begin with. The node is asked before it gets a vote: where one node votes, a second vote
// for a node that has just died would leave no majority, and the cluster could decide nothing from then on. That somebody listens there says too little: it may be another node, which
// was started in the place of this one, or a process that stands still.
func (l *leadership) isThere(id ring.NodeID) bool {
	addr, err := l.n.peers.busAddr(id)
	if err != nil {
		return false
	}
	ctx, cancel := context.WithTimeout(l.ctx, l.n.cfg.NodeTimeout/2) // as long as Raft waits
	defer cancel()
	nc, _, err := bus.Dial(ctx, addr, bus.KindRaft, l.n.bus.Identity(), string(id))
	if err != nil {
		return false
	}
	_ = nc.Close()
	return true
}

// unreached reports whether nobody listens at addr, or nothing comes back from there. A probe that the end of the leadership cut short says nothing.
func unreached(ctx context.Context, network bus.Network, addr string, timeout time.Duration) bool {
	limited, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	nc, err := network.Dial(limited, addr)
	if err == nil {
		_ = nc.Close()
		return false
	}
	var late net.Error
	return ctx.Err() == nil && (errors.Is(err, syscall.ECONNREFUSED) || errors.Is(err, syscall.EHOSTUNREACH) ||
		errors.As(err, &late) && late.Timeout())
}
