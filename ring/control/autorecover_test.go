package control

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/ring"
)

// censusOf has the members a, b and c, which vote, at the addresses a:1, b:1 and c:1. a answers.
func censusOf() *census {
	c := &census{hostnames: map[ring.NodeID]string{}, replies: map[string]discoverReply{}}
	for _, name := range []string{"a", "b", "c"} {
		c.add(name, name+":1")
		c.voters = append(c.voters, ring.NodeID(name))
	}
	c.survives("a")
	return c
}

func (c *census) add(id, addr string) {
	c.members = append(c.members, ring.Node{ID: ring.NodeID(id), Addr: addr, Bus: addr, Incarnation: uint64(len(c.members))})
}

func (c *census) survives(id string) {
	c.replies[id+":1"] = discoverReply{ID: ring.NodeID(id), Member: true, AutoRecover: true}
}

// starts puts a node without a cluster at addr, whose --join leads to the given node.
func (c *census) starts(addr, hostname string, sees ring.NodeID) {
	c.replies[addr] = discoverReply{ID: ring.NodeID("new " + addr), AutoRecover: true, Newcomer: &newcomer{hostname, []ring.NodeID{sees}}}
}

func TestEvidenceForAutoRecovery(t *testing.T) {
	const missing = "neither answers"
	both := func(c *census) { c.starts("b:1", "", "a"); c.starts("c:1", "", "a") }
	pods := func(c *census) { c.hostnames = map[ring.NodeID]string{"a": "pod0", "b": "pod1", "c": "pod2"} }
	balancer := func(c *census) { c.hostnames = map[ring.NodeID]string{"a": "lb", "b": "lb", "c": "lb"} }
	for name, test := range map[string]struct {
		arrange func(*census)
		refusal string
	}{
		"silence":            {func(*census) {}, missing},
		"both are replaced":  {both, ""},
		"one is replaced":    {func(c *census) { c.starts("b:1", "", "a") }, missing},
		"a quorum answers":   {func(c *census) { c.survives("b"); c.starts("c:1", "", "a") }, "quorum of voters"},
		"new addresses":      {func(c *census) { c.starts("x:1", "", "a"); c.starts("y:1", "", "a") }, missing},
		"a chain of --join":  {func(c *census) { c.starts("b:1", "", "new c:1"); c.starts("c:1", "", "a") }, ""},
		"meant for another":  {func(c *census) { c.starts("b:1", "", "new c:1"); c.starts("c:1", "", "new b:1") }, missing},
		"in another cluster": {func(c *census) { both(c); c.replies["c:1"] = discoverReply{ID: "x", Member: true} }, missing},

		"a new node lacks the flag": {func(c *census) { both(c); c.replies["c:1"] = discoverReply{ID: "x"} }, missing},
		"a survivor lacks the flag": {func(c *census) { both(c); c.replies["a:1"] = discoverReply{ID: "a", Member: true} }, "runs without"},

		"pods with new addresses": {func(c *census) { pods(c); c.starts("x:1", "pod1", "a"); c.starts("y:1", "pod2", "a") }, ""},
		"reused pod addresses":    {func(c *census) { pods(c); c.starts("b:1", "pod3", "a"); c.starts("c:1", "pod4", "a") }, missing},
		"a name on another port":  {func(c *census) { pods(c); c.starts("x:1", "pod1", "a"); c.starts("y:2", "pod2", "a") }, missing},
		"a shared name":           {func(c *census) { balancer(c); c.starts("x:1", "lb", "a"); c.starts("y:1", "lb", "a") }, missing},
		"a shared name, in place": {func(c *census) { balancer(c); c.starts("b:1", "lb", "a"); c.starts("c:1", "lb", "a") }, ""},

		"a silent non-voter":     {func(c *census) { both(c); c.add("d", "d:1") }, missing},
		"a surviving non-voter":  {func(c *census) { both(c); c.add("d", "d:1"); c.survives("d") }, ""},
		"an earlier replacement": {func(c *census) { both(c); c.add("old", "d:1"); c.add("d", "d:1"); c.survives("d") }, ""},
		"an unknown voter":       {func(c *census) { both(c); c.voters = append(c.voters, "0123456789") }, "is not known"},

		"a silent seed": {func(c *census) { both(c); c.seeds = []seed{{"dns", []string{"a:1", "x:1"}}} }, "does not answer"},
		"an unknown member": {func(c *census) {
			both(c)
			c.survives("x")
			c.seeds = []seed{{"dns", []string{"a:1", "x:1"}}}
		}, "unknown node"},
	} {
		c := censusOf()
		test.arrange(c)
		if err := c.check(); (err == nil) != (test.refusal == "") || err != nil && !strings.Contains(err.Error(), test.refusal) {
			t.Errorf("%s: got %v, want %q", name, err, test.refusal)
		}
	}
}

