package control

import (
	"errors"
	"testing"

	"github.com/ringcache/ringcache/internal/rpc"
)

// TestForeignNodeAtOldAddress restarts a cluster elsewhere, while a node with another secret has a member's old
// address.
func TestForeignNodeAtOldAddress(t *testing.T) {
	runVirtual(t, func(t *testing.T) {
		nodes, foreign := formWithPeers(t, 2), newTestNode(t)
		foreign.port, foreign.identify = nodes[0].port, withOtherSecret
		for _, x := range nodes {
			x.kill()
			x.port = testNet.FreePort()
		}
		foreign.mustStart()
		nodes[1].join = []string{nodes[0].addr()}
		if !nodes[1].mustStart().admitted() {
			t.Error("the foreign node keeps the client port closed")
		}
		ready(t, nodes[0].mustStart(), nodes[1])
	})
}

// TestRedirectToSilentAddress restarts a node elsewhere, so that Raft cannot tell it the leader. It has been sent to
// an address at which nothing answers or refuses, like that of a deleted pod.
func TestRedirectToSilentAddress(t *testing.T) {
	runVirtual(t, func(t *testing.T) {
		nodes := form(t, 3)
		moved, silent := without(nodes, leading(nodes...))[0], addrOf(testNet.FreePort())
		listener, err := testNet.Listen(silent)
		if err != nil {
			t.Fatal(err)
		}
		defer listener.Close()
		moved.kill()
		redirected := make(chan struct{})
		moved.port, moved.tune = testNet.FreePort(), func(c *Config) {
			c.Report = func() Report { <-redirected; return moved.report() }
		}
		moved.mustStart().node.hint.Store(&rpc.LeaderHint{ID: leading(nodes...).node.Self(), Bus: silent})
		close(redirected)
		waitFor(t, 5*testTimeout, "a lease", moved.leased)
	})
}

// TestSwappedAddresses restarts two members, for which all stored and configured peer addresses lead to themselves.
func TestSwappedAddresses(t *testing.T) {
	runVirtual(t, func(t *testing.T) {
		nodes := formWithPeers(t, 2)
		a, b := nodes[0], nodes[1]
		a.kill()
		b.kill()
		a.port, b.port = b.port, a.port
		ready(t, a.mustStart(), b.mustStart())
	})
}

// TestSingleNodeAtOldAddress gives a node without --join the address of a member that had one. The others restart
// meanwhile, and list that address in their --join.
func TestSingleNodeAtOldAddress(t *testing.T) {
	runVirtual(t, func(t *testing.T) {
		nodes := formWithPeers(t, 3)
		a, b, single := nodes[0], nodes[1], nodes[2]
		wipe(t, single)
		elapse(3 * testTimeout)
		single.join = nil
		ready(t, single.mustStart())
		for _, x := range nodes[:2] {
			x.kill()
			x.join = []string{a.addr(), b.addr(), single.addr()}
		}
		ready(t, a.mustStart(), b.mustStart())
		elapse(3 * testTimeout)
		if single.node.dir.ClusterID() == a.node.dir.ClusterID() || single.node.Err() != nil {
			t.Errorf("the single node followed an invitation: %v", single.node.Err())
		}
	})
}

// TestSeedBootstrapsAgain starts the first node of a stopped cluster without its directory, and then the others.
func TestSeedBootstrapsAgain(t *testing.T) {
	runVirtual(t, func(t *testing.T) {
		nodes := formWithPeers(t, 3)
		first, rest := nodes[0], nodes[1:]
		rest[0].kill()
		rest[1].kill()
		wipe(t, first)
		ready(t, first.mustStart())
		if err := rest[0].start(); !isOtherCluster(err) {
			t.Fatalf("a member without a journal: %v", err)
		}
		for _, x := range rest {
			x.tune = func(c *Config) {
				c.Report = func() Report {
					return Report{Journal: JournalReport{JournalStatus: JournalStatus{State: JournalLoading}}}
				}
			}
			x.mustStart()
		}
		wait(t, "the second cluster to stop", func() bool { return errors.Is(first.node.Err(), ErrSecondCluster) })
	})
}
