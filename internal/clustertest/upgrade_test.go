package clustertest

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"
)

// upgradeKeys are written before the upgrade, beside those of the load.
const upgradeKeys = 3000

// upgradeFile has the commit that nodes are upgraded from, below the source's directory.
const upgradeFile = ".ci/upgrade-from"

// formerProgram builds cached as it was at the commit of [upgradeFile].
func formerProgram(t *testing.T) string {
	t.Helper()
	out, err := exec.Command("go", "list", "-m", "-f", "{{.Dir}}").Output()
	if err != nil {
		t.Fatalf("go list: %v", err)
	}
	root := strings.TrimSpace(string(out))
	text, err := os.ReadFile(filepath.Join(root, upgradeFile))
	if err != nil {
		t.Fatal(err)
	}
	commit := strings.TrimSpace(string(text))
	if out, err := exec.Command("git", "-C", root, "cat-file", "-e", commit+"^{commit}").CombinedOutput(); err != nil {
		if os.Getenv("CI") != "" {
			t.Fatalf("git's history has no %s, the version to upgrade from, and CI is set: %v: %s", commit, err, out)
		}
		t.Skipf("this copy of the source has no history with the version to upgrade from: %v: %s", err, out)
	}
	source := t.TempDir()
	archive := filepath.Join(source, "source.tar")
	for _, args := range [][]string{
		{"git", "-C", root, "archive", "--output", archive, commit},
		{"tar", "-x", "-f", archive, "-C", source},
		// With the profile of today's nodes, so that the libraries that both have are not compiled anew.
		{"go", "build", "-C", source, "-pgo=" + filepath.Join(root, "cmd", "cached", "default.pgo"), "-o", "former", "./cmd/cached"},
	} {
		if out, err := exec.Command(args[0], args[1:]...).CombinedOutput(); err != nil {
			t.Fatalf("%s: %v\n%s", strings.Join(args, " "), err, out)
		}
	}
	return filepath.Join(source, "former")
}

// slowLogAmongOld looks whether a node that has been upgraded keeps a slow log, while older nodes pass requests on to it. It must not ask those for their clients.
func slowLogAmongOld(t *testing.T, n *Node) {
	t.Helper()
	cl := n.Client()
	done(t, cl, "config", "set", "slowlog-log-slower-than", 0)
	Eventually(t, readyTimeout, "a full slow log", func() bool { return len(slowEntries(t, cl, "")) == 128 })
	done(t, cl, "config", "set", "slowlog-log-slower-than", 10000)
	if list := done(t, cl, "client", "list").(string); !strings.Contains(list, " cmd=client|list ") {
		t.Errorf("CLIENT LIST lacks who asks: %s", list)
	}
}

var upgrade = fault{name: "upgrade", orderly: true}

// TestUpgrade replaces the nodes of a cluster by nodes of this version, one after the other, under a load. Each is
// replaced as soon as `cachectl wait` has found the cluster whole. No data may be lost, and no client that leaves its node
// in time may see an error.
func TestUpgrade(t *testing.T) {
	plainly(t)
	former := formerProgram(t)
	f := newFaulty(t, 1)
	f.c = &Cluster{t: t}
	for range 3 {
		args := faultOptions(Options{}).Args
		if len(f.c.Nodes) > 0 {
			args = append(args, "--join", f.c.Nodes[0].Addr())
		}
		n := NewNode(t, args...)
		n.program = former
		f.c.Nodes = append(f.c.Nodes, n)
		n.Start()
	}
	f.c.WaitReady()
	fill := filler{upgradeKeys}
	fill.fill(t, f.c.Nodes[0])
	f.begin()
	wait := func(n *Node) {
		t.Helper()
		if out, err := cachectl(t, n, "wait", "--nodes", "3", "--timeout", "2m"); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
	}
	for _, n := range f.c.Nodes {
		f.brace(&upgrade, n)
		wait(f.others(n)[0])
		tr := f.next
		tr.from = f.load.Now()
		f.troubles = append(f.troubles, tr)
		f.note("%s is upgraded", n.Addr())
		n.Stop()
		n.program = ""
		n.Start()
		wait(n)
		slowLogAmongOld(t, n)
		f.load.Through(f.c.Nodes...)
		f.load.AwaitFlowing(t)
		tr.to = f.load.Now()
	}
	f.c.WaitWhole()
	// Older nodes know nothing of transactions over several nodes. So these begin with the last upgrade.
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
	f.c.WaitWhole()
	f.judge()
	fill.check(t, f.c.Nodes[1])
	f.finish()
}
