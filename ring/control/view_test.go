package control

import (
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/feature"
	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/ring"
)

// TestOutageSurvivesLeaderChange checks that a dead node's time of failure and lost slots stay in the view.
func TestOutageSurvivesLeaderChange(t *testing.T) {
	testenv.CheckOnly(t, "it takes a second or so")
	runVirtual(t, func(t *testing.T) {
		nodes := form(t, 5)
		settled(t, nodes...)
		leader := leading(nodes...)
		wait(t, "placement", func() bool { return !leader.node.View().Placing })
		settled(t, nodes...)
		dead := without(nodes, leader)[0]
		id, slots, rest := dead.node.Self(), dead.slots(), without(without(nodes, dead), leader)
		died := time.Now()
		dead.kill()
		outage := func() Outage { return rest[0].node.View().Nodes[id].Outage }
		waitFor(t, 10*time.Minute, "lost slots", func() bool { return rest[0].node.View().Loss.Slots > 0 })
		before, term := outage(), rest[0].node.View().Term
		if died.Sub(time.UnixMilli(before.Since)).Abs() > testTimeout {
			t.Errorf("outage %+v of a node that died at %d with %d slots", before, died.UnixMilli(), slots)
		}
		leader.kill()
		wait(t, "a new leader", func() bool { return rest[0].node.View().Term > term })
		if got := outage(); got.Since != before.Since || rest[0].node.View().Loss.Slots != slots {
			t.Errorf("the new leader has outage %+v and loss %+v, want %+v and %d slots", got, rest[0].node.View().Loss, before, slots)
		}
	})
}

// TestInheritedOutage checks that a new leader knows when its count of lost slots may be too low.
func TestInheritedOutage(t *testing.T) {
	dead := id("a")
	m, err := ring.NewMap().Apply(ring.AddNode{Node: ring.Node{ID: dead, Addr: "h:7000", Bus: "h:17000", Weight: 1}})
	if err != nil {
		t.Fatal(err)
	}
	s := State{Now: time.Minute, NodeTimeout: time.Second, Map: m}
	for name, test := range map[string]struct {
		outage              Outage
		emptied, incomplete bool
	}{
		"tracked":                      {Outage{Since: 1}, false, false},
		"from an older leader":         {Outage{}, false, true},
		"the last view did not arrive": {Outage{Since: 1}, true, true},
		"already incomplete":           {Outage{Since: 1, Incomplete: true}, false, true},
	} {
		n := &Plane{dir: new(Dir)}
		n.dir.cluster.Store(new(clusterState))
		n.levels.byNode = map[ring.NodeID]int{}
		n.view.Store(&View{Epoch: s.Map.Epoch, Nodes: map[ring.NodeID]NodeView{dead: {State: StateDown, AcksPrimary: true, Outage: test.outage}}})
		s.Map.Slots[0].Fresh, s.Map.Slots[0].Epoch = test.emptied, s.Map.Epoch+1
		if got := (&leadership{plane: n, term: 2}).buildView(&s).Nodes[dead]; got.Outage.Incomplete != test.incomplete || !got.AcksPrimary {
			t.Errorf("%s: %+v", name, got)
		}
	}
}

func TestJoiningNodeIsNotDown(t *testing.T) {
	runVirtual(t, func(t *testing.T) {
		leader := form(t, 1)[0].node
		end := Mono() + 2*testTimeout
		wait(t, "the term to age", func() bool { return Mono() > end })
		if _, err := leader.lead.Load().admit(t.Context(), ring.Node{ID: id("a"), Addr: addrOf(1), Bus: addrOf(2), Weight: 1}, feature.Current, testTimeout); err != nil {
			t.Fatal(err)
		}
		s := leader.lead.Load().currentState()
		if state := s.StateOf(s.Map.Node(s.Map.IndexOf(id("a")))); state != StateUp {
			t.Errorf("a node that has just joined is %s", state)
		}
	})
}
