package control

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/feature"
	"github.com/ringcache/ringcache/internal/nodetimeout"
	"github.com/ringcache/ringcache/ring/control/internal/controller"
)

func withTimeout(timeout time.Duration) func(*Config) {
	return func(c *Config) { c.NodeTimeout = timeout }
}

// formWithTimeouts forms a cluster with a node for each timeout. The first one leads.
func formWithTimeouts(t *testing.T, timeouts ...time.Duration) (nodes []*testNode) {
	t.Helper()
	for i, timeout := range timeouts {
		x := newTestNode(t)
		if x.tune = withTimeout(timeout); i > 0 {
			x.join = []string{nodes[0].addr()}
		}
		nodes = append(nodes, x.mustStart())
	}
	ready(t, nodes...)
	settled(t, nodes...)
	return nodes
}

// TestMixedTimeoutsAreSteady checks that no follower deposes its leader or loses its lease, even at extreme ratios.
func TestMixedTimeoutsAreSteady(t *testing.T) {
	const short, long = testTimeout / 2, 20 * testTimeout
	for name, timeouts := range map[string][]time.Duration{
		"long leader":  {long, short, short, short},
		"short leader": {short, long, long, long},
	} {
		t.Run(name, func(t *testing.T) {
			runVirtual(t, func(t *testing.T) {
				nodes := formWithTimeouts(t, timeouts...)
				if leading(nodes...) != nodes[0] {
					t.Fatal("the first node was deposed")
				}
				checkSteady(t, long, nodes...)
			})
		})
	}
}

// TestHeartbeatsFollowShortestTimeout has only one short follower, because each renewal could trigger a heartbeat.
func TestHeartbeatsFollowShortestTimeout(t *testing.T) {
	runVirtual(t, func(t *testing.T) {
		nodes := formWithTimeouts(t, 20*testTimeout, 20*testTimeout, testTimeout)
		follower := nodes[2].node.cons.Load()
		for began := Mono(); Mono()-began < 5*testTimeout; <-time.After(testTimeout / 100) {
			if silence := time.Since(follower.LastContact()); silence > heartbeatTimeout(testTimeout)/2 {
				t.Fatalf("the leader is silent for %v, so one late heartbeat would start an election", silence)
			}
		}
	})
}

// TestShortLeaderWaitsForLongLeases elects the first node with a shorter timeout, before any leader has heard of it.
func TestShortLeaderWaitsForLongLeases(t *testing.T) {
	runVirtual(t, func(t *testing.T) {
		const long = 5 * testTimeout
		nodes := formWithTimeouts(t, long, long, long)
		first := nodes[0].node.Self()
		<-time.After(long)
		for _, x := range nodes {
			x.kill()
		}
		for _, x := range nodes[1:] {
			x.tune = withTimeout(testTimeout)
			x.mustStart()
		}
		wait(t, "a leader", func() bool { return leading(nodes...) != nil })
		leader := leading(nodes...).node
		since := leader.lead.Load().since
		ready(t, nodes[1:]...)
		if got, _ := nodetimeout.Stored(leader.Map()); got.Longest != long {
			t.Errorf("leases are granted while the map has the timeouts %v", got)
		}
		wait(t, "the first node to be down", func() bool { return leader.View().StateOf(first, leader.Self()) == StateDown })
		if waited := Mono() - since; waited < controller.LeaseDuration(long) {
			t.Errorf("the leader has waited for %v", waited)
		}
	})
}

// TestOlderVersionsNeedEqualTimeouts checks that such a node is refused while the timeouts differ, and only then.
func TestOlderVersionsNeedEqualTimeouts(t *testing.T) {
	runVirtual(t, func(t *testing.T) {
		const old = feature.MixedTimeouts - 1
		nodes := formWithTimeouts(t, testTimeout, testTimeout, 2*testTimeout)
		leader, last := nodes[0].node, nodes[2]
		if err := leader.checkCanReadMap(old); err == nil || !strings.Contains(err.Error(), "node-timeouts is set to 1s-2s") {
			t.Errorf("while the timeouts differ: %v", err)
		}
		last.stop()
		last.tune = nil
		last.mustStart()
		wait(t, "the older version to be accepted", func() bool {
			return !slices.ContainsFunc(nodes, func(x *testNode) bool { return x.node.checkCanReadMap(old) != nil })
		})
		for timeout, level := range map[time.Duration]int{2 * testTimeout: old, 0: feature.Current, -1: feature.Current, 2 * nodetimeout.Max: feature.Current} {
			if leader.checkTimeout(last.node.Self(), timeout, level) == nil {
				t.Errorf("the timeout %v is accepted at level %d", timeout, level)
			}
		}
	})
}
