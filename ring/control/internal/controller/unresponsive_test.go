package controller

import (
	"testing"
	"time"

	"github.com/ringcache/ringcache/ring"
)

func TestStalledReplicas(t *testing.T) {
	s := &State{NodeTimeout: time.Second, Map: &ring.Map{Nodes: []ring.Node{{ID: "a"}, {ID: "b"}}}}
	v := &View{Nodes: map[ring.NodeID]NodeView{"a": {State: StateUp}, "b": {State: StateUp}}}
	unconfirmed := &Report{Unconfirmed: map[ring.NodeID]bool{"b": true}}
	var tracker StallTracker
	expect := func(r *Report, responsive bool) {
		t.Helper()
		s.Now, s.Nodes = s.Now+time.Second, map[ring.NodeID]Liveness{"a": {Report: r}}
		if v.Stalled = tracker.Update(s, v.Nodes, v.Stalled); v.Responsive("a", "b") != responsive || !v.Responsive("b", "a") {
			t.Errorf("at %v, the stalled replicas are %v", s.Now, v.Stalled)
		}
	}
	expect(unconfirmed, true)
	expect(&Report{}, true) // restarts the clock
	expect(unconfirmed, true)
	expect(unconfirmed, true)
	expect(unconfirmed, false)
	tracker = StallTracker{} // a new leader
	expect(nil, false)
	expect(unconfirmed, false)
	expect(&Report{}, true)
	v.Nodes["b"] = NodeView{State: StateDown}
	expect(&Report{}, false)
}
