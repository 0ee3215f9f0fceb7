package controller

import (
	"strings"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/ring"
)

// onMachines makes the nodes that have reported name their machines: a letter for each node, or "-" for none.
func (s *script) onMachines(letters string) *script {
	for i := range s.Map.Nodes {
		if r := s.Nodes[s.Map.Nodes[i].ID].Report; r != nil {
			r.Machine = strings.Trim(letters[i:i+1], "-")
		}
	}
	return s
}

func TestVotersSpreadOverMachines(t *testing.T) {
	const (
		four  = "map a b c d; voters a b c -d; up a b c d"
		five  = "map a b c d e; voters a b c d e; up a b c d e"
		three = "map a b c d e; voters a b c -d -e; up a b c d e"
		six   = "; voters a b c d e -f; up a b c d e f"
	)
	for _, test := range []struct{ commands, machines, want string }{
		{four, "AABC", "acd"},
		{four, "AAAA", "abc"},
		{four, "AAB-", "abc"},
		{five, "AABBC", "abcde"},
		{five, "AAABC", "ade"},
		{five, "AAABB", "abcde"},
		{three, "AAABC", "ade"},
		{three, "AABBC", "abcde"},
		{"map a b c d e f" + six, "AAABBC", "acdef"},
		{"map a:zone=x b:zone=x c:zone=y d:zone=y e:zone=z f:zone=x" + six, "AABCDE", "acdef"},
		{"map a:zone=x b:zone=x c:zone=y d:zone=y e:zone=z f:zone=y" + six, "AABCDE", "abcde"},
	} {
		if got := newScript().play(t, test.commands).onMachines(test.machines).settledVoters(t); got != test.want {
			t.Errorf("%+v: the voters are %s", test, got)
		}
	}
}

// A new leader has heard only from the nodes of its own machine so far.
func TestNewLeaderInheritsMachines(t *testing.T) {
	s := newScript().play(t, "map a b c d e; voters a -b -c d e; up a b c").onMachines("AAA--")
	s.LastView = map[ring.NodeID]NodeView{id("d"): {Machine: "B"}, id("e"): {Machine: "C"}}
	if c := s.nextVoterChange(); c != nil {
		t.Errorf("the voters change: %v", c)
	}
	nodes, _ := DescribeNodes(&s.State, s.LastView, false, false)
	if a, d := nodes[id("a")].Machine, nodes[id("d")].Machine; a != "A" || d != "B" {
		t.Errorf("the view has the machines %q and %q", a, d)
	}
}

func TestReportWithInvalidMachine(t *testing.T) {
	for _, name := range []string{"a b", "a\n", strings.Repeat("a", maxMachineText+1)} {
		if ValidateReport(&Report{Machine: name}) == nil {
			t.Errorf("the machine %q is accepted", name)
		}
	}
}

// Slots get keys while a new cluster places them, and then a node leaves and another crashes.
func TestCopiesStayOnDifferentMachines(t *testing.T) {
	testenv.CheckOnly(t, "it takes a second or more")
	skipSimUnderRace(t)
	t.Parallel()
	for _, slow := range []int{0, 4} {
		s := mustSim(t, 1, "a", "b", "c", "d", "e", "f")
		nodes := s.sorted()
		for i, n := range nodes {
			n.machine = "AABBCC"[i : i+1]
		}
		s.slots = nil
		for !s.placement.busy {
			s.runFor(t, simStep)
		}
		for slot := uint16(0); slot < ring.Slots; slot += 400 {
			s.slots = append(s.slots, slot)
		}
		s.slow = slow
		for _, event := range []func(){func() {}, func() { nodes[2].leaving, nodes[2].since = true, s.Now }, func() { nodes[4].runs = false }} {
			event()
			s.runFor(t, 8*time.Second)
			if err := s.checkApart(); err != nil {
				t.Fatalf("at %v, after a stall of %d steps: %v", s.Now, slow, err)
			}
		}
	}
}
