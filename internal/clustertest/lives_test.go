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

// Sizes of the lives of real clusters.
const (
	livesMost         = 10 // nodes
	livesPerProcessor = 3  // of them at most
	livesCopies       = 2  // of each slot, at most
	livesSlotsBytes   = 20_000
)

// lives is a cluster whose nodes come and go, under a load. What a simulation has of the same is TestLives in ring/control.
type lives struct {
	*faulty
	rng     *rand.Rand
	most    int
	copies  int // of each slot
	safe    int // the fewest that there are of any slot while copies changes
	drained []*Node
	slots   int // bytes of CLUSTER SLOTS for each node, at most
}

// TestFaultLives makes nodes join, leave in order or not, be replaced, restart at other addresses and be drained, while
// slots are rebalanced and the number of copies changes. Whenever the cluster is left alone, it must become whole, with
// few ranges and even loads. No acknowledged write may be lost.
func TestFaultLives(t *testing.T) {
	atLength(t, "ring/control has the same in simulation")
	seed := testenv.Seed(t)
	l := &lives{rng: rand.New(rand.NewPCG(seed, 4)), most: min(livesMost, livesPerProcessor*runtime.NumCPU())}
	l.copies = l.rng.IntN(livesCopies + 1)
	l.faulty = startFaultyWith(t, Options{Nodes: 1 + l.rng.IntN(3), Args: []string{"--replicas", strconv.Itoa(l.copies)}}, false, seed)
	l.busy = true // of two nodes one may have to wait for the other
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

// part has people change things while a node is in trouble, or goes, and then looks at what has become of the cluster.
func (l *lives) part() {
	l.t.Helper()
	if nodes := len(l.c.Nodes); nodes == 1 || nodes < l.most && l.rng.IntN(3) == 0 {
		l.note("another node joins %d", nodes)
		l.c.Add()
		l.c.WaitWhole()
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

// choose says what happens to a node. One that may have the only copies of slots ends politely.
func (l *lives) choose() fault {
	few := len(l.c.Nodes)-len(l.drained) < 3 // without one of them there may be no majority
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
		return fault{name: "death for good", begin: func(_ *faulty, n *Node) { l.replace(n, n.Kill) }, end: l.forget}
	case what < 6:
		return fault{name: "end for good", orderly: true, begin: func(_ *faulty, n *Node) { l.replace(n, n.Stop) }, end: l.forget}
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

// replace has a node end for good, and at times another one join in its place.
func (l *lives) replace(n *Node, end func()) {
	end()
	l.c.Nodes = l.others(n)
	if l.rng.IntN(2) == 0 {
		l.c.Add()
	}
}

// forget has the cluster forget a node that has ended.
func (l *lives) forget(_ *faulty, n *Node) { l.ctl("remove", n.Addr()) }

// ctl has cachectl do something, again and again until it is done.
func (l *lives) ctl(args ...string) {
	l.t.Helper()
	l.note("cachectl %s", strings.Join(args, " "))
	last := ""
	if !poll(readyTimeout, func() bool {
		out, err := cachectl(l.t, l.c.Nodes[l.rng.IntN(len(l.c.Nodes))], args...)
		last = out
		return err == nil || strings.Contains(out, "no node ") // it was done before its answer was lost
	}) {
		l.t.Fatalf("cachectl %s: not within %v: %s", strings.Join(args, " "), readyTimeout, last)
	}
}

// change has people change something, and does not wait for its end.
func (l *lives) change(victim *Node) {
	l.t.Helper()
	others := l.others(victim)
	via := others[l.rng.IntN(len(others))]
	switch what := l.rng.IntN(5); {
	case what < 2:
		out, err := cachectl(l.t, via, "rebalance") // another one may be under way
		l.note("rebalance: %v %.60s", err, out)
	case what == 2 && len(others) > 1 && len(l.drained) == 0:
		l.drained = append(l.drained, via)
		out, err := cachectl(l.t, via, "drain", "--timeout", "100ms", via.Addr()) // it may be refused
		l.note("drain %s: %v %.60s", via.Addr(), err, out)
	default:
		l.copies = l.rng.IntN(livesCopies + 1)
		l.safe = min(l.safe, l.copies)
		l.note("%d copies", l.copies)
		Eventually(l.t, readyTimeout, "another number of copies", func() bool {
			return via.Client().ConfigSet(context.Background(), "replicas", strconv.Itoa(l.copies)).Err() == nil
		})
	}
}

// look holds what is so in a cluster that is whole: rebalances end, loads are even after them, and clients have little to read.
func (l *lives) look() {
	l.t.Helper()
	via := l.c.Nodes[l.rng.IntN(len(l.c.Nodes))]
	if l.rng.IntN(2) == 0 {
		l.rebalanced(via)
		l.settle(via)
		l.even()
	}
	w, err := dialWire(via.Addr(), loadDialTimeout)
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
	l.note("%d nodes, %d copies, %d bytes of CLUSTER SLOTS", len(l.c.Nodes), l.copies, len(answer))
	if len(answer) > livesSlotsBytes*len(l.c.Nodes) {
		l.t.Errorf("seed %d: CLUSTER SLOTS has %d bytes for %d nodes", l.seed, len(answer), len(l.c.Nodes))
	}
	if slices.Contains([]string{"", "running"}, rebalanceState(l.t, via)) {
		l.t.Errorf("seed %d: a rebalance goes on", l.seed)
	}
}
