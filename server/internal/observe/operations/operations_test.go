package operations

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/ring/control"
)

// cluster returns the nodes a to d, which are up. Slot 0 has the primary a, and the given replicas, of which those in
// upper case are in sync.
func cluster(replicas string) (*ring.Map, *control.View) {
	m, v := ring.NewMap(), &control.View{Nodes: map[ring.NodeID]control.NodeView{}}
	for _, id := range []ring.NodeID{"a", "b", "c", "d"} {
		m.Nodes = append(m.Nodes, ring.Node{ID: id, Addr: string(id) + ":1"})
		v.Nodes[id] = control.NodeView{State: control.StateUp, ReplicaSlots: 1}
	}
	s := &m.Slots[0]
	s.Primary, s.ReplicaCount = 0, uint8(len(replicas))
	for k, r := range strings.ToLower(replicas) {
		if s.Replicas[k] = ring.Index(r - 'a'); byte(r) != replicas[k] {
			s.InSync |= 1 << k
		}
	}
	return m, v
}

func edit(v *control.View, ids string, change func(*control.NodeView)) {
	for _, id := range strings.Split(ids, "") {
		n := v.Nodes[ring.NodeID(id)]
		change(&n)
		v.Nodes[ring.NodeID(id)] = n
	}
}

func setDown(n *control.NodeView)     { n.State = control.StateDown }
func setDraining(n *control.NodeView) { n.State = control.StateDraining }
func setLeaving(n *control.NodeView)  { n.Leaving = true }

// startRebalance moves slot 0 to the primary c and the replica d.
func startRebalance(m *ring.Map) {
	m.Rebalance = &ring.Rebalance{ID: 7, Slots: 1, Bytes: 100, Nodes: []ring.NodeID{"c", "d"}, Goals: []ring.SlotGoal{
		{Primary: 0, ReplicaCount: 1, Replicas: [ring.MaxReplicas]ring.Index{1}, Bytes: 100},
	}}
}

func TestMissingCopies(t *testing.T) {
	for name, test := range map[string]struct {
		replicas, live, down, draining, leaving string
		noReplicas, rebalance, loading          bool
		want                                    int
	}{
		"in sync":                      {replicas: "B"},
		"a repair has not begun":       {replicas: "b", down: "b"},
		"a repair":                     {replicas: "bc", down: "b", want: 1},
		"a replica catches up":         {replicas: "b", live: "b"},
		"a replica loads its journal":  {replicas: "b", loading: true},
		"a replica restarted empty":    {replicas: "b", want: 1},
		"the primary drains":           {replicas: "B", draining: "a", want: 1},
		"the replica drains":           {replicas: "Bc", draining: "b", want: 1},
		"a drain is complete":          {replicas: "Bc", live: "c", draining: "b"},
		"two nodes drain":              {replicas: "B", draining: "ab", want: 2},
		"no node can take the replica": {replicas: "B", draining: "a", down: "cd"},
		"a shutdown with a replica":    {replicas: "B", leaving: "a"},
		"a shutdown without one":       {noReplicas: true, leaving: "a", want: 1},
		"a rebalance":                  {replicas: "B", rebalance: true, want: 2},
		"half of a rebalance":          {replicas: "BCd", rebalance: true, want: 1},
		"an abandoned rebalance":       {replicas: "B", rebalance: true, down: "d"},
	} {
		m, v := cluster(test.replicas)
		edit(v, test.down, setDown)
		edit(v, test.draining, setDraining)
		edit(v, test.leaving, setLeaving)
		if test.rebalance {
			startRebalance(m)
		}
		p := &Primary{Self: "a", Map: m, View: v, Replicas: 1, Syncing: map[ring.NodeID]bool{"b": !test.loading, "c": true, "d": true}}
		p.Live = func(id ring.NodeID, _ uint16) bool { return string(id) == test.live }
		if test.noReplicas {
			p.Replicas = 0
		}
		got := 0
		if MissingCopies(p, func(_ uint16, copies int) { got += copies }); got != test.want {
			t.Errorf("%s: %d copies, want %d", name, got, test.want)
		}
	}
}

