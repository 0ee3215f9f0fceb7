package control

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/ring/control/internal/controller"
)

// awaitRemoved waits until x knows that it was removed, and checks that it serves nothing.
func awaitRemoved(t *testing.T, x *testNode) {
	t.Helper()
	wait(t, "the node to know that it was removed", func() bool {
		select {
		case <-x.node.Removed():
			return true
		default:
			return false
		}
	})
	if x.node.dir.phase() != phaseRemoved || x.leased() && x.slots() > 0 {
		t.Errorf("its directory is of a %s; it has a lease: %v, and %d slots", x.node.dir.phase(), x.leased(), x.slots())
	}
}

// rejoinRemoved checks that a removed node refuses to start without --join, and joins as a new member with it.
func rejoinRemoved(t *testing.T, x *testNode, others ...*testNode) {
	t.Helper()
	x.join = nil
	if err := x.start(); !errors.Is(err, ErrRemoved) {
		t.Fatalf("started without an address to join it returned %v", err)
	}
	x.join = []string{others[0].addr()}
	x.mustStart()
	ready(t, append(others, x)...)
	settled(t, append(others, x)...)
}

// standbys forms a cluster of a node that has all slots and three that have none.
func standbys(t *testing.T) (one *testNode, others []*testNode) {
	t.Helper()
	one = newTestNode(t).mustStart()
	for range 3 {
		x := newTestNode(t, one.addr())
		x.tune = func(c *Config) { c.Self.Weight = 0 }
		others = append(others, x.mustStart())
	}
	ready(t, append(others, one)...)
	settled(t, append(others, one)...)
	return one, others
}

// TestRemovedWhileUp checks that both a follower and a leader learn of their removal.
func TestRemovedWhileUp(t *testing.T) {
	runVirtual(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(context.Background(), 4*waitTimeout)
		defer cancel()
		one, others := standbys(t)
		all := append(others, one)
		for _, leads := range []bool{false, true} {
			wait(t, "the leader that is wanted", func() bool {
				x := leading(all...)
				if x != nil && leads == (x == one) {
					_ = x.node.cons.Load().LeadershipTransfer().Error() // retried on failure
				}
				return x != nil && leads != (x == one)
			})
			x := others[0]
			if leads {
				x = leading(all...)
			}
			rest, id := without(all, x), x.node.Self()
			wait(t, "the node to be removed", func() bool { return rest[0].node.Remove(ctx, id) == nil })
			awaitRemoved(t, x)
			x.stop()
			rejoinRemoved(t, x, rest...)
			if x.node.Self() == id {
				t.Error("Raft takes it for the server that it was, whose votes it has forgotten")
			}
		}
	})
}

// TestRemovedWhileDown checks that a node learns of its removal on restart, although its own map still lists it.
func TestRemovedWhileDown(t *testing.T) {
	runVirtual(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(context.Background(), 4*waitTimeout)
		defer cancel()
		one, others := standbys(t)
		x := others[0]
		rest, id := append(without(others, x), one), x.node.Self()
		x.kill()
		wait(t, "the node to be removed", func() bool { return rest[0].node.Remove(ctx, id) == nil })
		x.join = []string{one.addr()}
		x.mustStart()
		awaitRemoved(t, x)
		x.stop()
		rejoinRemoved(t, x, rest...)
	})
}

// TestDrainAndRemove checks that either of two nodes can be drained and removed, even the sole voter.
func TestDrainAndRemove(t *testing.T) {
	testenv.CheckOnly(t, "it takes half a second, and shorter tests cover the basics")
	runVirtual(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(context.Background(), 4*waitTimeout)
		defer cancel()
		for _, leads := range []bool{true, false} {
			nodes, _ := formSyncing(t, 2)
			x := leading(nodes...)
			if !leads {
				x = without(nodes, x)[0]
			}
			other, id := without(nodes, x)[0], x.node.Self()
			if _, err := other.node.Drain(ctx, id, true); err != nil {
				t.Fatal(err)
			}
			wait(t, "the node to be primary of nothing", func() bool {
				m := other.node.Map()
				return m.Counts()[m.IndexOf(id)].Primaries == 0
			})
			err := other.node.Remove(ctx, id)
			for err != nil && isTransient(err) { // can happen on a busy machine
				err = other.node.Remove(ctx, id)
			}
			if err != nil {
				t.Errorf("the node, which leads: %v, is not removed: %v", leads, err)
			}
		}
	})
}

// isTransient reports whether a refused removal is worth retrying.
func isTransient(err error) bool {
	return slices.ContainsFunc([]error{errIsLeader, controller.ErrPrimary, controller.ErrFailingOver, controller.ErrTooFewReplicas}, func(e error) bool { return strings.Contains(err.Error(), e.Error()) })
}

