package controller

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/feature"
	"github.com/ringcache/ringcache/ring"
)

// linkScene drives a LinkTracker. Nodes are letters. All vote, and "a" leads and is the primary of all slots.
type linkScene struct {
	*script
	t       *testing.T
	tracker LinkTracker
	silent  string // the nodes that do not reach the leader
}

func newLinkScene(t *testing.T, nodes string) *linkScene {
	t.Helper()
	s := &linkScene{script: newScript(), t: t}
	if err := s.newMap(strings.Split(nodes, "")); err != nil {
		t.Fatal(err)
	}
	s.Level = feature.PartialFailures
	for i := range s.Map.Nodes {
		s.Voters[s.Map.Nodes[i].ID] = true
	}
	s.expect(4, "", "")
	return s
}

// expect lets nodes report the links for some seconds, and then checks which are degraded. "ab:cut" is a's report on b.
func (s *linkScene) expect(seconds float64, links, want string) {
	s.t.Helper()
	for range int(seconds * 4) {
		s.Now += time.Second / 4
		for i := range s.Map.Nodes {
			if n := &s.Map.Nodes[i]; !strings.Contains(s.silent, name(n.ID)) {
				s.Nodes[n.ID] = Liveness{LastRequest: s.Now, Advertised: n, Report: &Report{Links: linksOf(n.ID, links)}}
			}
		}
		s.tracker.Update(&s.State)
		s.tracker.Fill(s.Nodes)
	}
	var got []string
	for i := range s.Map.Nodes {
		if node := s.Map.Nodes[i].ID; s.Nodes[node].Degraded {
			got = append(got, name(node))
		}
	}
	if strings.Join(got, "") != want {
		s.t.Fatalf("at %v, with %q: %q are degraded, want %q", s.Now, links, got, want)
	}
}

func linksOf(from ring.NodeID, links string) map[ring.NodeID]LinkState {
	out := map[ring.NodeID]LinkState{}
	for link := range strings.FieldsSeq(links) {
		if id(link[:1]) == from {
			out[id(link[1:2])] = LinkState(link[3:])
		}
	}
	return out
}

func (s *linkScene) elect(leader string) {
	s.LastView, _ = DescribeNodes(&s.State, nil, true, false)
	s.Self, s.LeaderSince, s.Nodes = id(leader), s.Now, map[ring.NodeID]Liveness{}
	s.tracker.Inherit(s.LastView, s.Map, s.Now)
}

func TestDegradedChoice(t *testing.T) {
	for _, c := range []struct {
		name, nodes, silent, holder, links string
		degraded, transferTo               string
		reported                           int
	}{
		{name: "one direction suffices", nodes: "abc", links: "cb:cut bc:good", degraded: "b", reported: 1},
		{name: "most links", nodes: "abcde", links: "be:slow ce:slow de:cut", degraded: "e", reported: 3},
		{name: "two zones", nodes: "abcdef", links: "ce:cut cf:cut de:cut df:cut", degraded: "cd", reported: 4},
		{name: "a dead node", nodes: "abcde", silent: "e", links: "ae:cut be:cut ce:doubtful de:rejected"},
		{name: "a tie spares the leader", nodes: "abc", silent: "c", links: "ac:cut bc:good", degraded: "c", reported: 1},
		{name: "but first a holder", nodes: "abc", silent: "c", holder: "c", links: "ac:cut bc:good", degraded: "a", transferTo: "b", reported: 1},
		{name: "a bad leader", nodes: "abcde", silent: "bc", links: "ab:cut ac:cut db:good dc:good", degraded: "a", transferTo: "d", reported: 2},
		{name: "a slow leader", nodes: "abc", silent: "bc", links: "ab:slow ac:slow", degraded: "a", transferTo: "b", reported: 2},
		{name: "a degraded holder", nodes: "abcde", silent: "e", holder: "e", links: "ae:cut be:cut de:good", degraded: "e", transferTo: "d", reported: 2},
		{name: "half the members", nodes: "abcd", silent: "d", links: "bc:cut", reported: 1},
		{name: "two members", nodes: "ab", links: "ab:slow", reported: 1},
		{name: "a slow network", nodes: "abcdef", links: "bc:slow de:slow", reported: 2},
		{name: "a cut in a slow network", nodes: "abcdef", links: "ab:slow cd:slow ef:rejected", degraded: "e", reported: 3},
		{name: "nonsense", nodes: "abc", links: "bb:cut bf:cut bc:lossy"},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := newLinkScene(t, c.nodes)
			if c.holder != "" {
				s.Map.Slots[0].Primary = s.node(c.holder)
			}
			s.silent = c.silent
			s.expect(3, "", "")
			s.expect(6, c.links, c.degraded)
			s.expect(15, c.links, c.degraded)
			if links, count := DescribeLinks(&s.State, map[ring.NodeID]NodeView{}); len(links) != c.reported || count != c.reported {
				t.Errorf("%d bad links: %v", count, links)
			}
			if to := s.newFacts().betterLeader(); to != id(c.transferTo) {
				t.Errorf("leadership goes to %q, want %q", to, c.transferTo)
			}
		})
	}
}

