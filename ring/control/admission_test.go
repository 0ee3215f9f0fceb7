package control

import (
	"context"
	"errors"
	"testing"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/ring/control/internal/controller"
)

func (x *testNode) admitted() bool {
	ctx, cancel := context.WithTimeout(x.t.Context(), 5*admissionRetry)
	defer cancel()
	return x.node.AwaitAdmission(ctx)
}

func withOtherSecret(d *Dir) bus.Identity {
	return bus.Identity{ClusterID: d.ClusterID, NodeID: string(d.NodeID()), Secret: []byte("another secret")}
}

// formWithPeers forms a cluster whose nodes have all stored each other's addresses.
func formWithPeers(t *testing.T, n int) []*testNode {
	t.Helper()
	nodes := form(t, n)
	for _, x := range nodes {
		wait(t, "the node to store its peers", func() bool {
			peers := map[ring.NodeID]string{}
			_, err := x.node.dir.read(peersFile, &peers)
			return err == nil && len(peers) == n-1
		})
	}
	return nodes
}

// TestAdmissionToRunningCluster checks that a node that cannot join is not admitted, whatever the reason.
func TestAdmissionToRunningCluster(t *testing.T) {
	testenv.CheckOnly(t, "it takes a second or so")
	runVirtual(t, func(t *testing.T) {
		x := formWithPeers(t, 3)[2]
		// While the level is held, a node with another timeout gets no lease.
		if err := x.node.SetSetting(t.Context(), controller.PreserveDowngradeSetting, "0.4.0"); err != nil {
			t.Fatal(err)
		}
		x.stop()
		x.identify = withOtherSecret
		if err := x.start(); !errors.Is(err, ErrRefused) {
			t.Errorf("a member with another secret starts: %v", err)
			x.stop()
		}
		x.skipDuplicateCheck = true
		if x.mustStart().admitted() {
			t.Error("a member with another secret is admitted")
		}
		x.stop()
		x.identify, x.tune = nil, func(c *Config) { c.NodeTimeout *= 2 }
		if x.mustStart().admitted() {
			t.Error("a member that gets no lease is admitted")
		}
		x.stop()
		x.tune = nil
		if !x.mustStart().admitted() || !x.leased() {
			t.Error("a member with the right settings is not admitted with a lease")
		}
		if newTestNode(t, addrOf(testNet.FreePort())).mustStart().admitted() {
			t.Error("a new node that reaches nobody is admitted")
		}
	})
}

// TestAdmissionAfterFullRestart checks that each node is admitted before the next starts, even with a new secret.
func TestAdmissionAfterFullRestart(t *testing.T) {
	runVirtual(t, func(t *testing.T) {
		nodes := formWithPeers(t, 5)
		for _, x := range nodes {
			x.kill()
		}
		for i, x := range nodes {
			x.identify = withOtherSecret
			if !x.mustStart().admitted() {
				t.Fatalf("node %d is not admitted", i)
			}
		}
		ready(t, nodes...)
	})
}
