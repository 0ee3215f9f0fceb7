package control

import (
	"errors"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/ring/control/internal/controller"
)

// copyOf returns a node on a clone of x's directory. x must be stopped.
func copyOf(t *testing.T, x *testNode, join ...string) *testNode {
	t.Helper()
	c := newTestNode(t, join...)
	if err := os.CopyFS(c.dir, os.DirFS(x.dir)); err != nil {
		t.Fatal(err)
	}
	return c
}

// TestDuplicateIsRefused checks that a clone cannot start while the original runs, as leader, follower or alone.
func TestDuplicateIsRefused(t *testing.T) {
	runVirtual(t, func(t *testing.T) {
		lone := newTestNode(t).mustStart()
		ready(t, lone)
		lone.stop()
		clone := copyOf(t, lone)
		lone.mustStart()
		if err := clone.start(); !errors.Is(err, ErrDuplicateNode) {
			t.Fatalf("the copy of a lone node returned %v", err)
		}

		nodes := form(t, 3)
		for _, leads := range []bool{true, false} {
			x := leading(nodes...)
			if !leads {
				x = without(nodes, x)[0]
			}
			others := without(nodes, x)
			x.stop()
			clone := copyOf(t, x, others[0].addr())
			x.port = testNet.FreePort() // the clone does not know the new address
			x.mustStart()
			ready(t, x)
			settled(t, nodes...)
			if err := clone.start(); !errors.Is(err, ErrDuplicateNode) {
				t.Fatalf("a copy returned %v while the node lives", err)
			}
			settled(t, nodes...)

			// Once the original is gone, the clone may start immediately.
			x.kill()
			clone.mustStart()
			nodes = append(others, clone)
			settledAfterRestore(t, nodes...)
		}
	})
}

// TestDuplicateGetsNoLease checks that a clone that missed the startup check fails without disturbing the original.
func TestDuplicateGetsNoLease(t *testing.T) {
	testenv.CheckOnly(t, "it takes half a second, and shorter tests cover the basics")
	runVirtual(t, func(t *testing.T) {
		nodes := form(t, 3)
		for _, leads := range []bool{false, true} {
			x := leading(nodes...)
			if !leads {
				x = without(nodes, x)[0]
			}
			others := without(nodes, x)
			x.stop()
			clone := copyOf(t, x, others[0].addr())
			x.mustStart()
			ready(t, x)
			settled(t, nodes...)
			wait(t, "the leader that is wanted", func() bool {
				now := leading(nodes...)
				if now != nil && leads != (now == x) {
					_ = now.node.cons.Load().LeadershipTransfer().Error()
				}
				return now != nil && leads == (now == x)
			})
			// The clone could form a quorum with a lagging node, which only CheckDuplicate prevents.
			wait(t, "all logs to be ahead of the copy's", func() bool {
				last := x.node.cons.Load().LastIndex()
				return !slices.ContainsFunc(others, func(o *testNode) bool { return o.node.cons.Load().LastIndex() != last })
			})
			incarnation, self := x.node.dir.Incarnation(), x.node.Self()
			clone.skipDuplicateCheck = true
			clone.mustStart()
			wait(t, "the copy to give up", func() bool { return clone.node.Err() != nil })
			if err := clone.node.Err(); !errors.Is(err, ErrDuplicateNode) {
				t.Fatalf("the copy gives up as %v", err)
			}
			clone.kill()
			if !x.leased() || x.node.Err() != nil {
				t.Errorf("the node has a lease: %v; it fails as %v", x.leased(), x.node.Err())
			}
			m := others[0].node.Map()
			if n := m.Node(m.IndexOf(self)); n.Incarnation != incarnation || n.Addr != x.addr() {
				t.Errorf("the map has the node at %s, start %d; it is at %s, start %d", n.Addr, n.Incarnation, x.addr(), incarnation)
			}
			settled(t, nodes...)
		}
	})
}

