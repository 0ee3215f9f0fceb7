package node

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/ringcache/ringcache/client"
	"github.com/ringcache/ringcache/internal/nodetimeout"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/ring/control"
)

func TestProblems(t *testing.T) {
	link := func(state control.LinkState) func(*clusterState) {
		return func(c *clusterState) {
			c.view.BadLinks = []control.BadLink{{A: "a", B: "c", State: state}, {A: "a", B: "removed", State: state}}
		}
	}
	third := func(v control.NodeView) func(*clusterState) {
		v.State, v.PID = control.StateUp, 1
		return func(c *clusterState) { c.view.Nodes["c"] = v }
	}
	passwords := func(groups ...int) func(*clusterState) {
		return func(c *clusterState) {
			for i, group := range groups {
				c.view.Nodes[c.m.Nodes[i].ID] = control.NodeView{State: control.StateUp, PID: 1, PasswordGroup: group}
			}
		}
	}
	for _, test := range []struct {
		kind, says string
		settled    bool
		change     func(*clusterState)
	}{
		{client.ProblemLinkCut, "the link 10.0.0.8:7000 <-> 10.0.0.10:7000 is cut", false, link(control.LinkCut)},
		{client.ProblemLinkCut, "handshake", false, link(control.LinkRejected)},
		{client.ProblemLinkSlow, "is slow", true, link(control.LinkSlow)},
		{client.ProblemDiskSlow, "slow disk writes on 10.0.0.8:7000", true, third(control.NodeView{SlowDisk: true})},
		{client.ProblemNodeDegraded, "drains 10.0.0.8:7000", true, third(control.NodeView{Degraded: true})},
		{client.ProblemUnevenSlots, "cachectl rebalance", true, third(control.NodeView{Underloaded: true})},
		{client.ProblemUnevenSlots, "by itself", true, third(control.NodeView{Underloaded: true, Owed: true})},
		{client.ProblemReplicaStalled, "on 10.0.0.9:7000", false, func(c *clusterState) { c.view.Stalled = map[ring.NodeID][]ring.NodeID{"a": {"b"}} }},
		{client.ProblemReplicaMemory, "of 1 slots", false, func(c *clusterState) { c.m.Slots[7].InSync, c.view.NoCapacity = 0, 1 }},
		{client.ProblemClockSkew, "the clock of 10.0.0.8:7000 is 30 s ahead", true, third(control.NodeView{ClockOffset: 30 * time.Second})},
		{client.ProblemClockSkew, "check 10.0.0.8:7000 first", true, third(control.NodeView{ClockOffset: -time.Second})},
		{client.ProblemPasswordMismatch, "the password of 10.0.0.8:7000 differs", true, passwords(1, 1, 2)},
		{client.ProblemPasswordMismatch, "no password is set on 10.0.0.8:7000, 10.0.0.9:7000", true, passwords(1, -1, -1)},
		{client.ProblemTimeoutMismatch, "from 1s to 30s", true, func(c *clusterState) {
			c.m.Settings = []ring.Setting{{Name: nodetimeout.Setting, Value: "1s-30s"}}
		}},
		{client.ProblemImportMode, "import-mode no", true, func(c *clusterState) { c.importMode = true }},
		{client.ProblemPersistence, "no key is on disk", false, func(c *clusterState) { c.persistence.Pending = "why" }},
		{client.ProblemZoneMissing, "on 10.0.0.8:7000, 10.0.0.9:7000", true, func(c *clusterState) { c.m.Nodes[0].Zone = "east" }},
	} {
		c := threeNodes()
		third(control.NodeView{})(c)
		test.change(c)
		st := c.status()
		if len(st.Problems) != 1 || !st.HasProblem(test.kind) || !strings.Contains(fmt.Sprint(st.Problems), test.says) {
			t.Fatalf("got %+v, want %s with %q", st.Problems, test.kind, test.says)
		}
		if h := st.Health; h.State != client.HealthDegraded || !strings.Contains(h.Reason, st.Problems[0].Text) || st.Settled(0) != test.settled {
			t.Errorf("%s: %+v; settled: %v", test.kind, h, st.Settled(0))
		}
		if c.view.NoQuorumSince = 1; c.status().Problems != nil {
			t.Errorf("%s is reported from a stale view", test.kind)
		}
	}
}

func TestZoneHoldsQuorum(t *testing.T) {
	// A letter is a node in that zone, and a capital one is a voter.
	for nodes, want := range map[string]string{
		"ABC": "", "AAA": "", "Ab": "", "AaBC": "", "AAaBBbCcc": "",
		"AAB": "third zone", "AAABC": "smallest zone", "AAABBbccc": "spreads the votes",
	} {
		var st client.Status
		for _, n := range nodes {
			st.Nodes = append(st.Nodes, client.NodeStatus{Zone: strings.ToLower(string(n)), Voter: n < 'a'})
		}
		if p := zoneProblem(&st); strings.HasPrefix(p.Text, "zone a has") != (want != "") || !strings.Contains(p.Action, want) {
			t.Errorf("%s: got %+v, want %q", nodes, p, want)
		}
	}
}

func TestUnresponsiveReplicasAreNotAdvertised(t *testing.T) {
	c := threeNodes()
	expect := func(want string, underReplicated int) {
		t.Helper()
		r := slotRanges(c.m, c.view)[0]
		if got, n := fmt.Sprint(r.Replicas, r.Lagging), c.status().Slots.UnderReplicated; got != want || n != underReplicated {
			t.Errorf("in sync and lagging: %s, want %s; %d slots are under-replicated", got, want, n)
		}
	}
	c.view.Stalled = map[ring.NodeID][]ring.NodeID{"c": {"b"}}
	expect("[1] []", 0)
	c.view.Stalled["a"] = []ring.NodeID{"b"}
	expect("[] [1]", ring.Slots)
	c.view.Stalled, c.view.Nodes["b"] = nil, control.NodeView{State: control.StateDown}
	expect("[] []", ring.Slots)
}

// A node with only replicas has exited, and the leader still lists it as up. A rolling restart must not proceed.
func TestExitedReplicaDoesNotCount(t *testing.T) {
	for name, test := range map[string]struct {
		view            control.NodeView
		unlinked        bool
		underReplicated int
	}{
		"running":            {},
		"stopped":            {view: control.NodeView{Leaving: true}, underReplicated: ring.Slots},
		"killed":             {unlinked: true, underReplicated: ring.Slots},
		"behind a known cut": {view: control.NodeView{Degraded: true, Cut: true}, unlinked: true},
	} {
		c := threeNodes()
		test.view.State = control.StateUp
		c.view.Nodes["b"], c.unlinked = test.view, map[ring.NodeID]bool{"b": test.unlinked}
		if n := c.status().Slots.UnderReplicated; n != test.underReplicated {
			t.Errorf("%s: %d slots are under-replicated, want %d", name, n, test.underReplicated)
		}
	}
}
