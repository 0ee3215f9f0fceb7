package controller

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/ring"
)

// TestLeavingVotersPreserveQuorum checks that leaving nodes can exit without loss of quorum, whatever state the others
// are in.
func TestLeavingVotersPreserveQuorum(t *testing.T) {
	testenv.CheckOnly(t, "it computes for seconds")
	testenv.SkipUnderRace(t, "it is pure, and on one goroutine")
	rng := rand.New(rand.NewPCG(23, 1))
	for nodes := 1; nodes <= 6; nodes++ {
		for range testenv.Iterations(5000, 1000) {
			v, err := newVoterSim(rng, nodes)
			if err != nil {
				t.Fatal(err)
			}
			if err := v.settle(); err != nil {
				t.Fatalf("%v\n%s", err, strings.Join(v.log, "\n"))
			}
		}
	}
}

// voterSim simulates only a cluster's Raft membership.
type voterSim struct {
	*script
	up  map[ring.NodeID]bool
	log []string
}

// votesMaps caches one map per cluster size, because creating maps would dominate the test's time.
var votesMaps = map[int]*script{}

// newVoterSim returns a cluster in a random state, with no exit approved yet.
func newVoterSim(rng *rand.Rand, nodes int) (*voterSim, error) {
	s := votesMaps[nodes]
	if s == nil {
		s = newScript()
		if err := s.newMap(strings.Split("abcdef"[:nodes], "")); err != nil {
			return nil, err
		}
		votesMaps[nodes] = s
	}
	v := &voterSim{script: s, up: map[ring.NodeID]bool{}}
	s.Now, s.Voters, s.Nodes = 100*time.Second, map[ring.NodeID]bool{}, map[ring.NodeID]Liveness{}
	for i := range s.Map.Nodes {
		n := &s.Map.Nodes[i]
		n.Draining = rng.IntN(5) == 0
		silent := []time.Duration{0, 0, 0, 0, 2 * time.Second, 40 * time.Second}[rng.IntN(6)]
		report := &Report{Epoch: s.Map.Epoch, Leaving: rng.IntN(3) == 0}
		s.Voters[n.ID], v.up[n.ID] = rng.IntN(3) > 0, silent == 0
		s.Nodes[n.ID] = Liveness{LastRequest: s.Now - silent, Advertised: n, Report: report}
		v.logf("%s votes: %v, is drained: %v, leaves: %v, is silent for %v", name(n.ID), s.Voters[n.ID], n.Draining, report.Leaving, silent)
	}
	s.Self = ""
	if leader := s.Map.Nodes[rng.IntN(nodes)].ID; v.up[leader] && s.Voters[leader] {
		s.Self = leader
	}
	return v, nil
}

func (v *voterSim) logf(format string, args ...any) {
	v.log = append(v.log, fmt.Sprintf(format, args...))
}

// settle applies the leader's decisions until all leaving nodes have exited.
func (v *voterSim) settle() error {
	if !v.majority() || v.next(func(n *ring.Node) bool { return v.up[n.ID] && !v.isLeaving(n) }) == nil {
		return nil // there is no quorum, or no node stays
	}
	for range 100 {
		if !v.up[v.Self] || v.stepsDown() {
			eligible := func(n *ring.Node) bool { return v.up[n.ID] && v.Voters[n.ID] && n.ID != v.Self }
			// Raft may choose the worst successor.
			n := v.next(func(n *ring.Node) bool { return eligible(n) && v.shouldYieldVote(n) })
			if n == nil {
				n = v.next(eligible)
			}
			v.Self = n.ID
			v.logf("%s leads", name(v.Self))
		}
		if c := v.nextVoterChange(); c != nil {
			v.logf("%s %s", c.Op, name(c.Node))
			if v.vote(c); !v.majority() {
				return errors.New("too few are left to agree to that")
			}
			continue
		}
		if v.stepsDown() {
			continue
		}
		leaver := func(n *ring.Node) bool { return v.up[n.ID] && v.isLeaving(n) }
		if v.next(leaver) == nil {
			return nil
		}
		n := v.next(func(n *ring.Node) bool { return leaver(n) && !JudgeDeparture(&v.State, n.ID, 0).VoteNeeded })
		if n == nil {
			return errors.New("nobody of those who leave may end")
		}
		l := v.Nodes[n.ID]
		l.ExitApproved = 1
		v.up[n.ID], v.Nodes[n.ID] = false, l
		v.logf("%s ends", name(n.ID))
		if !v.majority() {
			return errors.New("the others can decide nothing")
		}
	}
	return errors.New("votes change for ever")
}

