package clustertest

import (
	"net/http"
	"slices"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

const (
	// partialKeys fills most slots. Empty ones move without a rebalance.
	partialKeys = 20_000
	// probeInterval keeps readiness probes from costing more than the load.
	probeInterval = 500 * time.Millisecond
	// slowRTT makes a node's links slow, but lets it keep its lease, with either node timeout of the fault tests.
	slowRTT = 250 * time.Millisecond
	// secondCutAfter is long enough for replicas to leave the in-sync set, and too short to rebuild them elsewhere.
	secondCutAfter = 2 * time.Second
)

var (
	cutLink = fault{name: "cut of one link", partition: true, partial: true, end: heal, begin: func(f *faultHarness, n *Node) {
		f.net.Cut(n, f.choosePeer(n))
	}}
	cutLinkOneWay = fault{name: "one-way cut of one link", partition: true, partial: true, end: heal, begin: func(f *faultHarness, n *Node) {
		f.net.CutOneWay(n, f.choosePeer(n))
	}}
	// cutInTurn may leave the only current copy of some slots out of reach. They must wait for it.
	cutInTurn = fault{name: "cut of the links in turn", partition: true, partial: true, affectsAll: true, end: heal, begin: func(f *faultHarness, n *Node) {
		f.net.Cut(n, f.choosePeer(n))
		<-time.After(secondCutAfter)
		f.net.Isolate(n)
	}}
	slowNode = fault{name: "slow links", partition: true, partial: true, end: heal, begin: func(f *faultHarness, n *Node) {
		f.net.Delay(n, slowRTT)
	}}
)

// partialFaults returns the partial faults that this system can inject. A skipped subtest says why one is missing.
func partialFaults(t *testing.T) []*fault {
	t.Helper()
	faults := []*fault{&cutLink, &cutLinkOneWay, &cutInTurn}
	t.Run("delays", func(t *testing.T) {
		openDelayLine(t)
		faults = append(faults, &slowNode)
	})
	return faults
}

// choosePeer picks the other end of the link that the current incident cuts.
func (f *faultHarness) choosePeer(victim *Node) *Node {
	others, tr := f.others(victim), f.incidents[len(f.incidents)-1]
	tr.peer = others[(len(f.past)+len(f.incidents))%len(others)]
	f.logf("the other end is %s", tr.peer.Addr())
	return tr.peer
}

// linkFaults are lasting faults that a cluster of three works around. a and b are its followers.
var linkFaults = []struct {
	name     string
	soakOnly bool
	begin    func(w *Network, leader, a, b *Node)
}{
	{"cut", false, func(w *Network, _, a, b *Node) { w.Cut(a, b) }},
	{"slow node", false, func(w *Network, _, a, _ *Node) { w.Delay(a, slowRTT) }},
	{"one-way cut", true, func(w *Network, _, a, b *Node) { w.CutOneWay(a, b) }},
	{"cut from the leader", true, func(w *Network, leader, a, _ *Node) { w.Cut(leader, a) }},
	{"slow leader", true, func(w *Network, leader, _, _ *Node) { w.Delay(leader, slowRTT) }},
}

// Under a lasting fault of the network, one node is drained and the ready nodes serve all slots. After healing, it gets
// its share back. No write is lost. Long runs use the default settings, and measure the time until service resumes.
func TestPartialFailures(t *testing.T) {
	parallel(t)
	for _, tc := range linkFaults {
		t.Run(tc.name, func(t *testing.T) {
			if parallel(t); tc.soakOnly {
				longRunOnly(t, "the controller's simulation has this fault")
			}
			opt, load := Options{HTTP: true}, LoadOptions{Clients: 6, Keys: 50, Pace: 50 * time.Millisecond, Prefix: "load", Seed: testenv.Seed(t)}
			opt.Args = []string{"--hold", "10s"} // ends before clients give up, so that no request outlives the load
			if measured() {
				opt.Args, load.Clients = []string{"--hold", faultHold}, faultClients
			}
			f := startHarnessWith(t, opt, true, load.Seed)
			load.Via = f.c.Nodes
			cold := filler{partialKeys}
			cold.fill(t, f.c.Nodes[0])
			f.load = StartLoad(t, load)
			leader, began := f.victim(true), f.load.Now()
			tc.begin(f.net, leader, f.others(leader)[0], f.others(leader)[1])

			ready := f.awaitDrained()
			t.Logf("a node was drained after %.1f s", (f.load.Now() - began).Seconds())
			f.load.SetNodes(ready...)
			f.load.AwaitFlowing(t)
			res := f.load.Result(ready...)
			for _, u := range res.Unread {
				t.Errorf("a ready node cannot read %s", u)
			}
			for _, v := range res.Check() {
				t.Error(v)
			}
			took := max(0, lastDisruption(res, ready)-began)
			t.Logf("the ready nodes served all requests promptly after %.1f s", took.Seconds())
			if f.timed() && took > slack(partialPause) {
				t.Errorf("the limit is %v", slack(partialPause))
			}

			f.net.Heal()
			Eventually(t, readyTimeout, "all nodes to be ready", func() bool { return len(f.readyNodes()) == len(f.c.Nodes) })
			f.c.WaitReady()
			cold.check(t, leader)
			for _, v := range f.load.Result(leader).Check() {
				t.Errorf("after healing: %v", v)
			}
			// Not even a write of unknown outcome may arrive this late.
			f.finalValues = append(f.finalValues, res.Final)
			f.checkFinalValues()
		})
	}
}

// readyNodes returns the nodes to which a load balancer would send clients after its next probe.
func (f *faultHarness) readyNodes() []*Node {
	<-time.After(probeInterval)
	return slices.DeleteFunc(slices.Clone(f.c.Nodes), func(n *Node) bool {
		status, _ := n.Get("/readyz?scope=node")
		return status != http.StatusOK
	})
}

// awaitDrained waits until all nodes but one are ready and have both copies of every slot, and returns them.
func (f *faultHarness) awaitDrained() (ready []*Node) {
	f.t.Helper()
	Eventually(f.t, readyTimeout, "one node to be drained", func() bool {
		if ready = f.readyNodes(); len(ready) != len(f.c.Nodes)-1 {
			return false
		}
		st, err := ready[0].Status(f.t.Context())
		if err != nil || st.Slots.Unserved+st.Slots.Migrating+st.Slots.UnderReplicated > 0 {
			return false
		}
		return !slices.ContainsFunc(st.Nodes, func(m NodeStatus) bool {
			return m.PrimarySlots+m.ReplicaSlots > 0 && !slices.Contains(ready, f.nodeAt(m.Addr))
		})
	})
	return ready
}

// lastDisruption returns when the last request to one of nodes ended that failed, or took as long as a slow link.
func lastDisruption(res *Result, nodes []*Node) (last time.Duration) {
	for _, c := range res.Clients {
		for _, e := range c.Errors {
			if slices.Contains(nodes, e.Via) {
				last = max(last, e.At)
			}
		}
		for _, p := range c.Pauses {
			if p.To-p.From >= slowRTT && slices.Contains(nodes, p.Via[0]) {
				last = max(last, p.To)
			}
		}
	}
	return last
}
