package clustertest

import (
	"context"
	"encoding/json"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

const (
	rebalanceFaultKeys   = 20_000
	rebalanceFaultRounds = 3
	rebalanceFaultFull   = 2     // repetitions of each case in a full run
	rebalanceFaultRate   = "1mb" // per node and second, to slow the rebalance down
	rebalanceFaultDelay  = 1200 * time.Millisecond
	growTo               = 8
	growToShort          = 4
	shrinkTo             = 3
	growFull             = 10 // repetitions in a full run
)

// rebalanceState returns the state from CLUSTER REBALANCE STATUS, or "" on error.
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

// rebalance waits for any running rebalance, then runs a new one to completion.
func (f *faultHarness) rebalance(n *Node) {
	f.t.Helper()
	Eventually(f.t, readyTimeout, "the rebalance to end", func() bool {
		// Ask all nodes, because one that has just returned may not know about a running rebalance.
		return !slices.ContainsFunc(f.c.Nodes, func(n *Node) bool {
			state := rebalanceState(f.t, n)
			return state == "" || state == "running"
		})
	})
	if out, err := cachectl(f.t, n, "rebalance", "--wait"); err != nil {
		f.t.Fatalf("%v: %s", err, out)
	}
	f.logf("rebalanced")
}

// TestRebalanceFaults moves slots to an empty node, and injects a fault into the target, the leader or a source. Every
// slot must end up with exactly one primary, and no key may be lost or duplicated.
func TestRebalanceFaults(t *testing.T) {
	longRunOnly(t, "slots move under a load in TestRebalanceUnderLoad, and nodes die in TestFaults")
	faults := []*fault{&kill, &stop, &restart}
	partitions := canPartition(t)
	if partitions {
		faults = append(faults, &isolate, &dropOutgoing, &dropIncoming)
	}
	seed := testenv.Seed(t)
	rng := rand.New(rand.NewPCG(seed, 1))
	const whose = 3 // the target, the leader, a source
	cases := rng.Perm(whose * len(faults))
	if !fullRun() {
		cases = cases[:rebalanceFaultRounds]
	}
	f := startHarnessWith(t, Options{Nodes: 4}, partitions, seed)
	fill := filler{rebalanceFaultKeys}
	fill.fill(t, f.c.Nodes[0])
	during := 0
	for range rebalanceFaultRepeats() {
		for _, what := range cases {
			during += f.rebalanceWithFault(rng, what/len(faults), faults[what%len(faults)], fill)
			if t.Failed() {
				f.finish()
				return
			}
		}
	}
	rounds := rebalanceFaultRepeats() * len(cases)
	t.Logf("%d rebalances, %d of which were in the middle when the fault began", rounds, during)
	if fullRun() && during < rounds/2 {
		t.Error("most rebalances were over before the fault began: this shows little")
	}
	f.finish()
}

func rebalanceFaultRepeats() int {
	if fullRun() {
		return rebalanceFaultFull
	}
	return 1
}

// rebalanceWithFault drains a node, moves slots back to it, and injects a fault. It returns 1 if slots were still
// moving at that time.
func (f *faultHarness) rebalanceWithFault(rng *rand.Rand, whose int, what *fault, fill filler) (during int) {
	f.t.Helper()
	f.startLoad()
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
	f.prepare(what, victim)
	ctl("drain", "--undo", target.Addr())
	ctl("rebalance", "--rate", rebalanceFaultRate)
	f.logf("rebalance to %s", target.Addr())
	time.Sleep(time.Duration(rng.Int64N(int64(rebalanceFaultDelay))))
	if rebalanceState(f.t, others[0]) == "running" {
		during = 1
		f.logf("which is not over")
	}
	f.injectPrepared(randomDuration(rng))
	f.rebalance(others[0])
	f.checkLoad()
	fill.check(f.t, victim)
	f.awaitBalanced()
	return during
}

// TestGrowAndShrink grows a cluster from one node and shrinks it to three, under load and with crashes.
func TestGrowAndShrink(t *testing.T) {
	longRunOnly(t, "nodes come and go in TestKeyspaceCommandsWhileSlotsMove")
	times, most := 1, growToShort
	if fullRun() {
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
	f := startHarnessWith(t, Options{Nodes: 1}, false, seed)
	defer f.c.StopAll()
	fill := filler{rebalanceFaultKeys}
	fill.fill(t, f.c.Nodes[0])
	f.startLoad()
	spread := func() {
		via := f.c.Nodes[rng.IntN(len(f.c.Nodes))]
		if out, err := cachectl(t, via, "rebalance"); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
		if len(f.c.Nodes) >= shrinkTo && rng.IntN(3) == 0 {
			time.Sleep(time.Duration(rng.Int64N(int64(time.Second))))
			f.inject(&kill, f.c.Nodes[rng.IntN(len(f.c.Nodes))], time.Duration(rng.Int64N(int64(2*time.Second))))
		}
		f.rebalance(f.c.Nodes[rng.IntN(len(f.c.Nodes))])
		f.logf("%d nodes", len(f.c.Nodes))
	}
	for len(f.c.Nodes) < most {
		f.c.Add()
		f.c.WaitHealthy()
		spread()
	}
	f.awaitBalanced()
	for len(f.c.Nodes) > shrinkTo {
		at := 1 + rng.IntN(len(f.c.Nodes)-1)
		leaver := f.c.Nodes[at]
		other := f.others(leaver)[0]
		if out, err := cachectl(t, other, "drain", leaver.Addr()); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
		f.load.SetNodes(f.others(leaver)...)
		f.load.AwaitFlowing(t)
		if out, err := cachectl(t, other, "remove", leaver.Addr()); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
		leaver.Stop()
		f.c.Nodes = f.others(leaver)
		f.c.WaitHealthy()
		spread()
	}
	f.awaitBalanced()
	f.checkLoad()
	fill.check(t, f.c.Nodes[0])
	f.finish()
	return !t.Failed()
}
