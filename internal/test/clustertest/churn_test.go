package clustertest

import (
	"context"
	"fmt"
	"math/rand/v2"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/test/oracle"
	"github.com/ringcache/ringcache/internal/test/testenv"
)

const (
	churnMaxNodes       = 10
	churnMaxNodesPerCPU = 3
	churnMaxReplicas    = 2
	churnMaxSlotsBytes  = 20_000
)

// churn changes the membership of a cluster under load. ring/control has a simulation of the same.
type churn struct {
	*faultHarness
	rng         *rand.Rand
	maxNodes    int
	replicas    int // per slot
	minReplicas int // lowest replica count of any slot while the setting changes
	drained     []*Node
	slots       int // largest CLUSTER SLOTS reply seen, in bytes per node
}

// Nodes join, leave, crash, change addresses and drain, during rebalances and changes of the replica count. The cluster
// must always converge to a healthy, balanced map with few ranges, and lose no acknowledged write.
func TestFaultChurn(t *testing.T) {
	longRunOnly(t, "ring/control has the same in simulation")
	seed := testenv.Seed(t)
	l := &churn{rng: rand.New(rand.NewPCG(seed, 4)), maxNodes: min(churnMaxNodes, churnMaxNodesPerCPU*runtime.NumCPU())}
	l.replicas = l.rng.IntN(churnMaxReplicas + 1)
	l.faultHarness = startHarnessWith(t, Options{Nodes: 1 + l.rng.IntN(3), Args: []string{"--replicas", strconv.Itoa(l.replicas)}}, false, seed)
	l.busy = true // with two nodes, one may have to wait for the other
	for end := time.Now().Add(scheduleDuration(t)); time.Now().Before(end) && !t.Failed(); {
		l.startLoad()
		for over := time.Now().Add(min(scheduleLoad, time.Until(end))); time.Now().Before(over); {
			l.round()
		}
		l.checkLoad()
	}
	l.finish()
	t.Logf("CLUSTER SLOTS has had %d bytes for each node, at most", l.slots)
}

// round applies random admin operations and one fault, then verifies the cluster.
func (l *churn) round() {
	l.t.Helper()
	if nodes := len(l.c.Nodes); nodes == 1 || nodes < l.maxNodes && l.rng.IntN(3) == 0 {
		l.logf("another node joins %d", nodes)
		l.c.Add()
		l.c.WaitHealthy()
	}
	victim := l.c.Nodes[l.rng.IntN(len(l.c.Nodes))]
	l.minReplicas = l.replicas
	for range l.rng.IntN(3) {
		l.change(victim)
	}
	what := l.choose()
	end := what.end
	what.end = func(f *faultHarness, n *Node) {
		end(f, n)
		for _, d := range l.drained {
			l.ctl("drain", "--undo", d.Addr())
		}
		l.drained = nil
	}
	l.prepare(&what, victim)
	l.injectPrepared(randomDuration(l.rng))
	l.verify()
}

// choose picks a fault. A node that may hold unreplicated slots is never killed.
func (l *churn) choose() fault {
	few := len(l.c.Nodes)-len(l.drained) < 3 // losing one node may lose the quorum
	switch what := l.rng.IntN(8); {
	case what == 0 && l.minReplicas > 0:
		return kill
	case what == 1:
		return stop
	case what == 2:
		return fault{name: "restart at another address", graceful: true, begin: restart.begin, end: func(_ *faultHarness, n *Node) {
			n.Port = testenv.FreePort(l.t)
			n.Start()
		}}
	case what == 3 && l.minReplicas > 0 && !few:
		return fault{name: "permanent crash", begin: func(_ *faultHarness, n *Node) { l.replace(n, n.Kill) }, end: l.forget}
	case what < 6:
		return fault{name: "permanent shutdown", graceful: true, begin: func(_ *faultHarness, n *Node) { l.replace(n, n.Stop) }, end: l.forget}
	case what == 6 && l.minReplicas > 0 && !few:
		return fault{name: "removal", graceful: true, begin: func(_ *faultHarness, n *Node) {
			l.c.Nodes = l.others(n)
			l.ctl("drain", n.Addr())
			l.ctl("remove", n.Addr())
			n.Stop()
		}, end: func(*faultHarness, *Node) {}}
	}
	return restart
}