// formRecovering starts n nodes with AutoRecover, each behind a firewall.
func formRecovering(t *testing.T, n int) (nodes []*testNode) {
	t.Helper()
	var join []string
	for range n {
		x := newTestNode(t, join...)
		x.network, x.tune = &firewall{Network: testNet}, func(c *Config) { c.AutoRecover = true }
		nodes = append(nodes, x.mustStart())
		join = []string{nodes[0].addr()}
	}
	ready(t, nodes...)
	settled(t, nodes...)
	wait(t, "slots on all nodes", func() bool { return spread(nodes) })
	elapse(2 * testTimeout) // the nodes save their peers
	return nodes
}

// partition cuts all links between two groups of addresses, and returns the function that restores them.
func partition(left, right []*testNode) (heal func()) {
	for _, a := range left {
		for _, b := range right {
			a.network.(*firewall).blocked.Store(addrOf(b.port+BusOffset), nil)
			b.network.(*firewall).blocked.Store(addrOf(a.port+BusOffset), nil)
		}
	}
	return func() {
		for _, x := range slices.Concat(left, right) {
			x.network.(*firewall).blocked.Clear()
		}
	}
}

// replace restarts nodes with empty directories, once the others have missed them.
func replace(t *testing.T, nodes ...*testNode) {
	t.Helper()
	for _, x := range nodes {
		wipe(t, x)
	}
	elapse(3 * testTimeout)
	for _, x := range nodes {
		x.mustStart()
	}
}

// expectNoRecovery lets the wait for a recovery pass, and checks that no node is in a cluster other than old.
func expectNoRecovery(t *testing.T, old string, nodes []*testNode) {
	t.Helper()
	elapse(autoRecoverAfter + 5*censusEvery)
	for i, x := range nodes {
		if id := x.node.dir.ClusterID(); id != old && id != "" {
			t.Fatalf("node %d is in a second cluster", i)
		}
	}
}

// expectOneSuccessor waits until all nodes are in one cluster, which a single recovery has made of old.
func expectOneSuccessor(t *testing.T, old string, nodes []*testNode) {
	t.Helper()
	settled(t, nodes...)
	for i, x := range nodes {
		d := x.node.dir
		if d.ClusterID() != nodes[0].node.dir.ClusterID() || !d.hasPredecessor(old) {
			t.Fatalf("node %d is in cluster %s, which has replaced %v", i, d.ClusterID(), *d.predecessors.Load())
		}
	}
}

// The first node has no --join, and the second joins only through the first.
func TestAutoRecoveryOfTheQuorum(t *testing.T) {
	runVirtual(t, func(t *testing.T) {
		nodes := formRecovering(t, 3)
		old, kept := nodes[2].node.Map().ClusterID, nodes[2].slots()
		replace(t, nodes[:2]...)
		if elapse(autoRecoverAfter - time.Second); nodes[2].node.dir.ClusterID() != old {
			t.Fatal("the survivor did not wait")
		}
		expectOneSuccessor(t, old, nodes)
		if x := nodes[0].node; x.View().Loss.Slots != ring.Slots-kept || LastBypass(x.Map()).Slots != kept {
			t.Errorf("%d slots were kept, but %+v are reported as lost, and %+v as outdated", kept, x.View().Loss, LastBypass(x.Map()))
		}
	})
}

// The first new node has joined, but has no vote yet, when the second voter is replaced.
func TestAutoRecoveryAfterStaggeredReplacements(t *testing.T) {
	runVirtual(t, func(t *testing.T) {
		nodes := formRecovering(t, 3)
		old := nodes[0].node.Map().ClusterID
		for _, x := range nodes[1:] {
			wipe(t, x)
			x.mustStart()
			elapse(time.Second)
		}
		expectOneSuccessor(t, old, nodes)
	})
}

