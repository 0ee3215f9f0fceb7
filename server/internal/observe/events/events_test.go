package events

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/rpc"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/ring/control"
)

func TestUpdate(t *testing.T) {
	m := ring.NewMap()
	m.Nodes = []ring.Node{{ID: "a", Addr: "a", Incarnation: 1}, {ID: "b", Addr: "b", Incarnation: 1}}
	m.Slots[0].Primary, m.Slots[1].Primary = 0, 1
	view := &control.View{Nodes: map[ring.NodeID]control.NodeView{}}
	down, up := control.NodeView{State: control.StateDown}, control.NodeView{State: control.StateUp, PID: 1}
	var l Log
	for i, step := range []struct {
		change func()
		want   string
	}{
		{func() { view.Nodes["a"] = down }, ""}, // it was down before this node started
		{func() { view.Nodes["a"] = up }, "up a"},
		{func() { view.Nodes["b"], m.Slots[1].Primary = down, 0 }, "down b,failover b"},
		{func() { view.Nodes["b"] = control.NodeView{State: control.StateUp} }, ""}, // a new leader
		{func() { view.Nodes["b"] = down }, ""},
		{func() { view.Nodes["b"] = up; m.Nodes[1].Incarnation++ }, "up b"},
		{func() { m.Nodes[1].Incarnation++ }, "up b"},
		{func() { m.Rebalance = &ring.Rebalance{ID: 1} }, "rebalance "},
		{func() { m.Slots[1].Primary = 1 }, ""},
		{func() { m.Rebalance = &ring.Rebalance{ID: 1, State: ring.RebalanceDone} }, "rebalance-end "},
		{func() { m.Rebalance = &ring.Rebalance{ID: 2, State: ring.RebalanceCancelled} }, "rebalance ,rebalance-end "},
		{func() { m.Nodes[1].Draining = true }, "drain b"},
		{func() { m.Slots[1].Primary = 0 }, ""},
		{func() { m.Nodes[1] = ring.Node{ID: "c", Addr: "c"} }, "up c,drain b"},
	} {
		m = new(*m)
		m.Epoch, m.Nodes = m.Epoch+1, slices.Clone(m.Nodes)
		step.change()
		before := len(l.observations())
		l.Update(time.Unix(int64(i), 0), m, view)
		var got []string
		for _, o := range l.observations()[before:] {
			got = append(got, o.Kind+" "+o.Node)
		}
		if strings.Join(got, ",") != step.want {
			t.Errorf("step %d: %q, want %q", i, got, step.want)
		}
	}
	for i := range 2 * maxEvents {
		view.Nodes["c"] = []control.NodeView{down, up}[i%2]
		l.Update(time.Unix(100, 0), m, view)
	}
	if n := len(l.observations()); n != maxEvents {
		t.Errorf("the log has %d events", n)
	}
}

func TestMerge(t *testing.T) {
	seen := func(after, at int64) observation {
		return observation{event{TimeMilli: at * 1000, Text: "x went down"}, after * 1000}
	}
	var got []int64
	for _, e := range merge([]rpc.Result[[]observation]{
		{Value: []observation{seen(499, 500)}},                 // restarted, and alone saw a later failure
		{Value: []observation{seen(100, 101), seen(104, 105)}}, // saw two failures in quick succession
		{Value: []observation{seen(99, 100), seen(105, 106)}},
		{Value: []observation{seen(50, 300)}}, // was partitioned
		{Err: rpc.ErrDown},
	}) {
		got = append(got, e.TimeMilli/1000)
	}
	if want := []int64{100, 105, 500}; !slices.Equal(got, want) {
		t.Errorf("events at %v, want %v", got, want)
	}
}