// TestRestoredBackup checks that a restored node can rejoin even if its clock is behind its last incarnation.
func TestRestoredBackup(t *testing.T) {
	runVirtual(t, func(t *testing.T) {
		nodes := form(t, 3)
		x := without(nodes, leading(nodes...))[0]
		x.stop()
		backup := copyOf(t, x)
		d, err := OpenDir(x.dir)
		if err != nil {
			t.Fatal(err)
		}
		later := nextIncarnation(0, time.Now().Add(time.Hour))
		if err := errors.Join(d.raiseIncarnation(later), d.Close()); err != nil {
			t.Fatal(err)
		}
		x.mustStart()
		ready(t, x)
		settled(t, nodes...)
		x.kill()

		x.dir = backup.dir
		x.mustStart()
		wait(t, "the node to learn of the later start", func() bool { return x.node.Err() != nil })
		if err := x.node.Err(); !errors.Is(err, ErrRestartRequired) {
			t.Fatalf("it ends as %v", err)
		}
		x.stop()
		x.mustStart()
		ready(t, x)
		settled(t, nodes...)
		if x.node.dir.Incarnation() <= later {
			t.Error("it is an earlier start than the one that it learnt of")
		}
	})
}

// TestIncarnations checks that incarnations increase regardless of the clock, and differ between simultaneous clones.
func TestIncarnations(t *testing.T) {
	now := time.Now()
	first := nextIncarnation(7, now)
	if next := nextIncarnation(first, now.Add(-time.Hour)); next != first+1 {
		t.Errorf("after %d, with a clock that was put back, comes %d", first, next)
	}
	if next := nextIncarnation(7, now.Add(time.Millisecond)); next <= first {
		t.Errorf("a backup of before the start %d starts as %d", first, next)
	}
	seen := map[uint64]bool{}
	for range 8 {
		seen[nextIncarnation(7, now)] = true
	}
	if len(seen) < 2 {
		t.Error("copies that start at once have one incarnation")
	}
}

// TestMistakenForLeader checks that a restarted leader does not consider itself a duplicate while peers still redirect
// to it.
func TestMistakenForLeader(t *testing.T) {
	runVirtual(t, func(t *testing.T) {
		x := newTestNode(t).mustStart()
		y, disk := onBadDisk(t, x.addr())
		z := newTestNode(t, x.addr()).mustStart()
		nodes := []*testNode{x, y, z}
		ready(t, nodes...)
		settled(t, nodes...)
		wait(t, "the first node to lead", func() bool {
			if now := leading(nodes...); now != nil && now != x {
				now.node.Resign(t.Context())
			}
			return leading(nodes...) == x
		})
		z.kill()
		heal := disk.fail(nil)
		defer heal()
		x.kill()
		x.mustStart()
		began := Mono()
		wait(t, "a time without a leader", func() bool { return x.node.Err() != nil || Mono()-began > 2*selfRedirectTimeouts*testTimeout })
		if err := x.node.Err(); err != nil {
			t.Fatalf("the node gives up as %v", err)
		}
		heal()
		ready(t, x)
	})
}

// TestOtherNodeTimeout checks that a member or new node with a different timeout is refused before it opens a port
// while the protocol level is held, unless no node is serving.
func TestOtherNodeTimeout(t *testing.T) {
	runVirtual(t, func(t *testing.T) {
		nodes := form(t, 3)
		member, rest := nodes[2], nodes[:2]
		if err := member.node.SetSetting(t.Context(), controller.PreserveDowngradeSetting, "0.4.0"); err != nil {
			t.Fatal(err)
		}
		wait(t, "the node to know where the others are", func() bool {
			peers := map[ring.NodeID]string{}
			_, err := member.node.dir.read(peersFile, &peers)
			return err == nil && len(peers) == 2
		})
		member.stop()
		ask := func(dir string, timeout time.Duration, join ...string) error {
			d, err := OpenDir(dir)
			if err != nil {
				t.Fatal(err)
			}
			defer d.Close()
			id := bus.Identity{ClusterID: d.ClusterID, NodeID: string(d.NodeID()), Network: testNet, Secret: testSecret}
			return d.CheckDuplicate(t.Context(), id, join, timeout)
		}
		for name, c := range map[string]struct {
			dir  string
			join []string
		}{"a member": {member.dir, nil}, "a new node": {t.TempDir(), []string{rest[0].addr()}}} {
			if err := ask(c.dir, testTimeout, c.join...); err != nil {
				t.Errorf("%s with the same timeout: %v", name, err)
			}
			wait(t, name+" with another timeout to be told so", func() bool {
				// The peers may briefly have no leader.
				return errors.Is(ask(c.dir, 2*testTimeout, c.join...), ErrNodeTimeout)
			})
		}
		for _, x := range rest {
			x.stop()
		}
		if err := ask(member.dir, 2*testTimeout); err != nil {
			t.Errorf("it may not start after the others have ended: %v", err)
		}
	})
}
