package control

import (
	"sync"
	"testing"

	"github.com/ringcache/ringcache/ring/control/internal/controller"
)

// starve stops the node's renewals until the returned function is called.
func (x *testNode) starve() (resume func()) {
	gate := make(chan struct{})
	x.starved.Store(&gate)
	resume = sync.OnceFunc(func() { close(gate) })
	x.t.Cleanup(resume)
	return resume
}

func TestSoleVoterStartsAtOnce(t *testing.T) {
	runVirtual(t, func(t *testing.T) {
		x := newTestNode(t)
		x.tune = func(c *Config) { c.Isolated = func() bool { return true } }
		for _, how := range []string{"in a new directory", "after a crash"} {
			began := Mono()
			ready(t, x.mustStart())
			if took := Mono() - began; took >= renewRetry {
				t.Errorf("%s, the node waited for %v", how, took)
			}
			x.kill()
		}
	})
}

func TestOnlyMemberKeepsItsLease(t *testing.T) {
	runVirtual(t, func(t *testing.T) {
		x := form(t, 1)[0]
		epoch, resume := x.node.Map().Epoch, x.starve()
		elapse(3 * testTimeout)
		if view := x.node.lead.Load().view.Load(); !x.leased() || view.Nodes[x.node.Self()].State != StateUp {
			t.Errorf("without renewals: leased %v, view %+v", x.leased(), view.Nodes)
		}
		resume()
		elapse(testTimeout)
		if got, view := x.node.Map().Epoch, x.node.View(); got != epoch || view.NoQuorumSince != 0 {
			t.Errorf("afterwards: epoch %d instead of %d, no quorum since %d", got, epoch, view.NoQuorumSince)
		}
		if x.node.fail(ErrSecondCluster); x.leased() {
			t.Error("a fatal error has not revoked the lease")
		}
	})
}

// The exemption must be over by the time that any node can see a second member, and may return only when that is gone.
func TestSoleLeaseEndsWithJoin(t *testing.T) {
	runVirtual(t, func(t *testing.T) {
		first := form(t, 1)[0]
		resume := first.starve()
		elapse(testTimeout + controller.RenewInterval(testTimeout))
		second := newTestNode(t, first.addr())
		second.tune = func(c *Config) { c.Self.Weight = 0 }
		second.mustStart()
		wait(t, "the second node to be listed", func() bool { return len(first.node.Map().Nodes) == 2 })
		if first.leased() {
			t.Fatal("the first node serves without renewals, although it has a peer")
		}
		resume()
		settled(t, first, second)

		resume = first.starve()
		elapse(testTimeout + controller.RenewInterval(testTimeout))
		if first.leased() {
			t.Fatal("the sole voter of two nodes serves without renewals")
		}
		resume()
		settled(t, first, second)

		gone := second.node.Self()
		second.kill()
		wait(t, "the node to be removed", func() bool { return first.node.Remove(t.Context(), gone) == nil })
		wait(t, "the exemption to return", first.node.hasSoleLease)
		if servers := first.node.lead.Load().servers(); len(servers) != 1 {
			t.Errorf("the exemption has returned with the servers %v", servers)
		}
	})
}
