package control

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/testenv"
	"github.com/ringcache/ringcache/ring"
)

// TestVotesOfLeavers holds that nodes which leave can end, and that the others can decide then: whoever else leaves, is drained or is down.
func TestVotesOfLeavers(t *testing.T) {
	testenv.CheckOnly(t, "it computes for seconds")
	testenv.SkipUnderRace(t, "it is pure, and on one goroutine")
	rng := rand.New(rand.NewPCG(23, 1))
	for nodes := 1; nodes <= 6; nodes++ {
		for range 5000 {
			v, err := newVotes(rng, nodes)
			if err != nil {
				t.Fatal(err)
			}
			if err := v.settle(); err != nil {
				t.Fatalf("%v\n%s", err, strings.Join(v.told, "\n"))
			}
		}
	}
}

// votes is a cluster of which nothing matters but who votes.
type votes struct {
	*script
	up   map[ring.NodeID]bool
	told []string
}

// votesMaps is a map for each number of nodes: to make one takes longer than all that is done with it.
var votesMaps = map[int]*script{}

// newVotes is a cluster in a random state. Nobody has been told yet that it may end.
func newVotes(rng *rand.Rand, nodes int) (*votes, error) {
	s := votesMaps[nodes]
	if s == nil {
		s = newScript()
		if err := s.newMap(strings.Split("abcdef"[:nodes], "")); err != nil {
			return nil, err
		}
		votesMaps[nodes] = s
	}
	v := &votes{script: s, up: map[ring.NodeID]bool{}}
	s.Now, s.Voters, s.Nodes = 100*time.Second, map[ring.NodeID]bool{}, map[ring.NodeID]Liveness{}
	for i := range s.Map.Nodes {
		n := &s.Map.Nodes[i]
		n.Draining = rng.IntN(5) == 0
		silent := []time.Duration{0, 0, 0, 0, 2 * time.Second, 40 * time.Second}[rng.IntN(6)]
		report := &Report{Epoch: s.Map.Epoch, Leaving: rng.IntN(3) == 0}
		s.Voters[n.ID], v.up[n.ID] = rng.IntN(3) > 0, silent == 0
		s.Nodes[n.ID] = Liveness{LastAsked: s.Now - silent, Describes: n, Report: report}
		v.tell("%s votes: %v, is drained: %v, leaves: %v, is silent for %v", name(n.ID), s.Voters[n.ID], n.Draining, report.Leaving, silent)
	}
	s.Self = ""
	if leader := s.Map.Nodes[rng.IntN(nodes)].ID; v.up[leader] && s.Voters[leader] {
		s.Self = leader
	}
	return v, nil
}

func (v *votes) tell(format string, args ...any) {
	v.told = append(v.told, fmt.Sprintf(format, args...))
}

// settle does what the leader wants until all who leave have ended.
func (v *votes) settle() error {
	if !v.majority() || v.next(func(n *ring.Node) bool { return v.up[n.ID] && !v.leaves(n) }) == nil {
		return nil // nobody can decide, or nobody stays
	}
	for range 100 {
		if !v.up[v.Self] || v.stepsDown() {
			n := v.next(func(n *ring.Node) bool { return v.up[n.ID] && v.Voters[n.ID] && n.ID != v.Self && !v.goes(n) })
			if n == nil {
				n = v.next(func(n *ring.Node) bool { return v.up[n.ID] && v.Voters[n.ID] })
			}
			v.Self = n.ID
			v.tell("%s leads", name(v.Self))
		}
		if c := v.voter(); c != nil {
			v.tell("%s %s", c.Op, name(c.Node))
			if v.vote(c); !v.majority() {
				return errors.New("too few are left to agree to that")
			}
			continue
		}
		if v.stepsDown() {
			continue
		}
		leaver := func(n *ring.Node) bool { return v.up[n.ID] && v.leaves(n) }
		if v.next(leaver) == nil {
			return nil
		}
		n := v.next(func(n *ring.Node) bool { return leaver(n) && !v.departure(n.ID, 0).Votes })
		if n == nil {
			return errors.New("nobody of those who leave may end")
		}
		l := v.Nodes[n.ID]
		l.LetGo = 1
		v.up[n.ID], v.Nodes[n.ID] = false, l
		v.tell("%s ends", name(n.ID))
		if !v.majority() {
			return errors.New("the others can decide nothing")
		}
	}
	return errors.New("votes change for ever")
}

// next is the first node of some kind.
func (v *votes) next(is func(*ring.Node) bool) *ring.Node {
	for i := range v.Map.Nodes {
		if n := &v.Map.Nodes[i]; is(n) {
			return n
		}
	}
	return nil
}

// majority reports whether most of those who vote are there.
func (v *votes) majority() bool {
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

// TestRemovedVotersGoInTurn holds that a node which is well is not removed while one that was removed before still votes: Raft might forget the first of them before the second, which
// is down, and the others could decide nothing.
func TestRemovedVotersGoInTurn(t *testing.T) {
	sequential(t)
	t.Parallel()
	s := living(t, 0, "a", "b", "c")
	s.slots = nil
	if err := s.apply(ring.SetSlots{Slots: []ring.SlotRange{{End: ring.Slots - 1}}, From: id("a"), Primary: id("a")}, ring.RemoveNode{ID: id("c")}); err != nil {
		t.Fatal(err)
	}
	if _, err := s.remove(id("b")); !errors.Is(err, errVotes) {
		t.Errorf("while c votes, the removal of b is answered %v", err)
	}
	for v := s.voter(); v != nil && v.Op == RemoveServer; v = s.voter() {
		s.vote(v)
	}
	if _, err := s.remove(id("b")); errors.Is(err, errVotes) {
		t.Errorf("when c has no vote, the removal of b is answered %v", err)
	}
}
