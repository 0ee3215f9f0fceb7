package control

import (
	"testing"
	"time"

	"github.com/ringcache/ringcache/ring"
)

// TestIdle checks that the controller idles only while all nodes renew their leases and report no change.
func TestCalm(t *testing.T) {
	const timeout = time.Second
	now := time.Hour
	l := &leadership{n: &Plane{cfg: Config{NodeTimeout: timeout}}, want: newWanted()}
	m := ring.NewMap()
	m.Nodes = []ring.Node{{ID: "a", Weight: 1}, {ID: "b", Weight: 1}}
	l.n.cur.Store(m)
	l.mu.nodes = map[ring.NodeID]*Liveness{"a": {LastAsked: now, Report: &Report{}}, "b": {LastAsked: now, Report: &Report{}}}
	state := func() *State {
		s := &State{Now: now, NodeTimeout: timeout, Map: m, Nodes: map[ring.NodeID]Liveness{}}
		for id, v := range l.mu.nodes {
			s.Nodes[id] = *v
		}
		return s
	}
	if !l.isCalm(state(), &Decision{}) || l.isCalm(state(), &Decision{unsettled: true}) {
		t.Fatal("the controller must be idle only with nothing to do")
	}
	l.calmUntil = now + timeout
	if !l.staysCalm(now) || l.staysCalm(now+timeout) {
		t.Error("the controller rests for a node timeout")
	}
	l.mu.stirred = true
	if l.staysCalm(now) {
		t.Error("it overlooks a report")
	}
	l.mu.stirred = false
	now += timeout * probeAfter / 8
	l.mu.nodes["a"].LastAsked = now
	if l.staysCalm(now) || l.isCalm(state(), &Decision{}) {
		t.Error("it rests while a node is silent")
	}
}