// TestRemovedVoterStops checks that the quorum survives if a removed voter stops while another voter is down.
func TestRemovedVoterStops(t *testing.T) {
	testenv.CheckOnly(t, "it takes half a second, and shorter tests cover the basics")
	runVirtual(t, func(t *testing.T) {
		one := newTestNode(t).mustStart()
		down, x := newTestNode(t, one.addr()), newTestNode(t, one.addr())
		for _, n := range []*testNode{down, x} {
			n.tune = func(c *Config) { c.Self.Weight = 0 }
			ready(t, n.mustStart())
		}
		settled(t, one, down, x)
		wait(t, "three voters", func() bool { return down.node.hasVote() && x.node.hasVote() })
		dead := down.node.Self()
		down.kill()
		wait(t, "the failure to be detected", func() bool { return one.node.View().Nodes[dead].State == StateDown })
		var removing sync.WaitGroup
		defer removing.Wait()
		id := x.node.Self()
		removing.Go(func() {
			if err := one.node.Remove(t.Context(), id); err != nil {
				t.Error(err)
			}
		})
		awaitRemoved(t, x)
		x.node.AwaitVoteRevoked(t.Context())
		x.kill()
		ready(t, newTestNode(t, one.addr()).mustStart()) // joining needs a quorum
	})
}

// TestRemovedLeaderStepsDown has a node lead after its removal, as when an election or a leadership transfer coincides
// with that. Only another leader can revoke its vote, without which the one remaining node would have no quorum.
func TestRemovedLeaderStepsDown(t *testing.T) {
	testenv.CheckOnly(t, "it takes half a second, and shorter tests cover the basics")
	runVirtual(t, func(t *testing.T) {
		one := newTestNode(t).mustStart()
		gone := []*testNode{newTestNode(t, one.addr()), newTestNode(t, one.addr())}
		for _, n := range gone {
			n.tune = func(c *Config) { c.Self.Weight = 0 }
			ready(t, n.mustStart())
		}
		settled(t, one, gone[0], gone[1])
		wait(t, "three voters", func() bool { return gone[0].node.hasVote() && gone[1].node.hasVote() })
		wait(t, "a leader without slots", func() bool {
			if leading(one) != nil {
				_ = one.node.cons.Load().LeadershipTransfer().Error() // retried on failure
			}
			return leading(gone...) != nil
		})
		x := leading(gone...)
		if _, err := x.node.Propose(t.Context(), ring.RemoveNode{ID: x.node.Self()}); err != nil {
			t.Fatal(err)
		}
		other := without(gone, x)[0].node.Self()
		wait(t, "the other node to be removed", func() bool { return one.node.Remove(t.Context(), other) == nil })
		for _, n := range gone {
			awaitRemoved(t, n)
			n.node.AwaitVoteRevoked(t.Context())
			n.kill()
		}
		ready(t, newTestNode(t, one.addr()).mustStart()) // joining needs a quorum
	})
}

// TestLeaderYieldsLast drains two of three voters. The third has the shortest log, so Raft would have the
// drained ones transfer leadership to each other.
func TestLeaderYieldsLast(t *testing.T) {
	testenv.CheckOnly(t, "it takes half a second, and shorter tests cover the basics")
	runVirtual(t, func(t *testing.T) {
		c := formOnBadDisks(t, 3)
		stays := c.nodes[2]
		wait(t, "three voters", func() bool { return c.nodes[1].node.hasVote() && stays.node.hasVote() })
		c.setDelay(5*time.Millisecond, stays)
		first := stays.node.cons.Load().CurrentTerm()
		for _, x := range []*testNode{c.nodes[1], c.nodes[0]} {
			wait(t, "the drain to begin", func() bool {
				_, err := stays.node.Drain(t.Context(), x.node.Self(), true)
				return err == nil
			})
		}
		wait(t, "the remaining node to lead", func() bool {
			if elections := stays.node.cons.Load().CurrentTerm() - first; elections > 2 {
				t.Fatalf("there were %d elections", elections)
			}
			return leading(stays) != nil
		})
	})
}

// TestDemotionNeedsReachableQuorum drains two of three voters. The leader cannot connect to the third, so it could
// commit nothing after a demotion.
func TestDemotionNeedsReachableQuorum(t *testing.T) {
	testenv.CheckOnly(t, "it takes a second, and shorter tests cover the basics")
	runVirtual(t, func(t *testing.T) {
		leader, wall := newTestNode(t), &firewall{Network: testNet}
		leader.network = wall
		leader.mustStart()
		drained, stays := newTestNode(t, leader.addr()).mustStart(), newTestNode(t, leader.addr()).mustStart()
		nodes := []*testNode{leader, drained, stays}
		ready(t, nodes...)
		settled(t, nodes...)
		wait(t, "three voters", func() bool { return drained.node.hasVote() && stays.node.hasVote() })
		wall.blocked.Store(stays.node.cfg.Self.Bus, nil)
		defer wall.blocked.Clear()
		<-time.After(leader.node.cfg.NodeTimeout)
		for _, x := range []*testNode{drained, leader} {
			wait(t, "the drain to begin", func() bool {
				_, err := drained.node.Drain(t.Context(), x.node.Self(), true)
				return err == nil
			})
		}
		<-time.After(2 * leader.node.cfg.NodeTimeout)
		wait(t, "a commit", func() bool {
			x := leading(nodes...)
			return x != nil && x.node.cons.Load().Barrier(time.Second).Error() == nil
		})
	})
}
