package control

import (
	"strconv"
	"testing"
	"time"

	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/ring/control/internal/controller"
)

// TestIdle checks that the controller idles only while all nodes renew their leases and report no change.
func TestIdle(t *testing.T) {
	const timeout = time.Second
	now := time.Hour
	l := &leadership{plane: &Plane{cfg: Config{NodeTimeout: timeout}}, placement: controller.NewPlacement()}
	m := ring.NewMap()
	m.Nodes = []ring.Node{{ID: "a", Weight: 1}, {ID: "b", Weight: 1}}
	l.plane.cur.Store(m)
	l.mu.nodes = map[ring.NodeID]*Liveness{"a": {LastRequest: now, Report: &Report{}}, "b": {LastRequest: now, Report: &Report{}}}
	state := func() *State {
		s := &State{Now: now, NodeTimeout: timeout, Map: m, Nodes: map[ring.NodeID]Liveness{}}
		for id, v := range l.mu.nodes {
			s.Nodes[id] = *v
		}
		return s
	}
	if !l.isIdle(state(), &Decision{}) || l.isIdle(state(), &Decision{StepDown: true}) {
		t.Fatal("the controller must be idle only with nothing to do")
	}
	l.idleUntil = now + timeout
	if !l.stillIdle(now) || l.stillIdle(now+timeout) {
		t.Error("the controller rests for a node timeout")
	}
	l.mu.reportsChanged = true
	if l.stillIdle(now) {
		t.Error("it overlooks a report")
	}
	l.mu.reportsChanged = false
	now += timeout * controller.ProbeAfter / 8
	l.mu.nodes["a"].LastRequest = now
	if l.stillIdle(now) || l.isIdle(state(), &Decision{}) {
		t.Error("it rests while a node is silent")
	}
}

func TestIdleLeaderPublishesLoads(t *testing.T) {
	l := &leadership{plane: &Plane{cfg: Config{NodeTimeout: time.Second}}}
	m := ring.NewMap()
	m.Nodes = []ring.Node{{ID: "a"}, {ID: "b"}}
	l.plane.cur.Store(m)
	l.mu.nodes = map[ring.NodeID]*Liveness{"a": {Report: &Report{Keys: 5, MemoryBytes: 6, OpsPerSec: 7}}, "b": {Report: &Report{}}}
	first := &View{Replicas: new(1), Nodes: map[ring.NodeID]NodeView{"a": {PID: 9}, "b": {}}}
	l.replaceView(first, nil)

	l.publishLoads(time.Hour)
	second := l.view.Load()
	delta := controller.ViewSince(second, first.Number).Nodes
	if want := (NodeView{PID: 9, Keys: 5, MemoryBytes: 6, OpsPerSec: 7}); len(delta) != 1 || delta["a"] != want {
		t.Errorf("the followers get %+v", delta)
	}
	if first.Nodes["a"].Keys != 0 {
		t.Error("a published view was modified")
	}
	if l.publishLoads(2 * time.Hour); l.view.Load() != second {
		t.Error("the same figures make a new view")
	}
}

// In a large cluster, a node's figures wait for its turn, which may never coincide with a scan of an idle controller.
func TestIdleLeaderPublishesProgressOfAllNodes(t *testing.T) {
	const groups, timeout = 5, time.Second
	l := &leadership{plane: &Plane{cfg: Config{NodeTimeout: timeout}}}
	m, report := ring.NewMap(), &Report{}
	l.mu.nodes = map[ring.NodeID]*Liveness{}
	for i := range groups * loadsPerTurn {
		id := ring.NodeID(strconv.Itoa(i))
		m.Nodes, l.mu.nodes[id] = append(m.Nodes, ring.Node{ID: id}), &Liveness{Report: report}
	}
	l.plane.cur.Store(m)
	scan := func(now time.Duration) {
		v := &View{Replicas: new(1), Nodes: map[ring.NodeID]NodeView{}}
		for id := range l.mu.nodes {
			v.Nodes[id] = NodeView{SyncBytes: report.SyncBytes, Operations: report.Operations}
		}
		l.replaceView(v, &State{Now: now, NodeTimeout: timeout, Map: m})
	}
	scan(0)

	report.SyncBytes, report.Operations.Load.Done = 1, 2
	for tick := range 4 * groups * ticksPerTimeout {
		if now := time.Duration(tick) * timeout / ticksPerTimeout; tick%ticksPerTimeout == 0 {
			scan(now)
		} else {
			l.publishLoads(now)
		}
	}
	for id, node := range l.view.Load().Nodes {
		if node.SyncBytes != report.SyncBytes || node.Operations != report.Operations {
			t.Fatalf("the view still has the old progress of node %s", id)
		}
	}
}
