package control

import (
	"errors"
	"os"
	"testing"

	"github.com/ringcache/ringcache/internal/bus"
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
	runVirtual(t, func(t *testing.T) {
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