func TestDegradedRecoveryDoubles(t *testing.T) {
	s := newLinkScene(t, "abc")
	s.expect(1, "bc:cut", "b")
	s.expect(9, "bc:good", "b")
	s.expect(1, "cb:doubtful", "b")
	s.expect(9, "bc:good", "b")
	s.expect(1, "bc:good", "")
	s.expect(1, "bc:cut", "b")
	s.elect("c")
	s.expect(19, "bc:good", "b")
	s.expect(62, "", "")
	s.expect(1, "bc:cut", "b")
	s.expect(10, "", "")
}

func TestNewLeaderDrainsTheSameEnd(t *testing.T) {
	s := newLinkScene(t, "abcde")
	s.expect(1, "bc:cut", "b")
	s.elect("b")
	s.silent = "c"
	s.expect(0.25, "bc:cut ac:good", "b")
	if p := s.newFacts(); !p.cut(s.node("c"), s.node("b")) || p.betterLeader() != id("a") {
		t.Error("the new leader ignores its cut link")
	}
	s.expect(30, "bc:cut ac:good", "b")
}

// expectCut renews the view, and checks whether a node is told to disconnect its clients.
func (s *linkScene) expectCut(node string, want bool) {
	s.t.Helper()
	view, _ := DescribeNodes(&s.State, nil, true, false)
	DescribeLinks(&s.State, view)
	if s.LastView = view; view[id(node)].Cut != want {
		s.t.Fatalf("at %v: %s is cut: %v, want %v", s.Now, node, !want, want)
	}
}

func TestReturningPeerDoesNotCutDegradedNode(t *testing.T) {
	s := newLinkScene(t, "abc")
	s.expect(3, "bc:slow", "b")
	s.silent = "c"
	s.expect(2, "", "b")
	s.expect(2, "bc:cut", "b")
	s.expectCut("b", false)
	s.silent = ""
	s.expect(1, "bc:cut", "b") // b has not probed c again yet
	s.expectCut("b", false)
	s.expect(3, "bc:cut", "b")
	s.expectCut("b", true)
	s.tracker.Inherit(s.LastView, s.Map, s.Now) // a new leader trusts no report at first
	s.expect(1, "bc:cut", "b")
	s.expectCut("b", true)
}

func TestFurtherLinksCorrectTheChoice(t *testing.T) {
	s := newLinkScene(t, "abc")
	s.expect(1, "bc:slow", "")
	s.expect(2, "bc:slow", "b")
	s.expect(3, "bc:slow ac:slow", "c")
}

