package control

import (
	"context"
	"errors"
	"net"
	"syscall"
	"time"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/ring/control/internal/controller"
)

// A dead or partitioned node can be declared down sooner than one that may only be slow. A TCP probe distinguishes
// them, because the kernel accepts connections even for a stalled process. The result is only a hint: safety comes from
// leases. See State.StateOf.

// Durations in eighths of NodeTimeout. Nodes renew their leases every two eighths.
const (
	probeTimeout = 2
	probeEvery   = 1 // time between the starts of two probes
)

// probe dials silent nodes in the background. The caller must not hold mu.
func (l *leadership) probe(s *State, spawn func(func())) {
	for i := range s.Map.Nodes {
		n := &s.Map.Nodes[i]
		known := s.Nodes[n.ID]
		heard := max(known.LastRequest, s.LeaderSince)
		if n.ID == s.Self || s.Now-heard < s.NodeTimeout*controller.ProbeAfter/8 || s.StateOf(n) == StateDown {
			continue
		}
		p := l.probes[n.ID]
		if p.inFlight || s.Now-p.began < s.NodeTimeout*probeEvery/8 && p.began > 0 {
			continue
		}
		l.probes[n.ID] = nodeProbe{true, s.Now}
		id, addr, asked, timeout := n.ID, n.Bus, known.LastRequest, s.NodeTimeout*probeTimeout/8
		spawn(func() {
			r := probeResult{id, asked, unreachable(l.ctx, l.plane.bus.Identity().Net(), addr, timeout)}
			select {
			case l.probed <- r:
			case <-l.ctx.Done():
			}
		})
	}
}

// nodeProbe is the last probe of a node.
type nodeProbe struct {
	inFlight bool
	began    time.Duration
}

// probeResult is a probe's outcome. It is obsolete if the node has renewed since lastRequest.
type probeResult struct {
	id          ring.NodeID
	lastRequest time.Duration
	unreachable bool
}

// recordProbe replaces the result of earlier probes, which may have failed because the leader itself was cut off.
func (l *leadership) recordProbe(r probeResult) {
	l.probes[r.id] = nodeProbe{began: l.probes[r.id].began}
	l.mu.Lock()
	defer l.mu.Unlock()
	v := l.mu.nodes[r.id]
	if v == nil {
		v = &Liveness{}
		l.mu.nodes[r.id] = v
	}
	v.Unreachable = r.unreachable && v.LastRequest == r.lastRequest && !l.hearsNoOther(r.id, Mono())
}

// hearsNoOther reports whether there are nodes besides the leader and id, and all are silent. The caller must hold mu.
func (l *leadership) hearsNoOther(id ring.NodeID, now time.Duration) (silent bool) {
	for other, v := range l.mu.nodes {
		if other == id || other == l.plane.Self() {
			continue
		}
		if silent = now-v.LastRequest > l.plane.cfg.NodeTimeout*controller.FreshFor/8; !silent {
			break
		}
	}
	return silent
}

// acceptsRaftConn reports whether a node completes Raft's bus handshake. The leader checks this before adding a voter,
// because a sole voter that adds a dead node loses its quorum for good. A TCP probe is not enough: the listener may be
// a different node or a stalled process.
func (l *leadership) acceptsRaftConn(id ring.NodeID) bool {
	addr, err := l.plane.peers.busAddr(id)
	if err != nil {
		return false
	}
	ctx, cancel := context.WithTimeout(l.ctx, l.plane.cfg.NodeTimeout/2) // same as Raft's transport timeout
	defer cancel()
	nc, _, err := bus.Dial(ctx, addr, bus.KindRaft, l.plane.bus.Identity(), string(id))
	if err != nil {
		return false
	}
	_ = nc.Close()
	return true
}

// unreachable reports whether a dial to addr is refused, unroutable or times out. It returns false if ctx ends.
func unreachable(ctx context.Context, network bus.Network, addr string, timeout time.Duration) bool {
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