// replace ends a node permanently, and sometimes adds a new one.
func (l *churn) replace(n *Node, end func()) {
	end()
	l.c.Nodes = l.others(n)
	if l.rng.IntN(2) == 0 {
		l.c.Add()
	}
}

func (l *churn) forget(_ *faultHarness, n *Node) { l.ctl("remove", n.Addr()) }

// ctl retries a cachectl command until it succeeds.
func (l *churn) ctl(args ...string) {
	l.t.Helper()
	l.logf("cachectl %s", strings.Join(args, " "))
	last := ""
	if !poll(readyTimeout, func() bool {
		out, err := cachectl(l.t, l.c.Nodes[l.rng.IntN(len(l.c.Nodes))], args...)
		last = out
		return err == nil || strings.Contains(out, "no node ") // an earlier attempt succeeded, but its reply was lost
	}) {
		l.t.Fatalf("cachectl %s: not within %v: %s", strings.Join(args, " "), readyTimeout, last)
	}
}

// change starts a random admin operation without waiting for it.
func (l *churn) change(victim *Node) {
	l.t.Helper()
	others := l.others(victim)
	via := others[l.rng.IntN(len(others))]
	switch what := l.rng.IntN(5); {
	case what < 2:
		out, err := cachectl(l.t, via, "rebalance") // fails if one is already running
		l.logf("rebalance: %v %.60s", err, out)
	case what == 2 && len(others) > 1 && len(l.drained) == 0:
		l.drained = append(l.drained, via)
		out, err := cachectl(l.t, via, "drain", "--timeout", "100ms", via.Addr()) // it may be refused
		l.logf("drain %s: %v %.60s", via.Addr(), err, out)
	default:
		l.replicas = l.rng.IntN(churnMaxReplicas + 1)
		l.minReplicas = min(l.minReplicas, l.replicas)
		l.logf("%d replicas", l.replicas)
		Eventually(l.t, readyTimeout, "another number of replicas", func() bool {
			return via.Client().ConfigSet(context.Background(), "replicas", strconv.Itoa(l.replicas)).Err() == nil
		})
	}
}

// verify checks that rebalances finish and balance the slots, and that CLUSTER SLOTS stays small.
func (l *churn) verify() {
	l.t.Helper()
	via := l.c.Nodes[l.rng.IntN(len(l.c.Nodes))]
	if l.rng.IntN(2) == 0 {
		l.rebalance(via)
		l.settle(via)
		l.awaitBalanced()
	}
	w, err := dialLoadConn(via.Addr(), loadDialTimeout)
	if err != nil {
		l.t.Fatal(err)
	}
	defer w.close()
	fmt.Fprint(w.nc, "*2\r\n$7\r\nCLUSTER\r\n$5\r\nSLOTS\r\n")
	answer, err := oracle.ReadReply(w.r, nil)
	if err != nil {
		l.t.Fatal(err)
	}
	l.slots = max(l.slots, len(answer)/len(l.c.Nodes))
	l.logf("%d nodes, %d replicas, %d bytes of CLUSTER SLOTS", len(l.c.Nodes), l.replicas, len(answer))
	if len(answer) > churnMaxSlotsBytes*len(l.c.Nodes) {
		l.t.Errorf("seed %d: CLUSTER SLOTS has %d bytes for %d nodes", l.seed, len(answer), len(l.c.Nodes))
	}
	if slices.Contains([]string{"", "running"}, rebalanceState(l.t, via)) {
		l.t.Errorf("seed %d: a rebalance goes on", l.seed)
	}
}