// In a large cluster, the leader probes too few of the silent nodes to know that they are alive.
func TestSlowLeaderGivesWayWithoutBeingDegraded(t *testing.T) {
	s := newLinkScene(t, "abcdef")
	s.Voters = map[ring.NodeID]bool{id("a"): true, id("b"): true, id("c"): true}
	s.silent = "bcdef"
	s.expect(3, "", "")
	s.expect(3, "ab:slow ac:slow", "")
	if to := s.newFacts().betterLeader(); to != id("b") {
		t.Errorf("leadership goes to %q", to)
	}
}

func TestReturningNodeIsNotDegraded(t *testing.T) {
	const isolated = "ac:cut bc:cut ca:cut cb:cut"
	s := newLinkScene(t, "abc")
	s.silent = "c"
	s.expect(3, "", "")
	s.expect(5, isolated, "")
	s.silent = ""
	s.expect(2.5, isolated, "") // dials that began before the return are still pending
	s.expect(5, "", "")
}

func TestOlderMembersPreventDrainingButNotTestimony(t *testing.T) {
	s := newLinkScene(t, "abcde")
	s.expect(1, "bc:cut", "b")
	s.Level, s.silent = feature.PartialFailures-1, "e"
	s.expect(3, "bc:cut", "")
	for state, want := range map[string]bool{"cut": false, "rejected": true, "doubtful": true, "slow": true, "good": true} {
		if s.expect(1, "ae:cut de:"+state, ""); s.answers(id("e")) != want {
			t.Errorf("%s: answers is not %v", state, want)
		}
	}
}

func TestLinkHistory(t *testing.T) {
	states := map[rune]LinkState{'g': LinkGood, 's': LinkSlow, 'c': LinkCut, 'r': LinkRejected, 'd': LinkDoubtful}
	for probes, want := range map[string]string{ // one probe per second
		"cccg":     "--cg",
		"gccgccc":  "gddgddc",
		"ssgsssg":  "ddgddsg",
		"scscsccc": "ddsssssc",
		"scccsg":   "dddcdg",
		"rrrccc":   "ddrrrc",
		"cc---":    "-----",
	} {
		var h linkHistory
		for i, probe := range probes {
			now := time.Duration(i+2) * time.Second
			h.Record(states[probe], now-time.Second, now, time.Second)
			if got := h.State(now, time.Second); got != states[rune(want[i])] {
				t.Errorf("after %s: %q, want %c", probes[:i+1], got, want[i])
			}
		}
	}
}

func TestLinksAreBoundedInLargeCluster(t *testing.T) {
	s := State{Map: ring.NewMap(), NodeTimeout: time.Second, Nodes: map[ring.NodeID]Liveness{}}
	view := &View{Nodes: map[ring.NodeID]NodeView{}}
	for i := range 1000 {
		s.Map.Nodes = append(s.Map.Nodes, ring.Node{ID: ring.NodeID(fmt.Sprintf("%040d", i))})
		s.Nodes[s.Map.Nodes[i].ID] = Liveness{Report: &Report{Links: map[ring.NodeID]LinkState{s.Map.ID(0): LinkCut}}}
	}
	if links, count := DescribeLinks(&s, view.Nodes); len(links) != maxBadLinks || count != 999 {
		t.Errorf("the view lists %d of %d links", len(links), count)
	}
	lp := NewProbes()
	self, suspect := s.Map.ID(0), s.Map.ID(999)
	if add := lp.Scan(s.Map, view, self); len(add) > 0 {
		t.Errorf("a node of a healthy cluster probes %v", add)
	}
	for voter, want := range map[bool]int{false: witnessCount + 1, true: maxProbedLinks/2 + 1} {
		for _, n := range s.Map.Nodes[1:334] {
			view.Nodes[n.ID], lp.Suspects[n.ID] = NodeView{State: StateDown}, true
		}
		view.Nodes[self], lp.Suspects[suspect] = NodeView{Voter: voter}, true
		if add := lp.Scan(s.Map, view, self); len(add) != want || !slices.Contains(add, suspect) {
			t.Errorf("voter %v: probes %d nodes, want %d with the live suspect", voter, len(add), want)
		}
	}
}
