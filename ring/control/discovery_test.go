package control

import (
	"errors"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/ring"
)

func wipe(t *testing.T, n *testNode) {
	t.Helper()
	n.kill()
	if err := os.RemoveAll(n.dir); err != nil {
		t.Fatal(err)
	}
}

func TestBootstrapExpect(t *testing.T) {
	runVirtualRaced(t, func(t *testing.T) {
		nodes := []*testNode{newTestNode(t), newTestNode(t), newTestNode(t)}
		for _, n := range nodes {
			n.join, n.tune = []string{nodes[0].addr(), nodes[1].addr(), nodes[2].addr()}, func(c *Config) { c.BootstrapExpect = 3 }
		}
		nodes[2].mustStart()
		nodes[0].mustStart()
		end := Mono() + 2*joinSelfFor
		wait(t, "time to pass", func() bool { return Mono() > end })
		if a, b := nodes[0].node, nodes[2].node; a.dir.ClusterID() != "" || b.dir.ClusterID() != "" || a.Err() != nil {
			t.Fatalf("two of three nodes did not wait: %v", a.Err())
		}
		nodes[1].mustStart()
		for _, n := range nodes {
			if !n.node.AwaitAdmission(t.Context()) || n.slots() < ring.Slots/3 || n.slots() > ring.Slots/3+1 {
				t.Fatalf("a node admits clients with %d slots: %v", n.slots(), n.node.Err())
			}
		}
		settled(t, nodes...)
		wipe(t, nodes[0])
		ready(t, nodes[0].mustStart())
		if a, b := nodes[0].node.dir.ClusterID(), nodes[1].node.dir.ClusterID(); a != b {
			t.Errorf("clusters %s and %s", a, b)
		}
	})
}

// TestFirstNodeIsInvited checks that a node without --join and without its directory returns to its cluster.
func TestFirstNodeIsInvited(t *testing.T) {
	runVirtual(t, func(t *testing.T) {
		nodes := form(t, 3)
		settled(t, nodes...)
		old := nodes[0].node.Self()
		wipe(t, nodes[0])
		nodes[1].node.DialFailed(old)
		ready(t, nodes[0].mustStart())
		if a, b := nodes[0].node.dir.ClusterID(), nodes[1].node.dir.ClusterID(); a != b {
			t.Errorf("clusters %s and %s", a, b)
		}
	})
}

// TestLateInvitation checks that such a node stops for good if it has bootstrapped before its cluster missed it.
func TestLateInvitation(t *testing.T) {
	runVirtual(t, func(t *testing.T) {
		nodes := form(t, 3)
		settled(t, nodes...)
		wipe(t, nodes[0])
		first := nodes[0].mustStart()
		wait(t, "the node to give up", func() bool { return errors.Is(first.node.Err(), ErrSecondCluster) })
		first.kill()
		if err := first.start(); !errors.Is(err, ErrRemoved) {
			t.Errorf("restart: %v", err)
		}
	})
}

// elapse advances virtual time.
func elapse(d time.Duration) { <-time.After(d) }

// TestInvitedAfterFailover checks that the invitation still comes before the node bootstraps.
func TestInvitedAfterFailover(t *testing.T) {
	testenv.CheckOnly(t, "it takes half a second, and shorter tests cover the basics")
	runVirtual(t, func(t *testing.T) {
		nodes := form(t, 3)
		wipe(t, nodes[0])
		elapse(10*testTimeout + testTimeout/2)
		ready(t, nodes[0].mustStart())
		if a, b := nodes[0].node.dir.ClusterID(), nodes[1].node.dir.ClusterID(); a != b {
			t.Errorf("clusters %s and %s", a, b)
		}
	})
}

// TestInvitationAtReusedAddress gives a dead member's address to a node that is meant for another cluster.
func TestInvitationAtReusedAddress(t *testing.T) {
	testenv.CheckOnly(t, "it takes a second or so")
	for expect := range 3 {
		runVirtual(t, func(t *testing.T) {
			nodes := form(t, 3)
			n := nodes[2]
			wipe(t, n)
			n.join, n.tune = []string{newTestNode(t).addr()}, func(c *Config) { c.BootstrapExpect = expect }
			if expect == 1 {
				n.join = []string{n.addr()}
			}
			n.mustStart()
			elapse(5 * testTimeout)
			if n.node.dir.ClusterID() == nodes[0].node.dir.ClusterID() || n.node.Err() != nil {
				t.Errorf("with --bootstrap-expect %d, the node followed the invitation: %v", expect, n.node.Err())
			}
		})
	}
}

