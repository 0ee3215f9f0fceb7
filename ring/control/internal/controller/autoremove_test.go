package controller

import (
	"cmp"
	"strings"
	"testing"
	"time"

	"github.com/ringcache/ringcache/ring"
)

// refreshView updates LastView with the fields that replacements depend on.
func (s *script) refreshView() {
	nodes := map[ring.NodeID]NodeView{}
	for i := range s.Map.Nodes {
		n := &s.Map.Nodes[i]
		v, l := NodeView{State: s.StateOf(n), Hostname: s.hostname(n.ID)}, s.Nodes[n.ID]
		if l.Report == nil || !v.State.Serving() {
			v.Outage = cmp.Or(s.LastView[n.ID].Outage, Outage{Since: s.Wall - (s.Now - max(l.LastRequest, s.LeaderSince)).Milliseconds()})
		}
		nodes[n.ID] = v
	}
	s.newFacts().trackReplacements(nodes, s.LastView != nil)
	s.LastView = nodes
}

// play runs commands of TestDecide, separated by semicolons, and these:
//
//	up a b=pod1  records lease requests, with optional hostnames, and updates the view
//	takes d c    gives d the address of c
func (s *script) play(t *testing.T, commands string) *script {
	t.Helper()
	for command := range strings.SplitSeq(commands, ";") {
		switch args := strings.Fields(command); args[0] {
		case "up":
			for _, arg := range args[1:] {
				n, hostname, _ := strings.Cut(arg, "=")
				s.play(t, "asks "+n).Nodes[id(n)].Report.Hostname = hostname
			}
			s.Wall = 1 + s.Now.Milliseconds()
			s.refreshView()
		case "takes":
			s.Map.Nodes[s.node(args[1])].Addr = s.Map.Nodes[s.node(args[2])].Addr
		default:
			if _, err := s.run(args); err != nil {
				t.Fatalf("%s: %v", command, err)
			}
		}
	}
	return s
}

func TestAutoRemoval(t *testing.T) {
	const three, four = "map a b c; voters a b c; ", "map a b c d; voters a b c -d; "
	for what, test := range map[string]struct {
		commands string
		removed  bool // node c
	}{
		"down long enough":          {four + "time 1m; up a b d", true},
		"down briefly":              {four + "time 59s; up a b d", false},
		"one of three":              {three + "time 1h; up a b", false},
		"one of three, draining":    {three + "apply drain c; time 1m; up a b", true},
		"another node drains":       {four + "apply drain d; time 1m; up a b d", false},
		"primary":                   {four + "hold 7 c; time 1h; up a b d", false},
		"in-sync replica":           {four + "hold 7 a c+; time 1h; up a b d", true},
		"replica of a late primary": {"map a b c d e; voters a b c; hold 7 e c+; time 59m59.5s; up e; time 1h; up a b d", false},
		"stale replica":             {four + "hold 7 a c-; time 1h; up a b d", true},
		"during another removal":    {four + "voters a b c d e; time 1h; up a b d", false},
		"same address":              {four + "takes d c; time 2s; up a b d", true},
		"same hostname":             {four + "takes d c; up c=p; time 2s; up a b d=p", true},
		"another pod has the IP":    {four + "takes d c; up c=p; time 2s; up a b d=q", false},
		"a member has the IP":       {three + "takes b c; time 2s; up a b", false},
		"a shared hostname":         {four + "takes d c; takes b c; up c=p; time 2s; up a b=p d=p", false},
		"a pair's hostname":         {"map a c; voters a -c; takes a c; up a=p c=p; time 2s; up a=p", false},
		"a member's hostname":       {three + "takes b c; up b=p c=p; time 2s; up a b=p", false},
		"replaced at another one":   {three + "up a b c; time 2s; apply add d; up a b d", false},
	} {
		s := newScript().play(t, test.commands)
		if AutoRemoval(&s.State) != nil {
			t.Errorf("%s: a node is removed by default", what)
		}
		s.AutoRemoveAfter = time.Minute
		if r := AutoRemoval(&s.State); r != nil != test.removed || r != nil && (r.Node.ID != id("c") || s.apply(r.Changes...) != nil) {
			t.Errorf("%s: got %+v", what, r)
		}
	}
}

func TestReplacements(t *testing.T) {
	for commands, want := range map[string]string{ // pairs of a dead node and its replacement
		"time 5s; up a b":                                                "",
		"time 5s; apply add d; up a b d":                                 "cd",
		"time 10ms; apply add d; up a b d; time 5s; up a b d":            "cd",
		"apply add d; up d; time 1s; up c; time 5s; up a b d":            "",
		"time 5s; apply add d; up a b d; up c; time 9s; up c; time 20s":  "",
		"time 5s; apply add d; up a d":                                   "bd",
		"time 5s; apply add d; up a d; apply remove b; up a d":           "",
		"time 5s; apply add d; takes d c; up a d":                        "cd",
		"up c=p; time 5s; apply add d; up a b d=q":                       "",
		"time 5s; apply add d; up a b d; time 9s; apply add e; up a b e": "cdde",
	} {
		s, got := newScript().play(t, "map a b c; voters a b c; up a b c;"+commands), ""
		for _, n := range sortedIDs(s.LastView) {
			if by := s.LastView[n].ReplacedBy; by != "" {
				got += name(n) + name(by)
			}
		}
		if got != want {
			t.Errorf("%s: got %q, want %q", commands, got, want)
		}
	}
}

func TestReplacementTakesTheVote(t *testing.T) {
	s := newScript().play(t, "map a b c; voters a b c; up a b c; time 4s; apply add d; up a b d; run; run; run")
	if s.Voters[id("c")] || !s.Voters[id("d")] {
		t.Errorf("voters: %v", s.Voters)
	}
}

func TestRemovedVoterWaitsToExit(t *testing.T) {
	s := newScript().play(t, "map a b; voters a b c; time 5s; up a")
	if r := JudgeDeparture(&s.State, id("c"), s.Now); r.MayExit() {
		t.Error("c may exit, although a has no quorum without it")
	}
}
