package control

import (
	"context"
	"errors"
	"math/rand/v2"
	"reflect"
	"sync/atomic"
	"testing"

	"github.com/ringcache/ringcache/internal/rpc"
	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/ring"
)

// TestRebalance drains a node, refills it with a rebalance (the only way, since all slots have keys), and removes it.
func TestRebalance(t *testing.T) {
	testenv.CheckOnly(t, "it takes a second or so")
	runVirtual(t, func(t *testing.T) {
		nodes, _ := formSyncing(t, 3)
		for _, x := range nodes {
			x.mu.Lock()
			for slot := range uint16(ring.Slots) {
				x.keys[slot] = true
			}
			x.mu.Unlock()
			x.node.Kick()
		}
		ctx, cancel := context.WithTimeout(context.Background(), 5*waitTimeout)
		defer cancel()
		id := nodes[1].node.Self()
		if _, err := nodes[2].node.Drain(ctx, id, true); err != nil {
			t.Fatal(err)
		}
		empty := func() bool {
			m := nodes[0].node.Map()
			at := m.IndexOf(id)
			return complete(m) && m.Counts()[at] == (ring.Count{})
		}
		wait(t, "the drained node to be empty", empty)
		if _, err := nodes[2].node.Drain(ctx, id, false); err != nil {
			t.Fatal(err)
		}
		plan, err := nodes[1].node.Rebalance(ctx, RebalanceRequest{DryRun: true})
		if err != nil || plan.ID != 0 || plan.Primaries != ring.Slots/3 || len(plan.Nodes) != 3 {
			t.Fatalf("a plan of %+v, %v", plan, err)
		}
		for _, n := range plan.Nodes {
			if n.After.Slots < ring.Slots/3 || n.After.Slots > ring.Slots/3+1 || n.Node == id && n.Before.Slots != 0 {
				t.Errorf("%+v", n)
			}
		}
		if !empty() {
			t.Error("a plan that is only shown moves slots")
		}
		if _, err := nodes[0].node.Rebalance(ctx, RebalanceRequest{Rate: -1}); err == nil {
			t.Error("a negative rate is taken")
		}
		if err := nodes[0].node.CancelRebalance(ctx); err == nil {
			t.Error("what does not run is cancelled")
		}
		if plan, err = nodes[2].node.Rebalance(ctx, RebalanceRequest{}); err != nil || plan.ID == 0 {
			t.Fatalf("a rebalance of %+v, %v", plan, err)
		}
		if _, err := nodes[1].node.Rebalance(ctx, RebalanceRequest{}); err == nil {
			t.Error("a second one begins")
		}
		took := wait(t, "the rebalance to end", func() bool {
			r := nodes[0].node.Map().Rebalance
			return r.State == RebalanceDone && r.SlotsDone == plan.Slots
		})
		t.Logf("%d slots took %v", plan.Slots, took)
		if n := nodes[1].slots(); n < ring.Slots/3 {
			t.Errorf("the node has %d slots", n)
		}
		if !complete(nodes[0].node.Map()) {
			t.Error("some slots have not their replicas")
		}

		if err := nodes[0].node.Remove(ctx, id); !errors.As(err, new(*rpc.RemoteError)) && err == nil {
			t.Error("a node that holds slots is forgotten")
		}
		if _, err := nodes[2].node.Drain(ctx, id, true); err != nil {
			t.Fatal(err)
		}
		wait(t, "the drained node to be empty again", empty)
		if err := nodes[0].node.Remove(ctx, id); err != nil {
			t.Fatal(err)
		}
		wait(t, "the node to be forgotten", func() bool { return nodes[2].node.Map().IndexOf(id) == ring.None })
		if err := nodes[0].node.Remove(ctx, id); err == nil {
			t.Error("a node is forgotten twice")
		}
	})
}

const RebalanceDone = ring.RebalanceDone

