package controller

import (
	"encoding/json"
	"maps"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/ring"
)

// sentinelSim builds successive views of nodes that are named by letters.
type sentinelSim struct {
	state *State
	nodes map[ring.NodeID]NodeView
	view  *View
}

func sentinelID(name string) ring.NodeID { return ring.NodeID(strings.Repeat(name, 40)) }

func newSentinelSim(names string) *sentinelSim {
	s := &sentinelSim{&State{Map: new(ring.Map), Nodes: map[ring.NodeID]Liveness{}}, map[ring.NodeID]NodeView{}, new(View)}
	for _, name := range names {
		s.start(string(name))
	}
	return s
}

func (s *sentinelSim) start(name string) {
	s.nodes[sentinelID(name)] = NodeView{State: StateUp}
	s.state.Nodes[sentinelID(name)] = Liveness{Report: &Report{Sentinel: Sentinel{Port: 26379, Serving: true}}}
}

func (s *sentinelSim) report(name string) *Sentinel {
	return &s.state.Nodes[sentinelID(name)].Report.Sentinel
}

func (s *sentinelSim) useAll(name string) {
	for b := range SentinelBuckets {
		s.report(name).Buckets.Add(uint8(b))
	}
}

func (s *sentinelSim) next() [SentinelBuckets]ring.NodeID {
	v := &View{Nodes: maps.Clone(s.nodes)}
	DescribeSentinels(s.state, v, s.view)
	s.view = v
	return v.SentinelMasters()
}

func bucketsOf(masters [SentinelBuckets]ring.NodeID, name string) (n int) {
	for _, id := range masters {
		if id == sentinelID(name) {
			n++
		}
	}
	return n
}

func TestSentinelPins(t *testing.T) {
	a := sentinelID("a")
	for name, c := range map[string]struct {
		change func(*sentinelSim)
		moves  bool // the clients of a
	}{
		"join":      {func(s *sentinelSim) { s.start("d") }, false},
		"drain":     {func(s *sentinelSim) { s.nodes[a] = NodeView{State: StateDraining} }, false},
		"suspect":   {func(s *sentinelSim) { s.nodes[a] = NodeView{State: StateSuspect} }, false},
		"leaving":   {func(s *sentinelSim) { s.nodes[a] = NodeView{State: StateUp, Leaving: true} }, false},
		"rebalance": {func(s *sentinelSim) { s.start("d"); s.state.Map.Rebalance = &ring.Rebalance{ID: 9} }, false},
		"election":  {func(s *sentinelSim) { clear(s.state.Nodes) }, false},
		"down":      {func(s *sentinelSim) { s.nodes[a] = NodeView{State: StateDown} }, true},
		"cut":       {func(s *sentinelSim) { s.nodes[a] = NodeView{State: StateUp, Degraded: true, Cut: true} }, true},
		"closed":    {func(s *sentinelSim) { s.report("a").Serving = false }, true},
		"port gone": {func(s *sentinelSim) { *s.report("a") = Sentinel{} }, true},
		"removed":   {func(s *sentinelSim) { delete(s.nodes, a) }, true},
	} {
		t.Run(name, func(t *testing.T) {
			s := newSentinelSim("abc")
			s.useAll("a")
			before := s.next()
			c.change(s)
			after := s.next()
			for b, id := range after {
				if moves := c.moves && before[b] == a; id == "" || (id != before[b]) != moves {
					t.Fatalf("bucket %d went from %.1s to %.1s", b, before[b], id)
				}
			}
			if s.start("a"); s.next() != after {
				t.Error("clients moved when the node returned")
			}
		})
	}
}

func TestSentinelElectionRestoresLostPins(t *testing.T) {
	s := newSentinelSim("abc")
	named := s.next()
	unpinned := s.view
	s.useAll("a")
	s.next()
	s.view = unpinned // the new leader has missed the last view
	clear(s.state.Nodes)
	if s.next() != named {
		t.Fatal("clients moved before any node had reported")
	}
	s.start("a")
	if s.useAll("a"); s.next() != named {
		t.Error("the new leader pinned clients to other nodes")
	}
}

func TestSentinelDeadNodeStaysUnusedAfterElection(t *testing.T) {
	s := newSentinelSim("abc")
	s.useAll("b")
	s.nodes[sentinelID("a")] = NodeView{State: StateDown}
	s.next()
	s.nodes[sentinelID("a")] = NodeView{State: StateUp}
	delete(s.state.Nodes, sentinelID("a"))
	s.report("b").Serving = false
	for range 2 {
		if n := bucketsOf(s.next(), "a"); n != 0 {
			t.Fatalf("the dead node has %d buckets", n)
		}
	}
	s.start("a")
	if s.next(); !s.view.Nodes[sentinelID("a")].Sentinel.Serving {
		t.Error("the node does not serve after its return")
	}
}

func TestSentinelSpread(t *testing.T) {
	s := newSentinelSim("a")
	s.report("a").Buckets.Add(7)
	s.next()
	for _, name := range "bcdef" {
		s.start(string(name))
	}
	s.nodes[sentinelID("e")] = NodeView{State: StateDraining}
	*s.report("f") = Sentinel{}
	masters := s.next()
	for _, name := range "abcd" {
		if n := bucketsOf(masters, string(name)); n < 44 || n > 84 {
			t.Errorf("node %c has %d buckets, want about 64", name, n)
		}
	}
	if masters[7] != sentinelID("a") || bucketsOf(masters, "e")+bucketsOf(masters, "f") != 0 {
		t.Errorf("the used bucket moved, or an unfit node has buckets: %.1s", masters)
	}
	s.report("b").Single = true
	if masters = s.next(); bucketsOf(masters, string(masters[0][:1])) != SentinelBuckets {
		t.Errorf("several masters without spreading: %.1s", masters)
	}
}

func TestSentinelRebalance(t *testing.T) {
	s := newSentinelSim("a")
	s.useAll("a")
	s.report("a").Rebalance = true
	s.next()
	if s.start("b"); bucketsOf(s.next(), "b") != 0 {
		t.Fatal("clients moved before the rebalance")
	}
	s.state.Map.Rebalance = &ring.Rebalance{ID: 9}
	after := s.next()
	if n := bucketsOf(after, "b"); n < 100 {
		t.Errorf("the new node has %d buckets", n)
	}
	if s.start("c"); s.next() != after {
		t.Error("one rebalance moved clients twice")
	}
}

func TestSentinelPinsOutlastOlderLeader(t *testing.T) {
	s := newSentinelSim("ab")
	s.useAll("a")
	s.next()
	s.start("c")
	want := s.next()
	wire, err := json.Marshal(s.view)
	received := new(View)
	if err != nil || json.Unmarshal(wire, received) != nil {
		t.Fatal("the view does not survive JSON", err)
	}
	older := &View{Nodes: maps.Clone(s.nodes)}
	if InheritSentinels(older, received); older.SentinelMasters() != want {
		t.Fatal("clients moved under the older leader")
	}
	s.nodes[sentinelID("a")] = NodeView{State: StateDown}
	s.view = &View{Nodes: maps.Clone(s.nodes)}
	InheritSentinels(s.view, older)
	want = s.view.SentinelMasters()
	if s.start("a"); bucketsOf(want, "a") != 0 || s.next() != want {
		t.Error("a failed node kept its clients, or the next leader moved them back")
	}
}
