package control

import (
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/testenv"
	"github.com/ringcache/ringcache/ring"
)

// simLapses is what the leader of a simulated cluster knows of lapses, and has logged.
type simLapses struct {
	lapses     lapses
	probations []probationNews
}

// noteLapses does what the leader does before it decides.
func (s *sim) noteLapses() {
	s.wanted.fill(&s.State)
	s.probations = append(s.probations, s.lapses.look(&s.State)...)
	s.lapses.fill(s.Nodes)
}

// inherited is what a new leader learns from the word of the one before.
func (s *sim) inherited() (h lapses) {
	v := &View{Nodes: map[ring.NodeID]NodeView{}}
	for i := range s.Map.Nodes {
		n := &s.Map.Nodes[i]
		v.Nodes[n.ID] = NodeView{State: s.StateOf(n), Lapses: s.Nodes[n.ID].Lapses, Probation: s.Nodes[n.ID].Probation}
	}
	h.inherit(v, s.Map, s.Now)
	return h
}

// lapsing is a simulated cluster of three nodes in which c is stopped now and then.
type lapsing struct {
	*sim
	t *testing.T
	c *simNode
}

func newLapsing(t *testing.T) *lapsing {
	t.Helper()
	testenv.SkipUnderRace(t, "it is pure, and on one goroutine")
	s, err := newSim(1, "a", "b", "c")
	if err != nil {
		t.Fatal(err)
	}
	x := &lapsing{s, t, s.nodes[id("c")]}
	x.pass(4 * time.Second)
	return x
}

// pass lets time pass, and returns the most slots of which c has been primary meanwhile.
func (x *lapsing) pass(d time.Duration) (most int) {
	x.t.Helper()
	for end := x.Now + d; x.Now < end; {
		if err := x.step(); err != nil {
			x.t.Fatal(err)
		}
		most = max(most, x.primaries())
	}
	return most
}

func (x *lapsing) primaries() int { return x.Map.Counts()[x.Map.IndexOf(x.c.id)].Primaries }

// lapse stops c until it has lost its slots, and continues it. It returns how long the failover took.
func (x *lapsing) lapse() (took time.Duration) {
	x.t.Helper()
	x.c.stopped = true
	for began := x.Now; x.Now-began < 3*x.NodeTimeout/2; {
		if x.pass(simStep) > 0 {
			took = x.Now - began + simStep
		}
	}
	if x.primaries() > 0 {
		x.t.Fatalf("%v: a node that is stopped keeps %d slots", x.Now, x.primaries())
	}
	x.c.stopped = false
	return took
}

// TestLapsesBackOff: a node gets slots back at once after its first lapse, and later and later after further ones, whoever leads. Its failovers stay as quick.
func TestLapsesBackOff(t *testing.T) {
	sequential(t)
	x := newLapsing(t)
	first := x.lapse()
	if x.pass(5*time.Second) == 0 || len(x.probations) > 0 {
		t.Fatalf("after one lapse: primary of %d slots, and the log says %v", x.primaries(), x.probations)
	}
	for i, wait := range []time.Duration{10 * time.Second, 20 * time.Second} {
		if took := x.lapse(); took == 0 || took > first {
			t.Errorf("failover %d took %v, and the first one %v", i+2, took, first)
		}
		x.probations = nil
		if n := x.pass(wait - time.Second); n > 0 {
			t.Fatalf("after %d lapses it is primary of %d slots within %v", i+2, n, wait)
		}
		if err := x.checkSettled(); err != nil {
			t.Error(err)
		}
		if len(x.probations) != 1 || x.probations[0].lapses != i+2 || x.probations[0].time != wait {
			t.Errorf("after %d lapses the log says %v", i+2, x.probations)
		}
		if x.pass(5 * time.Second); x.primaries() < ring.Slots/6 {
			t.Fatalf("after its probation it is primary of %d slots", x.primaries())
		}
		x.elect(x.nodes[id("b")])
		x.pass(time.Second)
	}
}

// TestProbationEnds: a node on probation takes over where nobody else can, and gets slots as soon as it has started anew.
func TestProbationEnds(t *testing.T) {
	sequential(t)
	for _, event := range [][2]string{{"crash", "b"}, {"restart", "c"}} {
		x := newLapsing(t)
		x.lapse()
		x.pass(4 * time.Second)
		x.lapse()
		if x.pass(3*time.Second) > 0 {
			t.Fatal("it is not on probation")
		}
		if err := x.event(event[0], x.nodes[id(event[1])]); err != nil {
			t.Fatal(err)
		}
		if x.pass(4*time.Second) == 0 {
			t.Errorf("it is primary of nothing after %v", event)
		}
	}
}

// TestLapsesAreForgotten: lapses that are far apart do not add up, and a leader that stands still blames nobody else.
func TestLapsesAreForgotten(t *testing.T) {
	sequential(t)
	x := newLapsing(t)
	x.lapse()
	x.pass(time.Second)
	for range lapsesKept + 1 { // the leader stands still for a NodeTimeout, and looks before anybody has asked again
		x.Now += x.NodeTimeout
		x.noteLapses()
		x.Now += time.Millisecond
		x.noteLapses()
		for _, n := range x.sorted() {
			l := x.Nodes[n.id]
			l.LastAsked = x.Now
			x.Nodes[n.id] = l
		}
		x.noteLapses()
	}
	if len(x.lapses.of) > 0 || len(x.probations) > 0 {
		t.Errorf("the leader knows of lapses of %d nodes, and has logged %v", len(x.lapses.of), x.probations)
	}
	if got := probation(1000, time.Second); got != longestProbation*time.Second {
		t.Errorf("the longest probation is %v", got)
	}
}