// TestRemoveLeader checks that the leader can be removed, by way of a new leader.
func TestRemoveLeader(t *testing.T) {
	testenv.CheckOnly(t, "it takes half a second, and shorter tests cover the basics")
	runVirtual(t, func(t *testing.T) {
		nodes, _ := formSyncing(t, 3)
		lead := leading(nodes...)
		other := without(nodes, lead)[0]
		ctx, cancel := context.WithTimeout(context.Background(), 5*waitTimeout)
		defer cancel()
		id := lead.node.Self()
		if _, err := other.node.Drain(ctx, id, true); err != nil {
			t.Fatal(err)
		}
		wait(t, "the leader to be empty", func() bool {
			m := other.node.Map()
			return complete(m) && m.Counts()[m.IndexOf(id)] == (ring.Count{})
		})
		began := Mono()
		if err := other.node.Remove(ctx, id); err != nil {
			t.Fatal(err)
		}
		took := Mono() - began
		if next := leading(without(nodes, lead)...); next != nil {
			// Check only if the leader was stable and awaitRaftRemoval did not time out.
			if l := next.node.lead.Load(); l != nil && l.since < began && took < removeFor {
				if _, in := l.servers()[id]; in {
					t.Error("Raft still counts on the node, and people may stop it now")
				}
			}
		}
		wait(t, "it to be forgotten", func() bool { return other.node.Map().IndexOf(id) == ring.None })
	})
}

// TestRebalanceByCosts checks that a rebalance evens out slot sizes as its dry run predicted, and is then stable.
func TestRebalanceByCosts(t *testing.T) {
	testenv.CheckOnly(t, "it computes for seconds")
	runVirtual(t, func(t *testing.T) {
		testenv.SkipUnderRace(t, "the plan by costs is pure; with the detector it takes longer than a call may")
		testIDs = rand.New(rand.NewPCG(1, 0)) // with other ids, the search for a plan takes up to 15 times as long
		var costs atomic.Pointer[[ring.Slots]ring.Cost]
		var nodes []*testNode
		for len(nodes) < 3 {
			x, y := newTestNode(t), &syncReporter{}
			if len(nodes) > 0 {
				x.join = []string{nodes[0].addr()}
			}
			nodes = append(nodes, y.with(x))
			tune := x.tune
			x.tune = func(cfg *Config) {
				if tune != nil {
					tune(cfg)
				}
				cfg.Costs = func() *[ring.Slots]ring.Cost { return costs.Load() }
			}
			for slot := range uint16(ring.Slots) {
				x.keys[slot] = true
			}
			y.start(x)
			// The map depends on the order of the nodes, and on how far slots have moved when the next one joins.
			ready(t, x)
			settled(t, nodes...)
		}
		ready(t, nodes...)
		settled(t, nodes...)
		wait(t, "an in-sync replica of every slot", func() bool { return complete(nodes[0].node.Map()) })
		ctx, cancel := context.WithTimeout(context.Background(), 5*waitTimeout)
		defer cancel()
		plain := new([ring.Slots]ring.Cost)
		costs.Store(plain)
		// All slots have keys, so they may still be on the first node.
		if _, err := nodes[0].node.Rebalance(ctx, RebalanceRequest{}); err != nil {
			t.Fatal(err)
		}
		done := func() bool {
			r := nodes[0].node.Map().Rebalance
			return !r.Running() && complete(nodes[0].node.Map())
		}
		wait(t, "the first rebalance to end", done)

		carried := new([ring.Slots]ring.Cost)
		m := nodes[0].node.Map()
		for slot := range carried {
			carried[slot] = ring.Cost{Keys: 1, Bytes: 100, Ops: 1}
			if m.Slots[slot].Primary == 0 {
				carried[slot] = ring.Cost{Keys: 3, Bytes: 300, Ops: 1}
			}
		}
		costs.Store(carried)
		even := func(plan RebalancePlan, before bool) bool {
			for _, n := range plan.Nodes {
				has := n.After
				if before {
					has = n.Before
				}
				if all := int64(ring.Slots) * 500 / 3; has.Bytes < all/3*95/100 || has.Bytes > all/3*105/100 || has.Total < all*2/3*95/100 {
					return false
				}
			}
			return true
		}
		shown, err := nodes[1].node.Rebalance(ctx, RebalanceRequest{DryRun: true})
		if err != nil || even(shown, true) || !even(shown, false) {
			t.Fatalf("the plan is %+v, %v", shown, err)
		}
		begun, err := nodes[2].node.Rebalance(ctx, RebalanceRequest{})
		if err != nil || begun.ID == 0 {
			t.Fatalf("a rebalance of %+v, %v", begun, err)
		}
		if begun.ID = 0; !reflect.DeepEqual(begun, shown) {
			t.Errorf("it was to be %+v, it is %+v", shown, begun)
		}
		wait(t, "the second rebalance to end", done)
		if again, err := nodes[0].node.Rebalance(ctx, RebalanceRequest{DryRun: true}); err != nil || again.Slots != 0 || !even(again, true) {
			t.Errorf("then there is more to do: %+v, %v", again, err)
		}
	})
}
