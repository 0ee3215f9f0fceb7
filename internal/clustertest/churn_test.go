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

	"github.com/ringcache/ringcache/internal/oracle"
	"github.com/ringcache/ringcache/internal/testenv"
)

const (
	livesMost         = 10
	livesPerProcessor = 3
	livesCopies       = 2
	livesSlotsBytes   = 20_000
)

// churn changes the membership of a cluster under load. ring/control has a simulation of the same.
type lives struct {
	*faulty
	rng     *rand.Rand
	most    int
	copies  int // per slot
	safe    int // lowest replica count of any slot while the setting changes
	drained []*Node
	slots   int // largest CLUSTER SLOTS reply seen, in bytes per node
}

// Nodes join, leave, crash, change addresses and drain, during rebalances and changes of the replica count. The cluster
// must always converge to a healthy, balanced map with few ranges, and lose no acknowledged write.
func TestFaultLives(t *testing.T) {
	atLength(t, "ring/control has the same in simulation")
	seed := testenv.Seed(t)
	l := &lives{rng: rand.New(rand.NewPCG(seed, 4)), most: min(livesMost, livesPerProcessor*runtime.NumCPU())}
	l.copies = l.rng.IntN(livesCopies + 1)
	l.faulty = startFaultyWith(t, Options{Nodes: 1 + l.rng.IntN(3), Args: []string{"--replicas", strconv.Itoa(l.copies)}}, false, seed)
	l.busy = true // with two nodes, one may have to wait for the other
	for end := time.Now().Add(scheduleLasts(t)); time.Now().Before(end) && !t.Failed(); {
		l.begin()
		for over := time.Now().Add(min(scheduleLoad, time.Until(end))); time.Now().Before(over); {
			l.part()
		}
		l.judge()
	}
	l.finish()
	t.Logf("CLUSTER SLOTS has had %d bytes for each node, at most", l.slots)
}

// round applies random admin operations and one fault, then verifies the cluster.
func (l *lives) part() {
	l.t.Helper()
	if nodes := len(l.c.Nodes); nodes == 1 || nodes < l.most && l.rng.IntN(3) == 0 {
		l.note("another node joins %d", nodes)
		l.c.Add()
		l.c.WaitHealthy()
	}
	victim := l.c.Nodes[l.rng.IntN(len(l.c.Nodes))]
	l.safe = l.copies
	for range l.rng.IntN(3) {
		l.change(victim)
	}
	what := l.choose()
	end := what.end
	what.end = func(f *faulty, n *Node) {
		end(f, n)
		for _, d := range l.drained {
			l.ctl("drain", "--undo", d.Addr())
		}
		l.drained = nil
	}
	l.brace(&what, victim)
	l.endure(randomLasting(l.rng))
	l.look()
}

// choose picks a fault. A node that may hold unreplicated slots is never killed.
func (l *lives) choose() fault {
	few := len(l.c.Nodes)-len(l.drained) < 3 // losing one node may lose the quorum
	switch what := l.rng.IntN(8); {
	case what == 0 && l.safe > 0:
		return kill
	case what == 1:
		return stop
	case what == 2:
		return fault{name: "restart at another address", orderly: true, begin: restart.begin, end: func(_ *faulty, n *Node) {
			n.Port = testenv.FreePort(l.t)
			n.Start()
		}}
	case what == 3 && l.safe > 0 && !few:
		return fault{name: "permanent crash", begin: func(_ *faulty, n *Node) { l.replace(n, n.Kill) }, end: l.forget}
	case what < 6:
		return fault{name: "permanent shutdown", orderly: true, begin: func(_ *faulty, n *Node) { l.replace(n, n.Stop) }, end: l.forget}
	case what == 6 && l.safe > 0 && !few:
		return fault{name: "removal", orderly: true, begin: func(_ *faulty, n *Node) {
			l.c.Nodes = l.others(n)
			l.ctl("drain", n.Addr())
			l.ctl("remove", n.Addr())
			n.Stop()
		}, end: func(*faulty, *Node) {}}
	}
	return restart
}

// replace ends a node permanently, and sometimes adds a new one.
func (l *lives) replace(n *Node, end func()) {
	end()
	l.c.Nodes = l.others(n)
	if l.rng.IntN(2) == 0 {
		l.c.Add()
	}
}

func (l *lives) forget(_ *faulty, n *Node) { l.ctl("remove", n.Addr()) }

// ctl retries a cachectl command until it succeeds.
func (l *lives) ctl(args ...string) {
	l.t.Helper()
	l.note("cachectl %s", strings.Join(args, " "))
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
func (l *lives) change(victim *Node) {
	l.t.Helper()
	others := l.others(victim)
	via := others[l.rng.IntN(len(others))]
	switch what := l.rng.IntN(5); {
	case what < 2:
		out, err := cachectl(l.t, via, "rebalance") // fails if one is already running
		l.note("rebalance: %v %.60s", err, out)
	case what == 2 && len(others) > 1 && len(l.drained) == 0:
		l.drained = append(l.drained, via)
		out, err := cachectl(l.t, via, "drain", "--timeout", "100ms", via.Addr()) // it may be refused
		l.note("drain %s: %v %.60s", via.Addr(), err, out)
	default:
		l.copies = l.rng.IntN(livesCopies + 1)
		l.safe = min(l.safe, l.copies)
		l.note("%d replicas", l.copies)
		Eventually(l.t, readyTimeout, "another number of replicas", func() bool {
			return via.Client().ConfigSet(context.Background(), "replicas", strconv.Itoa(l.copies)).Err() == nil
		})
	}
}

// verify checks that rebalances finish and balance the slots, and that CLUSTER SLOTS stays small.
func (l *lives) look() {
	l.t.Helper()
	via := l.c.Nodes[l.rng.IntN(len(l.c.Nodes))]
	if l.rng.IntN(2) == 0 {
		l.rebalanced(via)
		l.settle(via)
		l.even()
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
	l.note("%d nodes, %d replicas, %d bytes of CLUSTER SLOTS", len(l.c.Nodes), l.copies, len(answer))
	if len(answer) > livesSlotsBytes*len(l.c.Nodes) {
		l.t.Errorf("seed %d: CLUSTER SLOTS has %d bytes for %d nodes", l.seed, len(answer), len(l.c.Nodes))
	}
	if slices.Contains([]string{"", "running"}, rebalanceState(l.t, via)) {
		l.t.Errorf("seed %d: a rebalance goes on", l.seed)
	}
}
