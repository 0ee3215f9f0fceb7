package control

import (
	"context"
	"errors"
	"math/rand/v2"
	"reflect"
	"slices"
	"sync/atomic"
	"testing"
	"time"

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

// removable returns a cluster in which a is primary of all slots, b is in sync, and c is out of sync.
func removable() *script {
	s := newScript()
	s.Replicas = 1
	if err := s.newMap([]string{"a", "b", "c"}); err != nil {
		panic(err)
	}
	if err := s.hold([]string{"0-16383", "a", "b+", "c-"}); err != nil {
		panic(err)
	}
	return s
}

// TestRemoveRules checks which nodes may be removed.
func TestRemoveRules(t *testing.T) {
	up := func(s *script, names ...string) {
		for _, n := range names {
			if err := s.asks([]string{n, "nonempty=0-16383"}); err != nil {
				t.Fatal(err)
			}
		}
	}
	s := removable()
	s.Now = time.Minute
	up(s, "a", "b", "c")
	for _, n := range []string{"a", "b", "c"} {
		if _, err := s.remove(id(n)); !errors.Is(err, errHoldsSlots) {
			t.Errorf("%s, which is up: %v", n, err)
		}
	}
	if _, err := s.remove("no node"); !errors.Is(err, errNotMember) {
		t.Errorf("no node: %v", err)
	}
	s.Now += time.Minute
	up(s, "a", "b")
	if changes, err := s.remove(id("c")); err != nil || len(changes) != 2 {
		t.Errorf("c, which is down: %v, %v", changes, err)
	} else if err := s.apply(changes...); err != nil || s.Map.IndexOf(id("c")) != ring.None {
		t.Errorf("c stays: %v", err)
	}
	s.Now += time.Minute
	up(s, "b")
	if _, err := s.remove(id("a")); !errors.Is(err, errFailingOver) {
		t.Errorf("a, which is primary and down: %v", err)
	}
	s.Now += time.Minute
	if _, err := s.remove(id("b")); !errors.Is(err, errPrimary) {
		t.Errorf("b, the last that has anything: %v", err)
	}
}

// TestRemoveDrained checks that a drained node can be removed with replicas that no other node could take, unless a
// down node could take them when it returns.
func TestRemoveDrained(t *testing.T) {
	for name, nodes := range map[string][]string{"two nodes": {"a", "b"}, "another is down": {"a", "b", "c"}} {
		s := newScript()
		s.Replicas = 1
		if err := s.newMap(nodes); err != nil {
			t.Fatal(err)
		}
		if err := s.hold([]string{"0-16383", "a", "b+"}); err != nil {
			t.Fatal(err)
		}
		s.Now = time.Minute
		for _, n := range []string{"a", "b"} {
			if err := s.asks([]string{n, "nonempty=0-16383"}); err != nil {
				t.Fatal(err)
			}
		}
		if _, err := s.remove(id("b")); !errors.Is(err, errHoldsSlots) {
			t.Errorf("%s: b, which is not drained: %v", name, err)
		}
		if err := s.apply(ring.SetDraining{ID: id("b"), Draining: true}); err != nil {
			t.Fatal(err)
		}
		changes, err := s.remove(id("b"))
		if len(nodes) > 2 {
			if !errors.Is(err, errTooFewReplicas) {
				t.Errorf("%s: b, which is drained: %v", name, err)
			}
			continue
		}
		if err != nil {
			t.Errorf("%s: b, which is drained: %v", name, err)
		} else if err := s.apply(changes...); err != nil || s.Map.IndexOf(id("b")) != ring.None {
			t.Errorf("%s: b stays: %v", name, err)
		}
	}
}

// TestAutoRebalance checks that a rebalance is due once a healthy cluster has been uneven for a while.
func TestAutoRebalance(t *testing.T) {
	skipSimUnderRace(t)
	s := removable()
	var a autoRebalancer
	ask := func(names ...string) {
		s.Now += time.Second / 2
		for _, n := range names {
			if err := s.asks([]string{n, "nonempty=0-16383"}); err != nil {
				t.Fatal(err)
			}
		}
	}
	var due []time.Duration
	for i := range 300 {
		names := []string{"a", "b", "c"}
		if i == 10 || i == 11 || i == 12 {
			names = names[:2]
		}
		ask(names...)
		if a.due(&s.State) {
			due = append(due, s.Now)
		}
	}
	if want := []time.Duration{17 * time.Second, 77 * time.Second, 137 * time.Second}; !slices.Equal(due, want) {
		t.Errorf("due at %v, not %v", due, want)
	}
	if err := s.hold([]string{"0-5460", "a", "b+"}); err != nil {
		t.Fatal(err)
	}
	if err := s.hold([]string{"5461-10922", "b", "c+"}); err != nil {
		t.Fatal(err)
	}
	if err := s.hold([]string{"10923-16383", "c", "a+"}); err != nil {
		t.Fatal(err)
	}
	for range 300 {
		if ask("a", "b", "c"); a.due(&s.State) {
			t.Fatal("due though the slots are even")
		}
	}
}

// TestAutoRebalanceOnce checks that a completed rebalance that leaves slots uneven is repeated only if the nodes
// change.
func TestAutoRebalanceOnce(t *testing.T) {
	s := &sim{script: newScript()}
	if err := s.newMap([]string{"a", "b", "c"}); err != nil {
		t.Fatal(err)
	}
	if err := s.hold([]string{"0-16383", "a", "b+"}); err != nil {
		t.Fatal(err)
	}
	var a autoRebalancer
	// begun returns how many rebalances become due within d. Each completes immediately.
	begun := func(d time.Duration) (n int) {
		for end := s.Now + d; s.Now < end; {
			s.Now += time.Second / 2
			for _, node := range []string{"a", "b", "c"} {
				if err := s.asks([]string{node, "nonempty=0-99"}); err != nil {
					t.Fatal(err)
				}
			}
			if !a.due(&s.State) {
				continue
			}
			n++
			if err := s.startRebalance(map[int][]ring.Index{0: {s.node("a"), s.node("b")}}); err != nil {
				t.Fatal(err)
			}
			if err := s.apply(ring.EndRebalance{ID: s.Map.Rebalance.ID, At: s.Wall}); err != nil {
				t.Fatal(err)
			}
		}
		return n
	}
	if n := begun(5 * time.Minute); n != 1 {
		t.Errorf("%d rebalances have begun, among the same nodes", n)
	}
	b := *s.Map.Node(s.node("b"))
	if err := s.apply(ring.UpdateNode{ID: b.ID, Addr: b.Addr, Bus: b.Bus, Weight: 2}); err != nil {
		t.Fatal(err)
	}
	if n := begun(5 * time.Minute); n != 1 {
		t.Errorf("%d rebalances have begun since a node has another weight", n)
	}
}

// TestAutoRebalanceAroundNodes checks that absent and draining nodes neither block a rebalance nor count for shares.
func TestAutoRebalanceAroundNodes(t *testing.T) {
	testenv.CheckOnly(t, "it takes half a second, and shorter tests cover the basics")
	skipSimUnderRace(t)
	for name, test := range map[string]struct {
		others []string // nodes in addition to a and b
		asks   []string
		holds  [][]string // slots that are not on a
		gave   string     // the demoted node
		due    time.Duration
	}{
		"none":                     {due: 10 * time.Second},
		"one is gone":              {others: []string{"c"}, due: 13 * time.Second},
		"one is drained":           {others: []string{"c:drain"}, asks: []string{"c"}, due: 10 * time.Second},
		"a drained one is gone":    {others: []string{"c:drain"}, due: 10 * time.Second},
		"one is gone, another new": {others: []string{"c", "d"}, asks: []string{"d"}, due: 13 * time.Second},
		"even but for these":       {others: []string{"c", "d:drain"}, holds: [][]string{{"0-8191", "b"}}},
		"who is drained has slots": {others: []string{"c:drain"}, asks: []string{"c"}, holds: [][]string{{"0-99", "c"}}},
		"who is gone has slots":    {others: []string{"c"}, holds: [][]string{{"0-99", "c"}}},
		"one is relieved":          {others: []string{"c"}, asks: []string{"c"}, gave: "c"},
		"a relieved one is gone":   {others: []string{"c"}, gave: "c", due: 13 * time.Second},
		"one is relieved, drained": {others: []string{"c:drain"}, asks: []string{"c"}, gave: "c", due: 10 * time.Second},
	} {
		s := newScript()
		if err := s.newMap(append([]string{"a", "b"}, test.others...)); err != nil {
			t.Fatal(err)
		}
		for _, h := range test.holds {
			if err := s.hold(h); err != nil {
				t.Fatal(err)
			}
		}
		var a autoRebalancer
		due := time.Duration(0)
		for due == 0 && s.Now < time.Minute {
			s.Now += time.Second / 4
			for _, n := range append([]string{"a", "b"}, test.asks...) {
				if err := s.asks([]string{n, "nonempty=0-16383"}); err != nil {
					t.Fatal(err)
				}
			}
			if test.gave != "" {
				l := s.Nodes[id(test.gave)]
				l.Demoted = s.Map.Node(s.node(test.gave)).Incarnation
				s.Nodes[id(test.gave)] = l
			}
			if a.due(&s.State) {
				due = s.Now
			}
		}
		// The delay starts at the first check that sees the imbalance.
		if want := test.due; want == 0 && due != 0 || want != 0 && (due < want || due > want+time.Second) {
			t.Errorf("%s: due at %v, not at %v", name, due, want)
		}
	}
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