// The survivor never had a vote, and has neither its keys nor a map after its restart.
func TestAutoRecoveryOfARestartedNonVoter(t *testing.T) {
	testenv.CheckOnly(t, "it takes a second or so")
	runVirtual(t, func(t *testing.T) {
		nodes := formRecovering(t, 2)
		old := nodes[1].node.Map().ClusterID
		wipe(t, nodes[0])
		nodes[1].kill()
		if err := os.RemoveAll(filepath.Join(nodes[1].dir, snapDir)); err != nil { // a crash takes no snapshot
			t.Fatal(err)
		}
		nodes[1].mustStart()
		elapse(3 * testTimeout)
		nodes[0].mustStart()
		expectOneSuccessor(t, old, nodes)
		if loss := nodes[0].node.View().Loss; loss.Slots != ring.Slots {
			t.Errorf("the loss is %+v", loss)
		}
	})
}

func TestPartitionAloneNeverMakesTwoClusters(t *testing.T) {
	testenv.CheckOnly(t, "it takes two seconds")
	runVirtual(t, func(t *testing.T) {
		nodes := formRecovering(t, 3)
		old := nodes[0].node.Map().ClusterID
		partition(nodes[:1], nodes[1:])
		expectNoRecovery(t, old, nodes)
		heal := partition(nodes[1:2], []*testNode{nodes[0], nodes[2]})
		expectNoRecovery(t, old, nodes)
		heal()
		settled(t, nodes...)
	})
}

// Two survivors of five see the same three new nodes, but not each other.
func TestAutoRecoveryWaitsForAllSurvivors(t *testing.T) {
	testenv.CheckOnly(t, "it takes a second or so")
	runVirtual(t, func(t *testing.T) {
		nodes := formRecovering(t, 5)
		old := nodes[0].node.Map().ClusterID
		for _, x := range nodes[2:] {
			x.join = []string{nodes[0].addr(), nodes[1].addr(), nodes[2].addr(), nodes[3].addr(), nodes[4].addr()}
			x.tune = func(c *Config) { c.AutoRecover, c.BootstrapExpect = true, 3 }
		}
		replace(t, nodes[2:]...)
		heal := partition(nodes[:1], nodes[1:2])
		expectNoRecovery(t, old, nodes)
		heal()
		expectOneSuccessor(t, old, nodes)
	})
}

// A voter is started with the wrong directory, and with the right one only after the recovery.
func TestAutoRecoveryFencesTheOldDirectory(t *testing.T) {
	testenv.CheckOnly(t, "it takes a second or so")
	runVirtual(t, func(t *testing.T) {
		nodes := formRecovering(t, 2)
		voter, old, right := nodes[0], nodes[0].node.Map().ClusterID, nodes[0].dir
		startWith := func(dir string) {
			voter.kill()
			elapse(3 * testTimeout)
			voter.dir = dir
			voter.mustStart()
		}
		startWith(right + "-wrong")
		elapse(autoRecoverAfter / 2)
		startWith(right)
		expectNoRecovery(t, old, nodes)
		settled(t, nodes...)

		if err := os.RemoveAll(right + "-wrong"); err != nil {
			t.Fatal(err)
		}
		startWith(right + "-wrong")
		expectOneSuccessor(t, old, nodes)
		startWith(right)
		if !voter.node.isRemoved() || voter.node.cons.Load() != nil {
			t.Error("the old voter has started Raft")
		}
	})
}

// The sole voter returns between the last check of the evidence and the start of the new cluster.
func TestReturningVoterAwaitsAPromisedRecovery(t *testing.T) {
	runVirtual(t, func(t *testing.T) {
		voter, survivor := formPair(t)
		voter.kill()
		awaitRecoveryPlan(t, survivor)
		p, err := survivor.node.recovery.plan(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		started := make(chan error, 1)
		_, err = survivor.node.recovery.execute(t.Context(), p, func() error {
			go func() { started <- voter.start() }()
			elapse(3 * testTimeout)
			return nil
		})
		t.Cleanup(voter.stop)
		if err := errors.Join(err, <-started); err != nil || !voter.node.isRemoved() {
			t.Fatalf("the old cluster goes on: %v", err)
		}
	})
}
