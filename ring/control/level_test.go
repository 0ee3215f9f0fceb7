package control

import (
	"context"
	"testing"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/internal/feature"
	"github.com/ringcache/ringcache/internal/rpc"
	"github.com/ringcache/ringcache/ring"
)

// oldNode imitates a node that predates protocol levels.
type oldNode struct {
	node  ring.Node
	calls *rpc.Endpoint
	req   leaseRequest
	reply leaseReply
}

// newOldNode joins an oldNode to via's cluster.
func newOldNode(ctx context.Context, t *testing.T, via *testNode) *oldNode {
	t.Helper()
	port := testNet.FreePort()
	o := &oldNode{node: ring.Node{ID: ring.NewNodeID(), Addr: addrOf(port), Bus: addrOf(port + BusOffset), Incarnation: 1}}
	cluster := ""
	o.calls = rpc.NewEndpoint(ctx, bus.Identity{ClusterID: func() string { return cluster }, NodeID: string(o.node.ID), Network: testNet, Secret: testSecret}, via.node.log)
	t.Cleanup(o.calls.Close)
	var joined joinReply
	if err := o.calls.Call(ctx, via.node.cfg.Self.Bus, "", "join", joinRequest{Node: o.node, Timeout: testTimeout}, &joined); err != nil {
		t.Fatal(err)
	}
	cluster = joined.ClusterID
	o.calls.CloseIdle()
	return o
}

// ask requests a lease and reports whether it was granted.
func (o *oldNode) ask(ctx context.Context, leader *testNode) bool {
	o.req.Number++
	o.req.Node, o.req.Timeout, o.req.Term, o.req.AnsweredBy = o.node, testTimeout, o.reply.Term, o.reply.Term
	o.reply = leaseReply{Term: o.reply.Term}
	if err := o.calls.Call(ctx, leader.node.cfg.Self.Bus, "", "lease", o.req, &o.reply); err != nil {
		return false
	}
	o.req.Answered = o.req.Number
	return o.reply.Granted
}

// TestLevel checks that an older node lowers the cluster's level, and gets no lease until all lease holders know.
func TestLevel(t *testing.T) {
	runVirtual(t, func(t *testing.T) {
		nodes := form(t, 3)
		ctx, cancel := context.WithTimeout(context.Background(), 5*waitTimeout)
		defer cancel()
		level := func(nodes []*testNode, want int) func() bool {
			return func() bool {
				for _, x := range nodes {
					if x.node.Level() != want {
						return false
					}
				}
				return true
			}
		}
		wait(t, "the own level everywhere", level(nodes, feature.Current))

		leader := leading(nodes...)
		old := newOldNode(ctx, t, leader)
		wait(t, "a lease for the old node", func() bool {
			granted := old.ask(ctx, leader)
			for _, x := range nodes {
				if granted && x.leased() && x.node.Level() != feature.Baseline {
					t.Fatal("an old node has a lease, and another with a lease does not know that it is old")
				}
			}
			return granted
		})
		if err := leader.node.Remove(ctx, old.node.ID); err != nil {
			wait(t, "the old node down, and removed", func() bool { return leader.node.Remove(ctx, old.node.ID) == nil })
		}
		wait(t, "the own level again", level(nodes, feature.Current))

		// A down member keeps its last level across leader changes and full restarts.
		down := without(nodes, leader)[0]
		rest := without(nodes, down)
		down.kill()
		wait(t, "the view of another leader everywhere", func() bool {
			leader.node.Resign(ctx) // retried, because a transfer to the down node fails
			heard := true
			for _, x := range rest {
				v := x.node.View()
				heard = heard && v.Leader != "" && v.Leader != leader.node.Self() && v.Nodes[v.Leader].State == StateUp
			}
			if !level(rest, feature.Current)() {
				t.Fatal("the level went down with a node")
			}
			return heard
		})
		for _, x := range rest {
			x.stop()
		}
		for _, x := range rest {
			x.mustStart()
		}
		ready(t, rest...)
		wait(t, "the own level after all nodes were off", level(rest, feature.Current))
	})
}
