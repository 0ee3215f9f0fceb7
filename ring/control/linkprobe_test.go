package control

import (
	"context"
	"net"
	"slices"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/ring/control/internal/controller"
)

// firewall is one node's network, which refuses its traffic to some bus addresses.
type firewall struct {
	bus.Network
	blocked sync.Map
}

func (f *firewall) blocks(addr string) bool {
	_, blocked := f.blocked.Load(addr)
	return blocked
}

func (f *firewall) Dial(ctx context.Context, addr string) (net.Conn, error) {
	if f.blocks(addr) {
		return nil, syscall.ECONNREFUSED
	}
	nc, err := f.Network.Dial(ctx, addr)
	if err != nil {
		return nil, err
	}
	return &firewalledConn{nc, f}, nil
}

func (f *firewall) ListenPacket(addr string) (net.PacketConn, error) {
	pc, err := f.Network.ListenPacket(addr)
	return &firewalledSocket{pc, f}, err
}

type firewalledConn struct {
	net.Conn
	wall *firewall
}

func (c *firewalledConn) Write(p []byte) (int, error) {
	if c.wall.blocks(c.RemoteAddr().String()) {
		_ = c.Close()
	}
	return c.Conn.Write(p)
}

type firewalledSocket struct {
	net.PacketConn
	wall *firewall
}

func (s *firewalledSocket) WriteTo(p []byte, to net.Addr) (int, error) {
	if s.wall.blocks(to.String()) {
		return len(p), nil
	}
	return s.PacketConn.WriteTo(p, to)
}

// formFirewalled is like form, but returns a function that cuts or heals the link between two nodes.
func formFirewalled(t *testing.T, n int) (nodes []*testNode, setCut func(a, b *testNode, cut bool)) {
	t.Helper()
	walls := map[*testNode]*firewall{}
	var join []string
	for range n {
		x := newTestNode(t, join...)
		walls[x] = &firewall{Network: testNet}
		x.network = walls[x]
		nodes = append(nodes, x.mustStart())
		join = []string{nodes[0].addr()}
	}
	ready(t, nodes...)
	settled(t, nodes...)
	return nodes, func(a, b *testNode, cut bool) {
		for from, to := range map[*testNode]*testNode{a: b, b: a} {
			if cut {
				walls[from].blocked.Store(to.node.cfg.Self.Bus, nil)
			} else {
				walls[from].blocked.Delete(to.node.cfg.Self.Bus)
			}
		}
	}
}

func (x *testNode) degraded() bool { return x.node.View().Nodes[x.node.Self()].Degraded }

func (x *testNode) probing() bool {
	x.node.links.mu.Lock()
	defer x.node.links.mu.Unlock()
	return len(x.node.links.Probed) > 0
}

// No traffic crosses the link, either before the node is drained or after.
func TestIdleCutIsFoundAndWatched(t *testing.T) {
	runVirtualRaced(t, func(t *testing.T) {
		nodes, setCut := formFirewalled(t, 3)
		ends := without(nodes, leading(nodes...))
		setCut(ends[0], ends[1], true)
		waitFor(t, 10*testTimeout, "an end is degraded", func() bool { return slices.ContainsFunc(ends, (*testNode).degraded) })
		x := ends[slices.IndexFunc(ends, (*testNode).degraded)]
		<-time.After((controller.FirstProbation + 2) * testTimeout)
		view := x.node.View()
		if self := view.Nodes[x.node.Self()]; !self.Cut || self.Degradations != 1 || len(view.BadLinks) != 1 {
			t.Errorf("the node is %+v, with the bad links %v", self, view.BadLinks)
		}
		setCut(ends[0], ends[1], false)
		wait(t, "the node is back, and all probes have ended", func() bool {
			return !x.degraded() && !slices.ContainsFunc(nodes, (*testNode).probing)
		})
	})
}

func TestLeaderWithCutLinksGivesWay(t *testing.T) {
	testenv.CheckOnly(t, "it runs five nodes")
	runVirtual(t, func(t *testing.T) {
		nodes, setCut := formFirewalled(t, 5)
		old := leading(nodes...)
		rest := without(nodes, old)
		setCut(old, rest[0], true)
		setCut(old, rest[1], true)
		waitFor(t, 7*testTimeout, "a well-connected node leads", func() bool { return leading(rest[2:]...) != nil })
		settled(t, nodes...)
		if !old.degraded() || slices.ContainsFunc(rest, (*testNode).degraded) {
			t.Errorf("only the old leader should be degraded: %+v", old.node.View().Nodes)
		}
	})
}

func TestFailedTransferForcesElection(t *testing.T) {
	runVirtual(t, func(t *testing.T) {
		nodes := form(t, 3)
		old := leading(nodes...).node.lead.Load()
		s := old.currentState()
		// A second leadership value keeps the test off the control loop's fields. The target is no member.
		l := &leadership{plane: old.plane, cons: old.cons, ctx: old.ctx, transferAt: 1}
		l.transferTo(id("f"), &s, func(transfer func()) { transfer() })
		wait(t, "a later term", func() bool { return nodes[0].node.View().Term > old.term })
		settled(t, nodes...)
	})
}
