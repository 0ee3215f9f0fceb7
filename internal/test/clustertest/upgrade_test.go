package clustertest

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

// upgradeKeys is the number of keys written before the upgrade, in addition to the load's.
const upgradeKeys = 3000

// releases are the commits that nodes must be able to upgrade from.
var releases = []string{"36bd10875f8f42feade4f6c41cd836b9a4eeb10a", "12e384e5a6aedcd8c84a45b5ba92b89f4d9d8641"}

// buildRelease builds cached as it was at a commit, and returns its path.
func buildRelease(t testing.TB, commit string) string {
	t.Helper()
	out, err := testenv.Command("go", "list", "-m", "-f", "{{.Dir}}").Output()
	if err != nil {
		t.Fatalf("go list: %v", err)
	}
	root := strings.TrimSpace(string(out))
	if testenv.Command(testenv.Tool(t, "git"), "-C", root, "cat-file", "-e", commit+"^{commit}").Run() != nil {
		testenv.Missing(t, "a clone with the commit "+commit)
	}
	source := t.TempDir()
	archive := filepath.Join(source, "source.tar")
	for _, args := range [][]string{
		{"git", "-C", root, "archive", "--output", archive, commit},
		{"tar", "-x", "-f", archive, "-C", source},
		{"go", "build", "-C", source, "-pgo=off", "-trimpath", "-o", "former", "./cmd/cached"},
	} {
		if out, err := testenv.Command(args[0], args[1:]...).CombinedOutput(); err != nil {
			t.Fatalf("%s: %v\n%s", strings.Join(args, " "), err, out)
		}
	}
	return filepath.Join(source, "former")
}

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
	checkOnly(t)
	skipUnderRace(t)
	parallel(t)
	for _, commit := range releases {
		t.Run(commit[:8], func(t *testing.T) {
			former := buildRelease(t, commit)
			t.Run("load", func(t *testing.T) { upgradeFrom(t, former) })
			if commit == releases[1] { // 0.2.0 has functions and cross-node transactions, but no catalogue
				t.Run("functions", func(t *testing.T) { upgradeFunctionsFrom(t, former) })
				t.Run("transactions", func(t *testing.T) { upgradeTransactionsFrom(t, former) })
				t.Run("downgrade", func(t *testing.T) { downgradeTo(t, former) })
				t.Run("streams", func(t *testing.T) { newStreamsExclude(t, former) })
			}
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

// upgradeTransactionsFrom upgrades while every node, old or new, coordinates cross-node transactions. None may be lost,
// duplicated or partly applied. Long runs also crash an old and a new node of each mixed cluster.
func upgradeTransactionsFrom(t *testing.T, former string) {
	f := startRelease(t, former, "--auto-colocate", "no")
	f.c.WaitHealthy()
	for _, d := range transactionWorkloads() {
		w := startWorkload(f, d)
		defer w.finish()
		f.runs = append(f.runs, w)
	}
	bounce := func(n *Node, end func(), program string) {
		other := f.others(n)[0].Client()
		f.runs[0].awaitTransfers(other)
		end()
		f.runs[0].awaitTransfers(other)
		n.program = program
		n.Start()
		if out, err := cachectl(t, n, "wait", "--nodes", "3", "--timeout", "2m"); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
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
}

func upgradeFrom(t *testing.T, former string) {
	f := startRelease(t, former)
	fill, calls := filler{upgradeKeys}, makeNewCommands(t)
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
		if last := f.c.Nodes[len(f.c.Nodes)-1]; n != last {
			calls.checkRefused(t, n)
			checkAppendOnlyRefused(t, n)
			calls.checkNotForwarded(t, last)
		}
		f.load.SetNodes(f.c.Nodes...)
		f.load.AwaitFlowing(t)
		tr.to = f.load.Now()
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
	calls.checkAccepted(t, f.c.Nodes)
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