// TestSeedIsInvited wipes the only node that the common --join lists.
func TestSeedIsInvited(t *testing.T) {
	testenv.CheckOnly(t, "it takes half a second, and shorter tests cover the basics")
	runVirtual(t, func(t *testing.T) {
		nodes := form(t, 3)
		n := nodes[0]
		wipe(t, n)
		elapse(5 * testTimeout)
		n.join, n.tune = nodes[1].join, func(c *Config) { c.BootstrapExpect = 1 }
		ready(t, n.mustStart())
		if a, b := n.node.dir.ClusterID(), nodes[1].node.dir.ClusterID(); a != b {
			t.Errorf("clusters %s and %s", a, b)
		}
	})
}

// TestInvitingClusterEnds replaces both nodes of a cluster in turn, or stops the second one.
func TestInvitingClusterEnds(t *testing.T) {
	testenv.CheckOnly(t, "it takes half a second, and shorter tests cover the basics")
	for _, replaced := range []bool{true, false} {
		runVirtual(t, func(t *testing.T) {
			nodes := form(t, 2)
			wipe(t, nodes[0])
			elapse(5 * testTimeout)
			first := nodes[0].mustStart().node
			elapse(2 * joinSelfFor)
			if first.dir.ClusterID() != "" {
				t.Fatal("the node did not wait for its cluster")
			}
			if err := first.joinVia(t.Context(), nodes[1].addr()); err == nil || !strings.Contains(err.Error(), "cachectl recover") {
				t.Errorf("joining without a quorum: %v", err)
			}
			if wipe(t, nodes[1]); replaced {
				ready(t, nodes[1].mustStart())
			} else {
				elapse(rememberFor)
			}
			ready(t, nodes[0])
		})
	}
}

func FuzzInvitation(f *testing.F) {
	f.Add("10.0.0.1:7000", false)
	f.Add("10.0.0.1:7000", true)
	f.Add("a\nb:65535", false)
	f.Fuzz(func(t *testing.T, addr string, password bool) {
		pl := &Plane{dir: new(Dir)}
		pl.dir.cluster.Store(new(clusterState))
		pl.dir.keys.password = func() string { return map[bool]string{true: "secret"}[password] }
		pl.invitations.init(pl)
		_, err := pl.invitations.handle(t.Context(), bus.Peer{NodeID: string(id("a"))}, invitation{Addr: addr})
		got := pl.invitations.take()
		if _, invalid := busAddrOf(addr); (err == nil) != (got != "") || err == nil && (password || invalid != nil) {
			t.Errorf("invitation from %q without proof, password %v: took %q, %v", addr, password, got, err)
		}
	})
}

// TestFormationOutlivesItsFounder checks that a node which a vanished cluster has admitted becomes a candidate again.
func TestFormationOutlivesItsFounder(t *testing.T) {
	runVirtual(t, func(t *testing.T) {
		a, b := newTestNode(t), newTestNode(t)
		for _, n := range []*testNode{a, b} {
			n.join, n.tune = []string{a.addr(), b.addr()}, func(c *Config) { c.BootstrapExpect = 2 }
		}
		d, err := OpenDir(b.dir)
		if err != nil {
			t.Fatal(err)
		}
		if err := errors.Join(d.enter(newClusterID(), phaseJoining), d.Close()); err != nil {
			t.Fatal(err)
		}
		a.mustStart()
		wait(t, "the admitted node to start over", b.mustStart().node.isRemoved)
		b.kill()
		ready(t, a, b.mustStart())
	})
}

// TestInterruptedRejoin checks that a removed node does not create a second cluster if it stops before it has rejoined.
func TestInterruptedRejoin(t *testing.T) {
	runVirtual(t, func(t *testing.T) {
		a, b := newTestNode(t), newTestNode(t)
		d, err := OpenDir(b.dir)
		if err != nil {
			t.Fatal(err)
		}
		if err := errors.Join(d.enter(newClusterID(), phaseRemoved), d.Close()); err != nil {
			t.Fatal(err)
		}
		b.join = []string{a.addr()}
		b.mustStart().kill()
		b.join = nil
		if err := b.start(); !errors.Is(err, errRejoinInterrupted) {
			t.Fatalf("start without --join: %v", err)
		}
		b.join = []string{a.addr()}
		ready(t, a.mustStart(), b.mustStart())
		b.kill()
		b.join = nil
		ready(t, a, b.mustStart())
	})
}