func TestTracker(t *testing.T) {
	sync := func(left, sent int64) Sample { return Sample{SyncLeft: left, SyncSent: sent} }
	backlog := func(bytes int64) Sample { return Sample{Backlogs: map[ring.NodeID]int64{"b": bytes}} }
	for name, test := range map[string]struct {
		samples   []Sample // one a second
		elsewhere bool
		want      string // done/total/rate after each
	}{
		"small slots count with their memory": {[]Sample{sync(900, 50), sync(600, 200), sync(300, 350), sync(0, 500)}, false, "0/900/0 300/900/300 600/900/300 0/0/0"},
		"one large slot":                      {[]Sample{sync(900, 0), sync(900, 300), sync(900, 600), sync(900, 950)}, false, "0/900/0 300/900/300 600/900/300 899/900/299"},
		"it began between two samples":        {[]Sample{sync(0, 0), sync(600, 300), sync(300, 600)}, false, "0/0/0 300/900/300 600/900/300"},
		"a returning node cancels most":       {[]Sample{sync(900, 0), sync(100, 10)}, false, "0/900/0 10/110/10"},
		"a stream is reset":                   {[]Sample{sync(900, 5000), sync(600, 5300), sync(900, 0)}, false, "0/900/0 300/900/300 300/1200/150"},
		"other nodes continue":                {[]Sample{sync(900, 0), sync(0, 900), sync(0, 900)}, true, "0/900/0 900/900/0 900/900/0"},
		"a catch-up":                          {[]Sample{backlog(90), backlog(60), {}}, false, "0/90/0 30/90/30 0/0/0"},
		"a snapshot":                          {[]Sample{{}, {Snapshot: Count{10, 40}}, {Snapshot: Count{50, 40}}, {}}, false, "0/0/0 10/40/10 50/51/25 0/0/0"},
		"the steps of a save": {
			[]Sample{{Save: Count{10, 0}, SaveStep: 1}, {Save: Count{20, 40}, SaveStep: 1}, {Save: Count{30, 40}, SaveStep: 2}}, false, "10/0/0 20/40/10 30/40/0",
		},
	} {
		m, v := cluster("")
		if test.elsewhere {
			edit(v, "b", func(n *control.NodeView) { n.Operations.Sync.Total = 1 })
		}
		var tracker Tracker
		var got []string
		for second, s := range test.samples {
			o := tracker.Observe(time.Unix(int64(second), 0), s, m, v)
			all := []control.Progress{o.Sync, o.CatchUp, o.Snapshot, o.Save}
			p := all[max(0, slices.IndexFunc(all, func(p control.Progress) bool { return p != control.Progress{} }))]
			got = append(got, fmt.Sprintf("%d/%d/%d", p.Done, p.Total, p.Rate))
		}
		if text := strings.Join(got, " "); text != test.want {
			t.Errorf("%s: got %s, want %s", name, text, test.want)
		}
	}
}

func TestRebalanceCountsFromItsStart(t *testing.T) {
	m, v := cluster("")
	var tracker Tracker
	tracker.Observe(time.Unix(1, 0), Sample{SyncLeft: 900}, m, v)
	tracker.Observe(time.Unix(2, 0), Sample{SyncLeft: 10, SyncSent: 890}, m, v)
	startRebalance(m)
	o := tracker.Observe(time.Unix(3, 0), Sample{SyncLeft: 100, SyncSent: 890}, m, v)
	if o.Sync != (control.Progress{Total: 100}) || o.Rebalance != m.Rebalance.ID {
		t.Errorf("%+v", o)
	}
}

func TestRunning(t *testing.T) {
	m, v := cluster("B")
	c := &Cluster{Self: "a", Map: m, View: v, Now: time.Unix(10, 0)}
	check := func(want string) {
		t.Helper()
		var texts []string
		for _, o := range c.Running() {
			texts = append(texts, o.Name+": "+o.Text)
		}
		if got := strings.Join(texts, "; "); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
	check("")
	edit(v, "a", func(n *control.NodeView) { n.Operations.Sync = control.Progress{Done: 40, Total: 40} })
	check("")
	edit(v, "bd", func(n *control.NodeView) { n.Operations.Sync = control.Progress{Done: 10, Total: 50, Rate: 5} })
	check("full sync: 60B of 140B, 10B/s, 8s left")
	edit(v, "d", setDown)
	check("repair: 50B of 90B, 5B/s, 8s left")
	edit(v, "c", setDraining)
	check("drain: 50B of 90B, 5B/s, 8s left")
	edit(v, "b", setLeaving)
	check("shutdown handoff: 50B of 90B, 5B/s, 8s left")
	startRebalance(m)
	check("rebalance: 0B of 100B")
	edit(v, "ab", func(n *control.NodeView) { n.Operations.Rebalance = m.Rebalance.ID })
	check("rebalance: 50B of 100B, 5B/s, 10s left")

	edit(v, "ab", func(n *control.NodeView) { n.Operations = control.Operations{} }) // older nodes
	m.Rebalance.Bytes = 300
	m.Slots[0] = ring.Slot{Primary: 2, Next: ring.None, Replicas: [ring.MaxReplicas]ring.Index{3}, ReplicaCount: 1, InSync: 1}
	check("rebalance: 100B of 300B, 10B/s, 20s left")

	m.Rebalance, c.Own.Load = nil, control.Progress{Done: 1, Total: 2}
	edit(v, "b", func(n *control.NodeView) { n.Operations.SaveStep = 1 })
	check("journal load on a:1: 1B of 2B; save on b:1, copying (1/3): 0B")
	v.NoQuorumSince = 1
	check("journal load on a:1: 1B of 2B")
}
