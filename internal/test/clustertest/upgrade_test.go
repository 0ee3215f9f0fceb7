package clustertest

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

// upgradeKeys is the number of keys written before the upgrade, in addition to the load's.
const upgradeKeys = 3000

// slowLogAmongOld checks an upgraded node's slow log while older nodes forward to it. It must not send them client
// lookups, which they do not support.
func slowLogAmongOld(t *testing.T, n *Node) {
	t.Helper()
	cl := n.Client()
	mustDo(t, cl, "config", "set", "slowlog-log-slower-than", 0)
	Eventually(t, readyTimeout, "a full slow log", func() bool { return len(slowEntries(t, cl, "")) == 128 })
	mustDo(t, cl, "config", "set", "slowlog-log-slower-than", 10000)
	if list := mustDo(t, cl, "client", "list").(string); !strings.Contains(list, " cmd=client|list ") {
		t.Errorf("CLIENT LIST lacks who asks: %s", list)
	}
}

var upgrade = fault{name: "upgrade", graceful: true}

// TestUpgrade does a rolling upgrade from each release under load, gated on `cachectl wait` and reusing the data
// directories. No data may be lost, and clients that move away in time see no errors.
func TestUpgrade(t *testing.T) {
	parallel(t)
	for _, c := range []struct {
		from, name string
		run        func(t *testing.T, former string)
	}{
		{release010, "load", upgradeWithNewCommandsFrom},
		{release020, "load", upgradeWithNewCommandsFrom},
		// 0.2.0 has functions and cross-node transactions, but no catalogue.
		{release020, "functions", upgradeFunctionsFrom},
		{release020, "transactions", upgradeTransactionsFrom},
		{release020, "downgrade", downgradeTo},
		{release020, "streams", newStreamsExclude},
		{release030, "load", upgradePersistentFrom},
		{release030, "transactions", upgradePipelinesFrom},
		{release030, "journal", loadJournalOf},
		{release030, "types", valueTypesExclude},
		{release030, "downgrade", downgradeAfterTrial("0.3.0")},
		{release030, "save rules", downgradeWithSaveRules},
		{release040, "downgrade", downgradeAfterTrial("0.4.0")},
		{release040, "release", releaseHeldLevel},
		{release040, "load", upgradeWithPipelinesFrom},
		{release040, "journal", loadJournalOf},
		{release040, "transactions", func(t *testing.T, former string) {
			testenv.SoakOnly(t, "the case of 0.3.0 has the same workloads")
			upgradeTransactionsFrom(t, former)
		}},
	} {
		t.Run(c.from[:8]+"/"+c.name, func(t *testing.T) {
			parallel(t)
			c.run(t, buildRelease(t, c.from))
		})
	}
}

// startRelease starts three nodes of an earlier release.
func startRelease(t *testing.T, former string, flags ...string) *faultHarness {
	f := newHarness(t, 1)
	f.c = &Cluster{t: t}
	for range 3 {
		args := faultOptions(Options{Args: flags}).Args
		if len(f.c.Nodes) > 0 {
			args = append(args, "--join", f.c.Nodes[0].Addr())
		}
		n := NewNode(t, args...)
		n.program = former
		f.c.Nodes = append(f.c.Nodes, n)
		n.Start()
	}
	f.c.WaitReady()
	return f
}

func upgradeTransactionsFrom(t *testing.T, former string) {
	upgradeWithWorkloads(t, former, transactionWorkloads())
}

// upgradePipelinesFrom adds deep pipelines. Old nodes send pipelined groups, and new ones end up sending batches.
func upgradePipelinesFrom(t *testing.T, former string) {
	upgradeWithWorkloads(t, former, append(transactionWorkloads(), deepPipelinesWorkload))
}

// upgradeWithWorkloads upgrades while every node, old or new, coordinates cross-node transactions. None may be lost,
// duplicated or partly applied. Long runs also crash an old and a new node of each mixed cluster.
func upgradeWithWorkloads(t *testing.T, former string, workloads []workload) {
	f := startRelease(t, former, "--auto-colocate", "no")
	f.c.WaitHealthy()
	f.workloads = workloads
	for _, d := range workloads {
		w := startWorkload(f, d)
		defer w.finish()
		f.runs = append(f.runs, w)
	}
	bounce := func(n *Node, end func(), program string) {
		other := f.others(n)[0].Client()
		f.runs[0].awaitTransfers(other)
		f.alertWorkloads()
		end()
		defer f.throttle()()
		if program == former { // releases up to 0.4.0 can reorder a pipeline until they first hear from the leader
			f.avoid(n)
		}
		f.runs[0].awaitTransfers(other)
		n.program = program
		n.Start()
		if out, err := cachectl(t, n, "wait", "--nodes", "3", "--timeout", "2m"); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
		f.avoid(nil)
		// A node that was down for long stays idle, but it must be a participant again.
		if slices.ContainsFunc(f.status().Nodes, func(m NodeStatus) bool { return m.PrimarySlots < 2000 }) {
			rebalanceEventually(t, n)
		}
		f.c.WaitHealthy()
		f.runs[0].awaitTransfers(n.Client())
	}
	last := f.c.Nodes[len(f.c.Nodes)-1]
	for _, n := range f.c.Nodes {
		bounce(n, n.Stop, "")
		if measured() && n != last {
			bounce(n, n.Kill, "")
			bounce(last, last.Kill, former)
		}
	}
	defer f.throttle()()
	f.awaitBatches()
}

