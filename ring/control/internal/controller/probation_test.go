package controller

import (
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/ring"
)

// simFlaps holds the simulated leader's failure counts and probation events.
type simFlaps struct {
	flaps      FlapTracker
	probations []probationEvent
}

// updateFlaps prepares the State as leadership.step does.
func (s *sim) updateFlaps() {
	s.placement.Fill(&s.State)
	s.probations = append(s.probations, s.flaps.Update(&s.State)...)
	s.flaps.Fill(s.Nodes)
}

// inherited returns the failure counts that a new leader gets from the previous view.
func (s *sim) inherited() (h FlapTracker) {
	view := map[ring.NodeID]NodeView{}
	for i := range s.Map.Nodes {
		n := &s.Map.Nodes[i]
		view[n.ID] = NodeView{State: s.StateOf(n), Failures: s.Nodes[n.ID].Failures, Probation: s.Nodes[n.ID].Probation}
	}
	h.Inherit(view, s.Map, s.Now)
	return h
}

// flappingSim is a simulated three-node cluster in which c is paused repeatedly.
type flappingSim struct {
	*sim
	t *testing.T
	c *simNode
}

func newFlappingSim(t *testing.T) *flappingSim {
	t.Helper()
	testenv.SkipUnderRace(t, "it is pure, and on one goroutine")
	s, err := newSim(1, "a", "b", "c")
	if err != nil {
		t.Fatal(err)
	}
	x := &flappingSim{s, t, s.nodes[id("c")]}
	x.advance(4 * time.Second)
	return x
}

// advance runs the simulation for d, and returns c's peak number of primary slots.
func (x *flappingSim) advance(d time.Duration) (most int) {
	x.t.Helper()
	for end := x.Now + d; x.Now < end; {
		if err := x.step(); err != nil {
			x.t.Fatal(err)
		}
		most = max(most, x.primaries())
	}
	return most
}

func (x *flappingSim) primaries() int { return x.Map.Counts()[x.Map.IndexOf(x.c.id)].Primaries }

// flap pauses c until it has lost its slots, resumes it, and returns the failover time.
func (x *flappingSim) flap() (took time.Duration) {
	x.t.Helper()
	x.c.stopped = true
	for began := x.Now; x.Now-began < 3*x.NodeTimeout/2; {
		if x.advance(simStep) > 0 {
			took = x.Now - began + simStep
		}
	}
	if x.primaries() > 0 {
		x.t.Fatalf("%v: a node that is stopped keeps %d slots", x.Now, x.primaries())
	}
	x.c.stopped = false
	return took
}

// TestProbationBackoff checks that probation starts at the second failure, doubles across leader changes, and does not
// slow down failovers.
func TestProbationBackoff(t *testing.T) {
	testenv.CheckOnly(t, "it takes a second or so")
	skipSimUnderRace(t)
	x := newFlappingSim(t)
	first := x.flap()
	if x.advance(5*time.Second) == 0 || len(x.probations) > 0 {
		t.Fatalf("after one failure: primary of %d slots, and the log says %v", x.primaries(), x.probations)
	}
	for i, wait := range []time.Duration{10 * time.Second, 20 * time.Second} {
		if took := x.flap(); took == 0 || took > first {
			t.Errorf("failover %d took %v, and the first one %v", i+2, took, first)
		}
		x.probations = nil
		if n := x.advance(wait - time.Second); n > 0 {
			t.Fatalf("after %d failures it is primary of %d slots within %v", i+2, n, wait)
		}
		if err := x.checkSettled(); err != nil {
			t.Error(err)
		}
		if len(x.probations) != 1 || x.probations[0].failures != i+2 || x.probations[0].period != wait {
			t.Errorf("after %d failures the log says %v", i+2, x.probations)
		}
		if x.advance(5 * time.Second); x.primaries() < ring.Slots/6 {
			t.Fatalf("after its probation it is primary of %d slots", x.primaries())
		}
		x.elect(x.nodes[id("b")])
		x.advance(time.Second)
	}
}

// TestProbationEnds checks that a node on probation gets slots if no other node can take them, or if it restarts.
func TestProbationEnds(t *testing.T) {
	testenv.CheckOnly(t, "it takes a second or so")
	skipSimUnderRace(t)
	for _, event := range [][2]string{{"crash", "b"}, {"restart", "c"}} {
		x := newFlappingSim(t)
		x.flap()
		x.advance(4 * time.Second)
		x.flap()
		if x.advance(3*time.Second) > 0 {
			t.Fatal("it is not on probation")
		}
		if err := x.event(event[0], x.nodes[id(event[1])]); err != nil {
			t.Fatal(err)
		}
		if x.advance(4*time.Second) == 0 {
			t.Errorf("it is primary of nothing after %v", event)
		}
	}
}

// TestFailuresExpire checks that old failures are forgotten, and that a leader stall counts against no node.
func TestFailuresExpire(t *testing.T) {
	skipSimUnderRace(t)
	x := newFlappingSim(t)
	x.flap()
	x.advance(time.Second)
	for range failureRetention + 1 { // the leader stalls for a NodeTimeout, and resumes before any renewal
		x.Now += x.NodeTimeout
		x.updateFlaps()
		x.Now += time.Millisecond
		x.updateFlaps()
		for _, n := range x.sorted() {
			l := x.Nodes[n.id]
			l.LastRequest = x.Now
			x.Nodes[n.id] = l
		}
		x.updateFlaps()
	}
	if len(x.flaps.records) > 0 || len(x.probations) > 0 {
		t.Errorf("the leader knows of failures of %d nodes, and has logged %v", len(x.flaps.records), x.probations)
	}
	if got := probation(1000, time.Second); got != longestProbation*time.Second {
		t.Errorf("the longest probation is %v", got)
	}
}
