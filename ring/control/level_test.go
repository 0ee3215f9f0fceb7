package control

import (
	"context"
	"testing"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/internal/feature"
	"github.com/ringcache/ringcache/internal/rpc"
	"github.com/ringcache/ringcache/ring"
)

// oldNode speaks to a cluster as a node does that knows of no levels.
type oldNode struct {
	node  ring.Node
	calls *rpc.Endpoint
	req   leaseRequest
	reply leaseReply
}

// newOldNode is such a node, which has joined.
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

// ask asks the leader for a lease and reports whether it has one.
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

// TestLevel: all members speak this version's level, until one joins that is older. It has no lease while anybody with one goes by a level that it does not speak.
func TestLevel(t *testing.T) {
	virtually(t, func(t *testing.T) {
		nodes := form(t, 3)
		ctx, cancel := context.WithTimeout(context.Background(), 5*patience)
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

		// A member that is down counts with what it spoke last: for the next leader, and after all have been off.
		down := without(nodes, leader)[0]
		rest := without(nodes, down)
		down.kill()
		wait(t, "the word of another leader everywhere", func() bool {
			leader.node.Resign(ctx) // to the one that is down it can't hand over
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