// upgradeWithNewCommandsFrom upgrades from a release that has neither newCalls nor the journal. Both must be refused
// until the last node is upgraded.
func upgradeWithNewCommandsFrom(t *testing.T, former string) {
	f, calls := startRelease(t, former), makeNewCommands(t)
	last := f.c.Nodes[len(f.c.Nodes)-1]
	f.upgradeUnderLoad(func(n *Node) {
		if n == last {
			f.c.WaitHealthy()
			calls.checkAccepted(t, f.c.Nodes)
			return
		}
		calls.checkRefused(t, n)
		checkAppendOnlyRefused(t, n)
		calls.checkNotForwarded(t, last)
	})
}

// upgradePersistentFrom upgrades a cluster that has journals, a user and a function.
func upgradePersistentFrom(t *testing.T, former string) {
	f := startRelease(t, former, "--appendonly", "yes")
	checkCatalog, last := fillCatalog(t, f.c.Nodes[0]), f.c.Nodes[len(f.c.Nodes)-1]
	f.upgradeUnderLoad(func(n *Node) {
		checkCatalog(n)
		checkImportLeases(t, n, n == last)
	})
}

// upgradeWithPipelinesFrom upgrades a cluster that has journals, a user and a function, while old and new nodes send
// each other deep pipelines in batches.
func upgradeWithPipelinesFrom(t *testing.T, former string) {
	f := startRelease(t, former, "--appendonly", "yes")
	f.workloads = []workload{deepPipelinesWorkload}
	f.upgradeUnderLoad(fillCatalog(t, f.c.Nodes[0]))
}

// loadJournalOf stops all nodes of a release before it upgrades them, so that keys can only come from their journals.
func loadJournalOf(t *testing.T, former string) {
	c, fill := startRelease(t, former, "--appendonly", "yes").c, filler{upgradeKeys}
	checkCatalog := fillCatalog(t, c.Nodes[0])
	fill.fill(t, c.Nodes[0])
	for _, n := range c.Nodes {
		n.program = ""
	}
	restartWithAppendOnly(t, c)
	fill.check(t, c.Nodes[1])
	checkCatalog(c.Nodes[2])
}

// fillCatalog stores a user and a function. The result checks that the user can call the function through a node.
func fillCatalog(t *testing.T, via *Node) (check func(*Node)) {
	t.Helper()
	cl := via.Client()
	Eventually(t, readyTimeout, "the cluster to accept users", func() bool {
		return cl.Do(t.Context(), "acl", "setuser", "app", "on", ">secret", "+@all").Err() == nil
	})
	mustDo(t, cl, "function", "load", constantLibrary("f", "kept"))
	return func(n *Node) {
		t.Helper()
		app := n.Client(func(o *redis.Options) { o.Username, o.Password = "app", "secret" })
		if got := mustDo(t, app, "fcall", "f", 0); got != "kept" {
			t.Errorf("the function returns %v through %s", got, n.Addr())
		}
	}
}

// upgradeUnderLoad upgrades the nodes in turn, and calls upgraded after each. Finally it restarts all of them.
func (f *faultHarness) upgradeUnderLoad(upgraded func(*Node)) {
	t, fill := f.t, filler{upgradeKeys}
	fill.fill(t, f.c.Nodes[0])
	f.startLoad()
	wait := func(n *Node) {
		t.Helper()
		if out, err := cachectl(t, n, "wait", "--nodes", "3", "--timeout", "2m"); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
	}
	for _, n := range f.c.Nodes {
		f.prepare(&upgrade, n)
		wait(f.others(n)[0])
		tr := f.next
		tr.from = f.load.Now()
		f.incidents = append(f.incidents, tr)
		f.logf("%s is upgraded", n.Addr())
		n.Stop()
		n.program = ""
		n.Start()
		wait(n)
		slowLogAmongOld(t, n)
		f.load.SetNodes(f.c.Nodes...)
		f.load.AwaitFlowing(t)
		tr.to = f.load.Now()
		upgraded(n)
	}
	f.c.WaitHealthy()
	// Cross-node transactions must be available once the last node is upgraded.
	cl := f.c.Nodes[0].Client()
	Eventually(t, readyTimeout, "a transaction over several nodes", func() bool {
		_, err := cl.TxPipelined(t.Context(), func(tx redis.Pipeliner) error {
			for i := range 20 {
				tx.Incr(t.Context(), fmt.Sprint("together-", i))
			}
			return nil
		})
		return err == nil
	})
	f.c.WaitHealthy()
	f.checkLoad()
	fill.check(t, f.c.Nodes[1])
	f.finish()
	size := mustDo(t, cl, "dbsize")
	restartWithAppendOnly(t, f.c)
	fill.check(t, f.c.Nodes[2])
	if now := mustDo(t, f.c.Nodes[0].Client(), "dbsize"); now != size {
		t.Errorf("%d of %d keys have survived a restart of all nodes", now, size)
	}
}
