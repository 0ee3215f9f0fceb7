package clustertest

import (
	"context"
	"encoding/json"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/testenv"
)

// Sizes of the tests of rebalances that meet with troubles.
const (
	troubledKeys   = 20_000
	troubledRounds = 3
	troubledFull   = 2     // times that each kind of trouble comes
	troubledRate   = "1mb" // a second, of each node: so that it takes a while
	troubledMove   = 1200 * time.Millisecond
	growTo         = 8
	growToShort    = 4
	shrinkTo       = 3
	growFull       = 10 // times
)

// rebalanceState is what CLUSTER REBALANCE STATUS says of the state.
func rebalanceState(t *testing.T, n *Node) string {
	t.Helper()
	text, err := n.Client().Do(context.Background(), "CLUSTER", "REBALANCE", "STATUS").Text()
	if err != nil {
		return ""
	}
	var st struct {
		State string `json:"state"`
	}
	if err := json.Unmarshal([]byte(text), &st); err != nil {
		t.Fatalf("%v: %s", err, text)
	}
	return st.State
}

// rebalanced waits until no rebalance runs, and has one run to its end.
func (f *faulty) rebalanced(n *Node) {
	f.t.Helper()
	Eventually(f.t, readyTimeout, "the rebalance to end", func() bool {
		// All nodes are asked: one that has just come back does not know yet what has begun meanwhile.
		return !slices.ContainsFunc(f.c.Nodes, func(n *Node) bool {
			state := rebalanceState(f.t, n)
			return state == "" || state == "running"
		})
	})
	if out, err := cachectl(f.t, n, "rebalance", "--wait"); err != nil {
		f.t.Fatalf("%v: %s", err, out)
	}
	f.note("rebalanced")
}

// TestRebalanceFaults moves slots to an empty node. At any moment that node, the leader, or a node from which slots come
// is killed, stopped, told to restart, or cut off. No slot may end up with two primaries or with none, and no key may be
// lost or doubled.
func TestRebalanceFaults(t *testing.T) {
	atLength(t, "slots move under a load in TestRebalanceUnderLoad, and nodes die in TestFaults")
	faults := []*fault{&kill, &stop, &restart}
	partitions := canPartition(t)
	if partitions {
		faults = append(faults, &isolate, &mute, &deaf)
	}
	seed := testenv.Seed(t)
	rng := rand.New(rand.NewPCG(seed, 1))
	const whose = 3 // the target, the leader, a source
	meetings := rng.Perm(whose * len(faults))
	if !inFull() {
		meetings = meetings[:troubledRounds]
	}
	f := startFaultyWith(t, Options{Nodes: 4}, partitions, seed)
	fill := filler{troubledKeys}
	fill.fill(t, f.c.Nodes[0])
	during := 0
	for range troubledTimes() {
		for _, what := range meetings {
			during += f.troubledRebalance(rng, what/len(faults), faults[what%len(faults)], fill)
			if t.Failed() {
				f.finish()
				return
			}
		}
	}
	rounds := troubledTimes() * len(meetings)
	t.Logf("%d rebalances, %d of which were in the middle when the trouble began", rounds, during)
	if inFull() && during < rounds/2 {
		t.Error("most rebalances were over before the trouble began: this shows little")
	}
	f.finish()
}

// troubledTimes is how often every kind of trouble comes.
func troubledTimes() int {
	if inFull() {
		return troubledFull
	}
	return 1
}

// troubledRebalance empties a node, moves slots back to it, and gets the target, the leader or a source into trouble. It
// returns 1 if slots were still moving then.
func (f *faulty) troubledRebalance(rng *rand.Rand, whose int, what *fault, fill filler) (during int) {
	f.t.Helper()
	f.begin()
	target := f.c.Nodes[rng.IntN(len(f.c.Nodes))]
	others := f.others(target)
	ctl := func(args ...string) {
		f.t.Helper()
		if out, err := cachectl(f.t, others[0], args...); err != nil {
			f.t.Fatalf("%v: %s", err, out)
		}
	}
	ctl("drain", target.Addr())
	victim := []*Node{target, f.victim(true), others[rng.IntN(len(others))]}[whose]
	f.brace(what, victim)
	ctl("drain", "--undo", target.Addr())
	ctl("rebalance", "--rate", troubledRate)
	f.note("rebalance to %s", target.Addr())
	time.Sleep(time.Duration(rng.Int64N(int64(troubledMove))))
	if rebalanceState(f.t, others[0]) == "running" {
		during = 1
		f.note("which is not over")
	}
	f.endure(randomLasting(rng))
	f.rebalanced(others[0])
	f.judge()
	fill.check(f.t, victim)
	f.even()
	return during
}

// TestGrowAndShrink has a cluster of one node grow, and shrink again to three, while clients work and nodes are killed.
func TestGrowAndShrink(t *testing.T) {
	atLength(t, "nodes come and go in TestWholeWhileSlotsMove")
	times, most := 1, growToShort
	if inFull() {
		times, most = growFull, growTo
	}
	for i := range times {
		seed := testenv.Seed(t) + uint64(i)
		rng := rand.New(rand.NewPCG(seed, 2))
		if !growAndShrink(t, seed, rng, most) {
			return
		}
	}
}

func growAndShrink(t *testing.T, seed uint64, rng *rand.Rand, most int) bool {
	t.Helper()
	f := startFaultyWith(t, Options{Nodes: 1}, false, seed)
	defer f.c.StopAll()
	fill := filler{troubledKeys}
	fill.fill(t, f.c.Nodes[0])
	f.begin()
	spread := func() {
		via := f.c.Nodes[rng.IntN(len(f.c.Nodes))]
		if out, err := cachectl(t, via, "rebalance"); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
		if len(f.c.Nodes) >= shrinkTo && rng.IntN(3) == 0 {
			time.Sleep(time.Duration(rng.Int64N(int64(time.Second))))
			f.suffer(&kill, f.c.Nodes[rng.IntN(len(f.c.Nodes))], time.Duration(rng.Int64N(int64(2*time.Second))))
		}
		f.rebalanced(f.c.Nodes[rng.IntN(len(f.c.Nodes))])
		f.note("%d nodes", len(f.c.Nodes))
	}
	for len(f.c.Nodes) < most {
		f.c.Add()
		f.c.WaitWhole()
		spread()
	}
	f.even()
	for len(f.c.Nodes) > shrinkTo {
		at := 1 + rng.IntN(len(f.c.Nodes)-1)
		leaver := f.c.Nodes[at]
		other := f.others(leaver)[0]
		if out, err := cachectl(t, other, "drain", leaver.Addr()); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
		f.load.Through(f.others(leaver)...)
		f.load.AwaitFlowing(t)
		if out, err := cachectl(t, other, "remove", leaver.Addr()); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
		leaver.Stop()
		f.c.Nodes = f.others(leaver)
		f.c.WaitWhole()
		spread()
	}
	f.even()
	f.judge()
	fill.check(t, f.c.Nodes[0])
	f.finish()
	return !t.Failed()
}