// next returns the first matching node, or nil.
func (v *voterSim) next(is func(*ring.Node) bool) *ring.Node {
	for i := range v.Map.Nodes {
		if n := &v.Map.Nodes[i]; is(n) {
			return n
		}
	}
	return nil
}

// majority reports whether a quorum of voters is up.
func (v *voterSim) majority() bool {
	all, there := 0, 0
	for id, votes := range v.Voters {
		if votes {
			all++
			if v.up[id] {
				there++
			}
		}
	}
	return there > all/2
}

// TestRemovedVotersGoInTurn checks that no node is removed while a previously removed one is still a voter.
func TestRemovedVotersGoInTurn(t *testing.T) {
	skipSimUnderRace(t)
	t.Parallel()
	s := mustSim(t, 0, "a", "b", "c")
	s.slots = nil
	if err := s.apply(ring.SetSlots{Slots: []ring.SlotRange{{End: ring.Slots - 1}}, From: id("a"), Primary: id("a")}, ring.RemoveNode{ID: id("c")}); err != nil {
		t.Fatal(err)
	}
	if _, err := Remove(&s.State, id("b")); !errors.Is(err, errRemovedVoter) {
		t.Errorf("while c votes, the removal of b got %v", err)
	}
	for v := s.nextVoterChange(); v != nil && v.Op == RemoveServer; v = s.nextVoterChange() {
		s.vote(v)
	}
	if _, err := Remove(&s.State, id("b")); errors.Is(err, errRemovedVoter) {
		t.Errorf("when c has no vote, the removal of b got %v", err)
	}
}

func TestVotersSpreadOverZones(t *testing.T) {
	const six = "; voters a b c d e -f; time 500ms; up "
	for commands, want := range map[string]string{
		"map a:zone=x b:zone=x c:zone=x d:zone=y e:zone=y f:zone=z" + six + "a b c d e f": "acdef",
		"map a:zone=x b:zone=x c:zone=x d:zone=y e:zone=y f:zone=z" + six + "a b c d f":   "abcde",
		"map a:zone=x b:zone=x c:zone=x d:zone=y e:zone=y f:zone=y" + six + "a b c d e f": "abcde",
		"map a:zone=x b:zone=x c:zone=y d:zone=z; voters a b c -d; up a b c d":            "acd",
	} {
		if got := newScript().play(t, commands).settledVoters(t); got != want {
			t.Errorf("%s: the voters are %s, not %s", commands, got, want)
		}
	}
}

// A stopped node must not end up as one of two voters, however the others flap.
func TestFlappingDuringShutdownKeepsQuorum(t *testing.T) {
	s := newScript().play(t, "map a b c; voters a b c; up a b c; time 1s; asks a; asks c leaving")
	s.Nodes[id("c")].Report.MayExit = true
	for _, commands := range []string{"asks a", "time 5s; asks a"} {
		if c := s.play(t, commands).nextVoterChange(); c != nil {
			t.Errorf("%s: while b is silent, and c may have exited: %v", commands, c)
		}
	}
	s = newScript().play(t, "map a b c; voters a -b c; leads c; up a b c; time 1s; asks c leaving")
	if r := JudgeDeparture(&s.State, id("c"), 0); r.MayExit() {
		t.Errorf("one of two voters may exit while the other is briefly silent: %+v", r)
	}
}
